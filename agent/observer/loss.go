package observer

import (
	"slices"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
)

// A sender that loses only a part of its mail passes most control canaries, and would leave the loss with the domain.
// So once inbound mail keeps vanishing while other mail arrives, the sender mails a series to the region's port. If
// only a part of that arrives, the scattered losses are the sender's. Many failures in a row still count against the
// domain.
const (
	seriesLength = 10 // control canaries in a series; ten find a loss of 30 % in 97 of 100 cases
	longestGap   = 4  // the most absent canaries in a row that such a loss can explain
	gapsToCheck  = 2  // how often mail must vanish within gapWindow before a series begins

	gapWindow   = time.Hour       // how long an absent canary counts towards that
	minGapAge   = time.Minute     // a canary that is absent for less may only be slow
	seriesWait  = 2 * time.Minute // how long to wait for the last canary of a series
	seriesValid = 6 * time.Hour   // how long the result of a series is believed
)

// lossCheck is the newest series of control canaries that tests whether an outside sender loses mail.
type lossCheck struct {
	began, asked          time.Time // when its first and its newest canary were sent
	sent, failed, arrived int       // failed counts those that were refused, or that the reserve did not allow
}

// showsLoss reports whether the series is over, and only a part of what the sender accepted has arrived.
func (l *lossCheck) showsLoss(now time.Time, t roster.Timing) bool {
	isOver := l.sent == seriesLength && now.Sub(l.asked) >= t.Scale(seriesWait)
	return isOver && now.Sub(l.began) < t.Scale(seriesValid) && l.arrived > 0 && l.arrived < l.sent-l.failed
}

// nextMessage returns when the next canary of the series is due, or zero.
func (l *lossCheck) nextMessage(t roster.Timing) time.Time {
	if l.began.IsZero() || l.sent == seriesLength {
		return time.Time{}
	}
	return l.began.Add(time.Duration(l.sent) * t.Sample)
}

func (l *lossCheck) record(x Extra, hasArrived bool) {
	switch {
	case !hasArrived:
		l.failed++
	case !x.Sent.Before(l.began):
		l.arrived++
	}
}

// reviewLoss is called when one of a sender's canaries has arrived. If other canaries have vanished, it begins a series
// of control canaries. If the last series has shown that the sender loses mail, it sets those losses aside.
func (s *sender) reviewLoss(now time.Time, route Route, feed *observation.Feed, t roster.Timing) {
	if now.Sub(s.absent) > t.Scale(gapWindow) {
		return
	}

	switch {
	case s.check.showsLoss(now, t) && !s.mayHaveMissed(s.check.began, s.check.asked):
		for _, c := range slices.Concat(findGaps(feed, route, now.Add(-t.Scale(gapWindow)))...) {
			if !s.hasDropped(c) {
				s.Dropped = append(s.Dropped, droppedCanary{c.ID, c.Sent})
			}
		}

	case now.Sub(s.check.began) >= t.Scale(seriesValid):
		isYoung := func(gap []*observation.Observation) bool { return now.Sub(gap[0].Sent) < t.Scale(minGapAge) }
		if len(slices.DeleteFunc(findGaps(feed, route, now.Add(-t.Scale(gapWindow))), isYoung)) >= gapsToCheck {
			s.check = lossCheck{began: now}
		}
	}
}

// droppedCanary is a canary that its sender has probably lost.
type droppedCanary struct {
	ID   uint64    `json:"ID"` // the ID of its observation
	Sent time.Time `json:"Sent"`
}

func (s *source) hasDropped(c *observation.Observation) bool {
	return slices.ContainsFunc(s.Dropped, func(d droppedCanary) bool { return d.ID == c.ID })
}

// findGaps returns the groups of a few canaries in a row that have vanished on a route, after which one arrived
// promptly. It considers only the arrivals since the given time. A group that includes a late arrival does not count,
// because a backlog arrives in any order.
func findGaps(feed *observation.Feed, route Route, since time.Time) (gaps [][]*observation.Observation) {
	var canaries []*observation.Observation
	for _, e := range feed.After(0) {
		if routeOf(e.Observation) == route && !e.IsScan && !excuse.DoubtsRegion(e.Observation) {
			canaries = append(canaries, e.Observation)
		}
	}
	slices.SortFunc(canaries, func(a, b *observation.Observation) int { return a.Sent.Compare(b.Sent) })

	var gap []*observation.Observation
	isBacklog := false
	for _, c := range canaries {
		switch {
		case c.IsAbsent():
			gap = append(gap, c)
		case c.Outcome.HasArrived() && c.Latency > c.Overdue:
			isBacklog = true
		case c.Outcome.HasArrived():
			if !isBacklog && len(gap) > 0 && len(gap) <= longestGap && c.Sent.After(since) {
				gaps = append(gaps, gap)
			}
			gap = nil
			isBacklog = false
		}
	}
	return gaps
}
