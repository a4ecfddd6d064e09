//go:build !race

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// trackedFile sends tickets to the other team's pager, which shows their keys and whether they are open.
var trackedFile = edited(withOtherTeam(smallFile), "ticket: [room]", "ticket: [other-team]")

// startAlone starts a monitor of one host, from a file without its regions.
func (b *bubble) startAlone(file string) *Host {
	alone, _, _ := strings.Cut(file, "regions:")
	h := b.NewHost("eu-west")
	b.Hosts["eu-west"] = h
	b.must(h.WriteConfig(alone))
	h.Start()
	b.awaitAllUp()
	return h
}

// cutFromPeers leaves a host all of the network but the other hosts, or ends that.
func (b *bubble) cutFromPeers(region string, isCut bool) {
	for _, peer := range b.Regions() {
		if peer != region {
			b.Network.Cut(b.Hosts[region].Name, b.Hosts[peer].Name, isCut)
		}
	}
}

// cutFromTenant breaks a host's path to the tenant, or mends it.
func (b *bubble) cutFromTenant(region string, isCut bool) {
	b.Network.Cut(b.Hosts[region].Name, tenantHost, isCut)
}

// removeDatabases leaves a host its key and its configuration.
func (b *bubble) removeDatabases(region string) {
	files, err := filepath.Glob(b.Hosts[region].StatePath("*.db*"))
	b.must(err)
	for _, f := range files {
		b.must(os.Remove(f))
	}
}

// findAlerts returns a pager's alerts of a kind, oldest first.
func findAlerts(pager *pagersim.Server, kind api.SubjectKind) []pagersim.Incident {
	return slices.DeleteFunc(pager.Incidents(), func(a pagersim.Incident) bool { return !strings.Contains(a.Key, "/"+string(kind)+"/") })
}

// awaitAlerts waits until a pager has had n alerts of a kind, of which only the last may be open.
func (b *bubble) awaitAlerts(limit time.Duration, pager *pagersim.Server, kind api.SubjectKind, n int, isOpen bool) {
	b.Helper()
	b.within(limit, fmt.Sprintf("%s alert %d (open: %t)", kind, n, isOpen), func() bool {
		alerts := findAlerts(pager, kind)
		return len(alerts) >= n && alerts[n-1].Open() == isOpen
	})

	alerts := findAlerts(pager, kind)
	if len(alerts) > n || slices.ContainsFunc(alerts[:n-1], pagersim.Incident.Open) {
		b.Fatalf("the alerts: %+v", alerts)
	}
}

// wantNoAlert fails the test if the pager has ever had an alert.
func (b *bubble) wantNoAlert() {
	b.Helper()
	if alerts := b.Pager.Incidents(); len(alerts) > 0 {
		b.Fatalf("somebody is alerted: %+v", alerts)
	}
}

// The states of an alert.
const (
	open     = true
	resolved = false
)

// The host once alerted "monitor blind" as soon as its network was back.
func TestAHostThatWasOfflineWakesNobody(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, start := range monitors {
		t.Run(name, func(t *testing.T) {
			inWorld(t, smallFile, func(b *bubble) {
				start(b)
				b.Hosts["eu-west"].SetDown(true)
				time.Sleep(11 * time.Minute)

				b.Hosts["eu-west"].SetDown(false)
				b.awaitAllUp()
				time.Sleep(3 * time.Minute)
				b.wantNoAlert()
				b.wantNoOutage()
			})
		})
	}
}

// monitors start smallFile on so many hosts.
var monitors = map[string]func(*bubble){
	"one host":    func(b *bubble) { b.startAlone(smallFile) },
	"three hosts": (*bubble).startCluster,
}

// wantNoOutage fails the test if a coordinator has an incident of delivery.
func (b *bubble) wantNoOutage() {
	b.Helper()
	for region, c := range b.Coordinators() {
		if slices.ContainsFunc(c.Incidents(), api.Incident.IsDelivery) {
			b.Errorf("%s has the incidents %+v", region, c.Incidents())
		}
	}
}

// The host reaches all but its peers. It once alerted "monitor blind" while its own canaries arrived.
func TestAHostThatIsCutOffWakesNobody(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.cutFromPeers("ap-south", true)
		time.Sleep(13 * time.Minute)
		b.wantNoAlert()
		b.wantNoOutage()
	})
}

// The host's own canaries fail too, so it cannot know that mail works. The others never hear of its alert.
func TestAnUnconfirmedAlertEnds(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		end   func(*bubble)
		limit time.Duration
	}{
		"the host finds its peers": {func(b *bubble) { b.cutFromPeers("ap-south", false) }, 3 * time.Minute},
		"the host dies":            {func(b *bubble) { b.kill("ap-south") }, 12 * time.Minute},
		"the host is removed": {func(b *bubble) {
			b.kill("ap-south")
			delete(b.Hosts, "ap-south")
			b.edit(apSouth, "")
			b.apply()
		}, 3 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, smallFile, func(b *bubble) {
				b.cutFromPeers("ap-south", true)
				b.cutFromTenant("ap-south", true)
				time.Sleep(10 * time.Minute)
				b.wantNoAlert()
				b.awaitAlerts(4*time.Minute, b.Pager, api.SubjectUnconfirmed, 1, open)

				c.end(b)
				b.awaitAlerts(c.limit, b.Pager, api.SubjectUnconfirmed, 1, resolved)
				b.oneOfEach(b.Pager)
				b.wantNoOutage()
			})
		})
	}
}

func TestTheLastHostAlertsWhileItsMailFails(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.kill("eu-west")
		b.kill("us-east")
		time.Sleep(30 * time.Second)

		b.closeSMTP()
		b.awaitAlerts(700*time.Second, b.Pager, api.SubjectUnconfirmed, 1, open)
		if alert := b.Pager.Incidents()[0]; !strings.Contains(strings.ToLower(alert.Summary), "unconfirmed") {
			b.Errorf("the alert says %q", alert.Summary)
		}

		b.openSMTP()
		b.awaitAlerts(5*time.Minute, b.Pager, api.SubjectUnconfirmed, 1, resolved)
		b.oneOfEach(b.Pager)
		b.wantNoOutage()
	})
}

// The third host is dead, so the quorum needs the vote of the one whose clock is wrong.
func TestARefusalNeedsNoClock(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.Hosts["us-east"].SetClockOffset(10 * time.Second)
		time.Sleep(time.Minute)
		b.kill("ap-south")
		time.Sleep(30 * time.Second)

		b.closeSMTP()
		b.awaitAlerts(3*time.Minute, b.Pager, api.SubjectDelivery, 1, open)

		b.openSMTP()
		b.Hosts["us-east"].SetClockOffset(0)
		b.awaitResolve()
		b.oneOfEach(b.Pager)
	})
}

func TestAMinuteAwayIsAnIncidentAndNotifiesNobody(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	faults := map[string]func(*bubble){
		"SMTP":  (*bubble).closeSMTP,
		"queue": setTenant(mailsim.Hold),
		"IMAP":  func(b *bubble) { b.must(b.Tenant.SetIMAPDown(true)) },
	}
	for hosts, start := range monitors {
		for part, fault := range faults {
			t.Run(part+", "+hosts, func(t *testing.T) {
				inWorld(t, smallFile, func(b *bubble) {
					start(b)
					time.Sleep(3 * time.Minute) // the regions learn what is usual
					b.awaitCanary()
					time.Sleep(55 * time.Second) // so the next one meets the fault early
					fault(b)
					time.Sleep(time.Minute)
					b.must(b.Heal())

					b.within(15*time.Minute, "an incident that is over", func() bool {
						incidents := b.coordinator("eu-west").Incidents()
						return len(incidents) == 1 && incidents[0].IsDelivery() && incidents[0].State == api.IncidentClosed
					})
					time.Sleep(time.Minute)
					b.wantNoAlert()
					if told := b.Room.Messages(); len(told) > 0 {
						b.Errorf("the room was told: %q", told)
					}
				})
			})
		}
	}
}

// awaitCanary returns just after the tenant has delivered one.
func (b *bubble) awaitCanary() {
	before := len(b.Tenant.Deliveries())
	b.within(2*time.Minute, "a canary", func() bool { return len(b.Tenant.Deliveries()) > before })
}

// A region's path fails twice. When the first time ends, no coordinator that runs has seen it.
func TestATicketEndsWithoutItsSenders(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, fate := range []string{"die", "lose their state"} {
		t.Run("they "+fate, func(t *testing.T) {
			file := edited(trackedFile, "address: us-east.monitor.test", "") + MoreRegions
			inBubble(t, file, func(b *bubble) {
				b.kill("ap-south")
				b.cutFromTenant("sa-east", true)
				b.awaitAlerts(8*time.Minute, b.OtherTeam, api.SubjectRegional, 1, open)

				b.kill("eu-west")
				b.cutFromTenant("sa-east", false)
				if fate == "die" {
					b.revive("ap-south")
				} else {
					b.removeDatabases("eu-west")
					b.revive("eu-west")
				}
				b.awaitAlerts(15*time.Minute, b.OtherTeam, api.SubjectRegional, 1, resolved)

				b.cutFromTenant("sa-east", true)
				b.awaitAlerts(8*time.Minute, b.OtherTeam, api.SubjectRegional, 2, open)
				time.Sleep(2 * time.Minute)
				b.awaitAlerts(0, b.OtherTeam, api.SubjectRegional, 2, open)
				b.wantNoAlert()
			})
		})
	}
}

func TestAnAlertEndsThoughTheOnlyCoordinatorLosesItsState(t *testing.T) {
	file := edited(smallFile, "address: us-east.monitor.test", "", "address: ap-south.monitor.test", "")
	inBubble(t, file, func(b *bubble) {
		b.closeSMTP()
		b.awaitAlerts(3*time.Minute, b.Pager, api.SubjectDelivery, 1, open)

		b.kill("eu-west")
		b.removeDatabases("eu-west")
		b.openSMTP()
		time.Sleep(3 * time.Minute)
		b.revive("eu-west")
		b.awaitAlerts(15*time.Minute, b.Pager, api.SubjectDelivery, 1, resolved)

		b.closeSMTP()
		b.awaitAlerts(3*time.Minute, b.Pager, api.SubjectDelivery, 2, open)
		b.openSMTP()
		b.awaitAlerts(35*time.Minute, b.Pager, api.SubjectDelivery, 2, resolved) // a relapse has a longer hold
	})
}

// One outage hits both domains. Each team is alerted once, when its own time is up.
func TestADomainHasItsOwnFor(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, shopFor := range []time.Duration{0, 6 * time.Minute, 15 * time.Minute} {
		t.Run(shopFor.String(), func(t *testing.T) {
			file := withOtherTeam(withShop(smallFile, fmt.Sprintf(", gateway: acme, alerts: {for: %v, page: [other-team]}", shopFor)))
			inBubble(t, file, func(b *bubble) {
				began := time.Now()
				b.closeSMTP()
				time.Sleep(max(shopFor, 2*time.Minute) + 2*time.Minute)
				b.openSMTP()
				b.awaitResolve()

				for pager, want := range map[*pagersim.Server]time.Duration{b.Pager: 2 * time.Minute, b.OtherTeam: shopFor} {
					b.oneOfEach(pager)
					for _, alert := range pager.Incidents() {
						if waited := alert.Opened.Sub(began); waited < want || waited > want+90*time.Second {
							b.Errorf("with for: %v, alerted after %v: %s", want, waited, alert.Summary)
						}
					}
				}
			})
		})
	}
}

func (b *bubble) reboot(region string, length time.Duration) {
	b.must(b.Hosts[region].Stop())
	time.Sleep(length)
	b.Hosts[region].Start()
}
