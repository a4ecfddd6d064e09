//go:build !race

package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// removeFirstCustomer takes c001.test and its account out of the laptop's file.
func (b *bubble) removeFirstCustomer() {
	b.edit("  c001: ", "  # c001: ", "  c001.test: ", "  # c001.test: ")
}

// inboundAccountOf returns this month's account of a domain's inbound mail, even if the domain was removed.
func (b *bubble) inboundAccountOf(domain string) api.SLA {
	accounts, err := b.coordinator(measured).SLA(thisMonth(), domain)
	b.must(err)
	return accounts[slices.IndexFunc(accounts, func(a api.SLA) bool { return a.Service == domain+"-inbound" })]
}

// The inbound mail of one of two customers is held. That domain is removed, and its mail is delivered unseen.
func TestARemovedDomainLeavesNothingFalseBehind(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	const id = "delivery/acme/1"

	for name, x := range map[string]struct {
		held         string
		hasRecovered bool   // new mail works before the removal, and the backlog has its ticket
		told         string // to the room
	}{
		"in its own outage":  {"@c001.test", false, "closed, because this mail is no longer monitored"},
		"in a shared outage": {mailsim.In, false, "Resolved: c002.test, inbound"},
		"during its backlog": {"@c001.test", true, "no longer waits for this backlog"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, CustomersFile(2), func(b *bubble) {
				b.must(b.StartCluster(b.Context()))
				time.Sleep(15 * time.Minute)
				b.Gateway.Set(mailsim.Hold, x.held)
				time.Sleep(25 * time.Minute)
				if x.hasRecovered {
					b.Gateway.Set(mailsim.Normal)
					b.within(time.Hour, "the backlog's ticket", func() bool { return b.Room.has("Backlog: ") })
				}
				down := b.inboundAccountOf("c001.test").Down

				b.removeFirstCustomer()
				b.apply()
				time.Sleep(5 * time.Minute)
				b.Gateway.Release()
				time.Sleep(40 * time.Minute)

				b.wantNoText("/public/", "may still be waiting", "c001")
				b.wantNoText("/", "may still be waiting", "c001.test-inbound")
				if !b.Room.has(x.told) || b.Room.has("Backlog: ") != x.hasRecovered || b.Room.has("Resolved: backlog") {
					b.Errorf("want %q, and no other news of a backlog:\n%s", x.told, strings.Join(b.Room.Messages(), "\n"))
				}
				// Nothing shows any more what happened after the last test message, and those are up to five minutes apart.
				if got := b.inboundAccountOf("c001.test").Down; got < down-4 || got > down+1 {
					b.Errorf("the downtime is %d minutes, want %d as before the removal", got, down)
				}

				own := "/reports/" + id + "?domain=c001.test"
				for _, path := range []string{"/incidents/" + id, "/reports/" + id, own, "/sla/" + thisMonth().String() + "?domain=c001.test"} {
					b.wantText(path, "no longer looked for")
					b.wantNoText(path, "may still be waiting", "not arrived yet", "none lost", "last late message")
				}
				if !x.hasRecovered {
					b.wantText(own, "had not been seen to work again when it was removed")
					b.wantNoText(own, "working again")
				}
			})
		})
	}
}

func TestADomainWithAnotherGatewayIsStillMonitored(t *testing.T) {
	inBubble(t, File, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitAlert(b.Pager, 1)
		b.edit("gateway: acme", "gateway: mimecast")
		b.applyFrom(b.Laptop, setup.Options{Force: true})
		time.Sleep(5 * time.Minute)

		if !b.Room.has("moved to another provider") || b.Room.has("no longer monitored") || b.Room.has("and ended at") {
			b.Errorf("want a move without a recovery:\n%s", strings.Join(b.Room.Messages(), "\n"))
		}
		b.wantNoText("/public/feed.atom", "working again", "is resolved", "is over")
	})
}

func TestARemovedCustomersNameStaysHidden(t *testing.T) {
	skipIfShort(t)
	inWorld(t, CustomersFile(2), func(b *bubble) {
		b.must(b.StartCluster(b.Context()))
		time.Sleep(time.Minute)
		const text = "Webmail is down for c001.test and c002.test."
		b.storeOldText(api.Remark{Kind: api.Announcement, Text: text})
		b.storeOldText(api.Remark{Kind: api.Announcement, Text: "See help.example.org."})
		time.Sleep(time.Minute)
		b.removeFirstCustomer()

		for _, change := range []func(){func() { b.apply() }, b.restartHosts} {
			change()
			for _, wait := range []time.Duration{0, time.Minute} {
				time.Sleep(wait)
				b.wantTimes("after the removal", 0, "c001.test", documentsOf(2)...)
			}
			b.wantText(viewOf(2), "See help.example.org.")

			_, err := b.coordinator(measured).AddRemark(api.Remark{Kind: api.Announcement, Author: "ann", Text: text})
			if !errors.Is(err, api.ErrNamesCustomer) {
				b.Errorf("a new text about the former customer gets the error %v", err)
			}
		}
	})
}
