package scenario

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

// world is a story while it runs.
type world struct {
	s      *Scenario
	timing roster.Timing
	now    time.Time
	rand   *rand.Rand
	queue  queue
	serial uint64

	provider     string
	cluster      *wiretest.Cluster
	regions      []*region
	coordinators []*coordinator
	result       *Result

	kept    []kept    // with Scenario.Keep
	history []byte    // the routes' previously learned state
	asleep  bool      // more reports would change nothing
	stirred time.Time // newest change of an opinion
	spoken  time.Time // the newest round
	due     time.Time // the next decision
}

// Run runs the story. The same story gives the same result.
func (s *Scenario) Run() *Result {
	w := &world{s: s, timing: s.Roster.Timing.WithDefaults(), now: s.Begin.Add(-warmup), rand: rand.New(rand.NewPCG(s.Seed, 0)),
		cluster: wiretest.New(s.Roster), result: &Result{Scenario: s}}
	w.provider = s.Roster.Services[0].Provider
	w.cluster.Now, w.cluster.Hears, w.cluster.Skew = w.now, w.canHear, map[string]time.Duration{}
	for i := range s.Roster.Regions {
		w.regions = append(w.regions, newRegion(w, i))
	}
	for i := range s.Roster.Coordinators() {
		w.coordinators = append(w.coordinators, newCoordinator(w, i))
	}
	for i := range s.Effects {
		w.scheduleEffect(&s.Effects[i])
	}
	for _, x := range s.Expectations {
		if x.what == "state" || x.what == "vote" {
			w.at(x.from, func() { w.result.checkState(w, x) })
		}
	}
	w.wake()
	for len(w.queue) > 0 && !w.queue[0].at.After(s.End) {
		e := heap.Pop(&w.queue).(event)
		w.now = e.at
		w.cluster.Now = e.at
		e.do()
	}
	w.now = s.End
	w.result.checkExpectations()
	for _, k := range w.kept {
		w.result.Canaries = append(w.result.Canaries, k.toCanary(s))
	}
	return w.result
}

// scheduleEffect schedules the actions at an effect's start and end. The world also queries the effect
// later.
func (w *world) scheduleEffect(e *Effect) {
	both := func(begin, end func(g *region)) {
		for i, f := range []func(*region){begin, end} {
			at := e.From
			if i == 1 {
				at = e.To
			}
			w.at(at, func() {
				for _, g := range w.regions {
					if e.hasTarget(g.i, -1, -1) {
						f(g)
					}
				}
				w.wake()
			})
		}
	}
	nothing := func(*region) {}
	switch e.Kind {
	case "stopped":
		both(func(g *region) { g.stop() }, func(g *region) { g.start() })
	case "restart":
		both(func(g *region) { g.stop(); g.start() }, nothing)
	case "empty":
		both(func(g *region) { g.emptyMailboxes() }, nothing)
	case "unreadable":
		both(func(g *region) { g.after(0, g.scanAll) }, nothing)
	case "clock":
		both(func(g *region) { g.skew = e.After; w.cluster.Skew[g.name] = e.After }, func(g *region) { g.skew = 0; w.cluster.Skew[g.name] = 0 })
	case "reboot":
		w.at(e.From, func() {
			for i, c := range w.coordinators {
				if e.Value == "all" || e.Value == fmt.Sprint(i+1) {
					c.reboot()
				}
			}
			w.wake()
		})
	default:
		both(nothing, nothing)
	}
}

// canHear reports whether one node can reach another. A split separates its regions and their nodes
// from the rest. A stopped node receives nothing.
func (w *world) canHear(to, from string) bool {
	a, b := w.regionIndex(to), w.regionIndex(from)
	for i := range w.s.Effects {
		e := &w.s.Effects[i]
		if e.Kind == "split" && e.at(w.now) && e.hasTarget(a, -1, -1) != e.hasTarget(b, -1, -1) {
			return false
		}
	}
	if n, _ := w.s.Roster.Node(to); n.Role == roster.Agent {
		return !w.regions[a].stopped
	}
	return true
}

// regionIndex is the place of a node's region.
func (w *world) regionIndex(node string) int {
	n, _ := w.s.Roster.Node(node)
	for i, g := range w.s.Roster.Regions {
		if g.Name == n.Region {
			return i
		}
	}
	return -1
}

// The quiet time before the mesh may sleep, and the report interval while it sleeps.
const (
	calm  = time.Minute
	pulse = 4 * time.Minute
)

// wake resumes reporting. It runs two rounds at once, so that every node has heard every other.
func (w *world) wake() {
	w.stirred = w.now
	if w.asleep || w.due.IsZero() {
		w.asleep = false
		w.round()
	}
	w.round()
	w.scheduleEvaluation()
}

// scheduleEvaluation asks for the next decision. Reports are sent when something changes, and
// otherwise as seldom as they may be to stay fresh.
func (w *world) scheduleEvaluation() {
	wait := w.timing.Report * 47 / 50 // in step with no schedule
	if w.asleep {
		wait = pulse
	}
	due := w.now.Add(wait)
	w.due = due
	w.at(due, func() {
		if !w.due.Equal(due) {
			return // another was planned since
		}
		switch {
		case w.asleep:
			w.round()
			w.round()
		case w.now.Sub(w.spoken)+w.timing.Report < w.timing.Fresh:
			w.evaluateIncidents()
		default:
			w.round()
		}
		if !w.isSteady() {
			w.stirred = w.now
		}
		w.asleep = w.now.Sub(w.stirred) > calm
		w.scheduleEvaluation()
	})
}

// round lets all nodes report, and the coordinators decide.
func (w *world) round() {
	w.spoken = w.now
	for _, c := range w.coordinators {
		w.cluster.SendReport(c.name)
	}
	for _, g := range w.regions {
		if !g.stopped {
			w.cluster.SendReport(g.name, g.currentVotes()...)
		}
	}
	w.evaluateIncidents()
}

func (w *world) evaluateIncidents() {
	for _, c := range w.coordinators {
		c.evaluateIncidents()
	}
}

// sendReport lets one agent send a new report, and the coordinators decide.
func (w *world) sendReport(g *region) {
	if w.asleep {
		return // wake comes first
	}
	w.cluster.SendReport(g.name, g.currentVotes()...)
	w.evaluateIncidents()
}

// isSteady reports whether more rounds with the same votes would change nothing.
func (w *world) isSteady() bool {
	for _, c := range w.coordinators {
		if !c.isSteady() {
			return false
		}
	}
	return true
}

// event is something to do at a time.
type event struct {
	at     time.Time
	serial uint64
	do     func()
}

// at schedules a function. Functions with equal times run in the order of scheduling.
func (w *world) at(t time.Time, do func()) {
	w.serial++
	heap.Push(&w.queue, event{t, w.serial, do})
}

func (w *world) after(d time.Duration, do func()) { w.at(w.now.Add(d), do) }

type queue []event

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	if !q[i].at.Equal(q[j].at) {
		return q[i].at.Before(q[j].at)
	}
	return q[i].serial < q[j].serial
}
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(x any)   { *q = append(*q, x.(event)) }
func (q *queue) Pop() any {
	e := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return e
}

var questions = []wire.Question{wire.Delivery, wire.Account, wire.Routes}

func opinionNamed(name string) vote.Opinion {
	var o vote.Opinion
	if o.UnmarshalText([]byte(name)) != nil {
		return vote.Unsettled
	}
	return o
}

// coordinator runs the real verdict and incident code. A story has one provider.
type coordinator struct {
	w        *world
	name     string
	machine  *incident.Machine
	episodes map[api.Level][]string // the services of each open episode, by class
}

func newCoordinator(w *world, i int) *coordinator {
	c := &coordinator{w: w, name: w.s.Roster.Coordinators()[i].Name, machine: incident.NewMachine(w.s.Roster, w.provider), episodes: map[api.Level][]string{}}
	w.cluster.NodeBoard(c.name)
	return c
}

// reboot restarts the coordinator from its snapshot.
func (c *coordinator) reboot() {
	snapshot := c.machine.Snapshot()
	c.machine = incident.NewMachine(c.w.s.Roster, c.w.provider)
	if err := c.machine.Restore(snapshot); err != nil {
		panic("scenario: " + err.Error()) // written by the same program
	}
	c.w.cluster.Restart(c.name)
}

// evaluateIncidents decides, and gossips the record to every node that can hear it.
func (c *coordinator) evaluateIncidents() {
	w := c.w
	if w.now.Before(w.s.Begin) {
		return // the agents warm up
	}
	c.recordNotices(c.machine.Step(w.now, verdict.FromBoard(w.cluster.NodeBoard(c.name), w.now)))
	rec := c.machine.Record()
	for _, x := range w.coordinators {
		own := x.machine.Record()
		if !w.canHear(x.name, c.name) || own.Opened == rec.Opened && own.Closed == rec.Closed && own.Blinds >= rec.Blinds && own.Regionals >= rec.Regionals {
			continue
		}
		notices, err := x.machine.Merge(w.now, rec)
		if err != nil {
			w.result.fault("%s refuses a record of %s: %v", x.name, c.name, err)
		}
		x.recordNotices(notices)
	}
	for _, g := range w.regions {
		if (rec.Opened > g.record.Opened || rec.Closed > g.record.Closed) && w.canHear(g.name, c.name) && rec.Verify(w.s.Roster) == nil {
			g.record = verdict.MergeRecords(g.record, rec)
			g.logic.SetIncident(w.provider, g.record.Open())
			g.planStep()
		}
	}
}

func (c *coordinator) recordNotices(notices []incident.Notice) {
	for _, n := range notices {
		if c.episodes[n.Class] = n.Services; n.Kind == incident.NoticeClosed {
			delete(c.episodes, n.Class)
		}
		c.w.stirred = c.w.now
		c.w.result.Said = append(c.w.result.Said, Said{Coordinator: slices.Index(c.w.coordinators, c) + 1, Notice: n, Count: c.w.countCanaries(n)})
	}
}

// isSteady reports whether no timer runs, so that the same votes would change nothing.
func (c *coordinator) isSteady() bool {
	if c.w.now.Before(c.w.s.Begin) {
		return true
	}
	for _, s := range c.w.s.Roster.Services {
		v, account := c.machine.Verdicts(s.Name)
		state, _ := c.machine.ServiceState(s.Name)
		announced := func(class api.Level) bool { return slices.Contains(c.episodes[class], s.Name) }
		if v.N == 0 || (v.IsBlind() || c.machine.IsBlind(s.Name)) != announced(api.LevelBlind) || (account.Down > 0) != announced(api.LevelAccount) ||
			(v.State == verdict.Regional) != announced(api.LevelRegional) || v.CanOpenIncident() != (state != "") ||
			state == api.Degraded || c.machine.Current().Pending != nil {
			return false
		}
	}
	return true
}
