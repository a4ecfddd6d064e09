//go:build !race

package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/testing/runbook"
)

// backupTale runs the runbook's scripts in the directories of a host. The tale itself stands in for systemd.
type backupTale struct {
	*bubble
	host            *Host
	dir             string
	backup, restore string
}

func skipWithoutSQLite(t *testing.T) {
	if _, err := exec.LookPath("sqlite3"); err != nil {
		t.Skip("the runbook's backup needs sqlite3; TestUpkeepWithRPM runs it on a host that has it")
	}
}

func (b *bubble) newBackupTale(h *Host) backupTale {
	x := backupTale{bubble: b, host: h, dir: b.TempDir()}
	x.backup, x.restore = runbook.BackupAndRestore(b, "../../deploy/RUNBOOK.md")

	// The package keeps the two directories apart.
	b.must(h.Stop())
	state := filepath.Join(b.TempDir(), "state")
	b.must(os.Rename(h.State, state))
	h.State = state
	h.Start()
	b.awaitAllUp()
	return x
}

func (x backupTale) run(script string) {
	x.Helper()
	script = strings.NewReplacer("/etc/mailquorum", x.host.ConfigPath(), "/var/lib/mailquorum", x.host.State, "/var/backups", x.dir,
		"mailquorum:", fmt.Sprint(os.Getuid()), "systemctl", "true").Replace(script)
	if output, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil || len(output) > 0 {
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
	x.run(x.restore)
	x.host.Start()
	if x.host.Parts().Coordinator == nil {
		x.Fatalf("the restored host does not start: %v", x.host.Stop())
	}
	x.awaitAllUp()
}

func TestTheRunbooksBackupRestoresALoneHost(t *testing.T) {
	skipWithoutSQLite(t)
	onOneHost(t, smallFile, func(b *bubble, h *Host) {
		x := b.newBackupTale(h)
		b.closeSMTP()
		b.awaitAlert(b.Pager, 1)
		b.openSMTP()
		b.awaitSameHistory()
		before := h.Parts().Coordinator.Incidents()[0]
		x.run(x.backup)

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

func TestTheRunbooksBackupRestoresAHostOfACluster(t *testing.T) {
	skipWithoutSQLite(t)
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
	x.run(x.backup)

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
