package roster

import (
	"cmp"
	"time"
)

// Day is the period of a daily limit. Providers count the last 24 hours, not the calendar day.
const Day = 24 * time.Hour

// Pace is how much each region may send on a route.
type Pace struct {
	Interval time.Duration `json:"interval"` // between its scheduled canaries
	Reserve  int           `json:"reserve"`  // further canaries in any Day; 0: its account has no daily limit

	// Turns is set if its domain takes turns with others. Such routes add up the reserves of their Account.
	Turns   bool   `json:"turns,omitempty"`
	Account string `json:"account,omitempty"`
}

// DomainsAtOnce is how many domains of a gateway or mailbox provider are tried in each Timing.Interval.
// If it has more, they take turns.
const DomainsAtOnce = 10

// TakesTurns reports whether the service's domain takes turns with others.
func (s Service) TakesTurns() bool {
	for _, p := range s.Paces {
		if p.Turns {
			return true
		}
	}
	return false
}

// MinShare is the smallest share of a daily limit with which a route can run.
const MinShare = 2

// outageReserve is a reserve that pays for one outage, after a day of false suspicions.
const outageReserve = 32

// PlanPace divides a route's share of a daily limit, in canaries for each region. The schedule gets
// up to three quarters, and at least half. The rest is the reserve. It returns false if the share is
// so large that the route can never exceed it. The share must be at least MinShare.
func PlanPace(t Timing, share int) (Pace, bool) {
	if share >= t.MostPerDay() {
		return Pace{}, false
	}

	scheduled := share - min(max(share/4, outageReserve), share/2)

	const step = 10 * time.Second
	shortest := Day / time.Duration(scheduled)
	p := Pace{Interval: t.Interval}
	if PerDay(t.Interval) > scheduled {
		p.Interval = (shortest + step - 1).Truncate(step)
	}
	p.Reserve = share - PerDay(p.Interval)
	return p, true
}

// PerDay returns the most canaries that a schedule sends in a Day.
func PerDay(interval time.Duration) int { return int((Day + interval - 1) / interval) }

// MostPerDay returns the most canaries that a region sends in a Day on a route without a limit.
func (t Timing) MostPerDay() int {
	return OpenSpeedup*PerDay(t.Interval) + ConfirmBurst + PerDay(t.ConfirmEvery())
}

// IntervalOf returns the interval of the services' slowest route, and at least Timing.Interval. For a
// domain that takes turns, that is the time between its turns in each region.
func (r *Roster) IntervalOf(services ...string) time.Duration {
	interval := cmp.Or(r.Timing.Interval, DefaultTiming().Interval)
	for _, name := range services {
		s, _ := r.Service(name)
		for _, p := range s.Paces {
			interval = max(interval, p.Interval)
		}
	}
	return interval
}
