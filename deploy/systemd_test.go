// Package deploy holds the files that are installed beside the binary. Its tests keep the unit, the
// formats and the runbook true.
package deploy

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// directives are the lines of a unit, "Section.Key", each with its values.
func directives(t *testing.T, path string) map[string][]string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	out, section := map[string][]string{}, ""
	for i, line := range strings.Split(string(content), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		if s, ok := strings.CutPrefix(line, "["); ok {
			section = strings.TrimSuffix(s, "]")
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok || section == "" || strings.HasSuffix(line, `\`) {
			t.Fatalf("%s:%d: %q is no directive", path, i+1, line)
		}
		out[section+"."+key] = append(out[section+"."+key], value)
	}
	return out
}

// wanted are directives without which a daemon would be less safe or less
// reliable, each with its reason.
var wanted = []struct{ key, value, reason string }{
	{"Unit.StartLimitIntervalSec", "0", "a monitor must not stay down after a few crashes"},
	{"Service.Type", "notify", "notify-reload is ignored by systemd 252"},
	{"Service.ExecReload", "/bin/kill -HUP $MAINPID", "a reload keeps the process when the file is bad"},
	{"Service.ExecStart", "/usr/bin/mailquorum run", "the job of a host is a field of its region"},
	{"Service.User", "mailquorum", "the package creates that user, who cannot read the signing key"},
	{"Service.StateDirectory", "mailquorum", "the commands look for the state there"},
	{"Service.WatchdogSec", "30s", "a stuck daemon is blind"},
	{"Service.Restart", "always", "the mesh's library cannot be recovered from a panic"},
	{"Service.RestartSec", "5s", "a start that fails for an hour is 720 lines in the log, and one that succeeds comes in time for the next canary"},
	{"Service.RestartPreventExitStatus", "78", "a wrong configuration or a newer journal is not mended by trying again; 2 would be a panic, which is"},
	{"Service.StateDirectoryMode", "0700", "the journal is nobody else's"},
	{"Service.UMask", "0077", "files are nobody else's"},
	{"Service.NoNewPrivileges", "yes", "sandbox"},
	{"Service.CapabilityBoundingSet", "CAP_NET_BIND_SERVICE", "port 25 needs it, and nothing needs another"},
	{"Service.AmbientCapabilities", "CAP_NET_BIND_SERVICE", "the same"},
	{"Service.ProtectSystem", "strict", "only the state directory is written"},
	{"Service.ProtectHome", "yes", "sandbox"},
	{"Service.PrivateTmp", "yes", "sandbox"},
	{"Service.PrivateDevices", "yes", "sandbox"},
	{"Service.PrivateMounts", "yes", "sandbox"},
	{"Service.ProtectHostname", "yes", "sandbox"},
	{"Service.ProtectClock", "yes", "sandbox"},
	{"Service.ProtectKernelTunables", "yes", "sandbox"},
	{"Service.ProtectKernelModules", "yes", "sandbox"},
	{"Service.ProtectKernelLogs", "yes", "sandbox"},
	{"Service.ProtectControlGroups", "yes", "sandbox"},
	{"Service.ProtectProc", "invisible", "other processes are none of its business"},
	{"Service.ProcSubset", "pid", "the same"},
	{"Service.RestrictAddressFamilies", "AF_INET AF_INET6 AF_UNIX", "AF_UNIX is for sd_notify and nothing else"},
	{"Service.RestrictNamespaces", "yes", "sandbox"},
	{"Service.RestrictRealtime", "yes", "sandbox"},
	{"Service.RestrictSUIDSGID", "yes", "sandbox"},
	{"Service.LockPersonality", "yes", "sandbox"},
	{"Service.MemoryDenyWriteExecute", "yes", "Go makes no code at run time"},
	{"Service.SystemCallArchitectures", "native", "sandbox"},
	{"Service.LimitCORE", "0", "a core dump holds passwords"},
	{"Install.WantedBy", "multi-user.target", "started at boot"},
}

// ignored are directives that systemd 252 silently ignores.
var ignored = []string{"Service.ImportCredential", "Service.RestartSteps", "Service.RestartMaxDelaySec"}

const unitFile = "systemd/mailquorum.service"

func TestUnit(t *testing.T) {
	d := directives(t, unitFile)
	for _, w := range wanted {
		if !slices.Equal(d[w.key], []string{w.value}) {
			t.Errorf("%s is %q, want %q: %s", w.key, d[w.key], w.value, w.reason)
		}
	}
	for _, key := range ignored {
		if len(d[key]) > 0 {
			t.Errorf("%s is ignored by systemd 252", key)
		}
	}

	if len(d["Service.PrivateUsers"]) > 0 {
		t.Error("with PrivateUsers the daemon cannot open port 25")
	}

	want := []string{"@system-service", "~@privileged @resources"}
	if got := d["Service.SystemCallFilter"]; !slices.Equal(got, want) {
		t.Errorf("SystemCallFilter is %q, want %q", got, want)
	}
}

// TestUnitVerifies has systemd verify the units, if it is installed. It must print nothing. TestUnit
// checks the essentials on every host.
func TestUnitVerifies(t *testing.T) {
	analyze, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Skip("there is no systemd-analyze")
	}

	dir := t.TempDir()
	verify := []string{"verify", "--man=no"}
	for _, name := range []string{filepath.Base(unitFile), "mailquorum-backup.service", "mailquorum-backup.timer"} {
		unit, err := os.ReadFile(filepath.Join("systemd", name))
		if err != nil {
			t.Fatal(err)
		}
		// systemd complains about programs that are not installed, so /bin/kill stands in.
		unit = bytes.ReplaceAll(unit, []byte("/usr/bin/mailquorum"), []byte("/bin/kill"))
		if err := os.WriteFile(filepath.Join(dir, name), unit, 0o644); err != nil {
			t.Fatal(err)
		}
		verify = append(verify, filepath.Join(dir, name))
	}

	path := filepath.Join(dir, filepath.Base(unitFile))
	if out, err := exec.Command(analyze, verify...).CombinedOutput(); err != nil || len(bytes.TrimSpace(out)) > 0 {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
	// Exposure in tenths, 0 to 100.
	if out, err := exec.Command(analyze, "security", "--offline=yes", "--threshold=15", "--no-pager", path).CombinedOutput(); err != nil {
		t.Errorf("systemd-analyze security: %v\n%s", err, out)
	}
}
