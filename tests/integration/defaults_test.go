//go:build integration && linux

package integration

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/testing/alerttext"
)

// startDefault starts three regions from the file that init writes, with its pace and its daily limits.
func startDefault(t *testing.T) *cluster {
	t.Parallel()
	return row{isDefault: true}.startFromInit(startLab(t))
}

// TestDefaultTiming plays outages, and faults of the monitor's own hosts, in real time. It prints how long each alert takes.
func TestDefaultTiming(t *testing.T) {
	t.Run("a held queue", func(t *testing.T) {
		c := startDefault(t)
		c.playOutage("lab gateway hold in")
	})

	t.Run("a blip after a missed outage", func(t *testing.T) {
		c := startDefault(t)
		away := c.nodes[regions[2]]
		away.kill()
		c.playOutage("lab tenant smtp-down")
		c.restart(away)
		c.awaitVotes(vote.Up)

		// The blip lasts until a canary has met it, so that there is something to alert for.
		c.set("tenant", "smtp-down")
		const second = "delivery/" + gateway + "/2"
		c.awaitIncident(second, "is open", func(in api.Incident) bool { return in.Closed.IsZero() })
		time.Sleep(20 * time.Second)
		c.repair()
		c.awaitIncident(second, "is closed", func(in api.Incident) bool { return in.State == api.IncidentClosed })
		c.awaitOneAlert(resolved)
	})

	t.Run("the window of a lost host", func(t *testing.T) {
		c := startDefault(t)
		lost, added := regions[2], regions[3]
		cmd := c.command(placeOf(lost), c.program, "maintenance", "all", "--for", "1h", "--author", "admin")
		cmd.Dir = c.path(lost)
		mustRun(c, cmd)
		hasWindow := func(s api.Status) bool { return len(s.Silences) > 0 }
		c.awaitStatus(regions[0], "knows the window", hasWindow)
		c.awaitStatus(regions[1], "knows the window", hasWindow)

		c.nodes[lost].kill()
		c.edit("  ap-south: {address: mon3.monitor.test}\n", "")
		c.enter("apply")
		c.edit("\nregions:\n", "\nregions:\n  sa-east: {address: mon4.monitor.test}\n")
		c.enter("region add")
		c.joinRegion(added)
		c.enter("apply --wait " + patience.String())
		c.awaitStatus(added, "knows the window", hasWindow)

		c.set("tenant", "smtp-down")
		c.awaitIncident(firstAtGateway, "is due", func(in api.Incident) bool { return in.Alerts > 0 })
		time.Sleep(time.Minute)
		c.wantNoAlert()
	})

	t.Run("two regions share a resolver that lies", func(t *testing.T) {
		t.Parallel()
		l := startLab(t)
		l.runLines(honestResolvers)
		c := row{isDefault: true, controls: "controls: [dns://192.0.2.91, dns://192.0.2.92, dns://192.0.2.93]\n"}.startFromInit(l)

		c.runLines(lyingResolver)
		c.awaitStatus(regions[0], "shows who abstains", func(s api.Status) bool {
			return slices.ContainsFunc(s.Services, func(s api.Service) bool { return strings.Count(s.VoteTable, "bad resolver") == 2 })
		})
		time.Sleep(3 * time.Minute)
		c.runLines("nft delete table ip lie")
		c.awaitVotes(vote.Up)
		c.wantNoAlert()
		c.awaitStatus(regions[0], "has no incident", func(s api.Status) bool { return len(s.Incidents) == 0 })
	})

	t.Run("apply in an outage", func(t *testing.T) {
		c := startDefault(t)
		began := time.Now()
		c.set("gateway", "hold")
		c.awaitIncident(firstAtGateway, "is open", func(api.Incident) bool { return true })

		if err := os.Rename(c.path(config.SecretsDir, "outside-2"), c.path(config.SecretsDir, "other")); err != nil {
			t.Fatal(err)
		}
		c.edit("outside-2", "other")
		c.enter("apply --force")
		t.Logf("alerted after %v", c.awaitOneAlert(open).Opened.Sub(began).Round(time.Second))
		time.Sleep(time.Minute)
		c.repair()
		c.awaitOneAlert(resolved)

		in := c.awaitIncident(firstAtGateway, "is closed", func(in api.Incident) bool { return in.State == api.IncidentClosed })
		if down := in.Longest().Downtime; down < 2*time.Minute {
			t.Errorf("only %v of downtime are recorded: %+v", down, in.Suspicions)
		}
	})
}

// honestResolvers starts three controls, which know the lab's names and a root server.
const honestResolvers = `dnsmasq -C /dev/null -x '' -z -R -h -a 192.0.2.91 -a 192.0.2.92 -a 192.0.2.93 --server=192.0.2.53 \
	--dns-rr=.,2,01610c726f6f742d73657276657273036e657400 --cache-size=0`

// lyingResolver sends the second and third region to a web host, for every name but those of the monitor and its destinations.
const lyingResolver = `dnsmasq -C /dev/null -x '' -z -R -h -a 192.0.2.80 --address=/#/192.0.2.80 --mx-host=customer.test,parked.test \
	--server=/monitor.test/pagerduty.com/slack.com/192.0.2.53
	nft 'add table ip lie; add chain ip lie pre { type nat hook prerouting priority -100; }
		add rule ip lie pre ip saddr { 10.0.2.2, 10.0.3.2 } ip daddr 192.0.2.53 dnat to 192.0.2.80'`

// TestATenthBounces takes an hour on average, and three at most. Postfix draws the bounces at random, so the first ones
// may fall on one region, which then gets a ticket first. make sim limits how often that happens.
func TestATenthBounces(t *testing.T) {
	c := startDefault(t)
	began := time.Now()
	c.set("gateway", "set", "smtpd_sender_restrictions=permit_mynetworks,check_client_access randmap:{REJECT"+strings.Repeat(",DUNNO", 9)+"}")
	isAboutGateway := func(ticket string) bool {
		return strings.Contains(alerttext.WhereItStops(ticket), "Mail to customer.test is partly failing at "+gateway)
	}
	within(t, 3*time.Hour, "a ticket about the gateway", func() string {
		if tickets := c.findNews("warning"); !slices.ContainsFunc(tickets, isAboutGateway) {
			return "none is among these: " + strings.Join(tickets, "\n")
		}
		return ""
	})

	t.Logf("after %v: %q", time.Since(began).Round(time.Second), c.findNews("warning"))
	c.wantNoAlert()
}

const firstAtGateway = "delivery/" + gateway + "/1"

// playOutage wants one alert for a fault, and its resolve after the repair.
func (c *cluster) playOutage(fault string) {
	c.Helper()
	began := time.Now()
	c.runLines(fault)
	alert := c.awaitOneAlert(open)
	c.Logf("alerted after %v: %s", alert.Opened.Sub(began).Round(time.Second), alert.Summary)

	repaired := time.Now()
	c.repair()
	c.Logf("resolved %v after the repair", c.awaitOneAlert(resolved).Resolved.Sub(repaired).Round(time.Second))
}

// repair ends all faults, and has the servers retry their deferred mail.
func (c *cluster) repair() {
	c.Helper()
	c.heal()
	c.runLines("for p in outside second tenant gateway; do lab $p release; done")
}

// edit replaces a text wherever the file has it.
func (c *cluster) edit(old, edited string) {
	c.Helper()
	text := getFile(c.T, c.path(config.FileName))
	if !strings.Contains(text, old) {
		c.Fatalf("the file lacks %q:\n%s", old, text)
	}
	c.writeFile(strings.ReplaceAll(text, old, edited))
}
