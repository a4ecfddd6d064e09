//go:build !race

package cluster

import (
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

var manyDesks = flag.Int("desks", 40, "how many domains have a destination of their own in TestEachCustomerIsTold")

// manyDesksFile gives each of n customers a desk of one kind, or none if that is "".
func manyDesksFile(n int, kind string, dailyLimit int) string {
	file := strings.ReplaceAll(desksFile(n), "{username: canary@outside", fmt.Sprintf("{daily_limit: %d, username: canary@outside", dailyLimit))
	for i := 1; i <= n && kind != ""; i++ {
		file = withDesks(file, i, kind)
	}
	return file
}

// countTold returns how many of the first n customers' chat rooms have got a message that matches a pattern.
func (d *desks) countTold(n int, pattern string) (told int) {
	for i := 1; i <= n; i++ {
		told += min(1, len(d.find(deskOf(i, "chat"), pattern)))
	}
	return told
}

// One short outage of the gateway, with three hosts. It logs the CPU time of the whole process, from the outage's start
// until five minutes after its close. The play without desks shows how much of that the outage itself takes.
func TestEachCustomerIsTold(t *testing.T) {
	n := *manyDesks
	for _, play := range []string{"without-desks", "all-hosts-live", "a-host-dies"} {
		t.Run(play, func(t *testing.T) {
			skipIfShort(t)
			if play == "without-desks" && !testing.Verbose() {
				t.Skip("it only measures")
			}

			file := manyDesksFile(n, map[bool]string{false: "chat"}[play == "without-desks"], 20000)
			inWorld(t, file, func(b *bubble) {
				d := b.openDesks(file, b.Laptop)
				b.must(b.StartCluster(b.Context()))
				time.Sleep(time.Minute)

				defer debug.SetGCPercent(debug.SetGCPercent(100))
				took := b.cpuTime(func() { d.playShortOutage(n, play) })
				b.Logf("%d domains: the outage took %.1f CPU-seconds", n, took.Seconds())
				if play != "without-desks" {
					d.wantEachToldOnce(n, play == "a-host-dies")
				}
			})
		})
	}
}

var manyRooms = flag.Int("rooms", 0, "have TestTheCostOfManyRooms measure so many chat rooms")

// The same outage with only four domains, so that nearly all of the CPU time is that of the notifications.
func TestTheCostOfManyRooms(t *testing.T) {
	const n = 4
	if *manyRooms == 0 {
		t.Skip("it only measures, and needs -rooms")
	}

	kinds := []string{"chat"}
	for len(kinds) < *manyRooms/n {
		kinds = append(kinds, fmt.Sprint("chat", len(kinds)))
	}
	file := manyDesksFile(n, "", 2400)
	for i := 1; i <= n; i++ {
		file = withDesks(file, i, kinds...)
	}

	inWorld(t, file, func(b *bubble) {
		d := b.openDesks(file, b.Laptop)
		b.startCluster()

		defer debug.SetGCPercent(debug.SetGCPercent(100))
		took := b.cpuTime(func() { d.playShortOutage(n, "all-hosts-live") })
		b.Logf("%d rooms: the outage took %.1f CPU-seconds", n*len(kinds), took.Seconds())
		for i := 1; i <= n; i++ {
			for _, kind := range kinds {
				d.want(deskOf(i, kind), 1, newOutage)
				d.want(deskOf(i, kind), 1, endOfOutage)
			}
		}
	})
}

func (d *desks) playShortOutage(n int, play string) {
	d.Gateway.Set(mailsim.Hold, mailsim.In)
	alerted := d.awaitRoomAlert()
	if play == "a-host-dies" {
		d.within(time.Minute, "the first customer's alert", func() bool { return d.countTold(n, "Outage") > 0 })
		d.killSender()
	}
	for play != "without-desks" && d.countTold(n, "Outage") < n && time.Since(alerted) < 3*time.Minute {
		time.Sleep(5 * time.Second)
	}
	d.Logf("the customers were told within %v of the provider", time.Since(alerted).Round(time.Second))

	time.Sleep(time.Until(alerted.Add(time.Minute)))
	d.Gateway.Release()
	d.within(time.Hour, "the provider's resolve", func() bool { return d.Room.has("Resolved") })
	time.Sleep(5 * time.Minute)
}

// killSender cuts off and stops the host that has begun to alert the customers.
func (d *desks) killSender() {
	for _, region := range d.Regions() {
		isOwn := func(r store.Receipt) bool { return r.IsNarrowed && r.Coordinator == region }
		if h := d.Hosts[region]; slices.ContainsFunc(h.Parts().Store.AllReceipts(), isOwn) {
			h.SetDown(true)
			d.must(h.Stop())
			return
		}
	}
	d.Fatal("no host has sent a customer's alert")
}

// wantEachToldOnce allows a second alert if a host has died, because some of its receipts may have been lost.
func (d *desks) wantEachToldOnce(n int, hasHostDied bool) {
	operator := d.findPosts("critical")[0].At
	var twice int
	for i := 1; i <= n; i++ {
		desk := deskOf(i, "chat")
		alerts := d.find(desk, newOutage)
		if len(alerts) == 2 && hasHostDied {
			twice++
		} else {
			d.want(desk, 1, newOutage)
		}
		d.want(desk, 1, endOfOutage)
		if len(alerts) > 0 && alerts[0].At.Before(operator) {
			d.Errorf("%s was alerted before the provider's own room", desk)
		}
	}
	d.Logf("%d customers got their alert twice", twice)
	d.wantNothingOfOthers(nil)
}

// The gateway holds all mail in both directions, so only the outside accounts can get the alerts out at once, and their
// limits leave little for that. Each customer's own mailbox takes a copy, and later the resolve.
func TestMailToCustomersLeavesTheTestAccountsTheirLimits(t *testing.T) {
	const n, dailyLimit = 10, 200
	file, _, _ := strings.Cut(manyDesksFile(n, "mail", dailyLimit), "regions:")
	skipIfShort(t)
	inWorld(t, file, func(b *bubble) {
		b.openDesks(file, b.NewHost(measured))
		b.startUnproven(file)
		b.within(6*time.Hour, "a turn for all mail", func() bool {
			time.Sleep(5 * time.Minute)
			return !slices.ContainsFunc(b.coordinator(measured).Status().Services, func(s api.Service) bool { return !s.HasWorked })
		})

		b.Gateway.Set(mailsim.Hold)
		b.within(time.Hour, "the alert", func() bool { return b.Room.has("Outage") })
		time.Sleep(20 * time.Minute)
		b.Gateway.Release()
		b.within(2*time.Hour, "the provider's resolve", func() bool { return b.Room.has("Resolved: 10 domains") })
		time.Sleep(10 * time.Minute)

		fromOutside := 0
		subjects := map[string][]string{} // by customer
		for _, mail := range b.Outside1.Deliveries() {
			if mail.User == "spare" {
				subjects[anyCustomer.FindString(mail.Subject)] = append(subjects[anyCustomer.FindString(mail.Subject)], mail.Subject)
				fromOutside += strings.Count(mail.MessageID, "@outside-")
			}
		}
		for i := 1; i <= n; i++ {
			all := strings.Join(subjects[Customer(i)], "\n")
			if !strings.Contains(all, "critical: ") || !strings.Contains(all, "resolved: ") || len(subjects[Customer(i)]) > 8 {
				b.Errorf("%s has got these mails, and wants an alert, a resolve and few copies:\n%s", Customer(i), all)
			}
		}
		if reserve := dailyLimit / 3; fromOutside == 0 || fromOutside > 2*reserve*45/100 {
			b.Errorf("the two outside accounts have sent %d such mails, with reserves of %d", fromOutside, reserve)
		}
	})
}
