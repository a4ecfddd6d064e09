package evidence

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"sort"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// The latency histogram.
const (
	buckets    = 256
	bucketSpan = 250000 // upper bound of the last bucket over that of the first
	rebuildAt  = 64     // the tables are rebuilt when one in so many canaries is new
)

// The assumption about an unknown provider: log-normal latency with sigma 1. It
// gives way after a handful of canaries.
const (
	priorWeight       = 5   // canaries that the distribution weighs
	priorMedianWeight = 3   // canaries that its median weighs
	priorMedianFloor  = 0.1 // the median shrinks no further: fast providers are late by seconds too
)

// Bounds of the failure rate of a healthy route.
const minFailureRate, maxFailureRate = 0.01, 0.1

// An overdue canary's age is divided by a safety factor before it counts.
const (
	safety      = 1.5 // once later canaries have arrived, and show how slow the provider is
	safetyAlone = 2.3 // until then: all mail may be slow
	maxSlowness = 4   // largest passing slowness that excuses a canary
)

// learned is the part of a baseline that survives a restart. Counts fade over 14 days.
type learned struct {
	First    float64          `json:"first"`   // upper bound of the first bucket, in seconds
	Latency  [buckets]float64 `json:"latency"` // arrivals by bucket; the bounds grow geometrically
	Failures float64          `json:"failures"`
	Canaries float64          `json:"canaries"`
}

// baseline is a route's usual latency and failure rate.
type baseline struct {
	learned
	timing   roster.Timing
	unbuilt  int     // canaries since the last rebuild
	pace     float64 // moving mean of logPace
	slowness float64 // how many times slower than usual the last few canaries were: 1 to maxSlowness

	survival                [buckets]float64 // share of the mail that is later than each bound
	median, p95, p99, p999  float64          // seconds
	failureModel, slowModel model
}

var bucketStep = math.Log(bucketSpan) / (buckets - 1)

func newBaseline(t roster.Timing) *baseline {
	b := &baseline{
		learned:   learned{First: t.Drought.Seconds() / 6000},
		timing:    t,
		slowness:  1,
		slowModel: newModel(0.05, t.Tau),
	}
	b.rebuildTables()
	return b
}

// isAssumed reports whether the assumption still outweighs the canaries.
func (b *baseline) isAssumed() bool { return b.Canaries < priorWeight }

// position returns the fractional bucket of a latency in seconds.
func (b *baseline) position(seconds float64) float64 {
	return min(buckets-1, max(0, math.Log(seconds/b.First)/bucketStep))
}

func (b *baseline) learnOutcome(o Observation) {
	switch {
	case o.Outcome == probes.Failed || o.Outcome == probes.Bounced || o.Outcome == probes.Lost:
		b.Failures++
	case !o.Outcome.HasArrived():
		return
	case o.Latency > 0:
		b.Latency[int(math.Ceil(b.position(o.Latency.Seconds())))]++
	}

	b.Canaries++
	b.unbuilt++
	if float64(b.unbuilt) >= b.Canaries/rebuildAt {
		b.rebuildTables()
	}
}

// rebuildTables lets old canaries fade, and derives the quantiles and models.
func (b *baseline) rebuildTables() {
	fortnight := 20000 * float64(b.timing.Control) / float64(b.timing.Interval) // in canaries
	fade := math.Exp(-float64(b.unbuilt) / fortnight)
	b.Failures *= fade
	b.Canaries *= fade
	b.unbuilt = 0

	const ratePrior = 500 // canaries that minFailureRate weighs
	rate := (b.Failures + minFailureRate*ratePrior) / (b.Canaries + ratePrior)
	b.failureModel = newModel(min(maxFailureRate, max(minFailureRate, rate)), b.timing.Tau)

	prior := b.position(b.timing.Negligible().Seconds())
	count := 0.0
	sum := priorMedianWeight * prior
	for i := range b.Latency {
		b.Latency[i] *= fade
		count += b.Latency[i]
		sum += b.Latency[i] * (float64(i) - 0.5)
	}

	center := max(sum/(count+priorMedianWeight), prior+math.Log(priorMedianFloor)/bucketStep)
	later := 0.0
	for i := buckets - 1; i >= 0; i-- {
		assumed := math.Erfc((float64(i)-center)*bucketStep/math.Sqrt2) / 2
		b.survival[i] = (later + priorWeight*assumed) / (count + priorWeight)
		later += b.Latency[i]
	}

	b.median = b.quantile(0.5)
	b.p95 = b.quantile(0.95)
	b.p99 = b.quantile(0.99)
	b.p999 = b.quantile(0.999)
}

func (b *baseline) quantile(q float64) float64 {
	i := sort.Search(buckets-1, func(i int) bool { return b.survival[i] <= 1-q })
	return b.First * math.Exp(float64(i)*bucketStep)
}

// logPace returns the log of a latency over the median, with outliers cut off.
func (b *baseline) logPace(latency time.Duration) float64 {
	return math.Log(min(2*maxSlowness, max(0.5/maxSlowness, latency.Seconds()/b.median)))
}

func (b *baseline) updateSlowness(latency time.Duration) {
	const weight, noise = 0.3, 0.15
	b.pace += weight * (b.logPace(latency) - b.pace)
	b.slowness = min(maxSlowness, max(1, math.Exp(b.pace-noise)))
}

// survivalAt returns the probability that a canary is still in flight at this age
// although the provider is well. The canaries sent after it show the present pace.
func (b *baseline) survivalAt(age time.Duration, later []*canary) float64 {
	if age < b.timing.Negligible() {
		return 1
	}

	var pace, arrivals float64
	for _, c := range later {
		if c.Outcome.HasArrived() {
			pace += c.pace
			arrivals++
		}
	}

	factor := (safety + (safetyAlone-safety)/(1+8*arrivals)) * math.Exp(pace/max(1, arrivals))
	x := b.position(age.Seconds() / max(factor, safety*b.slowness))
	i := min(int(x), buckets-2)
	return b.survival[i] + (b.survival[i+1]-b.survival[i])*(x-float64(i))
}

// slowAfter is the latency from which a canary counts as delayed.
func (b *baseline) slowAfter() time.Duration {
	return max(b.timing.Negligible(), time.Duration(1e9*max(b.p95, 3*b.median)))
}

// suspectAfter is the absence from which a canary needs confirmation.
func (b *baseline) suspectAfter() time.Duration {
	return max(b.timing.Negligible(), time.Duration(1e9*b.p99*b.slowness))
}

// droughtAfter is the absence at which a canary, with one more after it, votes down.
func (b *baseline) droughtAfter() time.Duration {
	return max(b.timing.Drought, time.Duration(1e9*b.p999*safety*b.slowness))
}

// MarshalJSON returns the latency and failure rate that the route has learned.
func (r *Route) MarshalJSON() ([]byte, error) { return json.Marshal(r.baseline.learned) }

// UnmarshalJSON restores the result of MarshalJSON into a route from NewRoute. An
// error leaves the route unchanged.
func (r *Route) UnmarshalJSON(data []byte) error {
	var l learned
	if err := json.Unmarshal(data, &l); err != nil {
		return fmt.Errorf("reading a route's baseline: %w", err)
	}
	if l.First <= 0 || l.Failures < 0 || l.Failures > l.Canaries {
		return errors.New("reading a route's baseline: numbers out of range")
	}

	r.cache.valid = false
	r.baseline.learned = l
	r.baseline.rebuildTables()
	return nil
}
