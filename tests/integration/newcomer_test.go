//go:build integration && linux

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/cmd"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/tests/fake/pagersim"
)

const systemFile = "/etc/mailquorum/mailquorum.yaml"

// newcomer is a person with three empty hosts and the package.
type newcomer struct {
	*lab
	hosts    []*host
	first    *host // has the file
	began    time.Time
	commands int // that were needed so far
}

// TestNewcomer goes from three hosts that have nothing but Debian to a quorum, with the default timing.
// It then does what an operator does in the first year.
//
// The hosts start with this source under a lower version, and upgrade to its own.
func TestNewcomer(t *testing.T) {
	t.Parallel()
	old := buildPackage(t, "0.0.1", "deb")
	current := buildPackage(t, cmd.Version(), "deb")

	n := &newcomer{lab: startLab(t, "tenant")}
	n.hosts = n.bootHosts()
	n.first = n.hosts[0]
	n.setUpFirstHost(old)
	n.addRegions()
	n.inspectHosts()
	n.makeChanges()
	n.playOutage(current)
	n.removeRegion()
	awaitOneAlert(t, n.realAlerts, resolved)
}

// count prints a command that the newcomer cannot do without.
func (n *newcomer) count(h *host, line, output string) {
	n.Helper()
	n.commands++
	n.Logf("command %d, %s# %s\n%s", n.commands, h.name, line, output)
}

// enter runs and counts a command.
func (n *newcomer) enter(h *host, line string) {
	n.Helper()
	n.count(h, line, h.run(line+" 2>&1"))
}

func (n *newcomer) reach(goal string, maxCommands int) {
	n.Helper()
	n.Logf("%s: %d commands, %.0f s", goal, n.commands, time.Since(n.began).Seconds())
	if n.commands > maxCommands {
		n.Errorf("%s took %d commands, want at most %d", goal, n.commands, maxCommands)
	}
}

// edit replaces pairs of texts in the file. Each must be there.
func (n *newcomer) edit(pairs ...string) {
	n.Helper()
	text := n.first.run("cat " + systemFile)
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(text, pair[0]) {
			n.Fatalf("the file has no %q:\n%s", pair[0], text)
		}
		text = strings.Replace(text, pair[0], pair[1], 1)
	}
	n.first.upload(systemFile, text)
}

func (n *newcomer) setUpFirstHost(deb string) {
	h := n.first
	h.upload("mailquorum.deb", getFile(n.T, deb))
	h.upload("password", "secret-agent1\n")
	h.upload("key", routingKey+"\n")

	n.began = time.Now()
	n.enter(h, "apt install -qq ./mailquorum.deb")
	h.run(`test "$(stat -c '%a %U:%G' /etc/mailquorum/secrets)" = '2750 root:mailquorum'`)
	// The flags stand for the answers that a person types.
	n.enter(h, "mailquorum init --gateway none --smtp mail.tenant.test --imap mail.tenant.test --user agent1@customer.test --password file:password --pagerduty-key file:key")
	n.enter(h, "systemctl enable --now mailquorum")
	n.awaitVotes(n.hosts[:1], vote.Up)
	if page, err := n.get(h.name, "/"); findMissing(page, "<html", h.name) != "" {
		n.Errorf("the status page does not show the region (%v):\n%s", err, page)
	}
	n.reach("a monitor of one's own", 3)

	h.show("mailquorum alert test --for 1s")
	if alerts := n.alerts(); len(alerts) != 1 || alerts[0].Open() {
		n.Fatalf("want one resolved test alert: %+v", alerts)
	}
	h.show("cat " + systemFile)
	h.run("test $(grep -c '^ *[a-z]' " + systemFile + ") -le 12")
	h.wantUnreadable("nobody", "/etc/mailquorum/secrets/inside")
	n.reload()
}

// reload changes the log's format, which must take effect in the same process. A broken file changes nothing.
func (n *newcomer) reload() {
	h := n.first
	pid := strings.TrimSpace(h.run("echo " + unitProperty("MainPID")))
	n.edit("\nalerts:", "\nnonsense: true\nalerts:")
	h.run("systemctl reload mailquorum")
	h.await("refuses a broken file", "journalctl --output cat --unit mailquorum | grep 'is refused.*nonsense'")

	n.edit("nonsense: true", "log: {format: text}")
	h.run("systemctl reload mailquorum")
	h.await("uses the new file", "journalctl --output cat --unit mailquorum | grep ^time=")
	h.run("test " + pid + " = " + unitProperty("MainPID"))
}

func (n *newcomer) addRegions() {
	n.edit("\nalerts:", "\n"+threeRegions+"alerts:")
	n.enter(n.first, "mailquorum region add")
	for _, h := range n.hosts[1:] {
		for _, file := range []string{"mailquorum.deb", h.name + ".join"} {
			h.upload(file, n.first.run("cat "+file))
		}
		n.count(n.first, fmt.Sprintf("scp mailquorum.deb %[1]s.join %[1]s:", h.name), "(the test copies them)\n")
		n.enter(h, "apt install -qq ./mailquorum.deb")
		n.enter(h, "mailquorum join "+h.name+".join")
		n.enter(h, "systemctl enable --now mailquorum")
	}
	n.enter(n.first, "mailquorum apply")

	n.awaitVotes(n.hosts, vote.Up)
	n.reach("a quorum", 13)
}

// awaitVotes waits until each host sees all of them vote alike, and returns the last one's status.
func (n *newcomer) awaitVotes(hosts []*host, opinion vote.Opinion) (status api.Status) {
	n.Helper()
	for _, h := range hosts {
		status = n.awaitStatus(h.name, fmt.Sprintf("sees %d regions vote %s", len(hosts), opinion), allVote(len(hosts), opinion))
	}
	return status
}

// inspectHosts tries the daily commands without flags, and checks the files and the sandbox.
func (n *newcomer) inspectHosts() {
	n.first.wantUnreadable("mailquorum", "/etc/mailquorum/signing.key")
	n.first.run("runuser -u mailquorum -- sh -c 'test ! -w /etc/mailquorum && test ! -w " + systemFile + "'")
	n.first.run("mailquorum apply | grep 'Nothing to do'")

	h := n.hosts[1]
	for _, line := range []string{"status", "check", "config check", "region list"} {
		h.show("mailquorum " + line)
	}
	h.run(`test -z "$(find /etc/mailquorum -type f)"`) // a further host has no configuration
	h.run(`cd /usr/share; ls man/man1/mailquorum-init.1.gz doc/mailquorum/providers/mimecast.md bash-completion/completions/mailquorum zsh/*/_mailquorum fish/*/mailquorum.fish \
		doc/mailquorum/{RUNBOOK.md,NOTICES,sbom.cdx.json} mailquorum/{overview.json,alerts.yml,scrape.yml,ansible/mailquorum.yml}`)
	h.show("set -o pipefail; systemd-analyze security --threshold=14 mailquorum | tail -1") // in tenths
}

// makeChanges makes the usual changes, each with one edit and one command. playOutage shows that they work.
func (n *newcomer) makeChanges() {
	n.edit("\ndomains:\n", "\ndomains:\n  tenant.test: {account: inside, address: agent1@tenant.test}\n")
	n.applyChange("a second domain")

	// The provider takes only the new password from now on.
	n.changePassword("tenant", "secret-agent1", "renewedPassword")
	n.first.upload("/etc/mailquorum/secrets/inside", "renewedPassword\n")
	n.applyChange("a new password")

	n.first.upload("/etc/mailquorum/secrets/room", chatURL)
	n.edit("\ndestinations:\n", "\ndestinations:\n  room: {type: slack, allow: "+labAllow+"}\n", "page: [on-call]", "page: [on-call, room]")
	n.applyChange("a chat room")

	n.first.upload("/etc/mailquorum/secrets/other-team", strings.Repeat("k", 32))
	n.edit("\ndestinations:\n", "\ndestinations:\n  other-team: {type: pagerduty, url: 'https://events.eu.pagerduty.com'}\n",
		"agent1@tenant.test}", "agent1@tenant.test, alerts: {page: [other-team]}}")
	n.applyChange("another team")

	const move = "address delete 10.0.3.2/24 dev eth0\naddress add 10.0.3.7/24 dev eth0\nroute replace default via 10.0.3.1\n"
	mustRun(n, withInput(n.command("mon3", "ip", "-batch", "-"), move))
	n.edit("mon3.monitor.test", "10.0.3.7")
	n.applyChange("a new address")

	n.edit("\nalerts:", "\n"+quickTiming+"alerts:", "for: 2m", quickFor, "inside: {", "inside: {daily_limit: 0, ") // for a shorter test
	n.applyChange("another timing")
	if status := n.awaitVotes(n.hosts, vote.Up); len(status.Services) != 2 {
		n.Fatalf("want a service for each domain: %s", describeStatus(status))
	}
	n.wantQuiet()
}

// applyChange runs apply, after which each host must run a new version.
func (n *newcomer) applyChange(what string) {
	n.Helper()
	before := n.awaitStatus(n.first.name, "answers", func(api.Status) bool { return true }).ConfigVersion
	n.Log(what)
	n.first.show("mailquorum apply")

	for _, h := range n.hosts {
		n.awaitStatus(h.name, "runs "+what, func(s api.Status) bool { return s.ConfigVersion == before+1 })
	}
	n.wantQuiet()
}

// wantQuiet wants that nobody was told of anything, and that no daemon has crashed.
func (n *newcomer) wantQuiet() {
	n.Helper()
	if alerts := append(n.realAlerts(), n.otherPager.Incidents()...); len(alerts) > 0 || len(n.chat.find()) > 0 {
		n.Fatalf("people were told: %+v, %s", alerts, n.chat.find())
	}
	for _, h := range n.hosts {
		h.run("test " + unitProperty("NRestarts") + " = 0")
	}
}

// playOutage holds the mail. Meanwhile one process freezes, all hosts upgrade, and one goes back. Each
// team gets one alert.
func (n *newcomer) playOutage(deb string) {
	n.set("tenant", "hold")
	held := time.Now()
	n.hosts[1].show("kill -STOP " + unitProperty("MainPID"))
	n.hosts[1].await("was restarted by the watchdog", "test "+unitProperty("NRestarts")+" -gt 0; systemctl is-active mailquorum")
	n.Logf("alerted %.0f s after the queue stopped", awaitOneAlert(n.T, n.realAlerts, open).Opened.Sub(held).Seconds())
	awaitOneAlert(n.T, n.otherPager.Incidents, open)
	n.chat.await(n.T, "customer.test")
	n.first.show("mailquorum transcript customer.test-internal")

	old := n.awaitVotes(n.hosts, vote.Down).Version
	for _, h := range slices.Backward(n.hosts) {
		h.upload("new.deb", getFile(n.T, deb))
		n.installDuringOutage(h, "new.deb", cmd.Version())
	}
	n.installDuringOutage(n.hosts[1], "mailquorum.deb", old)

	n.heal()
	awaitOneAlert(n.T, n.realAlerts, resolved)
	awaitOneAlert(n.T, n.otherPager.Incidents, resolved)
	n.first.show("mailquorum incidents show " + firstOutage)
}

// installDuringOutage is one step of the runbook's upgrade.
func (n *newcomer) installDuringOutage(h *host, file, version string) {
	n.Helper()
	h.show("dpkg -i " + file + " && mailquorum version")
	n.awaitStatus(h.name, "runs "+version+" and knows the outage", func(s api.Status) bool {
		return s.Version == version && allVote(3, vote.Down)(s) && s.Services[0].State == api.Down
	})
	awaitOneAlert(n.T, n.realAlerts, open)
}

// realAlerts returns all alerts but the test alert.
func (n *newcomer) realAlerts() []pagersim.Incident { return n.alerts()[1:] }

// removeRegion takes the last host out of the file, and then removes the package from another.
func (n *newcomer) removeRegion() {
	n.edit("  ap-south: {address: 10.0.3.7}\n", "")
	n.first.show("mailquorum apply")
	n.hosts[2].await("has stopped for good", "test "+unitProperty("ExecMainStatus")+" = 78; systemctl is-failed mailquorum")
	n.awaitVotes(n.hosts[:2], vote.Up)

	n.hosts[1].show("dpkg --purge mailquorum")
	n.hosts[1].run("test -s /var/lib/mailquorum/node.key; ! pgrep -x mailquorum")
}
