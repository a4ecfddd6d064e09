//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/instant"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// A spare domain alerts, and the main domain stops two minutes later.
func TestASecondDomainWakesSomebodyAfterHalfAnHour(t *testing.T) {
	skipIfShort(t)
	t.Parallel()

	file := edited(dayFile, "domains:\n", "  spare: {username: c001@c001.test, smtp: "+tenantHost+", imap: "+tenantHost+"}\n"+
		"domains:\n  c001.test: {account: spare, outside: [relay, regions], gateway: acme}\n")

	for name, s := range untidyDays {
		t.Run(name, func(t *testing.T) {
			inBubble(t, file, func(b *bubble) {
				time.Sleep(10 * time.Minute)
				s.before(b)
				earlier := len(b.Pager.Incidents())

				b.Gateway.Set(mailsim.Hold, "@c001.test")
				b.within(15*time.Minute, "the first alert", func() bool { return len(b.Pager.Incidents()) > earlier })
				time.Sleep(2 * time.Minute)

				b.Gateway.Set(mailsim.Hold, mailsim.In)
				began := time.Now()
				time.Sleep(10 * time.Minute)
				s.during(b)
				time.Sleep(time.Hour)

				alerts := b.Pager.Incidents()[earlier:]
				if len(alerts) != 2 {
					b.Fatalf("got %d alerts, want 2: %+v", len(alerts), alerts)
				}
				age := alerts[1].Opened.Sub(began).Round(time.Second)
				b.Logf("after %v: %s", age, alerts[1].Summary)

				// The gateway's stop begins with the first failure of either domain after the last arrival.
				isEarly := alerts[1].Opened.Sub(b.lastWorked(Inbound, began)) < 30*time.Minute
				if isEarly || age > 37*time.Minute || !strings.Contains(alerts[1].Summary, Domain) {
					b.Errorf("want an alert about %s after half an hour", Domain)
				}
			})
		})
	}
}

// lastWorked returns when the newest delivered canary of a service was sent, which must have been in the five minutes
// before a fault.
func (b *bubble) lastWorked(service string, fault time.Time) (sent time.Time) {
	for _, h := range b.Hosts {
		b.must(h.Parts().Journal.All(fault.Add(-5*time.Minute), fault, func(c probes.Canary) {
			if c.Service == service && c.Outcome == probes.Delivered {
				sent = instant.Max(sent, c.Sent)
			}
		}))
	}
	if sent.IsZero() {
		b.Fatalf("no mail of %s has arrived shortly before the fault", service)
	}
	return sent
}

// untidyDays lists what else can happen before a fault, or during it.
var untidyDays = map[string]struct{ before, during func(*bubble) }{
	"all hosts restart": {func(*bubble) {}, (*bubble).restartHosts},
	"lookups are slow":  {func(b *bubble) { b.slowDown("lookups", SlowestLookup, "all") }, func(*bubble) {}},
	"a backlog drains": {
		func(b *bubble) {
			b.leaveBacklog(mailsim.Hold, 20*time.Minute)
			b.Gateway.Drain(mailsim.OldestFirst(3 * time.Hour))
			time.Sleep(time.Hour)
		},
		func(*bubble) {},
	},
}
