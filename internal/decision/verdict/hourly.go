package verdict

import "time"

// Some servers take only so much mail an hour from one domain for one recipient, and defer the rest: Stalwart takes 25
// by default. The canaries of one stop would then cause the next. So where the schedule leaves just enough room for it,
// and the receiver is no well-known provider, each hour around a stop stays within that limit.
const (
	hourlyLimit = 25
	maxTurnWait = 9*time.Minute + 30*time.Second // how long a proof may wait for scheduled canaries
)

// countSparedTurns returns how many canaries of the proof after the newest blockage are left to the schedule. That is
// none, unless it is what keeps the hour of that blockage within hourlyLimit. Refused mail does not count there.
func (s *scope) countSparedTurns() int {
	b, service := s.lastBlockage(), s.service()
	if b == nil || b.common.kind == refused || s.parts != nil || s.isMinor() || service.Path.HasKnownReceiver() {
		return 0
	}

	scheduled := int(s.timing.Scale(time.Hour)/service.Interval) + 1
	toAlert := (s.runNeeded(false)+1)*s.voters.Len() - 1 // with those that date it, but not the first
	excess := scheduled + toAlert + leastProof - hourlyLimit*s.routes.Len()
	if turns := int(s.timing.Scale(maxTurnWait) / service.Interval); excess > 0 && excess <= turns {
		return turns
	}
	return 0
}

// isHourFull reports whether a blockage of the last hour has left no room within hourlyLimit for a content canary.
func (s *scope) isHourFull(now time.Time) bool {
	return s.countSparedTurns() > 0 && now.Sub(s.lastBlockage().until) < s.timing.Scale(time.Hour)
}

// findRest returns until when the turns are left out, or zero. The mail that a stop has held reaches the receiver all at
// once. So after the proof, every second turn is left out until the rest of that hour fits within hourlyLimit.
func (s *scope) findRest(now time.Time) time.Time {
	if !s.isHourFull(now) || s.isBlocked() || s.proof.Lacks(now) {
		return time.Time{}
	}

	b, interval := s.lastBlockage(), s.service().Interval
	newest := s.samples[len(s.samples)-1].at
	sent := len(s.samples) - s.indexAt(b.failures[0].at)
	turnsLeft := int(b.ended.Add(s.timing.Scale(time.Hour)).Sub(newest) / interval)
	if sent+turnsLeft <= hourlyLimit*s.routes.Len() {
		return time.Time{}
	}
	return newest.Add(interval + interval/2)
}
