package verdict

import "time"

// This file says how large a failing share is, for the flap suppression of package incident.

// LargeShare is the fraction of the mail above which a slight share is large.
const LargeShare = lossShare / 2

// The limits of a slight share.
const (
	slightChance = 0.00002 // far below lossChance, because a steady share is tested again with each canary, for weeks
	veryLate     = 15 * time.Minute
)

// measure returns Share.IsSlight and Share.Exceeds. Content canaries open at most a ticket however they fail, so only
// their number counts.
func (st *shareTest) measure(sp *spell) (isSlight bool, exceeds float64) {
	s := st.scope
	for fraction := LargeShare / 2; fraction <= lossShare && sp.isClearlyAbove(fraction); fraction *= 2 {
		exceeds = fraction
	}
	isHarmless := s.isContent || sp.countSerious(s.timing.Scale(veryLate)) < minFailures
	return s.service().Slow > 0 && exceeds < lossShare && isHarmless, exceeds
}

// newest returns the canaries by which the size of a share is judged.
func (sp *spell) newest() []trial { return sp.trials[max(0, len(sp.trials)-2*recentTrials):] }

// isClearlyAbove reports whether, going back from the newest canary, so many have failed that a failing fraction of
// the mail would explain it only with a chance below slightChance.
func (sp *spell) isClearlyAbove(fraction float64) bool {
	trials, failed := sp.newest(), 0
	for n := 1; n <= len(trials); n++ {
		if trials[len(trials)-n].isBad {
			failed++
			if binomialTail(n, failed, fraction) < slightChance {
				return true
			}
		}
	}
	return false
}

// countSerious returns how many of the newest canaries were refused, are missing, or took longer than maxDelay.
func (sp *spell) countSerious(maxDelay time.Duration) int {
	return count(sp.newest(), func(t trial) bool {
		isDelayOrJunk := t.kind == arrived || t.kind == absent && !t.isLost()
		return t.isBad && (!isDelayOrJunk || t.absence() > maxDelay)
	})
}
