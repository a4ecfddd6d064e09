//go:build !race

package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/daemon/backup"
	"mailquorum/internal/api"
)

// backupTale saves and restores a host.
type backupTale struct {
	*bubble
	host *Host
	dir  string
}

func (b *bubble) newBackupTale(h *Host) backupTale {
	x := backupTale{bubble: b, host: h, dir: b.TempDir()}

	// The package keeps the two directories apart.
	b.must(h.Stop())
	state := filepath.Join(b.TempDir(), "state")
	b.must(os.Rename(h.State, state))
	h.State = state
	h.Start()
	b.awaitAllUp()
	return x
}

func (x backupTale) file() string { return filepath.Join(x.dir, "mailquorum.tar.gz") }

func (x backupTale) backUp() {
	_, err := backup.Write(x.Context(), x.host.Host, x.file())
	x.must(err)
}

func (x backupTale) backUpByScript() {
	script, err := os.ReadFile("testdata/releases/backup-0.9.2.sh")
	x.must(err)
	paths := strings.NewReplacer("/etc/mailquorum", x.host.ConfigPath(), "/var/lib/mailquorum", x.host.State, "/var/backups", x.dir)
	if output, err := exec.Command("sh", "-c", paths.Replace(string(script))).CombinedOutput(); err != nil || len(output) > 0 {
		x.Fatalf("%v: %s", err, output)
	}
}

// loseHost leaves what the package installs on a new machine.
func (x backupTale) loseHost() {
	x.must(x.host.Stop())
	for _, dir := range []string{x.host.ConfigPath(), x.host.State} {
		x.must(os.RemoveAll(dir))
		x.must(os.Mkdir(dir, 0o700))
	}
}

func (x backupTale) restoreHost() {
	_, _, err := backup.Restore(x.Context(), x.host.Host, x.file())
	x.must(err)
	x.host.Start()
	if x.host.Parts().Coordinator == nil {
		x.Fatalf("the restored host does not start: %v", x.host.Stop())
	}
	x.awaitAllUp()
}

func TestABackupRestoresALoneHost(t *testing.T) { restoreALoneHost(t, backupTale.backUp) }

func TestTheOldRunbooksArchiveRestoresALoneHost(t *testing.T) {
	if _, err := exec.LookPath("sqlite3"); err != nil {
		t.Skip("its script needs sqlite3")
	}
	restoreALoneHost(t, backupTale.backUpByScript)
}

func restoreALoneHost(t *testing.T, backUp func(backupTale)) {
	onOneHost(t, smallFile, func(b *bubble, h *Host) {
		x := b.newBackupTale(h)
		b.closeSMTP()
		b.awaitAlert(b.Pager, 1)
		b.openSMTP()
		b.awaitSameHistory()
		before := h.Parts().Coordinator.Incidents()[0]
		backUp(x)

		x.loseHost()
		x.restoreHost()
		r, err := h.Parts().Coordinator.Report(before.ID, "")
		if err != nil || len(r.Canaries) == 0 || r.Incident.Mail != before.Mail {
			b.Errorf("the report of the earlier outage: %+v, %v", r, err)
		}

		b.closeSMTP()
		b.awaitAlerts(10*time.Minute, b.Pager, api.SubjectDelivery, 2, open)
	})
}

func TestABackupRestoresAHostOfACluster(t *testing.T) {
	skipIfShort(t)
	t.Parallel()

	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		// A restored host takes its boot number from the clock, which must be past 2025. Virtual time begins in 2000.
		time.Sleep(time.Until(time.Date(2027, time.January, 4, 9, 0, 0, 0, time.UTC)))
		playIn(t, dir, smallFile, restoreAHostTwice)
	})
}

func restoreAHostTwice(b *bubble) {
	b.startCluster()
	x := b.newBackupTale(b.Hosts["us-east"])
	x.backUp()

	b.rewrite(func(file string) string { return withShop(file, "") })
	version := b.apply().Version
	x.loseHost()
	x.restoreHost()
	b.within(time.Minute, "all run the newest version", b.allRun(version))

	b.Log("the restore also works on a host that still has its files")
	b.must(x.host.Stop())
	x.restoreHost()
	b.within(time.Minute, "all run the newest version", b.allRun(version))
	b.awaitSameHistory()
	if n := b.nodeIn("eu-west", "us-east"); n.DuplicateKey || !n.Fresh {
		b.Errorf("%+v", n)
	}
	b.wantNoAlert()
}
