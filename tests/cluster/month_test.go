//go:build !race

package cluster

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"
)

var healthyDays = flag.Int("healthy-days", 1, "how long TestAHealthyMonthOnOneHost runs; make healthy-month has 30")

// TestAHealthyMonthOnOneHost counts the false alerts of the README's two mailboxes on a single host, through the
// daemon and its self-check. The provider works all the time. As in the simulator's healthy years, the host's network
// fails once a day for a minute on average, and its controls see four of five such faults.
func TestAHealthyMonthOnOneHost(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		h := b.Hosts["eu-west"]
		cutFromMailboxes := func(isCut bool) {
			b.Network.Cut(h.Name, "mail.outside-1.test", isCut)
			b.cutFromServers(isCut)
			if isCut {
				b.Outside1.CutIMAP()
			}
		}

		r := rand.New(rand.NewPCG(*firstOf, 58))
		draw := func(mean time.Duration) time.Duration { return time.Duration(r.ExpFloat64() * float64(mean)) }
		end := time.Now().Add(time.Duration(*healthyDays) * 24 * time.Hour)

		var faults, unseen int
		for pause := draw(24 * time.Hour); pause < time.Until(end); pause = draw(24 * time.Hour) {
			time.Sleep(pause)
			set := h.SetDown
			if faults++; r.Float64() >= 0.8 {
				set = cutFromMailboxes
				unseen++
			}
			set(true)
			time.Sleep(draw(time.Minute))
			set(false)
		}
		time.Sleep(time.Until(end))

		incidents, err := b.coordinator("eu-west").AllIncidents()
		b.must(err)
		var delivery int
		for _, in := range incidents {
			if in.IsDelivery() {
				delivery++
			}
		}
		tickets, _ := b.newsOf("warning")
		alerts := b.findPosts(alertMark)
		b.Logf("%d days with %d faults, of which the controls missed %d: %d incidents of delivery, %d alerts, %d tickets",
			*healthyDays, faults, unseen, delivery, len(alerts), len(tickets))
		for _, service := range allServices {
			a := b.accountOf(service)
			b.Logf("%s: %d minutes down, %d degraded, %d unknown", service, a.Down, a.Degraded, a.Unknown)
		}
		if len(alerts) > 0 {
			b.Errorf("the room has got alerts: %+v", alerts)
		}
	})
}
