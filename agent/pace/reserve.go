package pace

import (
	"slices"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
)

// spares is the part of a reserve that each urgency leaves for the more urgent ones. So days of partial
// trouble cannot use up what it takes to confirm an outage.
var spares = [...]float64{
	verdict.Following:  0.55,
	verdict.Sampling:   0.45,
	verdict.Recovering: 0.25,
	verdict.Suspecting: 0.1,
	verdict.Confirming: 0,
}

const (
	// optional is the part of a reserve that must be left after a canary at the start, or one that confirms a change.
	optionalSpare = 0.55

	// replacementSpare is the part that must be left after a canary that replaces a scheduled one of a failing region or
	// route.
	replacementSpare = 0.3

	// perAsker is the most of its reserve that a region spends on failures which only one region reports.
	perAsker = 0.4
)

// Microsoft 365 throttles an account that sends more than 30 messages a minute. All regions together stay
// below that with their follow-up canaries, unless there are many regions.
const (
	burstWindow = time.Minute
	burstOfAll  = 24
	minBurst    = 6 // of one region
)

// reserve counts follow-up canaries as a provider counts mail: over the last 24 hours.
type reserve struct {
	size  int
	burst int // the most that it pays for within burstWindow
	spent []spending
}

type spending struct {
	at    time.Time
	asker int // the only region that had reported the failure, or -1
}

// allows reports whether the reserve can pay for one more canary. At least the part spared must be left afterwards, and
// less than perAsker must have been spent on the failures that only asker reports.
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

	size := float64(r.size)
	return size-float64(all+1) >= spared*size && float64(asked) < perAsker*size
}

// isBusy reports whether it has paid for a whole burst since a time.
func (r *reserve) isBusy(since time.Time) bool {
	return len(r.spent) >= r.burst && r.spent[len(r.spent)-r.burst].at.After(since)
}

func (r *reserve) spend(at time.Time, asker int) {
	r.spent = slices.DeleteFunc(r.spent, func(s spending) bool { return at.Sub(s.at) > roster.Day })
	r.spent = append(r.spent, spending{at, asker})
}
