//go:build !race

package cluster

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

var firstDesks = []string{"chat", "teams", "hook", "pager", "alerts"}

// The gateway holds everybody's mail. At the end it delivers new mail first, and the backlog later.
func TestACustomersDestinationLearnsNothingOfOthersInAnOutage(t *testing.T) {
	atDesks(t, withDesks(desksFile(3), 1, firstDesks...), func(d *desks) {
		await := func(pattern string) { d.await(45*time.Minute, "c001-chat", 1, pattern) }
		d.Gateway.Set(mailsim.Hold, mailsim.In)
		await("Outage")

		d.Gateway.Set(mailsim.Hold)
		await(`(?i)outbound.*update`)
		await("Reminder")
		d.say(api.Remark{Kind: api.Acknowledged, Incident: firstOutage, Text: "c002 has called too"})
		await("ann has acknowledged")

		d.Gateway.Set(mailsim.Normal)
		await("may still be waiting")
		await("Backlog: c001.test")
		d.Gateway.Release()
		await("the backlog is over")
		time.Sleep(time.Minute)

		d.wantNothingOfOthers(nil)
		for _, kind := range firstDesks {
			if d.find(deskOf(1, kind), CustomerDomain(1)) == nil {
				d.Errorf("the first customer's %s was never told of its own domain", kind)
			}
		}
		if !d.Room.has(CustomerDomain(2)) || !d.Room.has(CustomerDomain(3)) {
			d.Errorf("the provider's own room must still learn who is affected: %q", d.Room.Messages())
		}

		count := regexp.MustCompile(`Test messages: (\d+)`)
		own := count.FindString(d.find("c001-chat", endOfOutage)[0].Text)
		if own == "" || d.Room.has(own+" ") {
			d.Errorf("the customer's resolve says %q, which must not be the count of all domains", own)
		}
		d.Log(d.describe("c001-chat"))
	})
}

func TestACustomersDestinationLearnsNothingOfOthersInTickets(t *testing.T) {
	atDesks(t, withDesks(desksFile(3), 1, firstDesks...), func(d *desks) {
		play := func(lasts time.Duration, own string, begin, end func()) {
			d.Helper()
			before := len(d.Room.Posts())
			begin()
			time.Sleep(lasts)
			if len(d.Room.Posts()) == before {
				d.Errorf("the provider's own room has got no ticket like %q", own)
			}
			d.await(0, "c001-chat", 1, own)
			end()
			time.Sleep(20 * time.Minute)
		}

		play(2*time.Minute, "Alerts for c001.test are off", func() {
			services := slices.Concat(servicesOfCustomer(1), servicesOfCustomer(2))
			d.say(api.Remark{Kind: api.Silence, Services: services, Text: "c002 moves", Until: time.Now().Add(5 * time.Minute)})
		}, func() {})
		play(2*time.Minute, "TEST: this is a test alert for c001.test", func() {
			d.say(api.Remark{Kind: api.Drill, Services: servicesOfCustomer(1), Until: time.Now().Add(time.Minute)})
		}, func() {})
		play(25*time.Minute, "Degraded: c001.test",
			func() { d.Gateway.Set(mailsim.LateDelivery(80 * time.Second)) }, func() { d.Gateway.Set(mailsim.Normal) })

		setPasswords := func(password string) {
			for i := 1; i <= 3; i++ {
				d.must(d.Tenant.SetPassword(Customer(i), password))
			}
			d.Tenant.CutIMAP()
		}
		play(20*time.Minute, "rejects the password of c001@c001.test",
			func() { setPasswords("another") }, func() { setPasswords(Password) })

		d.wantNothingOfOthers(nil)
		d.Log(d.describe("c001-chat"))
	})
}

// The mail itself must not come from another customer's mailbox, whose address would be its sender.
func TestACustomersMailComesFromNoOtherCustomer(t *testing.T) {
	atDesks(t, withDesks(desksFile(3), 3, "mail"), func(d *desks) {
		d.Gateway.Set(mailsim.Hold, mailsim.In)
		d.within(20*time.Minute, "the mail", func() bool { return len(d.tickets()) > 0 })
		d.Gateway.Release()
		d.awaitResolve()
		time.Sleep(time.Minute)

		for _, mail := range d.Outside1.Deliveries() {
			if mail.User == "spare" && regexp.MustCompile(`c00[12]`).MatchString(mail.MessageID+mail.Subject) {
				d.Errorf("the third customer gets %q with the Message-ID %s", mail.Subject, mail.MessageID)
			}
		}
		if subjects := d.tickets(); !strings.Contains(subjects[len(subjects)-1], "resolved: c003.test") {
			d.Errorf("the last mail is no resolve: %q", subjects)
		}
	})
}

// The first customer's mail returns and fails again, while that of the second stays stuck.
func TestACustomersAlertFollowsItsOwnDomain(t *testing.T) {
	const opened, resolved = `"event_action":"trigger"`, `"event_action":"resolve","dedup_key":"[^"]*\d"`
	for name, customers := range map[string]int{"tested": 3, "inferred": 12} {
		t.Run(name, func(t *testing.T) {
			file := withDesks(withDesks(desksFile(customers), 1, "chat", "pager", "alerts"), 2, "chat")
			file = strings.ReplaceAll(file, "{username: canary@outside", "{daily_limit: 2400, username: canary@outside")
			skipIfShort(t)
			inWorld(t, file, func(b *bubble) {
				d := b.openDesks(file, b.Laptop)
				b.must(b.StartCluster(b.Context()))
				time.Sleep(12 * time.Minute) // each domain has had its turn
				setAll := func(mode mailsim.Mode) {
					for i := 1; i <= customers; i++ {
						d.Gateway.Set(mode, "@"+CustomerDomain(i))
					}
				}
				setAll(mailsim.Hold)
				d.await(20*time.Minute, "c001-chat", 1, newOutage)
				time.Sleep(7 * time.Minute)

				d.Gateway.Release("@" + CustomerDomain(1))
				d.await(20*time.Minute, "c001-chat", 1, endOfOutage)
				d.await(2*time.Minute, "c001-pager", 1, resolved)
				told := len(d.find("c001-chat", "")) + len(d.find("c001-pager", opened)) + len(d.find("c001-alerts", ""))
				time.Sleep(15 * time.Minute)
				if len(d.find("c001-chat", ""))+len(d.find("c001-pager", opened))+len(d.find("c001-alerts", "")) > told+1 {
					d.Errorf("the first customer still hears of the incident:\n%s", d.describe("c001-chat"))
				}
				d.want("c002-chat", 0, endOfOutage)

				triggers := len(d.find("c001-pager", opened))
				d.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(1))
				d.await(25*time.Minute, "c001-chat", 2, newOutage)
				d.await(time.Minute, "c001-pager", triggers+1, opened)
				time.Sleep(5 * time.Minute)

				for i := 1; i <= customers; i++ {
					d.Gateway.Release("@" + CustomerDomain(i))
				}
				d.within(time.Hour, "the provider's resolve", func() bool { return d.Room.has("Resolved") })
				time.Sleep(5 * time.Minute)
				d.want("c001-chat", 2, newOutage)
				d.want("c001-chat", 2, endOfOutage)
				d.want("c002-chat", 1, newOutage)
				d.want("c002-chat", 1, endOfOutage)
				if all := d.find("c001-pager", ""); !strings.Contains(all[len(all)-1].Text, `"resolve"`) {
					d.Errorf("the first customer's pager is left with %s", all[len(all)-1].Text)
				}
				d.wantNothingOfOthers(nil)
				d.Log(d.describe("c001-chat"), d.describe("c002-chat"))
			})
		})
	}
}

// A host that falls silent is the provider's business, unless the provider takes no tickets.
func TestTicketsAboutTheMonitorGoToTheOperator(t *testing.T) {
	file := withDesks(desksFile(2), 1, "chat")
	for want, file := range []string{file, edited(file, "ticket: [room]}", "ticket: []}", "ticket: [room, ", "ticket: [")} {
		t.Run([]string{"with an operator", "without one"}[want], func(t *testing.T) {
			skipIfShort(t)
			inWorld(t, file, func(b *bubble) {
				d := b.openDesks(file, b.Laptop)
				b.startCluster()
				b.must(b.Hosts[CutRegion].Stop())
				time.Sleep(10 * time.Minute)

				d.want("c001-chat", want, "")
				d.want("c001-chat", want, "The monitor has trouble of its own")
				if b.Room.has(CutRegion) != (want == 0) {
					b.Errorf("the provider's room has %q", b.Room.Messages())
				}
			})
		})
	}
}

// Two customers' mail is stuck. The first acknowledges at its own pager, and then the provider at its own.
func TestACustomerAcknowledgesOnlyForItself(t *testing.T) {
	const acknowledged = "has acknowledged"
	file := withDesks(withDesks(desksFile(2), 1, "chat", "pager"), 2, "chat")
	atDesks(t, file, func(d *desks) {
		time.Sleep(12 * time.Minute)
		d.Gateway.Set(mailsim.Hold)
		d.await(20*time.Minute, "c001-chat", 1, newOutage)
		d.await(20*time.Minute, "c002-chat", 1, newOutage)
		time.Sleep(2 * time.Minute)

		isMeant := func(api.AlertID) bool { return true }
		d.coordinator(measured).AcknowledgeNotification("c001-pager", "m1", isMeant, "", "ann", time.Now())
		d.await(2*time.Minute, "c001-chat", 1, acknowledged)
		own, other := len(d.find("c001-chat", "")), len(d.find("c002-chat", ""))
		time.Sleep(25 * time.Minute)
		d.want("c001-chat", own, "")
		d.want("c002-chat", 0, acknowledged)
		if len(d.find("c002-chat", "")) == other || d.Room.has(acknowledged) {
			d.Errorf("the reminders of the others have ended:\n%s\n%s", d.describe("c002-chat"), d.Room.Messages())
		}

		d.coordinator(measured).AcknowledgeNotification("on-call", "m2", isMeant, "", "bob", time.Now())
		d.await(2*time.Minute, "c002-chat", 1, acknowledged)
	})
}
