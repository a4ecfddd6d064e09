package scenario

import (
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// region is one agent: the real evidence.Region, with simulated tracking, scans, controls and reports.
type region struct {
	w       *world
	i       int
	name    string // of the agent
	logic   *evidence.Region
	routes  [][]*route // by service
	all     []*route
	record  verdict.Record
	stopped bool
	life    int // counts starts: events of an earlier one are void
	skew    time.Duration

	nextStep time.Time
	spoken   []vote.Opinion // by service and question
}

// route is one route of a region.
type route struct {
	number         int // in region.all
	service, place int
	flights        []*flight // newest last
	learned        []byte
	retryPause     time.Duration // before the next attempt to read its mailbox; 0 while that works
}

// flight is one canary.
type flight struct {
	id      probes.ID
	sent    time.Time
	confirm bool
	outcome probes.Outcome
	stage   probes.Stage // of the outcome, and the reply to it
	reply   probes.Reply
	settled time.Time
	fate    fate
	waiting bool // in the mailbox, not yet read
	gone    bool // swept away unseen
}

// observation returns what the region knows of a canary.
func (f *flight) observation() evidence.Observation {
	o := evidence.Observation{ID: f.id, Sent: f.sent, Outcome: f.outcome, Stage: f.stage, Reply: f.reply, Confirm: f.confirm}
	if f.outcome.HasArrived() {
		o.Latency = f.settled.Sub(f.sent)
	}
	return o
}

func newRegion(w *world, i int) *region {
	g := &region{w: w, i: i, name: "agent-" + w.s.Roster.Regions[i].Name, routes: make([][]*route, len(w.s.Routes))}
	for s, names := range w.s.Routes {
		for p := range names {
			r := &route{number: len(g.all), service: s, place: p, learned: w.learnedState()}
			g.routes[s] = append(g.routes[s], r)
			g.all = append(g.all, r)
		}
	}
	g.spoken = make([]vote.Opinion, len(g.routes)*len(questions))
	g.start()
	return g
}

func (g *region) stop() {
	g.stopped = true
	g.life++
	for _, r := range g.all {
		r.learned, _ = g.logic.Route(r.number).MarshalJSON() // plain data
	}
}

// start starts the agent. It keeps the learned state, replays the outcomes, and goes on tracking open canaries.
func (g *region) start() {
	w := g.w
	if g.stopped {
		w.cluster.Restart(g.name)
	}
	g.stopped = false
	g.life++
	g.record = verdict.Record{Provider: w.provider}
	g.nextStep = time.Time{}

	var names []evidence.RouteName
	for _, r := range g.all {
		names = append(names, evidence.RouteName{Route: w.s.Routes[r.service][r.place], Service: w.s.Roster.Services[r.service].Name})
	}
	g.logic = evidence.NewRegion(w.now, w.s.Roster, w.s.Roster.Regions[g.i].Name, names)
	for _, r := range g.all {
		g.resumeRoute(r)
	}
	g.after(0, g.check)
}

func (g *region) resumeRoute(r *route) {
	if err := g.logic.Route(r.number).UnmarshalJSON(r.learned); err != nil {
		panic("scenario: " + err.Error()) // written by the same program
	}
	r.retryPause = 0
	for _, f := range r.flights {
		g.logic.Replay(r.number, f.observation())
	}

	for _, f := range r.flights {
		if f.outcome.Open() {
			g.logic.RecordAccepted(g.w.now, r.number, f.id, f.sent)
		}
		if f.outcome.Open() || f.outcome == probes.Lost {
			g.after(0, func() { g.trackCanary(r, f) })
		}
	}
}

// after runs a function later, unless the agent stops first.
func (g *region) after(d time.Duration, do func()) {
	life := g.life
	g.w.after(d, func() {
		if g.life == life && !g.stopped {
			do()
		}
	})
}

// step does what the region plans. It follows each event.
func (g *region) step() {
	w := g.w
	plan := g.logic.Step(w.now)
	for _, due := range plan.Canaries {
		g.send(g.all[due.Route], due.Purpose != evidence.Scheduled)
	}
	for _, service := range plan.Requests {
		g.sendRequest(service)
	}
	for _, number := range plan.Scans {
		g.scan(g.all[number])
	}
	if plan.NeedsControls {
		g.checkControls()
	}

	if plan.HasNewVote || g.logic.IsAlert(w.now) && !g.record.Open() {
		g.updateVotes()
	}
	g.planStep()
}

func (g *region) planStep() {
	next := g.logic.Next()
	if next.Before(g.w.now) {
		next = g.w.now
	}
	if !g.nextStep.IsZero() && !next.Before(g.nextStep) {
		return
	}

	g.nextStep = next
	g.after(next.Sub(g.w.now), func() {
		if g.nextStep.Equal(next) {
			g.nextStep = time.Time{}
			g.step()
		}
	})
}

// sendRequest asks the other regions to confirm a suspicion.
func (g *region) sendRequest(service int) {
	for _, x := range g.w.regions {
		if x != g && g.w.canHear(x.name, g.name) && x.logic.RecordRequest(g.w.now, g.w.s.Roster.Regions[g.i].Name, service) {
			x.planStep()
		}
	}
}

// send sends one canary.
func (g *region) send(r *route, confirm bool) {
	w := g.w
	f := &flight{sent: w.now, confirm: confirm, fate: w.canaryFate(g.i, r.service, r.place)}
	w.serial++
	for i := range 8 {
		f.id[i] = byte(w.serial >> (8 * i))
	}
	f.id[8], f.id[9] = byte(g.i), byte(r.service)
	r.flights = append(r.flights, f)
	if w.s.Keep && !confirm {
		w.kept = append(w.kept, kept{f, g.i, r})
	}
	g.after(f.fate.took, func() {
		g.logic.RecordLogin(r.number, f.fate.err)
		if e := f.fate.err; e != nil && e.Outcome != probes.Ambiguous {
			g.setOutcome(r, f, e.Outcome, e.Stage, e.Reply)
			return
		}
		if f.outcome == probes.InFlight {
			g.logic.RecordAccepted(w.now, r.number, f.id, f.sent)
			g.planStep()
		}
		g.trackCanary(r, f)
	})
}

// trackCanary waits for a canary's arrival, bounce and deadline.
func (g *region) trackCanary(r *route, f *flight) {
	w := g.w
	if f.waiting {
		g.read(r)
	} else if at := f.fate.arrives; !at.IsZero() {
		g.after(max(0, at.Sub(w.now)), func() {
			f.waiting = !f.gone
			g.read(r)
		})
	}
	if at := f.fate.bounced; !at.IsZero() {
		g.after(max(0, at.Sub(w.now)), func() { g.setOutcome(r, f, probes.Bounced, probes.StageTransit, f.fate.reply) })
	}
	g.after(max(0, f.sent.Add(w.timing.Deadline).Sub(w.now)), func() { g.read(r) })
}

// read marks the canaries in the route's mailbox as seen, and missing ones past their
// deadline as lost. An unreadable mailbox yields no outcomes.
func (g *region) read(r *route) {
	w := g.w
	if r.retryPause > 0 || w.mailboxError(g.i, r.service, r.place) != nil {
		return
	}
	open := g.record.Open()
	keep := r.flights[:0]
	due, old, expired := w.now.Add(-w.timing.Deadline), w.now.Add(-2*time.Hour), w.now.Add(-7*24*time.Hour)
	for _, f := range r.flights {
		late := !f.sent.After(due)
		switch {
		case f.waiting:
			f.waiting = false
			switch {
			case late || f.outcome == probes.Lost:
				g.setOutcome(r, f, probes.Late, probes.StageTransit, probes.Reply{})
			case f.fate.junk:
				g.setOutcome(r, f, probes.Junked, probes.StageNone, probes.Reply{})
			default:
				g.setOutcome(r, f, probes.Delivered, probes.StageNone, probes.Reply{})
			}
		case f.outcome == probes.InFlight && late:
			g.logic.RecordScan(w.now, r.number, time.Time{}, nil)
			g.setOutcome(r, f, probes.Lost, probes.StageTransit, probes.Reply{})
		}
		if f.sent.After(expired) && (f.outcome.Open() || f.outcome == probes.Lost || open || f.sent.After(old)) {
			keep = append(keep, f)
		}
	}
	clear(r.flights[len(keep):])
	r.flights = keep
}

// setOutcome sets an outcome, and passes it to the evidence.
func (g *region) setOutcome(r *route, f *flight, o probes.Outcome, stage probes.Stage, reply probes.Reply) {
	f.outcome, f.stage, f.reply, f.settled = o, stage, reply, g.w.now
	g.logic.RecordOutcome(g.w.now, r.number, f.observation())
	g.planStep()
	g.updateVotes()
}

// emptyMailboxes resets the mailboxes. Canaries in flight to them become unknown.
func (g *region) emptyMailboxes() {
	for _, r := range g.all {
		for _, f := range r.flights {
			if f.outcome.Open() {
				f.waiting, f.gone = false, f.waiting
				g.setOutcome(r, f, probes.Unknown, probes.StageRetrieve, probes.Reply{})
			}
		}
	}
}

func (g *region) checkControls() {
	w := g.w
	passed := 3
	if w.is(g.i, "offline") != nil || w.is(g.i, "nodns") != nil {
		passed = 0
	}
	g.logic.RecordControls(w.now, passed, 3)
}

// scan tries to read a route's mailbox. After a failure it pauses as probes/imap does.
func (g *region) scan(r *route) {
	if r.retryPause == 0 {
		g.retryScan(r)
	}
}

func (g *region) retryScan(r *route) {
	err := g.w.mailboxError(g.i, r.service, r.place)
	g.logic.RecordScan(g.w.now, r.number, time.Time{}, err)
	g.planStep()

	switch {
	case err == nil:
		r.retryPause = 0
		g.read(r)
		return
	case err.Outcome == probes.AuthFailed:
		r.retryPause = min(max(2*r.retryPause, 30*time.Second), g.w.timing.Interval*5/4)
	default:
		r.retryPause = min(max(2*r.retryPause, time.Second), 30*time.Second)
	}
	g.after(r.retryPause, func() { g.retryScan(r) })
}

// scanAll scans each mailbox. A broken connection is noticed at once.
func (g *region) scanAll() {
	for _, r := range g.all {
		g.scan(r)
	}
}

// check runs the controls and scans each mailbox, again and again.
func (g *region) check() {
	g.checkControls()
	g.scanAll()
	g.planStep()
	g.after(g.w.timing.Control/4, g.check)
}
