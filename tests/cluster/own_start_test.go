//go:build !race

package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// Much mail has been late for hours when all of it stops. The alert, its reminder, its resolve and the public page must
// all say when it stopped.
func TestAStopHasItsOwnStartInEveryMessage(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		time.Sleep(20 * time.Minute)
		b.affectAShare(2*time.Hour, 0.3, threeMinutesLate, mailsim.In)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		stopped := time.Now()
		time.Sleep(75 * time.Minute)

		var in api.Incident
		for _, open := range b.coordinator(measured).Incidents() {
			if open.Alerts > 0 {
				in = open
			}
		}
		if in.Stopped.Sub(stopped).Abs() > 10*time.Minute || stopped.Sub(in.Onset) < 30*time.Minute {
			b.Fatalf("mail stopped at %v, and the incident has %v and began at %v", stopped, in.Stopped, in.Onset)
		}
		clock := in.Stopped.UTC().Format("15:04")
		if public := b.requestPage("/public/", "").String(); !strings.Contains(public, clock) {
			b.Errorf("the public page lacks %s", clock)
		}

		b.Gateway.Release(mailsim.In)
		b.awaitText(6*time.Hour, 1, "Mail stopped at "+clock)
		for _, title := range []string{"*Outage: ", "*Reminder: "} {
			messages := b.Room.Messages()
			i := slices.IndexFunc(messages, func(m string) bool { return strings.Contains(m, title) })
			if i < 0 || !strings.Contains(messages[i], "stuck since "+clock) {
				b.Errorf("the room has no %q with the start at %s: %q", title, clock, messages)
			}
		}
	})
}
