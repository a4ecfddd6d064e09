//go:build integration && linux

package integration

import (
	"testing"

	"mailquorum/cmd"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/testing/runbook"
)

// TestUpkeepWithRPM takes the runbook's steps that TestNewcomer leaves out, on one host: a password from a vault,
// a backup while the node runs, an upgrade by rpm, and the way back. Debian's rpm knows no installed
// package, so it cannot check the dependencies.
func TestUpkeepWithRPM(t *testing.T) {
	t.Parallel()
	const old = "0.0.1"
	oldPackage := buildPackage(t, old, "rpm")
	newPackage := buildPackage(t, cmd.Version(), "rpm")

	l := startLab(t, "tenant")
	h := l.bootHost(regions[0])
	h.await("has booted", "systemctl is-active multi-user.target")
	awaitVote := func(version string, opinion vote.Opinion) {
		t.Helper()
		l.awaitStatus(h.name, "runs "+version+" and votes "+opinion.String(), func(s api.Status) bool {
			return s.Version == version && allVote(1, opinion)(s)
		})
	}

	h.upload("old.rpm", getFile(t, oldPackage))
	h.upload("new.rpm", getFile(t, newPackage))
	h.upload("vault", passwordOf("agent1")+"\n")
	h.show("rpm -i --nodeps old.rpm")
	h.show("mailquorum init --gateway none --smtp mail.tenant.test --imap mail.tenant.test --user agent1@customer.test --password file:vault")

	t.Log("only systemd has the password")
	h.run("rm /etc/mailquorum/secrets/inside; echo 'host_secrets: [inside]' >>" + systemFile)
	h.run("mkdir /etc/systemd/system/mailquorum.service.d")
	h.upload("/etc/systemd/system/mailquorum.service.d/vault.conf", "[Service]\nLoadCredential=inside:/root/vault\n")
	h.show("systemctl daemon-reload; systemctl enable --now mailquorum")
	awaitVote(old, vote.Up)
	h.show("mailquorum check")

	t.Log("the backup has an incident")
	l.set("tenant", "smtp-down")
	awaitVote(old, vote.Down)
	h.await("lists the incident", "mailquorum incidents | grep "+firstOutage)
	l.heal()
	h.await("has closed it", "mailquorum incidents | grep '"+firstOutage+".*closed'")
	backup, restore := runbook.BackupAndRestore(t, "../../docs/operations.md")
	h.run("set -e; " + backup)
	h.run("rm /var/backups/mailquorum.tar.gz; systemctl start mailquorum-backup") // as the timer does

	h.show("rpm -U --nodeps new.rpm")
	awaitVote(cmd.Version(), vote.Up)
	h.show("rpm -U --nodeps --oldpackage old.rpm")
	awaitVote(old, vote.Up)

	t.Log("a new machine has only the package and the backup")
	h.run("rpm -e mailquorum; rm -r /etc/mailquorum /var/lib/mailquorum; rpm -i --nodeps old.rpm")
	h.run("set -e; " + restore)
	awaitVote(old, vote.Up)
	h.await("has nothing wrong", "mailquorum config check")
	h.show("mailquorum incidents show " + firstOutage)
	h.run("test -z \"$(find /var/lib/mailquorum -name '*.damaged')\"")

	h.show("rpm -e mailquorum")
	h.run("test -s /var/lib/mailquorum/node.key; ! pgrep -x mailquorum")
}
