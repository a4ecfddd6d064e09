package api

import (
	"slices"
	"time"

	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// recoverySpread is how much later than one direction of mail another is usually seen to recover.
const recoverySpread = 3 * time.Minute

// LastingSuspicions leaves out the suspicions that only added suspects for the last moments of an outage. When outbound
// mail is seen to recover first, it briefly looks as if only inbound mail failed, which the sender could explain too.
func LastingSuspicions(all []Suspicion) []Suspicion {
	return filter(all, func(s Suspicion) bool {
		isWidened := func(before Suspicion) bool {
			isCleared := func(p roster.Provider) bool { return !slices.Contains(s.Suspects, p) }
			isBrief := s.To.Sub(s.From) < min(recoverySpread, before.To.Sub(before.From))
			return before.Service == s.Service && before.To.Equal(s.From) && isBrief &&
				len(before.Suspects) > 0 && !slices.ContainsFunc(before.Suspects, isCleared)
		}
		return s.To.IsZero() || !slices.ContainsFunc(all, isWidened)
	})
}

// MainSuspects returns those of the Suspects that stood for most of an outage that is over: for more than half as long
// as the one that was suspected longest, or for over ten minutes. It returns none if no mail was blocked.
func (in Incident) MainSuspects() []roster.Provider {
	byStart := func(a, b Suspicion) int { return a.From.Compare(b.From) }
	stood := map[roster.Provider]time.Duration{}
	until := map[roster.Provider]time.Time{} // so that a time counts once, however many services have it
	var longest time.Duration

	for _, s := range slices.SortedFunc(slices.Values(in.Suspicions), byStart) {
		for _, p := range s.Suspects {
			stood[p] += max(0, s.To.Sub(instant.Max(s.From, until[p])))
			until[p] = instant.Max(until[p], s.To)
			longest = max(longest, stood[p])
		}
	}

	const longEnough = 10 * time.Minute // a longer fault of another provider must not hide an earlier one
	return filter(in.Suspects, func(p roster.Provider) bool { return stood[p] > min(longest/2, longEnough) })
}
