//go:build !race

package cluster

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// sharedFallbackFile has two teams behind one gateway. The first has on-call, and both have the same fallback.
func sharedFallbackFile(second, fallback string) string {
	return edited(withOtherTeam(CustomersFile(2)), "page: [on-call, room]", "page: [on-call]",
		"account: c002", "alerts: {page: ["+second+"]}, account: c002", "room:    {", "room: {",
		"on-call: {", "on-call: {fallback: "+fallback+", ", second+": {", second+": {fallback: "+fallback+", ")
}

func (b *bubble) beginMaintenance(domain string, length time.Duration) {
	b.Helper()
	_, err := b.coordinator(measured).AddRemark(
		api.Remark{Kind: api.Maintenance, Author: "ann", Services: []string{domain}, Until: time.Now().Add(length)})
	b.must(err)
}

// The room of the second team refuses its alert.
func TestAFallbackServesEachDestinationThatNamesIt(t *testing.T) {
	shared := sharedFallbackFile("room", "other-team")
	asPrimary := edited(shared, "page: [on-call]", "page: [other-team]")
	for name, c := range map[string]struct {
		file, inMaintenance string
		first, fallback     int // alerts
	}{
		"the first team has its alert":             {shared, "", 1, 1},
		"the first team is in maintenance":         {shared, "c001.test", 0, 1},
		"the second team is in maintenance":        {shared, "c002.test", 1, 0},
		"it is the first team's pager":             {asPrimary, "", 0, 1},
		"it is the pager of a team in maintenance": {asPrimary, "c001.test", 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			onOneHost(t, c.file, func(b *bubble, _ *Host) {
				if c.inMaintenance != "" {
					b.beginMaintenance(c.inMaintenance, time.Hour)
				}
				b.Room.Refusal.Store(http.StatusGone)
				b.Gateway.Set(mailsim.RcptReply("554 5.7.1 service unavailable"), mailsim.In)
				time.Sleep(20 * time.Minute)

				first, fallback := len(b.Pager.Incidents()), len(b.OtherTeam.Incidents())
				if first != c.first || fallback != c.fallback {
					b.Errorf("on-call has %d alerts and the fallback %d, want %d and %d", first, fallback, c.first, c.fallback)
				}
				b.must(b.coordinator(measured).CheckAlerting())
			})
		})
	}
}

func TestAFallbackGetsTheAlertOfTwoTeamsOnce(t *testing.T) {
	play := func(b *bubble, copies int) {
		b.Pager.SetFault(pagersim.Fault{Status: http.StatusBadRequest})
		b.OtherTeam.SetFault(pagersim.Fault{Status: http.StatusTooManyRequests})
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitRoomAlert()
		time.Sleep(15 * time.Minute)
		for _, c := range b.Coordinators() {
			b.must(c.CheckAlerting())
		}
		b.Gateway.Release()
		time.Sleep(20 * time.Minute)

		alerts := b.findPosts(alertMark)
		if len(alerts) != copies || !strings.Contains(alerts[0].Text, "c001.test and c002.test") {
			b.Errorf("want %d alerts for both domains: %.150q", copies, b.Room.Messages())
		}
		if len(b.findPosts("resolved: *Resolved: c001.test")) != 1 {
			b.Errorf("want one resolve: %.150q", b.Room.Messages())
		}
	}

	file := sharedFallbackFile("other-team", "room")
	t.Run("one host", func(t *testing.T) { onOneHost(t, file, func(b *bubble, _ *Host) { play(b, 1) }) })
	// A second coordinator repeats every alert in a room after five minutes.
	t.Run("three hosts", func(t *testing.T) { inBubble(t, file, func(b *bubble) { play(b, 2) }) })
}
