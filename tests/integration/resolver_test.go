//go:build integration && linux

package integration

import (
	"os"
	"testing"
	"time"

	"mailquorum/internal/decision/vote"
)

// TestSilentResolvers lists two resolvers that drop all packets before the one that works, so that each lookup takes ten
// seconds. The monitor is set up by the README's commands, its hosts restart, and the gateway holds mail.
func TestSilentResolvers(t *testing.T) {
	t.Parallel()
	l := startLab(t)
	l.runLines(`nft 'add table ip silent; add chain ip silent pre { type filter hook prerouting priority 0; }
		add rule ip silent pre ip daddr { 192.0.2.91, 192.0.2.92 } udp dport 53 drop'`)

	// The mail servers have mounted the old file, and keep it.
	working := getFile(t, l.path("resolv.conf"))
	if err := os.Rename(l.path("resolv.conf"), l.path("resolv.conf.servers")); err != nil {
		t.Fatal(err)
	}
	putFile(t, l.path("resolv.conf"), "nameserver 192.0.2.91\nnameserver 192.0.2.92\n"+working)

	began := time.Now()
	mustRun(t, l.command(placeOf(regions[0]), "getent", "ahostsv4", "mail.tenant.test"))
	if took := time.Since(began); took < 5*time.Second {
		t.Fatalf("the test is wrong: a lookup takes only %v", took)
	}

	c := row{isDefault: true}.startFromInit(l)
	c.enter("check")
	for _, region := range c.agents() {
		c.nodes[region].stop()
		c.restart(c.nodes[region])
	}
	c.awaitVotes(vote.Up)
	c.enter("apply")
	c.wantNoAlert()
	c.playOutage("lab gateway hold")
}
