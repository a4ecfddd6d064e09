package scenario

import (
	"slices"
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/coordinator/incident"
	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// region is one agent. It uses the real evidence code, and simulates scheduling, tracking, scans,
// controls, confirmations and reports.
type region struct {
	w       *world
	i       int
	name    string // of the agent
	routes  [][]*route
	local   *evidence.Local
	record  incident.Record
	all     []*route
	stopped bool
	life    int // counts starts: events of an earlier one are void
	skew    time.Duration

	asked   []time.Time    // by service
	heard   [][]time.Time  // by service and origin
	spoken  []vote.Opinion // by service and question
	ticking bool
}

// route is one route of a region.
type route struct {
	service, place int
	evidence       *evidence.Route
	flights        []*flight // newest last
	learned        []byte
	tokens         float64 // for confirmations
	refilled       time.Time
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

func newRegion(w *world, i int) *region {
	g := &region{w: w, i: i, name: "agent-" + w.s.Roster.Regions[i].Name}
	for s, names := range w.s.Routes {
		var routes []*route
		for p := range names {
			routes = append(routes, &route{service: s, place: p})
		}
		g.routes, g.all = append(g.routes, routes), append(g.all, routes...)
		g.heard = append(g.heard, make([]time.Time, len(w.s.Roster.Regions)))
	}
	g.asked = make([]time.Time, len(g.routes))
	g.spoken = make([]vote.Opinion, len(g.routes)*len(questions))
	g.start()
	return g
}

func (g *region) stop() {
	g.stopped = true
	g.life++
	for _, r := range g.all {
		b, err := r.evidence.MarshalJSON()
		if err != nil {
			panic("scenario: " + err.Error()) // plain data
		}
		r.learned = b
	}
}

// start starts the agent. It keeps the learned state, drops the evidence, and goes on tracking open
// canaries.
func (g *region) start() {
	w := g.w
	if g.stopped {
		w.cluster.Restart(g.name)
	}
	g.stopped = false
	g.life++
	g.local = evidence.NewLocal(w.timing)
	g.record = incident.Record{Provider: w.provider}
	g.ticking = false
	for _, r := range g.all {
		r.evidence = evidence.NewRoute(w.s.Routes[r.service][r.place], w.timing, len(w.s.Roster.Regions), w.now)
		r.tokens, r.refilled = roster.ConfirmBurst, w.now
		if r.learned == nil {
			r.learned = w.learnedState()
		}
		if r.learned != nil {
			if err := r.evidence.UnmarshalJSON(r.learned); err != nil {
				panic("scenario: " + err.Error()) // written by the same program
			}
		}
		for _, f := range r.flights {
			if f.outcome.Open() {
				r.evidence.RecordAccepted(w.now, f.id, f.sent)
			}
			if f.outcome.Open() || f.outcome == probes.Lost {
				g.trackCanary(r, f)
			}
		}
		g.schedule(r)
	}
	g.poolRoutes()
	g.repeatEvery(w.timing.Interval/4, g.check)
	g.tick()
}

// after runs a function later, unless the agent stops first.
func (g *region) after(d time.Duration, do func()) {
	life := g.life
	g.w.after(d, func() {
		if g.life == life {
			do()
		}
	})
}

func (g *region) repeatEvery(d time.Duration, do func()) {
	do()
	g.after(d, func() { g.repeatEvery(d, do) })
}

// schedule sends a canary at each slot of the route: the regions are spread over
// the interval, which is a quarter while an outage is open.
func (g *region) schedule(r *route) {
	interval := g.w.timing.Interval
	if g.isInIncident(r) {
		interval /= 4
	}
	phase := evidence.Phase(g.i, len(g.w.s.Roster.Regions), slices.Index(g.all, r), len(g.all))
	since := g.w.now.Sub(g.w.s.Begin) - time.Duration(phase*float64(interval))
	wait := interval - ((since%interval)+interval)%interval
	g.after(min(wait, g.w.timing.Interval/4), func() {
		if wait <= g.w.timing.Interval/4 {
			g.send(r, false)
		}
		g.schedule(r)
	})
}

func (g *region) isInIncident(r *route) bool { return g.record.Open() && r.evidence.IsAlarmed() }

// send sends one canary.
func (g *region) send(r *route, confirm bool) {
	g.launch(r, confirm, g.w.canaryFate(g.i, r.service, r.place))
}

// launch sends one canary that will have that fate.
func (g *region) launch(r *route, confirm bool, fate fate) {
	w := g.w
	f := &flight{sent: w.now, confirm: confirm, fate: fate}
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
		if e := f.fate.err; e != nil && e.Outcome != probes.Ambiguous {
			g.setOutcome(r, f, e.Outcome, e.Stage, e.Reply)
			return
		}
		if f.outcome == probes.InFlight {
			r.evidence.RecordAccepted(w.now, f.id, f.sent)
			g.after(w.timing.Drought/6, g.tick) // evidence ignores it until then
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

// read scans the route's mailbox. It marks the canaries there as seen, and missing ones past their
// deadline as lost. An unreadable mailbox yields no outcomes.
func (g *region) read(r *route) {
	w := g.w
	if g.mailboxError(r) != nil {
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
			r.evidence.RecordScan(w.now, nil)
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
	obs := evidence.Observation{ID: f.id, Sent: f.sent, Outcome: o, Stage: stage, Reply: reply, Confirm: f.confirm}
	if o.HasArrived() {
		obs.Latency = g.w.now.Sub(f.sent)
	}
	r.evidence.RecordOutcome(g.w.now, obs)
	g.tick()
}

// mailboxError returns why the route's mailbox cannot be read now, or nil.
func (g *region) mailboxError(r *route) *probes.Error {
	return g.w.mailboxError(g.i, r.service, r.place)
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

// checkControls runs the controls, and reports whether they passed.
func (g *region) checkControls() bool {
	w := g.w
	passed := 3
	if w.is(g.i, "offline") != nil || w.is(g.i, "nodns") != nil {
		passed = 0
	}
	fault := g.local.RecordControls(w.now, passed, 3)
	for _, r := range g.all {
		if fault {
			r.evidence.ExcuseFailures(w.now)
		}
	}
	return !fault
}

// check runs the controls and scans each mailbox.
func (g *region) check() {
	w := g.w
	quiet := g.checkControls() && g.hasStableVotes()
	for _, r := range g.all {
		err := g.mailboxError(r)
		r.evidence.RecordScan(w.now, err)
		if err == nil {
			g.read(r)
		} else {
			quiet = false
		}
	}
	if !quiet {
		g.updateVotes()
	}
}
