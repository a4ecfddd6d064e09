package observer

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

const (
	usualCanaries = 200 // how many of the newest canaries show a route's usual delivery time
	youngCanaries = 3   // with fewer, follow-ups count too, and the route allows for slow mail

	// Until provenCanaries scheduled canaries have arrived on a route, it forgets each that took heldFactor times as long
	// as its fastest, since trouble has probably delayed that one.
	provenCanaries = 20
	heldFactor     = 5

	slowBecomesUsual = 24 * time.Hour // how long all mail must be slow before that counts as usual
)

// usual learns how long mail on a route usually takes.
type usual struct {
	latencies []time.Duration // oldest first
	slowSince time.Time       // since when every canary has been slow, or zero if the newest was not
	limit     time.Duration   // the cached result of overdue, or 0

	scheduled int           // how many scheduled canaries have arrived, up to provenCanaries
	fastest   time.Duration // the shortest delivery time among the route's first canaries
}

// learn takes a canary that has arrived.
//
// A new route cannot tell slow mail from trouble, and people do try a new monitor with a fault. But trouble never makes
// mail faster, so the route forgets the delays that a fast canary shows to be unusual.
func (u *usual) learn(c probes.Canary, slow time.Duration, t roster.Timing) {
	u.add(c, slow, t)
	if u.scheduled == provenCanaries {
		return
	}

	if !c.Confirm {
		u.scheduled++
	}
	u.fastest = min(cmp.Or(u.fastest, c.Latency), c.Latency)
	u.latencies = slices.DeleteFunc(u.latencies, func(d time.Duration) bool {
		return d > max(t.Overdue, heldFactor*u.fastest)
	})
	u.limit = 0
}

// add keeps a canary's latency if that is usual. Follow-up canaries are sent because of trouble, so they would
// teach the route that trouble is usual. So would canaries that take longer than slow, unless all have
// done so for slowBecomesUsual.
func (u *usual) add(c probes.Canary, slow time.Duration, t roster.Timing) {
	isYoung := len(u.latencies) < youngCanaries
	if c.Outcome == probes.Late || c.Confirm && !isYoung {
		return
	}

	if c.Latency <= max(slow, u.overdue(t)) || isYoung {
		u.slowSince = time.Time{}
	} else {
		u.slowSince = cmp.Or(u.slowSince, c.Sent)
	}
	if !u.slowSince.IsZero() && c.Sent.Sub(u.slowSince) < t.Scale(slowBecomesUsual) {
		return
	}

	u.latencies = append(u.latencies[max(0, len(u.latencies)-usualCanaries+1):], c.Latency)
	u.limit = 0
}

// UsualLatency returns the median of a route's usual latencies, or 0 before its first arrival.
func (o *Observer) UsualLatency(route Route) time.Duration {
	sorted := slices.Sorted(slices.Values(o.routes[route].usual.latencies))
	if len(sorted) == 0 {
		return 0
	}
	return sorted[(len(sorted)-1)/2]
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
