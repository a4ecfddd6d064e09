// Package evidence turns the outcomes of one region's canaries into that
// region's vote. It is pure: it does no I/O, and the caller passes the time.
// A vote depends only on the region's own canaries and controls.
//
// A [Route] keeps its newest canaries in sending order (route.go) and weighs them again for each vote
// (weigh.go), against the latency and failure rate that it has learned (baseline.go). So outcomes may
// arrive in any order, and a correction (lost, then late) corrects the past. Enough evidence makes a
// vote (vote.go). [Local] withholds it while the fault may be our own (local.go).
//
// A [Region] joins all that (region.go). It also decides when to send (schedule.go), how to confirm a
// failure and its end (confirm.go), and what it can afford (budget.go). Many domains take turns (turns.go).
//
// Nothing here is safe for concurrent use. docs/design/verdict.md has the reasons.
package evidence

import (
	"bytes"
	"math"
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// Observation is the outcome of a canary.
type Observation struct {
	ID      probes.ID
	Sent    time.Time
	Outcome probes.Outcome
	Stage   probes.Stage  // where it failed
	Reply   probes.Reply  // the server's reply, if any
	Latency time.Duration // from Sent to arrival; 0 if unknown
	Confirm bool          // sent on suspicion: it is evidence, but only a new route learns from it

	Remote, Reporter string // of its bounce: see probes.Canary
}

// canary is one entry of a route's history. Times in this package are offsets
// from Route.epoch.
type canary struct {
	Observation
	sent    time.Duration
	known   time.Duration // when the outcome became known
	pace    float64       // log of latency over the usual median, at least 0
	slow    bool          // arrived much later than usual
	clears  bool          // the canaries before it no longer count: see clearTrouble
	excused bool          // sent during a local fault: evidence only if it arrives
}

// Bounds of a route's history, in canaries.
const minHistory, maxHistory = 64, 1024

// never is earlier than any offset, with room to subtract it.
const never = time.Duration(math.MinInt64 / 2)

// Route is one region's evidence about one route. The now passed to its methods
// must not go back.
type Route struct {
	name       string
	timing     roster.Timing
	warmup     time.Duration // see IsStarting; a daily limit does not lengthen it
	threshold  float64       // evidence for a down vote, in nats
	pool       []*Route      // see Pool
	takesTurns bool          // see turns.go
	epoch      time.Time
	baseline   *baseline

	history []*canary      // in sending order
	base    [signals]cusum // evidence of evicted canaries, and of mailbox scans
	cache   weighing
	alarmed [signals]bool // the signal reached its threshold and has not recovered

	started   time.Duration // first canary or scan
	arrivals  int
	arrived   time.Duration // when the newest canary that has arrived was sent
	stuck     time.Duration // when the first evicted canary after that one was sent; see blockedFor
	lastAlarm time.Duration // last vote with an alarm

	unscanned    bool          // no scan has succeeded yet
	lastRead     time.Time     // when the newest one did
	scanFailing  time.Duration // since when scans fail, or never
	scanFailed   time.Duration // when the newest one failed
	scanCredited time.Duration // last scan that counted against scanLimited
	unreadBefore time.Duration // see SetUnreadBefore
	forgotten    time.Duration // see forgetFailures

	excuseFrom, excuseTo time.Duration // see ExcuseFailures
}

// NewRoute returns a route without data. voters is the number of regions that
// vote on its service. Zero fields of t get their defaults.
func NewRoute(name string, t roster.Timing, voters int, now time.Time) *Route {
	t = t.WithDefaults()
	r := &Route{
		name:         name,
		timing:       t,
		warmup:       2 * t.Interval,
		threshold:    threshold,
		epoch:        now,
		baseline:     newBaseline(t),
		started:      never,
		arrived:      never,
		stuck:        never,
		lastAlarm:    never,
		scanFailing:  never,
		scanFailed:   never,
		unreadBefore: never,
		forgotten:    never,
		excuseTo:     never,
	}
	if voters == 3 {
		r.threshold = strictThreshold
	}
	return r
}

// Pool joins the routes of one region through one provider. Routes that begin to
// fail together then add up their evidence, so more routes vote sooner.
func Pool(routes []*Route) {
	for _, r := range routes {
		r.pool = routes
	}
}

func (r *Route) offset(t time.Time) time.Duration { return t.Sub(r.epoch) }

// wallTime converts an offset back. It counts from now and not from the epoch,
// because the wall clock may have been stepped in between.
func (r *Route) wallTime(now time.Time, offset time.Duration) time.Time {
	if offset == never {
		return time.Time{}
	}
	return now.Add(offset - r.offset(now))
}

// beginUpdate notes that the route gets new data, and returns the offset of now.
func (r *Route) beginUpdate(now time.Time) time.Duration {
	r.cache.valid = false
	if r.started == never {
		r.started = r.offset(now)
	}
	return r.offset(now)
}

// RecordAccepted records that the provider took a canary, or may have. The canary
// is in flight until RecordOutcome. Repeating the call changes nothing.
func (r *Route) RecordAccepted(now time.Time, id probes.ID, sent time.Time) {
	if !r.isForgotten(Observation{ID: id, Sent: sent, Outcome: probes.InFlight}) {
		r.findOrInsert(r.beginUpdate(now), id, sent)
	}
}

// RecordOutcome records a canary's outcome, or a correction of it. The canary
// need not have been accepted.
func (r *Route) RecordOutcome(now time.Time, o Observation) {
	if r.isForgotten(o) {
		return
	}

	n := r.beginUpdate(now)
	c := r.findOrInsert(n, o.ID, o.Sent)
	if o.Outcome.Open() {
		c.Reply = o.Reply // to DATA: see describeFailure
		return
	}

	learn := r.isRepresentative(n, o)
	c.Observation = o
	c.known = n
	r.cache.valid = false

	if o.Outcome.HasArrived() {
		c.excused = false
		isUnusual := o.Latency > r.baseline.slowAfter() && !r.baseline.isAssumed()
		c.slow = o.Outcome == probes.Late || isUnusual
		c.pace = max(0, r.baseline.logPace(o.Latency))
		r.arrived = max(r.arrived, c.sent)
		r.arrivals++
		r.recordReadable(n)
		if o.Latency > 0 && o.Latency <= r.timing.Deadline {
			r.baseline.updateSlowness(o.Latency)
		}
	}

	if learn {
		r.baseline.learnOutcome(o)
	}
}

// isRepresentative reports whether the route should learn from an outcome. Trouble must
// not become the baseline. But the first arrivals correct a mere assumption, and a
// provider that has been slow for a day has a new normal.
func (r *Route) isRepresentative(now time.Duration, o Observation) bool {
	sums := &r.weighCanaries(now).sums
	newNormal := sums[slow].weight > 0 && now-sums[slow].since > 24*r.timing.Reopen
	needsBaseline := r.baseline.isAssumed() || newNormal
	if o.Outcome == probes.Delivered && needsBaseline {
		return true
	}

	isCalm := !r.IsAlarmed() && r.offset(o.Sent) > r.lastAlarm && sums[failing].weight < r.threshold/2
	return isCalm && !o.Confirm
}

// findOrInsert returns the canary's entry. A new entry evicts those that are too
// old for recentCanaries.
func (r *Route) findOrInsert(now time.Duration, id probes.ID, sent time.Time) *canary {
	for _, c := range slices.Backward(r.history) {
		if c.ID == id {
			return c
		}
	}

	for r.mustEvict(now) {
		r.addResolved(&r.base, r.history[0])
		if r.stuck <= max(r.arrived, r.excuseTo) {
			r.stuck = r.history[0].sent
		}
		r.history = r.history[1:]
	}

	c := &canary{Observation: Observation{ID: id, Outcome: probes.InFlight}, sent: r.offset(sent)}
	c.excused = c.sent >= r.excuseFrom && c.sent <= r.excuseTo

	i := len(r.history)
	for i > 0 && c.isBefore(r.history[i-1]) {
		i--
	}
	r.history = slices.Insert(r.history, i, c)
	return c
}

// mustEvict reports whether the oldest canary must leave the history before a new one enters.
func (r *Route) mustEvict(now time.Duration) bool {
	if len(r.history) < minHistory {
		return false
	}
	return len(r.history) >= maxHistory || now-r.history[0].sent > r.timing.Deadline+r.timing.Linger
}

// isBefore orders canaries by sending time, and by ID within one instant.
func (c *canary) isBefore(d *canary) bool {
	if c.sent != d.sent {
		return c.sent < d.sent
	}
	return bytes.Compare(c.ID[:], d.ID[:]) < 0
}

// ExcuseFailures records that most controls have just failed. Canaries sent
// around now count only if they arrive. Call it on all routes for each such round.
func (r *Route) ExcuseFailures(now time.Time) {
	n := r.offset(now)
	r.cache.valid = false

	if from := n - r.timing.Control/2; from > r.excuseTo {
		r.excuseFrom = from
	}
	r.excuseTo = n + r.timing.Control/6

	for _, c := range r.history {
		if c.sent >= r.excuseFrom && !c.Outcome.HasArrived() {
			c.excused = true
		}
	}
}

// RecordScan records how a scan of the route's mailbox ended; nil means that it
// was complete. Canaries do not age while scans fail, since they may have arrived.
func (r *Route) RecordScan(now time.Time, err *probes.Error) {
	n := r.beginUpdate(now)
	if err == nil {
		r.scanFailing = never
		r.unscanned = false
		r.lastRead = now
		r.recordReadable(n)
		return
	}

	if r.scanFailing == never {
		r.scanFailing = n
	}
	r.scanFailed = n

	cause := &canary{
		Observation: Observation{Outcome: err.Outcome, Stage: probes.StageRetrieve, Reply: err.Reply},
		sent:        n,
		known:       n,
	}
	switch err.Outcome {
	case probes.Failed:
		r.base[scanFailed].addFailure(r.modelOf(scanFailed), cause, 0)
	case probes.AuthFailed:
		r.base[scanLoginRefused].addFailure(r.modelOf(scanLoginRefused), cause, 0)
	case probes.Policy, probes.Throttled:
		r.base[scanLimited].addFailure(r.modelOf(scanLimited), cause, 0)
	}
}

// recordReadable clears earlier scan failures, so that short restarts of a server
// do not add up. Throttling comes and goes, so its evidence only fades.
func (r *Route) recordReadable(now time.Duration) {
	r.base[scanFailed] = cusum{}
	r.base[scanLoginRefused] = cusum{}
	if s := &r.base[scanLimited]; s.inRun > 0 || now-r.scanCredited >= r.timing.Interval/4 {
		s.addSuccess(r.modelOf(scanLimited))
		r.scanCredited = now
	}
}

// MarkUnscanned keeps the route from calling mail overdue, and from voting up,
// until a scan succeeds. An agent calls it at its start.
func (r *Route) MarkUnscanned(now time.Time) {
	r.SetUnreadBefore(now)
	r.unscanned = true
	r.scanFailing = r.offset(now)
}

// SetUnreadBefore records that mail sent before t may be in the mailbox unread, and
// so is not overdue. The zero time ends that.
func (r *Route) SetUnreadBefore(t time.Time) {
	r.unreadBefore = r.offset(t)
	r.cache.valid = false
}

// overdueAge returns for how long a canary in flight is known to be absent. It
// returns 0 if the canary is resolved, excused or possibly unread.
func (r *Route) overdueAge(now time.Duration, c *canary) time.Duration {
	if !c.Outcome.Open() || c.excused || c.sent < r.unreadBefore {
		return 0
	}
	if r.scanFailing != never {
		now = r.scanFailing
	}
	return max(0, now-c.sent)
}

// recentCanaries summarizes the history for coordinators. It counts delays from
// the offset since.
func (r *Route) recentCanaries(now, since time.Duration) vote.Recent {
	out := vote.Recent{Usual: time.Duration(r.baseline.median * 1e9)}
	for _, c := range r.history {
		age := now - c.sent
		absent := r.overdueAge(now, c)
		if c.Outcome.Open() && c.sent <= r.lastAlarm {
			out.Backlog++
		}

		if c.excused || age > r.timing.Deadline+r.timing.Linger {
			continue
		}
		if c.Outcome.HasArrived() {
			out.Slowest = max(out.Slowest, c.Latency)
		}

		lost := c.Outcome == probes.Lost
		isSettled := lost || c.Outcome.HasArrived()
		if age >= r.timing.Deadline && !c.Confirm && isSettled {
			out.Due++
			if lost {
				out.Lost++
			}
		}

		delay := time.Duration(0)
		switch {
		case c.sent < since:
		case c.slow:
			out.Delayed++
			delay = c.Latency
		case lost || absent > r.baseline.slowAfter():
			out.Delayed++
			delay = age
		case c.Outcome.HasArrived():
			out.OnTime++
		}
		if c.Outcome.Open() || now-c.known <= r.timing.Deadline {
			out.Delay = max(out.Delay, delay)
		}
	}
	return out
}

// blockedFor implements vote.Vote.Blocked. The time in which our own network failed does not count.
func (r *Route) blockedFor(now time.Duration) (blocked time.Duration) {
	if r.scanFailing != never {
		blocked = max(0, r.scanFailed-max(r.scanFailing, r.excuseTo))
	}

	after := max(r.arrived, r.excuseTo)
	first := never
	last := never
	for _, c := range slices.Backward(r.history) {
		if c.sent <= after {
			break
		}
		switch {
		case c.Outcome == probes.Lost || r.overdueAge(now, c) > r.baseline.suspectAfter():
			// The next canary takes a while to be overdue too.
			last = max(last, min(now, c.sent+r.timing.Drought/2))
		case !c.Outcome.Open() && c.Outcome != probes.Unknown:
			last = max(last, c.sent)
		default:
			continue
		}
		first = c.sent
	}

	if first != never && r.stuck > after {
		first = r.stuck
	}
	return max(blocked, last-first)
}
