package downtime

import (
	"maps"
	"slices"
	"time"

	"mailquorum/probes"
)

// Latencies is a histogram of delivery times. The history has those in whole milliseconds, so it is exact, and stays
// small for any number of messages. The zero value is empty.
type Latencies struct {
	counts map[time.Duration]int
	n      int
}

// Add counts a delivery time, as at least a millisecond.
func (l *Latencies) Add(latency time.Duration) {
	if l.counts == nil {
		l.counts = map[time.Duration]int{}
	}
	l.counts[max(latency, time.Millisecond)]++
	l.n++
}

// Percentile returns the pth percentile by the nearest-rank method, or 0 if there are no times. p is from 1 to 100.
func (l *Latencies) Percentile(p int) time.Duration {
	passed := 0
	for _, latency := range slices.Sorted(maps.Keys(l.counts)) {
		passed += l.counts[latency]
		if 100*passed >= p*l.n {
			return latency
		}
	}
	return 0
}

// UsualTimes works out how long mail usually takes, from the canaries that met their deadline. The zero value is empty.
type UsualTimes struct {
	byRoute map[string]*Latencies
	n       int
}

// Add takes a canary. It ignores one that has not met its deadline, or was set aside.
func (u *UsualTimes) Add(c Canary) {
	if !c.Outcome.HasArrived() || c.Outcome == probes.Late || c.SetAside != "" {
		return
	}

	if u.byRoute == nil {
		u.byRoute = map[string]*Latencies{}
	}
	if u.byRoute[c.Route] == nil {
		u.byRoute[c.Route] = &Latencies{}
	}
	u.byRoute[c.Route].Add(c.Latency)
	u.n++
}

// Estimate returns the median of the slowest route, or 0 if there are no canaries.
func (u *UsualTimes) Estimate() (usual time.Duration) {
	for _, latencies := range u.byRoute {
		usual = max(usual, latencies.Percentile(50))
	}
	return usual
}

// usualCanaries is how many canaries must have arrived before a report names a usual delivery time.
const usualCanaries = 10

// Known is Estimate, but returns 0 while the canaries are too few to call their delivery time usual.
func (u *UsualTimes) Known() time.Duration {
	if u.n < usualCanaries {
		return 0
	}
	return u.Estimate()
}
