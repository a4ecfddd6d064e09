package pace

import (
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/verdict"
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
	// optional is the same for canaries that no doubt asks for: at a start, or to confirm a change.
	optional = 0.55

	// standingIn is the same for a canary in place of a turn that shows nothing.
	standingIn = 0.3

	// perAsker is the part of a reserve that one other region's word can make this one spend.
	perAsker = 0.4
)

// Microsoft 365 throttles an account that sends more than 30 messages a minute. All regions together stay
// below that with their follow-up canaries, unless there are many regions.
const (
	burstOfAll = 24
	minBurst   = 6 // of one region
)

// reserve counts follow-up canaries as a provider counts mail: over the last 24 hours.
type reserve struct {
	size  int
	burst int // the most that it pays for within Timing.Glitch
	spent []spending
}

type spending struct {
	at    time.Time
	asker int // the region on whose word alone it was sent, or -1
}

// allows reports whether one more canary leaves the spared part of the reserve, and is within the asker's part.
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
