//go:build !race

package cluster

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// If inbound mail fails much later, it has an alert of its own, and the first one is only about mail that has recovered.
func TestTheAlertTellsThatADirectionWorksAgain(t *testing.T) {
	t.Parallel()
	for later, alerts := range map[time.Duration]int{0: 1, 18 * time.Minute: 2} {
		t.Run(later.String(), func(t *testing.T) {
			inBubble(t, backlogFile, func(b *bubble) {
				b.Gateway.Set(mailsim.RcptReply("550 5.3.0 no"), mailsim.Out)
				time.Sleep(later)
				b.Gateway.Set(mailsim.Hold, mailsim.In)
				time.Sleep(15 * time.Minute)

				b.Gateway.Release(mailsim.Out)
				time.Sleep(9 * time.Minute)
				before := len(b.Room.Messages())
				time.Sleep(20 * time.Minute)

				all := b.Room.Messages()
				last := all[len(all)-1]
				if strings.Contains(last, "refused") || !strings.Contains(last, "Outbound mail of example.test is working again") {
					b.Errorf("the alert last said: %s", last)
				}
				if len(all) > before+1 || len(b.Pager.Incidents()) != alerts {
					b.Errorf("the updates are %q, and the pager has %+v", all[before:], b.Pager.Incidents())
				}
			})
		})
	}
}

// The other team's domain fails and recovers during its silence, so that team has no alert that could be updated.
func TestAnUpdateWakesNoTeamThatWasSilenced(t *testing.T) {
	file := edited(withOtherTeam(CustomersFile(2)), "account: "+Customer(2), "alerts: {page: [other-team]}, account: "+Customer(2))
	inBubble(t, file, func(b *bubble) {
		_, err := b.coordinator(measured).AddRemark(api.Remark{
			Kind: api.Silence, Author: "ann", Services: []string{CustomerDomain(2) + "-inbound"},
			From: time.Now(), Until: time.Now().Add(time.Hour),
		})
		b.must(err)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(8 * time.Minute)
		b.Gateway.Release(customerAddress(2))
		b.awaitText(30*time.Minute, 1, "(update)*\n"+CustomerDomain(1)+": ")

		time.Sleep(time.Minute)
		if alerts := b.OtherTeam.Incidents(); len(alerts) > 0 {
			b.Errorf("the other team has %+v", alerts)
		}
	})
}

// Package scenario plays this with many more domains. Here three coordinators must send each update only once.
func TestDomainsThatRecoverShareTheirUpdates(t *testing.T) {
	skipIfShort(t)
	const n = 8
	inWorld(t, CustomersFile(n), func(b *bubble) {
		b.must(b.StartCluster(b.Context()))
		b.within(time.Hour, "all domains up", b.state(api.Up))
		b.Gateway.Set(mailsim.RcptReply("554 5.7.1 service unavailable"), mailsim.In)
		time.Sleep(12 * time.Minute)

		before := len(b.Room.Messages())
		for i := 1; i < n; i++ {
			b.Gateway.Release(customerAddress(i))
			time.Sleep(time.Hour / n)
		}
		time.Sleep(15 * time.Minute)

		updates := slices.DeleteFunc(b.Room.Messages()[before:], func(m string) bool { return !strings.HasPrefix(m, "update") })
		if alerts := b.Pager.Incidents(); len(updates) > 5 || len(alerts) != 1 || !alerts[0].Open() {
			b.Errorf("the updates are %.200q and the alerts %+v, want at most five, and one that is open", updates, alerts)
		}
		if b.Room.has(CustomerDomain(n) + " is working again") {
			b.Error("an update calls a domain working whose mail is still refused")
		}
	})
}

func TestTheAlertNamesTheServerAndTheError(t *testing.T) {
	t.Parallel()
	t.Run("submission", func(t *testing.T) {
		onALoneHost(t, func(b *bubble) {
			b.closeSMTP()
			b.awaitText(10*time.Minute, 1, "The error at mail.tenant.test:")
			b.awaitText(0, 1, "connection refused")
			b.awaitText(0, 1, "report support")
		})
	})
	t.Run("mailbox", func(t *testing.T) {
		onALoneHost(t, func(b *bubble) {
			b.must(b.Tenant.SetIMAPDown(true))
			b.awaitText(10*time.Minute, 1, "The error at mail.tenant.test:993")
			b.awaitText(0, 1, "report incident")
		})
	})
}

func TestAMonitorThatCannotTestQuotesTheReply(t *testing.T) {
	inGraphBubble(t, func(b *bubble, g *graphFront) {
		g.root.Refuse("/users/", http.StatusServiceUnavailable, "MailboxInfoStale")
		b.awaitText(20*time.Minute, 1, "The monitor cannot test")
		if !b.Room.has(`the error is "503 MailboxInfoStale`) || !b.Room.has("all users: ask Microsoft.") {
			b.Errorf("the room has %q", b.Room.Messages())
		}
	})
}

func TestADomainsPageShowsItsOwnStart(t *testing.T) {
	inBubble(t, CustomersFile(2), func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, customerAddress(1))
		time.Sleep(15 * time.Minute)
		began := time.Now()
		b.Gateway.Set(mailsim.Hold, customerAddress(2))
		b.within(15*time.Minute, "the second domain down", b.state(api.Down, CustomerDomain(2)+"-inbound"))

		for range 10 {
			time.Sleep(20 * time.Second)
			var status api.Status
			b.must(json.Unmarshal(b.requestPage("/api/v1/status?domain="+CustomerDomain(2), "").Bytes(), &status))
			if onset := status.Incidents[0].Onset; onset.Before(began.Add(-transit)) {
				b.Errorf("at %s, its trouble began at %s, want %s", clockTime(time.Now()), clockTime(onset), clockTime(began))
			}
		}
	})
}
