package verdict

import (
	"slices"
	"time"
)

// A region sends no more follow-ups than it takes to show a stop. Mail that is under way is a test that is still running:
// if it is only held, it shows the end by itself. More of it would lengthen a queue, and use up the reserve that the
// proof of the end needs. The region still takes its turns, and sends the single canaries that date a stop.

// addSeries asks for a series of follow-ups from those of a doubt's regions that are not waiting for their mail.
func (f *followUps) addSeries(d Doubt) {
	if d.Routes&^f.scope.routes == 0 {
		d.Regions &^= f.scope.waiting
	}
	f.addDoubt(d)
}

// findWaiting returns the regions that have sent enough canaries to show a stop since the last arrival in any region,
// with one on each route. Unless mail is blocked, some canary must not have failed yet. Otherwise they were too few.
// Nobody waits for content canaries, since each takes ten minutes to fail.
func (s *scope) findWaiting() (waiting Set) {
	if s.isContent {
		return 0
	}

	var arrival time.Time
	for _, region := range s.voters.Members() {
		if all := s.regions[region].arrivals; len(all) > 0 && all[len(all)-1].Known.After(arrival) {
			arrival = all[len(all)-1].Known
		}
	}

	start := s.indexAt(arrival)
	enough := min(s.runNeeded(false)*(1+s.countBadBefore(start)), s.runNeeded(true)) * min(max(1, len(s.parts)), MaxTried)
	recent := s.samples[start:]
	mayShow := func(c *sample) bool { return s.isCounted(c) && c.isUnderWay() && c.noticed.IsZero() }
	if len(recent) < enough || !s.isBlocked() && !slices.ContainsFunc(recent, mayShow) {
		return 0
	}

	for _, region := range s.voters.Members() {
		var routes Set
		n := 0
		for _, c := range recent {
			if c.Region == region && s.isCounted(c) && (c.isUnderWay() || c.kind == refused) {
				n++
				routes |= 1 << c.Route
			}
		}
		if n >= enough && routes == s.routes {
			waiting |= 1 << region
		}
	}
	return waiting
}

// isUnderWay reports whether a canary has been sent, and has neither arrived nor been refused.
func (c *sample) isUnderWay() bool { return c.kind == pending || c.kind == absent }

// patchySamples is how many canaries before a stop show whether mail was failing on and off.
const patchySamples = 12

// countBadBefore returns how many of the canaries just before the one with that index failed or were late. With each of
// them, a few failures in a row are more likely to be chance.
func (s *scope) countBadBefore(index int) (bad int) {
	for _, c := range s.samples[max(0, index-patchySamples):index] {
		if isBad, _ := s.isFailedOrLate(c); isBad && s.isCounted(c) {
			bad++
		}
	}
	return bad
}

// The shortest times between the canaries that look for the end of a refusal.
const (
	refusalGap      = time.Minute
	shortRefusalGap = 15 * time.Second // while it is too short to alert, since its length may add up with the next
)

// holdSamples is how many more canaries are spread over the time until held mail alerts. A few in a row may be late by
// chance, and one arrival would show that.
const holdSamples = 6

// waitingGap returns the shortest time between the follow-ups of a blockage while all regions wait. Only a new canary
// shows the end of a refusal, and mail whose bounces nobody reads may have been refused. Any other mail that has alerted
// is waited for until its deadline.
func (s *scope) waitingGap(b *blockage, alertAfter time.Duration) time.Duration {
	isShort := b.until.Sub(b.from) < alertAfter
	isRefusal := b.common.kind != absent || b.common.Reply.Code >= 400 // mail that is refused after DATA is awaited too
	mayHaveBounced := func(route int) bool { return s.service().Routes[route].MaySuppress }
	switch {
	case isShort && isRefusal:
		return s.timing.Scale(shortRefusalGap)
	case isShort && s.countSparedTurns() == 0: // or else hourlyLimit leaves no room
		return alertAfter / holdSamples
	case isRefusal, slices.ContainsFunc(s.routes.Members(), mayHaveBounced):
		return s.timing.Scale(refusalGap)
	}
	return s.timing.Deadline
}
