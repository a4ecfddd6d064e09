//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// An open alert that the monitor cannot test must not swallow the trouble of another domain that begins much later. The
// last two tests are the opposites, in which nobody may be woken again.

// withCustomers plays a tale on one host that watches n domains behind one gateway.
func withCustomers(t *testing.T, n int, tale func(b *bubble)) {
	file := strings.ReplaceAll(CustomersFile(n), "[outside-1, outside-2]", "[outside-1]")
	onOneHost(t, file, func(b *bubble, _ *Host) {
		time.Sleep(20 * time.Minute)
		tale(b)
	})
}

// wantNewestAlertAbout fails the test unless the pager's newest alert is about one domain, and not about another.
func (b *bubble) wantNewestAlertAbout(domain, notAbout string) {
	b.Helper()
	alerts := b.Pager.Incidents()
	if got := alerts[len(alerts)-1].Summary; !strings.Contains(got, domain) || strings.Contains(got, notAbout) {
		b.Errorf("the newest alert should be about %s alone: %s", domain, got)
	}
}

func (b *bubble) wantAllResolvedAfter(d time.Duration, n int) {
	b.Helper()
	b.wantAlertsAfter(d, n)
	for _, a := range b.Pager.Incidents() {
		if a.Open() {
			b.Errorf("still open: %s", a.Summary)
		}
	}
}

func TestNewCauseAtAnotherDomainWakesSomebody(t *testing.T) {
	withCustomers(t, 2, func(b *bubble) {
		b.must(b.Tenant.SetPassword(Customer(1), "another"))
		b.wantAlertsAfter(2*time.Hour, 1)
		b.must(b.Tenant.SetPassword(Customer(2), "another"))
		b.wantAlertsAfter(40*time.Minute, 2)
		b.wantNewestAlertAbout(CustomerDomain(2), CustomerDomain(1))

		b.must(b.Tenant.SetPassword(Customer(1), Password))
		b.must(b.Tenant.SetPassword(Customer(2), Password))
		b.wantAllResolvedAfter(40*time.Minute, 2)
	})
}

// The first alert stays open during the outage that follows it.
func TestNewCauseBesideAnOutageWakesSomebody(t *testing.T) {
	withCustomers(t, 2, func(b *bubble) {
		from := "from:" + CustomerDomain(1)
		b.Gateway.Set(mailsim.RcptReply("550 5.1.8 Access denied, bad outbound sender"), from)
		b.wantAlertsAfter(40*time.Minute, 1)
		b.Gateway.Set(mailsim.Hold, from)
		b.wantAlertsAfter(40*time.Minute, 2)
		b.must(b.Tenant.SetPassword(Customer(2), "another"))
		b.wantAlertsAfter(40*time.Minute, 3)
		b.wantNewestAlertAbout(CustomerDomain(2), CustomerDomain(1))
	})
}

// Each customer has its own server. The second one's mail has worked for two hours after the first one's began to bounce.
func TestNewCauseInTheSameWordsWakesSomebody(t *testing.T) {
	skipIfShort(t)
	inWorld(t, ownServersFile(2), func(b *bubble) {
		b.startOwnServers(2)
		b.startAlone(ownServersFile(2))
		spam := mailsim.RcptReply("550 5.7.1 Message rejected as spam")
		b.Outside1.Set(spam, "from:"+CustomerDomain(1))
		b.wantAlertsAfter(2*time.Hour, 1)
		b.Outside1.Set(spam, "from:"+CustomerDomain(2))
		b.wantAlertsAfter(40*time.Minute, 2)
		b.wantNewestAlertAbout(CustomerDomain(2), CustomerDomain(1))
	})
}

// secondTeamFile has two domains behind one gateway. The second has a team of its own.
func secondTeamFile() string {
	file := strings.ReplaceAll(CustomersFile(2), "[outside-1, outside-2]", "[outside-1]")
	return edited(withOtherTeam(file), "account: "+Customer(2),
		"alerts: {page: [other-team], ticket: [other-team]}, account: "+Customer(2))
}

// Whether the two passwords share an incident or not, each team reads only of its own, in its ticket too.
func TestNewCauseTellsEachTeamOfItsOwnPassword(t *testing.T) {
	t.Parallel()
	for _, later := range []time.Duration{3 * time.Minute, time.Hour} {
		t.Run(later.String(), func(t *testing.T) {
			onOneHost(t, secondTeamFile(), func(b *bubble, _ *Host) {
				time.Sleep(20 * time.Minute)
				b.must(b.Tenant.SetPassword(Customer(1), "another"))
				time.Sleep(later)
				b.must(b.Tenant.SetPassword(Customer(2), "another"))
				b.wantAlertsAfter(40*time.Minute, 1)
				b.wantNewestAlertAbout(customerAddress(1), CustomerDomain(2))

				told := b.OtherTeam.Incidents()
				if len(told) != 2 {
					b.Errorf("the second team has %+v, want a ticket and an alert", told)
				}
				for _, a := range told {
					if !strings.Contains(a.Summary, customerAddress(2)) || strings.Contains(a.Summary, CustomerDomain(1)) {
						b.Errorf("the second team reads: %s", a.Summary)
					}
				}
			})
		})
	}
}

// Three hosts agree on both keys, and each alert ends with its own repair, in whichever order.
func TestNewCauseEndsByItself(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for first, name := range []string{"the older first", "the newer first"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, strings.ReplaceAll(CustomersFile(2), "[outside-1, outside-2]", "[outside-1]"), func(b *bubble) {
				for i := 1; i <= 2; i++ {
					b.must(b.Tenant.SetPassword(Customer(i), "another"))
					b.wantAlertsAfter(45*time.Minute, i)
				}
				b.restart("us-east")

				b.must(b.Tenant.SetPassword(Customer(1+first), Password))
				b.wantAlertsAfter(20*time.Minute, 2)
				for i, a := range b.Pager.Incidents() {
					if a.Open() == (i == first) {
						b.Errorf("open is %t for %s", a.Open(), a.Summary)
					}
				}

				b.must(b.Tenant.SetPassword(Customer(2-first), Password))
				b.wantAllResolvedAfter(20*time.Minute, 2)
				if n := b.countMessages(canTestAgain); n != 2 {
					b.Errorf("the room has %d resolves, want 2", n)
				}
			})
		})
	}
}

// The open connections outlive the password, so the directions fail one after the other.
func TestNewCauseIsNotTheNextDirectionOfOneCause(t *testing.T) {
	withCustomers(t, 4, func(b *bubble) {
		b.must(b.Outside1.SetPassword("canary", "another"))
		b.wantAlertsAfter(2*time.Hour, 1)
		b.must(b.Outside1.SetPassword("canary", Password))
		b.wantAllResolvedAfter(time.Hour, 1)
	})
}

func TestNewCauseWhileSomebodyIsWatchingOnlyJoins(t *testing.T) {
	withCustomers(t, 2, func(b *bubble) {
		b.must(b.Tenant.SetPassword(Customer(1), "another"))
		time.Sleep(5 * time.Minute)
		b.must(b.Tenant.SetPassword(Customer(2), "another"))
		b.wantAlertsAfter(time.Hour, 1)
	})
}
