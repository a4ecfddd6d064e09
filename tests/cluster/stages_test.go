//go:build !race

package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// The customers of the outage of 2013, by when their mail works again.
var (
	sparedCustomers = []int{3, 8, 12}
	firstRepaired   = []int{1, 4, 6, 9, 11}
	secondRepaired  = []int{2, 5, 10}
	lastRepaired    = []int{7}
)

// Mimecast's outage of 2013 was repaired tower by tower. The company said three hours, and for several customers it
// lasted a day. Here a service provider lives through it, within an hour. Its outside accounts have the default limits.
func TestTheOutageOf2013AtAServiceProvider(t *testing.T) {
	skipIfShort(t)
	file := strings.NewReplacer("gateway: acme", "gateway: mimecast", "{username: c0", "{daily_limit: 300, username: c0").
		Replace(CustomersFile(12))

	inWorld(t, file, func(b *bubble) {
		b.must(b.StartCluster(b.Context()))
		time.Sleep(b.roster().IntervalOf(CustomerDomain(1)+"-inbound") + 2*time.Minute)

		began := time.Now()
		waitUntil := func(minute time.Duration) { time.Sleep(time.Until(began.Add(minute * time.Minute))) }
		for _, i := range slices.Concat(firstRepaired, secondRepaired, lastRepaired) {
			b.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(i))
		}

		waitUntil(20)
		b.checkSparedCustomers()
		b.wantText("/", "stuck for 9 of 12", "Affected 9 domains")
		b.wantText("/reports/"+firstIncident+"?domain=c001.test", "has been stuck")
		b.repairCustomers(firstRepaired)

		waitUntil(30)
		b.repairCustomers(secondRepaired)
		waitUntil(35)
		b.reboot(measured, time.Minute)

		// Held mail does not show whether the gateway or the tenant is at fault, so a person has to say.
		waitUntil(60)
		decision := api.Remark{Kind: api.Responsible, Incident: firstIncident, Author: "ann", Provider: "mimecast"}
		_, err := b.coordinator(measured).AddRemark(decision)
		b.must(err)

		waitUntil(65)
		b.checkSparedCustomers()
		b.checkOnlyLastCustomerFails()
		b.checkCharges()
		b.repairCustomers(lastRepaired)

		time.Sleep(30 * time.Second)
		if !b.awaitAlert(b.Pager, 1).Open() {
			b.Error("the alert was resolved before the last customer's mail had worked for a minute")
		}
		b.within(35*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[0].Open() })
		time.Sleep(time.Minute)
		b.oneOfEach(b.Pager)
		b.checkSparedCustomers()
		b.checkCharges()
		b.wantText("/reports/"+firstIncident, "9 domains: inbound mail was stuck for up to 1 hour")
	})
}

// Two teams look after four customers each, and the outage spares one of each team's. The first team's customers are
// repaired first.
func TestTwoTeamsShareAnOutageThatIsRepairedInStages(t *testing.T) {
	skipIfShort(t)
	inWorld(t, twoTeamsFile(), func(b *bubble) {
		b.must(b.StartCluster(b.Context()))
		time.Sleep(15 * time.Minute) // each domain has its first turn
		b.awaitAllUp()

		for _, i := range []int{1, 2, 3, 5, 6, 7} {
			b.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(i))
		}
		time.Sleep(25 * time.Minute)
		if !b.Room.has("c004.test and c008.test is not affected") || b.Room.has("working again") {
			b.Errorf("want the spared customers named, and no word of a recovery: %q", b.Room.Messages())
		}

		b.repairCustomers([]int{1, 2, 3})
		time.Sleep(20 * time.Minute)
		if !b.awaitAlert(b.OtherTeam, 1).Open() {
			b.Error("the second team's alert was resolved while its customers' mail was still held")
		}

		b.repairCustomers([]int{5, 6, 7})
		time.Sleep(20 * time.Minute)
		b.oneOfEach(b.Pager)
		b.oneOfEach(b.OtherTeam)
	})
}

// With the default limits, one spared domain soon ends the blockage of its group, and few follow-ups are left to show
// that the others still fail. Both teams must be woken, and no page may tell a held domain that its mail works.
func TestASparedDomainBringsTheOthersNoGoodNews(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, outside := range map[string]string{"two outside mailboxes": "outside-1, outside-2", "one": "outside-1"} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, strings.ReplaceAll(twoTeamsFile(), "outside-1, outside-2", outside), func(b *bubble) {
				b.must(b.StartCluster(b.Context()))
				time.Sleep(b.roster().IntervalOf(CustomerDomain(1)+"-inbound") + 2*time.Minute)

				held, began := []int{2, 3, 4, 5, 6, 7, 8}, time.Now()
				for _, i := range held {
					b.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(i))
				}
				for range 40 {
					time.Sleep(30 * time.Second)
					for _, i := range held {
						b.wantNoText("/public/domains/"+CustomerDomain(i)+"/", "working again")
					}
					for _, s := range b.coordinator(measured).Overview().Services {
						if s.IsFailing() && s.Domain() != CustomerDomain(1) && s.LastArrival.Sub(began) > time.Minute {
							b.Errorf("%s has been held since %v, but shows an arrival at %v", s.Name, began, s.LastArrival)
						}
					}
				}

				// The spared domain's arrivals divide the outage into several, so the longest hold-down may apply. It begins when
				// the held mail has arrived.
				b.repairCustomers(held)
				time.Sleep(closedWithin + time.Minute)
				b.oneOfEach(b.Pager)
				b.oneOfEach(b.OtherTeam)
				b.wantText("/public/domains/c002.test/", "Email is working again.")
			})
		})
	}
}

// twoTeamsFile has eight customers. The other team looks after the last four.
func twoTeamsFile() string {
	file := withOtherTeam(CustomersFile(8))
	for i := 5; i <= 8; i++ {
		file = edited(file, "account: "+Customer(i), "alerts: {page: [other-team]}, account: "+Customer(i))
	}
	return file
}

func (b *bubble) repairCustomers(customers []int) {
	for _, i := range customers {
		b.Gateway.Release("@" + CustomerDomain(i))
	}
}

func (b *bubble) checkSparedCustomers() {
	b.Helper()
	for _, i := range sparedCustomers {
		domain := CustomerDomain(i)
		view := "/public/domains/" + domain + "/"
		b.wantText(view, "Email works.", "None so far.")
		b.wantText(view+"sla/"+thisMonth().String(), "Uptime so far 100 %")
		if _, err := b.coordinator(measured).Report(firstIncident, domain); !errors.Is(err, api.ErrNotFound) {
			b.Errorf("the incident's report for %s gives the error %v, want that there is none", domain, err)
		}
	}
}

func (b *bubble) checkOnlyLastCustomerFails() {
	b.Helper()
	if !b.Room.has("Outage: c007.test, inbound (update)") {
		b.Errorf("no update names the last customer: %q", b.Room.Messages())
	}
	b.wantText("/", "c007.test: inbound mail is stuck.", "stuck for 1 of 12", "11 working")
	b.wantText("/public/", "Who is affected Users of c007.test")
	b.wantText("/public/domains/c007.test/", "Incoming email is stuck.")
	b.wantNoText("/public/domains/c007.test/", "working again")
	b.wantText("/sla/"+thisMonth().String()+"?domain=c007.test", "Inbound mail down for 1 h")

	for _, i := range slices.Concat(firstRepaired, secondRepaired) {
		view := "/public/domains/" + CustomerDomain(i) + "/"
		b.wantText(view, "Email is working again.", "All of our test messages arrived.")
		b.wantNoText(view, "may still be waiting", "The problem is back.", "outage of 1 h")
	}
}

// checkCharges wants Mimecast to be charged with the time for which each customer's own mail was held.
func (b *bubble) checkCharges() {
	b.Helper()
	for minutes, customers := range map[int][]int{20: firstRepaired, 30: secondRepaired, 65: lastRepaired} {
		for _, i := range customers {
			a := b.inboundAccountOf(CustomerDomain(i))
			if gateway := a.Charges[0]; a.Down < minutes-5 || a.Down > minutes+1 || gateway.Down != a.Down {
				b.Errorf("%s was down for %d minutes, and %s is charged with %d, want about %d",
					a.Domain, a.Down, gateway.Provider, gateway.Down, minutes)
			}
		}
	}
}
