package observer

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

const (
	usualCanaries = 200 // the newest, from which a route learns
	youngCanaries = 3   // with fewer, it also learns from follow-ups, and takes mail to be slow
)

// usual is how long mail on a route takes.
type usual struct {
	latencies []time.Duration // oldest first
	slowSince time.Time       // since when every canary has been slow; zero if the newest was not
	limit     time.Duration   // the cached result of overdue; 0: none
}

// learn takes a canary that has arrived. Follow-up canaries are sent because of trouble, so they would
// teach the route that trouble is usual. So would canaries that take longer than slow, unless all have
// done so for Timing.ChangeMemory.
func (u *usual) learn(c probes.Canary, slow time.Duration, t roster.Timing) {
	isYoung := len(u.latencies) < youngCanaries
	if c.Outcome == probes.Late || c.Confirm && !isYoung {
		return
	}

	if c.Latency <= max(slow, u.overdue(t)) || isYoung {
		u.slowSince = time.Time{}
	} else {
		u.slowSince = cmp.Or(u.slowSince, c.Sent)
	}
	if !u.slowSince.IsZero() && c.Sent.Sub(u.slowSince) < t.ChangeMemory {
		return
	}

	u.latencies = append(u.latencies[max(0, len(u.latencies)-usualCanaries+1):], c.Latency)
	u.limit = 0
}

// overdue returns after how long a canary is overdue. That is the time within which 98 % of the mail arrives,
// kept between Timing.Negligible and Timing.Overdue, or three times the median if that is longer.
func (u *usual) overdue(t roster.Timing) time.Duration {
	n := len(u.latencies)
	if n == 0 {
		return t.Overdue
	}

	if u.limit == 0 {
		sorted := slices.Sorted(slices.Values(u.latencies))
		assumed := t.Overdue * youngCanaries / time.Duration(max(n, youngCanaries))
		u.limit = max(t.Negligible, assumed, min(sorted[n*98/100], t.Overdue))
		if n >= youngCanaries {
			u.limit = max(u.limit, min(3*sorted[(n-1)/2], t.Deadline/2))
		}
	}
	return u.limit
}
