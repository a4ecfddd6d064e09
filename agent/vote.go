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
	"mailquorum/coordinator/incident"
	"mailquorum/internal/node"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

// maxMeshHealth is the worst mesh health score with which a region still votes.
const maxMeshHealth = 2

// voter turns the outcomes of canaries into this region's votes. It binds each vote to an epoch,
// which it learns from the coordinators' incident records. It is safe for concurrent use.
type voter struct {
	node    *node.Node
	journal *recorder
	routes  []*route
	changed chan struct{} // capacity 1: a vote may have changed
	urgent  atomic.Bool   // report even if none has

	unchecked chan struct{} // capacity 1: a vote waits for a round of controls
	lookupDue chan struct{} // capacity 1: a vote waits for a lookup of MX records

	services map[int]*watchedService // by index in the roster; fixed
	domains  [][]*watchedService     // fixed

	mu        sync.Mutex
	evidence  map[*route]*evidence.Route
	local     *evidence.Local
	incidents map[string]incident.Record // by provider
	reported  []answer                   // in the newest report
	lastTick  time.Time
}

// answer is a vote with the question that it answers.
type answer struct {
	question wire.Question
	service  string
	vote.Vote
}

// newVoter restores the evidence of the routes from the journal.
func newVoter(n *node.Node, j *recorder, routes []*route) (*voter, error) {
	now := time.Now()
	v := &voter{node: n, journal: j, routes: routes, lastTick: now, changed: make(chan struct{}, 1),
		unchecked: make(chan struct{}, 1), evidence: map[*route]*evidence.Route{}, local: evidence.NewLocal(n.Timing),
		incidents: map[string]incident.Record{}, lookupDue: make(chan struct{}, 1), services: map[int]*watchedService{}}
	for _, s := range n.Roster.Services {
		v.incidents[s.Provider] = incident.Record{Provider: s.Provider}
	}

	pools := map[string][]*evidence.Route{}
	for _, r := range routes {
		if err := v.restoreEvidence(now, r); err != nil {
			return nil, fmt.Errorf("restoring the evidence of route %s: %w", r.Name, err)
		}
		pools[r.poolKey()] = append(pools[r.poolKey()], v.evidence[r])
	}
	for _, pool := range pools {
		evidence.Pool(pool)
	}
	return v, v.groupServices()
}

// restoreEvidence replays a route's recent outcomes, so that a restart or a new roster does not
// change the region's opinion.
func (v *voter) restoreEvidence(now time.Time, r *route) error {
	known := now.Add(-max(2*v.node.Timing.Deadline, 10*v.node.Timing.Interval))
	e := evidence.NewRoute(r.Name, v.node.Timing, len(v.node.Roster.VotingRegions(r.service().Name)), known)
	v.evidence[r] = e
	if err := v.journal.loadJSON(r.Name, e); err != nil {
		return err
	}
	e.MarkUnscanned(now)
	return v.journal.skipDamaged(v.journal.EachResolved(r.Service, known, func(c probes.Canary) {
		if c.Route != r.Name {
			return
		}
		if at := c.AttemptStart().Add(c.Latency); at.After(known) && at.Before(now) {
			known = at
		}
		r.greylist.recordCanary(c)
		c.Confirm = true // so that the route does not learn from it a second time
		e.RecordOutcome(known, observationOf(c))
	}))
}

func (v *voter) saveLearned() {
	for _, r := range v.routes {
		v.mu.Lock()
		learned, err := v.evidence[r].MarshalJSON()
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
	return evidence.Observation{ID: c.ID, Sent: c.AttemptStart(), Outcome: c.Outcome, Stage: c.Stage, Reply: c.Reply,
		Latency: c.Latency, Confirm: c.Confirm, Remote: c.Remote, Reporter: c.Reporter}
}

// recordAccepted records that a canary is awaited.
func (v *voter) recordAccepted(now time.Time, r *route, c probes.Canary) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.evidence[r].RecordAccepted(now, c.ID, c.AttemptStart())
}

func (v *voter) recordOutcome(now time.Time, r *route, c probes.Canary) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.evidence[r].RecordOutcome(now, observationOf(c))
	if c.Outcome.HasArrived() {
		v.recordFacts(now, r, c)
	}
}

// recordScan records a scan of the routes' mailbox. It failed with err, or it was complete except
// for mail sent before unread.
func (v *voter) recordScan(now time.Time, routes []*route, unread time.Time, err *probes.Error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, r := range routes {
		v.evidence[r].RecordScan(now, err)
		if err == nil {
			v.evidence[r].SetUnreadBefore(unread)
		}
	}
}

// recordControls records a round of controls. While they fail, the routes' failures are excused.
func (v *voter) recordControls(passed, total int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	localFault := v.local.RecordControls(now, passed, total)
	for _, e := range v.evidence {
		if localFault {
			e.ExcuseFailures(now)
		}
	}
}

// checkClock makes the region abstain while its clock is wrong.
func (v *voter) checkClock(now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.local.SetBadClock(now, v.node.IsClockWrong())
}

// checkHealth makes the region abstain while its ticks come far too late or its mesh links are slow.
func (v *voter) checkHealth(now time.Time) {
	health := v.node.MeshStats().Health
	v.mu.Lock()
	defer v.mu.Unlock()
	v.local.SetStarved(now, now.Sub(v.lastTick) > v.node.Timing.Fresh || health > maxMeshHealth)
	v.lastTick = now
}

// receiveRecord verifies, merges and retains a coordinator's incident record.
func (v *voter) receiveRecord(e wire.Envelope, raw []byte) bool {
	var rec incident.Record
	if err := wire.Unmarshal(e.Body, &rec); err != nil {
		v.node.CountMessage(err)
		return false
	}
	if err := rec.Verify(v.node.Roster); err != nil {
		v.node.Log.Warn("ignoring an incident record without a valid certificate", "from", e.Node, "provider", rec.Provider, "err", err)
		return false
	}
	if !v.mergeRecord(rec) {
		return false
	}
	v.node.Retain(rec.ToRetained(e.Node, raw))
	return true
}

// mergeRecord returns false if the roster does not have the record's provider.
func (v *voter) mergeRecord(rec incident.Record) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	before, known := v.incidents[rec.Provider]
	if !known {
		return false
	}
	after := incident.Merge(before, rec)
	v.incidents[rec.Provider] = after
	if before.Open() != after.Open() {
		v.node.Log.Info("incident", "provider", rec.Provider, "open", after.Open(), "epoch", after.VotingEpoch())
		v.reportNow()
	}
	return true
}

// suspectedServices returns the roster indexes of the services whose failure others should confirm.
func (v *voter) suspectedServices(now time.Time) (services []int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, r := range v.routes {
		if v.evidence[r].IsSuspicious(now) && !v.local.HasFailingControls(now) && !r.schedule.inIncident.Load() {
			services = append(services, r.serviceIndex)
		}
	}
	return services
}

// isStarting reports whether the route has too few outcomes to vote.
func (v *voter) isStarting(r *route) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.evidence[r].IsStarting(time.Now())
}

// isAboutToVoteDown reports whether one of the routes is suspicious and not yet down, or awaits a scan.
func (v *voter) isAboutToVoteDown(now time.Time, routes []*route) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.ContainsFunc(routes, func(r *route) bool {
		e := v.evidence[r]
		return e.IsSuspicious(now) && e.Vote(now).Opinion != vote.Down || e.AwaitsScan(now)
	})
}

// routeVotes returns a route's delivery vote before and after the local checks, and its account vote.
func (v *voter) routeVotes(now time.Time, r *route) (raw, delivery, account vote.Vote) {
	v.mu.Lock()
	defer v.mu.Unlock()
	raw = v.evidence[r].Vote(now)
	return raw, v.local.FilterVote(now, raw), v.evidence[r].AccountVote(now)
}

// currentVotes answers each question about each service, and asks for the controls and lookups that an
// answer waits for. The caller holds the lock.
func (v *voter) currentVotes(now time.Time) (out []answer) {
	for _, domain := range v.domains {
		var services []evidence.Service
		for _, s := range domain {
			services = append(services, s.Service)
		}

		for i, a := range v.local.DomainVotes(now, services) {
			if a.NeedsControls {
				trySend(v.unchecked)
			}
			if a.NeedsLookup {
				trySend(v.lookupDue)
			}

			name := services[i].Name
			out = append(out, answer{wire.Delivery, name, a.Delivery})
			if a.Account.Reason == vote.OwnAccount {
				out = append(out, answer{wire.Account, name, a.Account})
			}
			if a.Routes.Opinion == vote.Down {
				out = append(out, answer{wire.Routes, name, a.Routes})
			}
		}
	}
	return out
}

// reportVotes returns the votes for the node's report, and sets the routes' pace. During an incident
// it reads the journal, to count the canaries since the onset.
func (v *voter) reportVotes(now time.Time) (votes []wire.Vote) {
	v.mu.Lock()
	answers, incidents := v.currentVotes(now), maps.Clone(v.incidents)
	v.reported = answers
	for r, e := range v.evidence {
		r.schedule.setInIncident(e.IsAlarmed() && (incidents[r.provider].Open() || r.isRegainingSight(e.Vote(now), answers)))
	}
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
		a.Since, a.Last, a.Arrived = v.node.WallTime(a.Since), v.node.WallTime(a.Last), v.node.WallTime(a.Arrived)
		votes = append(votes, wire.MakeVote(a.question, index, rec.VotingEpoch(), a.Vote, count))
	}
	return votes
}

// reportedOpinion returns the delivery vote on a service in the newest report.
func (v *voter) reportedOpinion(service string) vote.Opinion {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, a := range v.reported {
		if a.question == wire.Delivery && a.service == service {
			return a.Opinion
		}
	}
	return vote.Unsettled
}

// reportsFast reports whether an incident is open or a route is suspicious.
func (v *voter) reportsFast(now time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, rec := range v.incidents {
		if rec.Open() {
			return true
		}
	}
	return slices.ContainsFunc(v.routes, func(r *route) bool { return v.evidence[r].IsSuspicious(now) })
}

func (v *voter) hasNewVotes(now time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return !slices.EqualFunc(v.currentVotes(now), v.reported, func(x, y answer) bool {
		return x.question == y.question && x.service == y.service && x.Opinion == y.Opinion && x.Reason == y.Reason && x.Suspects == y.Suspects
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
// can deliver thousands of canaries in a second. It also asks for confirmation, ahead of the tick.
func (v *voter) reportChanges(ctx context.Context, confirm func(services []int)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.changed:
		}
		now := time.Now()
		confirm(v.suspectedServices(now))
		if v.urgent.Swap(false) || v.reportsFast(now) || v.hasNewVotes(now) {
			v.node.ReportNow()
		}
		wait(ctx, v.node.Timing.Alert/10)
	}
}
