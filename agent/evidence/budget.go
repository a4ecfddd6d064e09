package evidence

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/roster"
)

// Purpose is why a canary is sent. All but scheduled canaries are evidence only: no statistic counts them.
type Purpose uint8

// The purposes, from the least urgent to the most.
const (
	Scheduled  Purpose = iota
	Following          // it takes turns, and is in trouble
	Asked              // some region has a suspicion
	Starting           // the route has no recent outcomes
	Recovering         // its mail arrives again
	Confirming         // its mail fails, or a suspicion lasts
	Lasting            // its mail has failed for as long as a page waits
)

// spared is the share of a reserve, and of a provider's surge, that a purpose leaves for more urgent ones.
var spared = [...]struct{ reserve, surge float64 }{
	Following:  {1.0 / 2, 5.0 / 8},
	Asked:      {3.0 / 4, 1.0 / 4},
	Starting:   {1.0 / 2, 1.0 / 2},
	Recovering: {1.0 / 4, 1.0 / 2},
	Confirming: {1.0 / 16, 1.0 / 8},
	Lasting:    {0, 0},
}

// budget pays for a route's canaries beyond its schedule.
//
// Most routes have only their own tokens. They confirm generously, and send faster throughout an incident.
// A route is thrifty if its account has a daily limit, or its provider many routes. It keeps its
// interval, and sends only the canaries that a decision needs: see confirm.go.
type budget struct {
	tokens  bucket   // unless it is thrifty
	reserve *reserve // nil without a daily limit
	surge   *bucket  // shared by the routes of a provider; nil unless they are many
}

func (b *budget) isThrifty() bool { return b.reserve != nil || b.surge != nil }

// A provider has many routes if a region sends it manyCanaries in surgeWindow. Further canaries then add
// less than half to that, in any such window: more mail can keep a slow server from recovering.
const (
	surgeWindow  = 5 * time.Minute // or five intervals, if that is less
	manyCanaries = 100

	// turnCanaries is what usual domains send in a window if they take turns. Those with fewer routes, or with
	// a daily limit, need as many further canaries to confirm a failure.
	turnCanaries = roster.DomainsAtOnce * 5 * 5

	surgeBurst  = 0.25 // of the scheduled canaries in a window: at once
	surgeRefill = 0.2  // the same: during the window
)

// assignBudgets fills the budgets of one provider's routes.
func assignBudgets(now time.Time, t roster.Timing, lanes []*lane) {
	window := min(surgeWindow, 5*t.Interval)
	scheduled := 0.0
	for _, l := range lanes {
		scheduled += float64(window) / float64(l.timing.Interval)
	}

	if slices.ContainsFunc(lanes, func(l *lane) bool { return l.takesTurns }) {
		scheduled = max(scheduled, turnCanaries)
	}

	var surge *bucket
	if scheduled >= manyCanaries {
		surge = newBucket(now, surgeBurst*scheduled, time.Duration(float64(window)/(surgeRefill*scheduled)))
	}
	for _, l := range lanes {
		l.tokens = *newBucket(now, roster.ConfirmBurst, l.timing.ConfirmEvery())
		l.surge = surge
	}
}

// assignReserves gives each route with a daily limit its reserve. Routes that take turns share that of
// their account: each has too little to confirm a failure, and few of them do so at a time.
func assignReserves(lanes []*lane) {
	shared := map[string]*reserve{}
	for _, l := range lanes {
		if l.pace.Reserve == 0 {
			continue
		}

		l.reserve = cmp.Or(shared[l.pace.Account], &reserve{})
		l.reserve.size += l.pace.Reserve
		if l.takesTurns {
			shared[l.pace.Account] = l.reserve
		}
	}
}

// pay takes the price of a canary, and reports whether the budget allows it.
func (b *budget) pay(now time.Time, purpose Purpose) bool {
	if purpose == Scheduled {
		return true
	}
	if !b.isThrifty() {
		return b.tokens.take(now, 0)
	}

	if b.reserve != nil && !b.reserve.allows(now, spared[purpose].reserve) {
		return false
	}
	if b.surge != nil && !b.surge.take(now, spared[purpose].surge) {
		return false
	}
	if b.reserve != nil {
		b.reserve.spend(now)
	}
	return true
}

// bucket is a token bucket.
type bucket struct {
	size, tokens float64
	every        time.Duration // for one new token
	refilled     time.Time
}

func newBucket(now time.Time, size float64, every time.Duration) *bucket {
	return &bucket{size: size, tokens: size, every: every, refilled: now}
}

func (b *bucket) refill(now time.Time) {
	b.tokens = min(b.size, b.tokens+float64(now.Sub(b.refilled))/float64(b.every))
	b.refilled = now
}

// give adds a token if there is room for it, and reports whether it did.
func (b *bucket) give(now time.Time) bool {
	b.refill(now)
	if b.tokens+1 > b.size {
		return false
	}
	b.tokens++
	return true
}

// take spends a token if that leaves the spared share of the bucket.
func (b *bucket) take(now time.Time, spared float64) bool {
	b.refill(now)
	if b.tokens-1 < spared*b.size {
		return false
	}
	b.tokens--
	return true
}

// reserve counts canaries as a provider does, over the last 24 hours. A bucket that held the same limit
// could spend only half as much on one outage.
type reserve struct {
	size  int
	spent []time.Time
}

// allows reports whether one more canary leaves the spared share of the reserve.
func (r *reserve) allows(now time.Time, spared float64) bool {
	r.spent = slices.DeleteFunc(r.spent, func(t time.Time) bool { return now.Sub(t) > roster.Day })
	return float64(r.size-len(r.spent)-1) >= spared*float64(r.size)
}

func (r *reserve) spend(at time.Time) { r.spent = append(r.spent, at) }
