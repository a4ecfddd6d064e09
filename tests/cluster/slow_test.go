//go:build !race

package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// slowNeighbours lists what can be slow, how slow, and where if it is not everywhere.
var slowNeighbours = []struct {
	kind   string
	limit  time.Duration
	places []string
}{
	{"lookups", SlowestLookup, allRegions},
	{"round-trips", SlowestRoundTrip, allRegions},
	{"submissions", SlowestAnswer, []string{"relay", "tenant"}},
	{"destinations", SlowestAnswer, []string{"all"}},
}

// slowDown makes one of slowNeighbours take that long, at one of its places or at "all".
func (b *bubble) slowDown(kind string, takes time.Duration, place string) {
	hosts := []*Host{b.Hosts[place]}
	if place == "all" {
		hosts = append(slices.Collect(maps.Values(b.Hosts)), b.Laptop)
	}
	servers := map[string][]*Server{"relay": {b.Relay}, "tenant": {b.Tenant}, "all": {b.Relay, b.Tenant}}

	switch kind {
	case "lookups":
		for _, h := range hosts {
			h.SetLookupTime(takes)
		}
	case "round-trips":
		for _, h := range hosts {
			h.SetRoundTrip(takes)
		}
	case "submissions":
		b.SetSubmissionTime(takes, servers[place]...)
	case "destinations":
		b.SetDestinationTime(takes)
	default:
		b.Fatalf("slow %s: nothing is called so", kind)
	}
}

// The monitor is set up beside a slow neighbour. Its hosts restart, the gateway holds mail, and then a host dies.
func TestASlowNeighbourCostsOnlyTime(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, n := range slowNeighbours {
		for _, place := range slices.Compact([]string{"all", n.places[0]}) {
			t.Run(n.kind+" at "+place, func(t *testing.T) {
				inWorld(t, edited(ReferenceFile, "dead_man: {}", "dead_man: {allow: [10.0.0.0/8]}"), func(b *bubble) {
					b.must(b.StartHosts(b.Context(), b.Laptop))
					b.slowDown(n.kind, n.limit, place)
					b.apply()
					b.awaitAllUp()

					for _, region := range allRegions {
						b.must(b.Hosts[region].Stop())
						b.Hosts[region].Start()
					}
					time.Sleep(20 * time.Minute)
					b.quiet()

					b.timeAlertOfAHold()
					b.oneOfEach(b.Pager)
					b.kill("ap-south")
					b.awaitTickets("The monitor host ap-south has not reported")
					if pings := b.Hosts["eu-west"].ReadPings(); !pings.WasReached || pings.Problem != "" {
						b.Errorf("the pings of the dead-man switch are %+v, want them to succeed", pings)
					}
				})
			})
		}
	}
}

// timeAlertOfAHold plays a hold at the gateway to its resolve, and returns how long its alert took.
func (b *bubble) timeAlertOfAHold() time.Duration {
	b.Helper()
	before := len(b.Pager.Incidents())
	began := time.Now()
	b.Gateway.Set(mailsim.Hold)
	time.Sleep(8 * time.Minute)
	b.Gateway.Release()
	b.awaitResolve()

	alerts := b.Pager.Incidents()[before:]
	if len(alerts) != 1 || !strings.Contains(alerts[0].Summary, "stuck") {
		b.Fatalf("the alerts are %+v, want one about stuck mail", alerts)
	}
	return alerts[0].Opened.Sub(began)
}

// The neighbours become slow when the monitor has got used to fast mail. The stops begin at moments that are spread
// over the time between two test messages.
func TestASlowNeighbourDelaysAnAlertLittle(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	meanDelay := func(name string, slowDown func(*bubble)) (mean time.Duration) {
		const plays = 4
		for i := range time.Duration(plays) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				playIn(t, dir, dayFile, func(b *bubble) {
					b.startCluster()
					time.Sleep(25 * time.Minute)
					slowDown(b)
					time.Sleep(15*time.Minute + i*time.Minute)
					b.quiet()
					mean += b.timeAlertOfAHold() / plays
				})
			})
		}
		t.Logf("%s: the alert comes after %v on average", name, mean.Round(time.Second))
		return mean
	}

	usual := meanDelay("as usual", func(*bubble) {})
	for _, n := range slowNeighbours {
		name := fmt.Sprint(n.kind, " of ", n.limit)
		if slow := meanDelay(name, func(b *bubble) { b.slowDown(n.kind, n.limit, "all") }); slow > usual+90*time.Second {
			t.Errorf("%s delay the alert by %v, want at most 90 s", name, slow-usual)
		}
	}
}

// A region without an address has to call back, with another lookup, before a coordinator can copy its test messages.
func TestARegionThatOnlyCallsOutJoinsDespiteSlowLookups(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		inv := b.invite("  sa-east: {}\n")
		h := b.joinNewHost("sa-east", inv)
		b.slowDown("lookups", SlowestLookup, "all")

		ctx, cancel := context.WithTimeout(b.Context(), 5*time.Second) // the default of `join`
		defer cancel()
		b.must(setup.TryInvitation(ctx, h.Network().Dial, inv))
		b.apply()
		b.awaitAllUp()

		conn, err := b.Hosts["eu-west"].Parts().Node.DialPeer(b.Context(), "sa-east", roster.Agent)
		b.must(err)
		conn.Close()
	})
}

func TestALookupThatTimesOutIsCalledSo(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		const want = "the DNS lookup of its name times out"
		b.slowDown("lookups", time.Minute, "all")
		if _, err := b.Laptop.Apply(b.Context(), setup.Options{}); err == nil || !strings.Contains(err.Error(), want) {
			b.Errorf("apply says %v, want %q", err, want)
		}

		b.restart("eu-west")
		time.Sleep(time.Minute)
		if why := b.nodeIn("eu-west", "us-east").Why; why != want {
			b.Errorf("the status says %q, want %q", why, want)
		}
	})
}

// A mailbox at Microsoft needs a token before each of its first connections, and so one more lookup.
func TestGraphWorksWithSlowLookups(t *testing.T) {
	inGraphWorld(t, func(b *bubble, _ *graphFront) {
		b.must(b.StartHosts(b.Context(), b.Laptop))
		b.slowDown("lookups", SlowestLookup, "all")
		b.apply()
		b.awaitAllUp()
		time.Sleep(20 * time.Minute)
		b.quiet()
		b.timeAlertOfAHold()
	})
}
