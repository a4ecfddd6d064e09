//go:build integration && linux

package integration

import (
	"strings"
	"testing"

	"mailquorum/cmd"
	"mailquorum/internal/decision/vote"
)

// mailboxAndRelay has no outside mailbox. Its domain names the regions only after an edit.
const mailboxAndRelay = `accounts:
  inside: {username: agent1@customer.test, smtp: mail.tenant.test, imap: mail.tenant.test, daily_limit: 0}
  relay:  {username: agent1@outside.test, smtp: mail.outside.test, daily_limit: 0}
domains:
  customer.test: {account: inside, outside: [relay], gateway: gateway.test}
`

// TestOneMailboxAndOneRelay has three regions watch both directions from the package. They receive the outbound
// canaries on port 25, within the sandbox of the unit.
func TestOneMailboxAndOneRelay(t *testing.T) {
	t.Parallel()
	deb := getFile(t, buildPackage(t, cmd.Version(), "deb"))

	n := &newcomer{lab: startLab(t, "outside", "tenant", "mx1", "mx2")}
	n.hosts = n.bootHosts()
	n.first = n.hosts[0]
	for _, h := range n.hosts {
		h.upload("mailquorum.deb", deb)
		h.run("apt install -qq ./mailquorum.deb")
	}

	n.first.upload(systemFile, mailboxAndRelay+threeRegions+onePager+controls+quickTiming+quickAlerts)
	for name, value := range map[string]string{"inside": "secret-agent1", "relay": "secret-agent1", "on-call": routingKey} {
		n.first.upload("/etc/mailquorum/secrets/"+name, value+"\n")
	}
	n.first.show("mailquorum region add")
	for _, h := range n.hosts {
		h.upload(h.name+".join", n.first.run("cat "+h.name+".join"))
		h.run("mailquorum join " + h.name + ".join; systemctl enable --now mailquorum")
	}
	n.first.show("mailquorum apply")

	const connect = "exec 3<>/dev/tcp/127.0.0.1/25; head -1 <&3"
	if greeting, err := n.first.try("", connect); err == nil {
		t.Fatalf("port 25 is open although the file does not ask for it: %s", greeting)
	}

	n.edit("outside: [relay]", "outside: [relay, regions]")
	n.first.show("mailquorum apply")
	for _, h := range n.hosts {
		h.await("listens on port 25", connect)
	}
	if status := n.awaitVotes(n.hosts, vote.Up); len(status.Services) != 3 {
		t.Fatalf("want inbound, outbound and internal mail: %s", describeStatus(status))
	}

	h := n.hosts[1]
	beside := h.run("mailquorum check")
	t.Log(beside)
	if missing := findMissing(beside, "mon2.monitor.test  (the monitor's own hosts)", "customer.test-to-regions"); missing != "" {
		t.Errorf("check beside the daemon: %s", missing)
	}
	h.show("set -o pipefail; systemd-analyze security --threshold=14 mailquorum | tail -1") // in tenths
	n.wantNoAlert()

	n.set("gateway", "hold", "out")
	if alert := n.awaitOneAlert(open); !strings.Contains(alert.Summary, "customer.test") {
		t.Errorf("the alert is not about the domain: %+v", alert)
	}
	n.heal()
	n.awaitOneAlert(resolved)
}
