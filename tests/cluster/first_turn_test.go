//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/decision/vote"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// withWaitingDomain adds a fifth customer after an outage has used the reserves. The tale begins when one region's
// inbound mail has arrived, while the two others wait for their first turn.
func withWaitingDomain(t *testing.T, tale func(b *bubble, server *Server, waiting []string)) {
	skipIfShort(t)
	inWorld(t, ownServersFile(4), func(b *bubble) {
		servers := b.startOwnServers(5)
		b.startCluster()
		for range 3 { // a single stop would need too few follow-ups
			servers[0].Set(mailsim.Hold, mailsim.In)
			time.Sleep(25 * time.Minute)
			servers[0].Release(mailsim.In)
			time.Sleep(30 * time.Second)
		}
		time.Sleep(15 * time.Minute)
		b.must(b.Laptop.WriteConfig(ownServersFile(5)))
		b.apply()

		var waiting []string
		b.within(time.Hour, "one region's first arrival", func() bool {
			waiting = nil
			for _, s := range b.coordinator("eu-west").Status().Services {
				for _, g := range s.Regions {
					if s.Name == CustomerDomain(5)+"-inbound" && g.Fresh && g.Vote.Reason == vote.Starting {
						waiting = append(waiting, g.Name)
					}
				}
			}
			return len(waiting) == 2
		})
		tale(b, servers[4], waiting)
	})
}

// awaitNewCustomersAlert waits for an alert about the new customer that has a text.
func (b *bubble) awaitNewCustomersAlert(limit time.Duration, text string) {
	b.Helper()
	b.within(limit, "an alert with "+text, func() bool {
		for _, a := range b.Pager.Incidents() {
			if strings.Contains(a.Summary, CustomerDomain(5)) && strings.Contains(a.Summary, text) {
				return true
			}
		}
		return false
	})
}

func TestANewCustomerAfterAnOutageWakesNobody(t *testing.T) {
	withWaitingDomain(t, func(b *bubble, _ *Server, _ []string) {
		b.wantAlertsAfter(50*time.Minute, len(b.Pager.Incidents())) // those of the stops
		for _, p := range b.findPosts("warning: *A region cannot test") {
			b.Errorf("a ticket about a healthy region: %s", p.Text)
		}
	})
}

func TestFirstTurnHidesNoOutage(t *testing.T) {
	withWaitingDomain(t, func(b *bubble, server *Server, _ []string) {
		server.Set(mailsim.Hold, mailsim.In)
		b.awaitNewCustomersAlert(40*time.Minute, "stuck")
	})
}

func TestFirstTurnHidesNoRefusedPassword(t *testing.T) {
	withWaitingDomain(t, func(b *bubble, server *Server, _ []string) {
		b.must(server.SetPassword("canary", "another"))
		b.awaitNewCustomersAlert(30*time.Minute, "password")
	})
}

// The two waiting hosts reach only each other and the third.
func TestFirstTurnHidesNoBrokenHosts(t *testing.T) {
	withWaitingDomain(t, func(b *bubble, server *Server, waiting []string) {
		b.cutFromAllButPeers(waiting, 5)
		b.awaitNewCustomersAlert(20*time.Minute, "cannot test")
	})
}

// One customer's firewall drops the packets of a new host. Its mail to the other customer must not get it admitted.
func TestFirstTurnAdmitsNoBlockedHost(t *testing.T) {
	skipIfShort(t)
	inWorld(t, ownServersFile(2), func(b *bubble) {
		servers := b.startOwnServers(2)
		b.startCluster()
		h := b.joinNewHost("sa-east", b.invite("  sa-east: {}\n"))
		b.Network.Cut(h.Name, servers[1].Hostname(), true)
		r := b.regionIn(b.applyPartly(), "sa-east")
		b.Log(r.Problem)
		if r.Stage != setup.OnTrial {
			b.Errorf("the host is %s", r.Stage)
		}
	})
}

// Healthy hosts are admitted within the default wait of `apply`, although some domains have not had their first turn.
func TestFirstTurnAdmitsHostsWithinAMinute(t *testing.T) {
	skipIfShort(t)
	inWorld(t, ownServersFile(25), func(b *bubble) {
		b.startOwnServers(25)
		b.must(b.StartHosts(b.Context(), b.Laptop))
		b.apply()
	})
}

// A service provider adds its customers. All mail arrives, so nobody may be woken.
func TestAddingManyHealthyCustomersWakesNobody(t *testing.T) {
	skipIfShort(t)
	const customers = 25
	inWorld(t, ownServersFile(1), func(b *bubble) {
		b.startOwnServers(customers)
		b.startCluster()
		b.must(b.Laptop.WriteConfig(ownServersFile(customers)))
		b.apply()
		b.wantAlertsAfter(time.Hour, 0)
	})
}
