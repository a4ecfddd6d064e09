package sim

import (
	"cmp"
	"math/rand/v2"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

const (
	provider, coordinator = "provider", "coordinator"

	never        = time.Duration(1 << 62)
	meshDelay    = 150 * time.Millisecond // from one node to another
	controlDelay = 300 * time.Millisecond // for a round of controls
)

// epoch is when each life begins.
var epoch = time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC)

// engine is one simulated life of a monitor.
type engine struct {
	o       *Options
	timing  roster.Timing
	now     time.Duration
	clock   time.Time // the same
	events  queue
	nature  nature
	climate *climate
	regions []*region
	votes   [][]vote.Vote // of the newest decision, by region and service
	machine *incident.Machine
	cluster *wiretest.Cluster // made when it is first needed
	life    Life

	offset      float64 // of the onset within an interval; the trials cover [0, 1) evenly
	kind        Kind
	onset, over time.Duration
	decideAt    time.Duration
}

func newEngine(o *Options, seed uint64, offset float64) *engine {
	e := &engine{o: o, timing: o.World.Timing, clock: epoch, climate: newClimate(&o.World, o.Regions, seed), offset: offset,
		nature: nature{&o.World, rand.New(rand.NewPCG(seed, 0xca9a27))}, machine: incident.NewMachine(o.roster, provider), decideAt: never}
	for i := range o.Regions - o.Dead {
		e.regions = append(e.regions, newRegion(e, i))
	}
	if o.restless {
		e.wakeEverySecond()
	}
	e.climate.onSeen = func(i int, from time.Duration) {
		if i < len(e.regions) {
			e.at(e.regions[i].nextRound(max(from, e.now)), e.regions[i].failControls)
		}
	}
	return e
}

// wakeEverySecond has the regions look at all routes, and the coordinator decide, whether or not they need to.
func (e *engine) wakeEverySecond() {
	e.at(e.now+time.Second, func() {
		for _, g := range e.regions {
			g.logic.SetIncident("another", e.now/time.Second%2 == 0)
			g.step()
		}
		e.decideIn(meshDelay)
		e.wakeEverySecond()
	})
}

// planTrouble returns the onset: after ten intervals of health, or after five
// hours if a liar must first get on probation. With lasts 0 it does not end.
func (e *engine) planTrouble(kind Kind, lasts time.Duration) time.Duration {
	e.kind, e.over = kind, never
	e.onset = max(10*e.timing.Interval, e.o.Age, time.Duration(min(e.o.Liars, 1))*5*time.Hour)
	e.onset += time.Duration((e.offset + e.nature.r.Float64()/10) * float64(e.timing.Interval))
	if lasts > 0 {
		e.over = e.onset + lasts
	}
	if kind.Unreadable {
		for _, g := range e.regions {
			g.planUnreadable()
		}
	}
	return e.onset
}

func (e *engine) at(t time.Duration, do func()) { e.events.push(event{at: t, do: do}) }

func (e *engine) runUntil(end time.Duration, stopAtPage bool) {
	for e.events.heap[0].at < end && !(stopAtPage && e.life.Pages > 0) {
		ev := e.events.pop()
		e.now, e.clock = ev.at, epoch.Add(ev.at)
		ev.do()
	}
}

// decideIn has the coordinator decide after d at the latest.
func (e *engine) decideIn(d time.Duration) {
	if e.now+d < e.decideAt {
		e.decideAt = e.now + d
		e.at(e.decideAt, e.decide)
	}
}

func (e *engine) decide() {
	if e.now != e.decideAt {
		return
	}
	e.decideAt = never
	e.votes = e.votes[:0]
	for _, g := range e.regions {
		e.votes = append(e.votes, g.votes())
	}

	wasOpen := e.machine.IsOpen()
	notices := e.machine.Step(e.clock, e.unsignedBallots)
	if e.machine.Unproven() != nil {
		notices = append(notices, e.machine.Step(e.clock, e.signedBallots())...)
	}
	for _, n := range notices {
		e.recordNotice(n)
	}
	busy := e.machine.IsOpen()
	for _, s := range e.o.roster.Services {
		v, _ := e.machine.Verdicts(s.Name)
		busy = busy || v.IsBlind()
	}
	if busy {
		e.decideIn(e.timing.Report)
	}
	if wasOpen != e.machine.IsOpen() {
		for _, g := range e.regions {
			g.logic.SetIncident(provider, e.machine.IsOpen())
			g.step()
		}
	}
}

func (e *engine) unsignedBallots(q wire.Question, service string) []verdict.Ballot {
	ballots := make([]verdict.Ballot, e.o.Regions)
	for i := range ballots {
		b := &ballots[i]
		b.Region, b.Fresh, b.Epoch = e.o.roster.Regions[i], i < len(e.regions), e.machine.Record().VotingEpoch()
		if b.Fresh && q == wire.Delivery {
			b.Vote = e.votes[i][e.o.roster.ServiceIndex(service)]
		}
	}
	return ballots
}

// signedBallots has all nodes report twice, so that each echoes the others.
func (e *engine) signedBallots() verdict.Source {
	if e.cluster == nil {
		e.cluster = wiretest.New(e.o.roster)
	}
	board := e.cluster.NodeBoard(coordinator)
	e.cluster.Now = e.clock
	for range 2 {
		e.cluster.SendReport(coordinator)
		for _, g := range e.regions {
			var votes []wire.Vote
			for s := range e.o.roster.Services {
				votes = append(votes, wire.MakeVote(wire.Delivery, s, e.machine.Record().VotingEpoch(), e.votes[g.index][s], wire.Count{}))
			}
			e.cluster.SendReport(e.o.roster.Regions[g.index].Name, votes...)
		}
	}
	return verdict.FromBoard(board, e.clock)
}

func (e *engine) recordNotice(n incident.Notice) {
	l, after := &e.life, (e.now - e.onset).Seconds()
	if n.Class == api.LevelBlind && n.Kind == incident.NoticeOpened {
		l.Blind++
	}
	if n.OpensTicket() {
		l.Tickets++
	}
	if n.Subject.Kind() != api.SubjectDelivery || after < 0 {
		return
	}
	after = max(after, 0.001) // 0 stands for never

	if l.Services = len(n.Services); l.Opened > 0 {
		l.Changes++
	}
	switch n.Kind {
	case incident.NoticeOpened, incident.NoticeReturned:
		l.Opened, l.Incidents = cmp.Or(l.Opened, after), l.Incidents+1
	case incident.NoticeClosed:
		l.Closed = cmp.Or(l.Closed, after)
		return
	}
	if n.Page {
		l.Opened = cmp.Or(l.Opened, after) // a blip before the onset may have opened it
		l.Paged, l.Pages = cmp.Or(l.Paged, after), l.Pages+1
	}
}

// event is something to do at a time. Events with equal times run in the order in which they were
// pushed.
type event struct {
	at  time.Duration
	seq uint32
	do  func()
}

// queue is a binary heap of events.
type queue struct {
	heap []event
	seq  uint32
}

func isEarlier(a, b *event) bool {
	return a.at < b.at || a.at == b.at && int32(a.seq-b.seq) < 0
}

func (q *queue) push(e event) {
	q.seq++
	e.seq = q.seq
	q.heap = append(q.heap, e)
	h := q.heap
	i := len(h) - 1
	for i > 0 {
		p := (i - 1) / 2
		if !isEarlier(&e, &h[p]) {
			break
		}
		h[i] = h[p]
		i = p
	}
	h[i] = e
}

func (q *queue) pop() event {
	h := q.heap
	top := h[0]
	n := len(h) - 1
	e := h[n]
	h = h[:n]
	q.heap = h
	i := 0
	for {
		c := 2*i + 1
		if c >= n {
			break
		}
		if c+1 < n && isEarlier(&h[c+1], &h[c]) {
			c++
		}
		if !isEarlier(&h[c], &e) {
			break
		}
		h[i] = h[c]
		i = c
	}
	if n > 0 {
		h[i] = e
	}
	return top
}
