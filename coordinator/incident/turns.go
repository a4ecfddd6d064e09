package incident

import (
	"mailquorum/coordinator/verdict"
	"mailquorum/internal/vote"
)

// HasStandingResult reports whether a canary of the service has arrived lately in some region. For a
// domain that takes turns that stands until its next turn, and so does the wait for its first.
func (m *Machine) HasStandingResult(v verdict.Verdict) bool {
	if s, _ := m.roster.Service(v.Service); !s.TakesTurns() {
		return v.HasArrivals(2 * m.timing.Interval)
	}

	waiting := 0
	for _, b := range v.Ballots {
		if b.Fresh && b.Vote.Reason == vote.Starting {
			waiting++
		}
	}
	return waiting >= v.Q || v.HasArrivals(m.roster.IntervalOf(v.Service)+m.timing.Interval)
}
