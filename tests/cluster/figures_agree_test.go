//go:build !race

package cluster

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// The gateway loses all mail for 12 minutes. Then the mailbox provider closes its SMTP ports. As with a mailbox that
// cannot be read, that says nothing about who stopped the mail before.
func TestAClosedPortDoesNotRewriteTheFirstFault(t *testing.T) {
	inBubble(t, File+contracts, func(b *bubble) {
		time.Sleep(5 * time.Minute)
		b.Gateway.Set(mailsim.Drop)
		time.Sleep(12 * time.Minute)
		b.closeSMTP()
		time.Sleep(6 * time.Minute)

		accounts, _ := b.chargedMinutes()
		for _, service := range []string{Inbound, Outbound} {
			if tenant := accounts[service+" at tenant.test"]; tenant.Down > 7 {
				b.Errorf("%s: the mailbox provider has failed for 6 minutes, but is charged with %d (and shares %d)",
					service, tenant.Down, tenant.Shared)
			}
		}
	})
}

// Most follow-ups are sent in the first minutes of an outage, and a queue delivers those first. So a count that includes
// them tells the users that half of the backlog has arrived when a tenth has.
func TestTheBacklogsProgressIsThatOfEvenlySentMail(t *testing.T) {
	inBubble(t, ReferenceFile, func(b *bubble) {
		time.Sleep(5 * time.Minute)
		b.Gateway.Set(mailsim.Hold)
		time.Sleep(30 * time.Minute)
		b.Gateway.Drain(mailsim.OldestFirst(12 * time.Minute))
		b.Gateway.Set(mailsim.Normal)
		time.Sleep(6 * time.Minute)

		var late, waiting float64
		traffic, _ := b.coordinator(measured).Traffic([]string{Inbound, Outbound}, 2*time.Hour, time.Time{})
		for _, d := range traffic.Directions {
			late, waiting = late+float64(d.Mail.Delayed), waiting+float64(d.Mail.NotArrived())
		}

		b.wantText("/public/", " test messages from that time ")
		counts := regexp.MustCompile(`(\d+) of our (\d+) test messages from that time`)
		for _, m := range counts.FindAllStringSubmatch(b.readText("/public/"), -1) {
			arrived, _ := strconv.ParseFloat(m[1], 64)
			all, _ := strconv.ParseFloat(m[2], 64)
			if arrived/all > late/(late+waiting)+0.2 {
				b.Errorf("the public view says %q, but of the scheduled ones %v of %v have arrived", m[0], late, late+waiting)
			}
		}
	})
}

// Each message takes 100 seconds for some minutes. The lanes and the SLA report call that degraded, for all of that
// time. The line below the lanes must not give it the key of an outage. A spell of six minutes is over before the
// regions have found that a share of the mail is late.
func TestASlowSpellIsListedAsItIsDrawn(t *testing.T) {
	t.Parallel()
	for _, lasts := range []time.Duration{4 * time.Minute, 6 * time.Minute, 8 * time.Minute} {
		t.Run(lasts.String(), func(t *testing.T) { checkSlowSpell(t, lasts) })
	}
}

func checkSlowSpell(t *testing.T, lasts time.Duration) {
	inBubble(t, ReferenceFile, func(b *bubble) {
		time.Sleep(25 * time.Minute)
		b.Gateway.Set(mailsim.LateDelivery(100*time.Second), mailsim.In)
		time.Sleep(lasts)
		b.Gateway.Set(mailsim.Normal, mailsim.In)
		time.Sleep(20 * time.Minute)

		page := b.askAsAnn(measured, "/", nil)
		lanes, events, _ := strings.Cut(page, `<ol class="events">`)
		events, _, _ = strings.Cut(events, "</ol>")
		drawn := regexp.MustCompile(`\d\d:\d\d to (\d\d:\d\d): degraded`).FindStringSubmatch(lanes)
		if drawn == nil || strings.Contains(lanes, `class="band-down"`) {
			b.Fatal("the lanes do not show a time that is only degraded")
		}

		text := strings.Join(strings.Fields(anyTag.ReplaceAllString(events, " ")), " ")
		if strings.Contains(events, "band-down") || strings.Contains(text, "stuck") {
			b.Errorf("the lanes say %q, but the list has an outage: %s", drawn[0], text)
		}
		if listed := regexp.MustCompile(`to (\d\d:\d\d)`).FindStringSubmatch(text); listed != nil {
			end, _ := time.Parse("15:04", listed[1])
			if want, _ := time.Parse("15:04", drawn[1]); want.Sub(end).Abs() > 2*time.Minute {
				b.Errorf("the lanes say %q, but the list ends it at %s", drawn[0], listed[1])
			}
		}
	})
}
