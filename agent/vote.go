package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/internal/node"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

// maxMeshHealth is the worst mesh health score with which a region still votes.
const maxMeshHealth = 2

// voter guards the evidence.Region, which turns the outcomes of canaries into votes. It binds each vote
// to an epoch, which it learns from the coordinators' incident records. It is safe for concurrent use.
type voter struct {
	node    *node.Node
	journal *recorder
	routes  []*route
	changed chan struct{} // capacity 1: a vote may have changed
	urgent  atomic.Bool   // report even if none has

	stepDue   chan struct{} // capacity 1: the region has had an event
	unchecked chan struct{} // capacity 1: a vote waits for a round of controls
	lookupDue chan struct{} // capacity 1: a vote waits for a lookup of MX records

	mu        sync.Mutex
	region    *evidence.Region
	incidents map[string]verdict.Record // by provider
	reported  []answer                  // in the newest report
	lastTick  time.Time

	wantsLookup map[int]bool // by service: its vote waits for a lookup
}

// answer is a vote with the question that it answers.
type answer struct {
	question wire.Question
	service  string
	vote.Vote
}

// newVoter restores the evidence of the routes from the journal.
func newVoter(n *node.Node, j *recorder, routes []*route) (*voter, error) {
	var names []evidence.RouteName
	for _, r := range routes {
		names = append(names, evidence.RouteName{Route: r.Name, Service: r.service().Name})
	}

	now := time.Now()
	v := &voter{
		node:        n,
		journal:     j,
		routes:      routes,
		changed:     make(chan struct{}, 1),
		stepDue:     make(chan struct{}, 1),
		unchecked:   make(chan struct{}, 1),
		lookupDue:   make(chan struct{}, 1),
		region:      evidence.NewRegion(now, n.Roster, n.Self.Region, names),
		incidents:   map[string]verdict.Record{},
		lastTick:    now,
		wantsLookup: map[int]bool{},
	}
	for _, s := range n.Roster.Services {
		v.incidents[s.Provider] = verdict.Record{Provider: s.Provider}
	}

	for _, r := range routes {
		if err := v.restoreEvidence(r); err != nil {
			return nil, fmt.Errorf("restoring the evidence of route %s: %w", r.Name, err)
		}
	}
	return v, v.loadFacts()
}

// restoreEvidence loads what a route has learned, and replays its recent outcomes.
func (v *voter) restoreEvidence(r *route) error {
	if err := v.journal.loadJSON(r.Name, v.region.Route(r.number)); err != nil {
		return err
	}
	return v.journal.skipDamaged(v.journal.EachResolved(r.Service, v.region.ReplaySince(r.number), func(c probes.Canary) {
		if c.Route == r.Name {
			r.agent.state.restoreGreylist(r, c)
			v.region.Replay(r.number, observationOf(c))
		}
	}))
}

// update passes an event to the region, and has it take a step.
func (v *voter) update(event func(g *evidence.Region)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	event(v.region)
	trySend(v.stepDue)
}

// step returns what is due, and when the next step is.
func (v *voter) step() (evidence.Plan, time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	plan := v.region.Step(time.Now())
	return plan, v.region.Next()
}

func (v *voter) saveLearned() {
	for _, r := range v.routes {
		v.mu.Lock()
		learned, err := v.region.Route(r.number).MarshalJSON()
		v.mu.Unlock()
		if err != nil {
			v.journal.logError("cannot encode a route's statistics", err)
			continue
		}
		v.journal.saveJSON(r.Name, json.RawMessage(learned))
	}
	v.saveFacts()
}

func observationOf(c probes.Canary) evidence.Observation {
	return evidence.Observation{
		ID:       c.ID,
		Sent:     c.AttemptStart(),
		Outcome:  c.Outcome,
		Stage:    c.Stage,
		Reply:    c.Reply,
		Latency:  c.Latency,
		Confirm:  c.Confirm,
		Remote:   c.Remote,
		Reporter: c.Reporter,
	}
}

// recordLogin takes the result of a submission.
func (v *voter) recordLogin(r *route, err *probes.Error) {
	v.update(func(g *evidence.Region) { g.RecordLogin(r.number, err) })
}

// recordAccepted records that a canary is awaited.
func (v *voter) recordAccepted(now time.Time, r *route, c probes.Canary) {
	v.update(func(g *evidence.Region) { g.RecordAccepted(now, r.number, c.ID, c.AttemptStart()) })
}

func (v *voter) recordOutcome(now time.Time, r *route, c probes.Canary) {
	v.update(func(g *evidence.Region) {
		g.RecordOutcome(now, r.number, observationOf(c))
		if c.Outcome.HasArrived() {
			g.Facts(r.serviceIndex).RecordArrival(now, c, isInbound(r.service()) && !r.isWitness)
		}
	})
}

// recordScan records a scan of the routes' mailbox. It failed with err, or it was complete except
// for mail sent before unread.
func (v *voter) recordScan(now time.Time, routes []*route, unread time.Time, err *probes.Error) {
	v.update(func(g *evidence.Region) {
		for _, r := range routes {
			g.RecordScan(now, r.number, unread, err)
		}
	})
}

func (v *voter) recordControls(passed, total int) {
	v.update(func(g *evidence.Region) { g.RecordControls(time.Now(), passed, total) })
}

// checkClock makes the region abstain while its clock is wrong.
func (v *voter) checkClock(now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.region.Local().SetBadClock(now, v.node.IsClockWrong())
}

// checkHealth makes the region abstain while its ticks come far too late or its mesh links are slow.
func (v *voter) checkHealth(now time.Time) {
	health := v.node.MeshStats().Health
	v.mu.Lock()
	defer v.mu.Unlock()
	v.region.Local().SetStarved(now, now.Sub(v.lastTick) > v.node.Timing.Fresh || health > maxMeshHealth)
	v.lastTick = now
}

// receiveRecord verifies, merges and retains a coordinator's incident record.
func (v *voter) receiveRecord(e wire.Envelope, raw []byte) bool {
	var rec verdict.Record
	if err := wire.Unmarshal(e.Body, &rec); err != nil {
		v.node.CountMessage(err)
		return false
	}
	if err := rec.Verify(v.node.Roster); err != nil {
		v.node.Log.Warn("ignoring an incident record without a valid certificate",
			"from", e.Node, "provider", rec.Provider, "err", err)
		return false
	}

	if !v.mergeRecord(rec) {
		return false
	}
	v.node.Retain(rec.ToRetained(e.Node, raw))
	return true
}

// mergeRecord returns false if the roster does not have the record's provider.
func (v *voter) mergeRecord(rec verdict.Record) bool {
	v.mu.Lock()
	defer v.mu.Unlock()

	before, known := v.incidents[rec.Provider]
	if !known {
		return false
	}

	after := verdict.MergeRecords(before, rec)
	v.incidents[rec.Provider] = after
	if before.Open() != after.Open() {
		v.region.SetIncident(rec.Provider, after.Open())
		trySend(v.stepDue)
		v.node.Log.Info("incident", "provider", rec.Provider, "open", after.Open(), "epoch", after.VotingEpoch())
		v.reportNow()
	}
	return true
}

// routeVotes returns a route's delivery vote before and after the local checks, and its account vote.
func (v *voter) routeVotes(now time.Time, r *route) (raw, delivery, account vote.Vote) {
	v.mu.Lock()
	defer v.mu.Unlock()
	e := v.region.Route(r.number)
	raw = e.Vote(now)
	return raw, v.region.Local().FilterVote(now, raw), e.AccountVote(now)
}

// currentVotes answers each question about each service, and asks for the lookups that an answer waits for.
// The caller holds the lock.
func (v *voter) currentVotes(now time.Time) (out []answer) {
	for _, a := range v.region.Votes(now) {
		if a.NeedsLookup {
			v.wantsLookup[a.Service] = true
			trySend(v.lookupDue)
		}

		name := v.node.Roster.Services[a.Service].Name
		out = append(out, answer{wire.Delivery, name, a.Delivery})
		if a.Account.Reason == vote.OwnAccount {
			out = append(out, answer{wire.Account, name, a.Account})
		}
		if a.Routes.Opinion == vote.Down {
			out = append(out, answer{wire.Routes, name, a.Routes})
		}
	}

	if v.region.Next().Before(now) { // a vote can change the pace
		trySend(v.stepDue)
	}
	return out
}

// reportVotes returns the votes for the node's report. During an incident
// it reads the journal, to count the canaries since the onset.
func (v *voter) reportVotes(now time.Time) (votes []wire.Vote) {
	v.mu.Lock()
	answers := v.currentVotes(now)
	incidents := maps.Clone(v.incidents)
	v.reported = answers
	v.mu.Unlock()

	for _, a := range answers {
		index := v.node.Roster.ServiceIndex(a.service)
		rec := incidents[v.node.Roster.Services[index].Provider]
		var count wire.Count
		if a.question == wire.Delivery && rec.Open() {
			var err error
			if count, err = v.journal.Count(a.service, rec.OnsetTime()); err != nil {
				v.journal.logError("cannot count an incident's canaries", err)
			}
		}

		// A zero time stays before 1970, which MakeVote takes for unknown.
		a.Since = v.node.WallTime(a.Since)
		a.Last = v.node.WallTime(a.Last)
		a.Arrived = v.node.WallTime(a.Arrived)
		votes = append(votes, wire.MakeVote(a.question, index, rec.VotingEpoch(), a.Vote, count))
	}
	return votes
}

// reportedOpinions returns the delivery votes of the newest report, by service.
func (v *voter) reportedOpinions() map[string]vote.Opinion {
	v.mu.Lock()
	defer v.mu.Unlock()

	opinions := map[string]vote.Opinion{}
	for _, a := range v.reported {
		if a.question == wire.Delivery {
			opinions[a.service] = a.Opinion
		}
	}
	return opinions
}

// reportsFast reports whether an incident is open or a route is suspicious.
func (v *voter) reportsFast(now time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.region.IsAlert(now)
}

func (v *voter) hasNewVotes(now time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return !slices.EqualFunc(v.currentVotes(now), v.reported, func(x, y answer) bool {
		isSameQuestion := x.question == y.question && x.service == y.service
		isSameVote := x.Opinion == y.Opinion && x.Reason == y.Reason && x.Suspects == y.Suspects
		return isSameQuestion && isSameVote
	})
}

// reportIfChanged asks for a report at once if a vote has changed. It does not block.
func (v *voter) reportIfChanged() { trySend(v.changed) }

// reportNow asks for a report at once. It does not block.
func (v *voter) reportNow() {
	v.urgent.Store(true)
	v.reportIfChanged()
}

// reportChanges serves those two calls until ctx ends, at most ten times in Timing.Alert: a backlog
// can deliver thousands of canaries in a second.
func (v *voter) reportChanges(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.changed:
		}

		now := time.Now()
		if v.urgent.Swap(false) || v.reportsFast(now) || v.hasNewVotes(now) {
			v.node.ReportNow()
		}
		wait(ctx, max(v.node.Timing.Alert/10, v.node.Roster.TallyPause()))
	}
}
