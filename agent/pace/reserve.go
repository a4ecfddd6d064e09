package pace

import (
	"slices"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
)

// spares gives, for each urgency, the fraction of a reserve that it must leave for more urgent follow-ups. So days of
// partial trouble cannot use up what it takes to confirm an outage.
var spares = [...]float64{
	verdict.Following:  0.55,
	verdict.Sampling:   0.45,
	verdict.Recovering: 0.25,
	verdict.Suspecting: 0.1,
	verdict.Confirming: 0,
}

const (
	// optionalSpare is the fraction of a reserve that must be left after a canary at the start, or one that confirms a
	// change of the path.
	optionalSpare = 0.55

	// replacementSpare is the fraction that must be left after a canary that replaces the scheduled one of a failing
	// region or route.
	replacementSpare = 0.3

	// perAsker is the largest fraction of its reserve that a region spends on failures which only one other region sees.
	perAsker = 0.4
)

// Microsoft 365 throttles an account that sends more than 30 messages a minute. All regions together stay
// below that with their follow-up canaries, unless there are many regions.
const (
	burstWindow = time.Minute
	burstOfAll  = 24
	minBurst    = 6 // the least that one region may send within burstWindow
)

// reserve counts follow-up canaries as a provider counts mail: over the last 24 hours.
type reserve struct {
	size  int // without kept
	kept  int // for essential mail to people
	burst int // the most that it pays for within burstWindow
	spent []spending
	mail  []Mail // to people, oldest first
}

type spending struct {
	at    time.Time
	asker int // the only region that had seen the failure, or -1
}

// allows reports whether the reserve can pay for one more canary. The fraction spared must be left afterwards. If only
// one other region has seen a failure, asker is its index, and its failures may use no more than perAsker of the
// reserve.
func (r *reserve) allows(now time.Time, spared float64, asker int) bool {
	var all, asked int
	for _, s := range r.spent {
		if now.Sub(s.at) <= roster.Day {
			all++
			if asker >= 0 && s.asker == asker {
				asked++
			}
		}
	}
	mail, essential := r.countMail(now)
	all += mail - min(essential, r.kept)

	size := float64(r.size)
	return size-float64(all+1) >= spared*size && float64(asked) < perAsker*size
}

// isBusy reports whether the reserve has paid for so many canaries since a time that the provider might throttle the
// next.
func (r *reserve) isBusy(since time.Time) bool {
	return len(r.spent) >= r.burst && r.spent[len(r.spent)-r.burst].at.After(since)
}

func (r *reserve) spend(at time.Time, asker int) {
	r.spent = slices.DeleteFunc(r.spent, func(s spending) bool { return at.Sub(s.at) > roster.Day })
	r.spent = append(r.spent, spending{at, asker})
}
