package evidence

import (
	"hash/fnv"
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
)

// Plan is what a region must do now.
type Plan struct {
	Canaries      []Due
	Requests      []int // services: ask the other regions to confirm a suspicion of them
	Scans         []int // routes: read their mailboxes, which may show that mail was deleted or has no room
	NeedsControls bool  // run the controls: a vote waits for them
	HasNewVote    bool  // a route has a new opinion or reason
	Unpaid        int   // canaries that others asked for, and that the budget did not allow
}

// Due is a canary to send.
type Due struct {
	Route   int
	Purpose Purpose
}

// lane is a route with its schedule.
type lane struct {
	*Route
	number   int
	service  *watched
	pace     roster.Pace
	replayed time.Time // when the newest replayed outcome was known

	vote vote.Vote // after Local.FilterVote, at the last Step
	wake time.Time // Step need not look at the route before

	phase          float64
	period         time.Duration // between slots, at the present pace
	slot           time.Time     // of the next scheduled canary
	queue          []planned
	lastSent       time.Time
	lastScan       time.Time // when Step last asked for one
	isNew          bool      // before its first Step
	isInIncident   bool      // it is in trouble, and the others know: it neither asks for confirmation nor gives any
	isLoginRefused bool      // providers lock an account after many wrong passwords, so it sends only at its interval

	budget
	suspicion
	turn
}

// planned is a canary beyond the schedule.
type planned struct {
	at      time.Time
	purpose Purpose
}

func (l *lane) wakeNow() { l.wake = time.Time{} }

func (l *lane) wakeBy(t time.Time) {
	if t.Before(l.wake) {
		l.wake = t
	}
}

func (l *lane) enqueue(at time.Time, purpose Purpose) {
	l.queue = append(l.queue, planned{at, purpose})
	l.wakeBy(at)
}

// planSchedules spreads the canaries of all regions and of a provider's routes evenly over their interval.
// The provider's name shifts them, so that providers do not collide.
func (g *Region) planSchedules(now time.Time) {
	byProvider := map[string][]*lane{}
	for _, l := range g.lanes {
		byProvider[l.service.Provider] = append(byProvider[l.service.Provider], l)
	}

	for provider, lanes := range byProvider {
		assignBudgets(now, g.timing, lanes)
		for _, l := range lanes {
			regions := g.roster.VotingRegions(l.service.Name)
			own := slices.IndexFunc(regions, func(r roster.Region) bool { return r.Name == g.name })

			alike := slices.DeleteFunc(slices.Clone(lanes), func(other *lane) bool {
				return other.timing.Interval != l.timing.Interval
			})
			spread := phase
			if l.takesTurns {
				spread = turnPhase
			}
			l.phase = hashFraction(provider) + spread(max(own, 0), max(len(regions), 1), slices.Index(alike, l), len(alike))
		}
	}
}

// phase returns where in the interval a region sends on a route, in [0, 1).
func phase(region, regions, route, routes int) float64 {
	return (float64(region) + float64(route)/float64(routes)) / float64(regions)
}

// turnPhase is phase for routes that take turns. Each region sends evenly throughout the interval,
// and the regions are at different domains.
func turnPhase(region, regions, route, routes int) float64 {
	lead := region * routes / regions
	return (float64(route+lead) + float64(region)/float64(regions)) / float64(routes)
}

func hashFraction(s string) float64 {
	h := fnv.New64a()
	h.Write([]byte(s))
	x := h.Sum64() * 0x9e3779b97f4a7c15 // FNV alone leaves the high bits of short names alike
	return float64(x>>11) / (1 << 53)
}

// nextSlot returns the first time after now at which a route with this phase is due. Slots follow
// the wall clock, so all regions share them.
func nextSlot(now time.Time, period time.Duration, phase float64) time.Time {
	since := time.Duration(now.UnixNano()) - time.Duration(phase*float64(period))
	return now.Add(period - (since%period+period)%period)
}

// Next returns when Step is due. That is not in the future after most events.
func (g *Region) Next() time.Time {
	next := g.started.Add(100 * 365 * roster.Day)
	for _, l := range g.lanes {
		if l.wake.Before(next) {
			next = l.wake
		}
	}
	return next
}

// Step returns what is due. It looks only at the routes for which something can have changed.
func (g *Region) Step(now time.Time) (p Plan) {
	for _, l := range g.lanes {
		if !l.wake.After(now) {
			g.stepLane(now, l, &p)
		}
	}
	return p
}

func (g *Region) stepLane(now time.Time, l *lane, p *Plan) {
	l.followSamples(now)
	own := l.Vote(now)
	isSuspicious := l.IsSuspicious(now) && !l.isCovered()
	g.updateVote(now, l, own, p)
	isKnown := g.incidents[l.service.Provider] || l.isRegainingSight(own)
	l.isInIncident = l.IsAlarmed() && isKnown

	needsConfirmation := isSuspicious && !l.isInIncident
	if needsConfirmation && !g.local.HasFailingControls(now) && g.RecordRequest(now, g.name, l.service.index) {
		p.Requests = append(p.Requests, l.service.index)
	}

	isUndecided := isSuspicious && own.Opinion != vote.Down
	needsScan := isUndecided || own.Reason == vote.Overdue && l.AwaitsScan(now)
	if needsScan && now.Sub(l.lastRead) >= g.timing.Interval/10 && now.Sub(l.lastScan) >= g.timing.Alert {
		l.lastScan = now
		p.Scans = append(p.Scans, l.number)
	}

	if l.isNew {
		g.planStart(now, l)
	}
	g.sendScheduled(now, l, p)
	l.wake = l.slot
	l.sendQueued(now, p)
	g.sendFollowUp(now, l, isSuspicious, p)
	g.planWake(now, l, needsScan || needsConfirmation)
}

func (g *Region) updateVote(now time.Time, l *lane, own vote.Vote, p *Plan) {
	before := l.vote
	l.vote = g.local.FilterVote(now, own)
	p.NeedsControls = p.NeedsControls || g.local.NeedsControls(l.vote)
	p.HasNewVote = p.HasNewVote || l.vote.Opinion != before.Opinion || l.vote.Reason != before.Reason

	if isBlocked(l.vote) && !isBlocked(before) {
		for _, witness := range l.service.confirming {
			if witness.service == l.service && witness.isCovered() { // its standing result would outvote this route
				g.ask(now, witness)
			}
			g.askAgain(now, witness)
		}
	}
}

// isRegainingSight reports whether the route's mail arrives again, while the region cannot yet vote on its
// service. An outside provider's trouble opens no incident, and at the plain pace the monitor would stay
// blind for minutes after it.
func (l *lane) isRegainingSight(own vote.Vote) bool {
	s := l.service
	hasOutsideEnd := s.Path != nil && s.Path.Direction != roster.Internal
	return s.isUnsettled && hasOutsideEnd && own.Arrived.After(own.Last)
}

// startTogether is how many routes begin at once: those of a usual domain.
const startTogether = 6

// planStart has a route without recent outcomes send two canaries, so that it can vote soon. At a provider
// with many routes, the schedule is soon enough.
func (g *Region) planStart(now time.Time, l *lane) {
	l.isNew = false
	isSoonEnough := l.surge != nil && l.timing.Interval == g.timing.Interval
	if !l.IsStarting(now) || l.takesTurns || isSoonEnough {
		return
	}

	first := now.Add(time.Duration(l.number/startTogether) * 2 * g.timing.Confirm)
	l.enqueue(first, Starting)
	l.enqueue(first.Add(g.timing.Confirm), Starting)
}

// sendScheduled sends the canary of a slot, and finds the next slot.
func (g *Region) sendScheduled(now time.Time, l *lane, p *Plan) {
	period := l.timing.Interval
	if l.isInIncident && !l.isLoginRefused && !l.isThrifty() {
		period /= roster.OpenSpeedup
	}

	isDue := !l.slot.IsZero() && !l.slot.After(now)
	if isDue && !l.yieldTurn(now) {
		l.send(now, Scheduled, p)
	}
	if isDue || period != l.period {
		l.period = period
		l.slot = nextSlot(now, period, l.phase)
	}
}

func (l *lane) sendQueued(now time.Time, p *Plan) {
	l.queue = slices.DeleteFunc(l.queue, func(c planned) bool {
		if c.at.After(now) {
			l.wakeBy(c.at)
			return false
		}
		if !l.isLoginRefused && !l.send(now, c.purpose, p) && c.purpose != Starting {
			p.Unpaid++
		}
		return true
	})
}

// send adds a canary to the plan if the budget allows it, and reports whether it did.
func (l *lane) send(now time.Time, purpose Purpose, p *Plan) bool {
	if !l.pay(now, purpose) {
		return false
	}

	l.lastSent = now
	l.countCanary(purpose)
	p.Canaries = append(p.Canaries, Due{l.number, purpose})
	return true
}

// planWake has Step look at a route again when time alone can have changed its vote.
func (g *Region) planWake(now time.Time, l *lane, isUrgent bool) {
	n := l.offset(now)
	for _, c := range slices.Backward(l.history) {
		age := n - c.sent
		if l.isInIncident || age > g.timing.Deadline {
			break
		}
		if c.Outcome.Open() && age < l.baseline.timing.Negligible() {
			l.wakeBy(now.Add(l.baseline.timing.Negligible() - age))
		} else if c.Outcome.Open() {
			isUrgent = true
		}
	}

	switch {
	case isUrgent:
		l.wakeBy(now.Add(g.timing.Alert - now.Sub(g.started)%g.timing.Alert)) // all routes at the same tick
	case l.vote.Opinion != vote.Up:
		l.wakeBy(now.Add(g.timing.Interval / 4))
	}
}
