//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// Much mail has been late for hours when all of it stops. The alert, its reminder, its resolve and the public page must
// all say when it stopped.
func TestAStopHasItsOwnStartInEveryMessage(t *testing.T) {
	onOneHost(t, oneOutsideFile, func(b *bubble, _ *Host) {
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
		if public := b.readText("/public"); !strings.Contains(public, clock) {
			b.Errorf("the public page lacks %s: %s", clock, public)
		}

		b.Gateway.Release(mailsim.In)
		b.awaitText(6*time.Hour, 1, "Mail stopped at "+clock)
		for _, mark := range []string{alertMark, reminderMark} {
			if posts := b.findPosts(mark); len(posts) == 0 || !strings.Contains(posts[0].Text, "stuck since "+clock) {
				b.Errorf("the room has %q, want the start at %s", posts, clock)
			}
		}
	})
}
