package sim

import (
	"encoding/binary"
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// region is a simulated agent: the real evidence.Region, with the world's mail, mailbox and controls.
type region struct {
	*engine
	index    int
	logic    *evidence.Region
	nextStep time.Duration

	rounds          time.Duration // phase of its controls
	checked, failed time.Duration // the newest round of controls, and the newest that failed
	checking        bool          // an extra round is under way

	unreadFrom, unreadTo time.Duration // it cannot read its mailbox
}

func newRegion(e *engine, index int) *region {
	random := func(d time.Duration) time.Duration { return time.Duration(e.nature.r.Float64() * float64(d)) }
	var names []evidence.RouteName
	for _, r := range e.o.routes {
		names = append(names, r.RouteName)
	}

	started := epoch.Add(-random(e.timing.Alert))
	g := &region{engine: e, index: index, logic: evidence.NewRegion(started, e.o.roster, e.o.roster.Regions[index].Name, names),
		nextStep: never, failed: -never, rounds: random(e.timing.Control / 4)}
	for i := range names {
		if e.o.learned == nil {
			break
		}
		if err := g.logic.Route(i).UnmarshalJSON(e.o.learned); err != nil {
			panic(err) // written by this program
		}
	}

	g.at(0, func() { g.scan(nil) })
	return g
}

// votes returns the region's delivery votes, by service.
func (g *region) votes() (all []vote.Vote) {
	g.passControls()
	for _, a := range g.logic.Votes(g.clock) {
		if g.index < g.o.Liars {
			a.Delivery = vote.Vote{Opinion: vote.Down, Reason: vote.Refused, Weight: 10, Since: g.clock}
		}
		all = append(all, a.Delivery)
	}
	return all
}

// step does what the region plans. It follows each event.
func (g *region) step() {
	g.passControls()
	plan := g.logic.Step(g.clock)
	for _, service := range plan.Requests {
		g.sendRequest(service)
	}
	for _, route := range plan.Scans {
		if !g.isUnreadable(g.now) {
			g.logic.RecordScan(g.clock, route, time.Time{}, nil)
		}
	}
	if plan.NeedsControls && !g.checking {
		g.checkControlsNow()
	}
	if plan.HasNewVote {
		g.decideIn(meshDelay)
	}

	g.planStep()
	for _, due := range plan.Canaries {
		g.sendCanary(due)
	}
}

func (g *region) planStep() {
	next := max(g.now, g.logic.Next().Sub(epoch))
	if next >= g.nextStep {
		return
	}

	g.nextStep = next
	g.at(next, func() {
		if g.now == g.nextStep {
			g.nextStep = never
			g.step()
		}
	})
}

func (g *region) sendRequest(service int) {
	g.at(g.now+meshDelay, func() {
		for _, other := range g.regions {
			if other != g && other.logic.RecordRequest(g.clock, g.o.roster.Regions[g.index].Name, service) {
				other.step()
			}
		}
	})
}

func (g *region) sendCanary(due evidence.Due) {
	g.life.Canaries++
	kind := g.kind
	if kind.OneRoute && due.Route > 0 {
		kind = Kind{}
	} else if kind.FailMax > 0 && g.o.routes[due.Route].isInbound {
		kind = Kind{Share: kind.Share, Hold: true}
	}
	fault, _ := g.climate.fault(g.index, g.now)
	f := g.nature.drawFate(g.now, g.onset, g.over, kind, fault)

	o := evidence.Observation{Sent: g.clock, Stage: f.stage, Confirm: due.Purpose != evidence.Scheduled}
	binary.LittleEndian.PutUint64(o.ID[:], uint64(g.life.Canaries))
	if f.outcome == probes.Failed {
		g.resolve(g.now+f.after, due.Route, o, probes.Failed)
		return
	}

	g.logic.RecordAccepted(g.clock, due.Route, o.ID, o.Sent)
	arrives := f.outcome == probes.Delivered
	seen := g.readAt(g.now + f.after)
	if !arrives || seen-g.now > g.timing.Negligible() { // else its outcome comes before the step, and saves it
		g.planStep()
	}

	deadline := g.readAt(g.now + g.timing.Deadline)
	switch {
	case arrives && seen <= deadline:
		g.resolve(seen, due.Route, o, probes.Delivered)
	case arrives:
		g.resolve(seen, due.Route, o, probes.Late)
		fallthrough
	default:
		g.resolve(deadline, due.Route, o, probes.Lost)
	}
}

// resolve gives a canary its outcome at that time.
func (g *region) resolve(at time.Duration, route int, o evidence.Observation, outcome probes.Outcome) {
	g.at(at, func() {
		o.Outcome = outcome
		o.Latency = g.clock.Sub(o.Sent)
		g.logic.RecordOutcome(g.clock, route, o)
		g.step()
	})
}

// scan reads the mailbox of all routes, or fails to.
func (g *region) scan(err *probes.Error) {
	for route := range g.o.routes {
		g.logic.RecordScan(g.clock, route, time.Time{}, err)
	}
	g.step()
}

// planUnreadable fails the scans during the trouble, for an hour at most. It pauses as probes/imap does.
func (g *region) planUnreadable() {
	err := &probes.Error{Stage: probes.StageRetrieve, Outcome: probes.Failed}
	at := g.onset
	for pause := time.Second; at < min(g.over, g.onset+time.Hour); pause = min(2*pause, 30*time.Second) {
		g.at(at, func() { g.scan(err) })
		at += time.Duration(float64(pause) * (0.7 + 0.6*g.nature.r.Float64()))
	}

	g.at(at, func() { g.scan(nil) })
	g.unreadFrom = g.onset
	g.unreadTo = at
}

func (g *region) isUnreadable(t time.Duration) bool { return g.unreadFrom <= t && t < g.unreadTo }

// readAt returns when the region learns what its mailbox holds at t.
func (g *region) readAt(t time.Duration) time.Duration {
	if g.isUnreadable(t) {
		return g.unreadTo
	}
	return t
}

// nextRound returns the first round of controls at or after t.
func (g *region) nextRound(t time.Duration) time.Duration {
	step := g.timing.Control / 4
	return g.rounds + max(0, (t-g.rounds+step-1)/step)*step
}

// passControls catches up on the rounds that have passed. Long after a failure
// only the newest one matters.
func (g *region) passControls() {
	step := g.timing.Control / 4
	from := g.checked + 1
	if g.checked-g.failed > 12*step {
		from = max(from, g.now-step)
	}
	for at := g.nextRound(from); at < g.now; at += step {
		g.logic.RecordControls(epoch.Add(at), 3, 3)
		g.checked = at
	}
}

// checkControlsNow runs an extra round of controls.
func (g *region) checkControlsNow() {
	g.checking = true
	g.at(g.now+controlDelay, func() {
		g.checking = false
		if g.failControls(); g.failed != g.now {
			g.passControls()
			g.logic.RecordControls(g.clock, 3, 3)
			g.step()
		}
	})
}

// failControls is a round of controls that fails if they see a local fault.
func (g *region) failControls() {
	if _, seen := g.climate.fault(g.index, g.now); !seen || g.failed == g.now {
		return
	}
	g.passControls()
	g.checked = g.now
	g.failed = g.now
	g.logic.RecordControls(g.clock, 0, 3)
	g.step()
	g.at(g.nextRound(g.now+1), g.failControls)
}
