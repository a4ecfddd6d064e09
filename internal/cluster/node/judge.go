package node

import (
	"time"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/verdict"
)

// takeObservations adds those of a fresh report to the log. The caller holds the lock.
func (n *Node) takeObservations(e *wire.Entry, age time.Duration) {
	if wantsMore := n.exchange.Receive(e, age); wantsMore {
		n.ReportNow() // the sender goes on when it hears how far we are
	}
	n.learnSetups(&e.State)
}

// news is what a report adds to the one before it.
type news int

const (
	noNews     news = iota // all is calm, and it only shows that its sender is alive
	goodNews               // all is calm, and more test messages are on time; the next periodic judgement takes them
	urgentNews             // anything else: the jobs look at the verdicts again at once
)

// noteReport follows a report that has replaced an earlier one on the board, which may be nil. The caller holds the
// lock.
func (n *Node) noteReport(now time.Time, r *wire.NodeState, earlier *wire.Entry) news {
	isSkewed := n.WallTime(now).Sub(time.UnixMilli(r.Wall)).Abs() > wire.MaxClockError
	switch {
	case !n.isCalm(now) || isSkewed || earlier == nil || !r.HasOnlyGoodNews(earlier.State):
		n.isStale = true
		return urgentNews
	case r.Batches != nil:
		return goodNews
	}
	return noNews
}

// IsCalm reports whether all mail arrives everywhere, and only good news has come since that was judged. A job that has
// nothing else to wait for may then do its periodic work every Timing.Report instead of every Timing.Tick.
func (n *Node) IsCalm() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.isCalm(time.Now())
}

func (n *Node) isCalm(now time.Time) bool {
	return n.result != nil && !n.isStale && !n.IsStarting(now) && n.result.IsCalm()
}

// freshReports returns the newest reports of the other nodes that are heard. The caller holds the lock.
func (n *Node) freshReports(now time.Time) (states []*wire.NodeState) {
	for i, p := range n.Roster.Nodes {
		if e := n.board.At(i); e != nil && p.Name != n.Name && now.Sub(e.Received) <= n.Timing.Fresh {
			states = append(states, &e.State)
		}
	}
	return states
}

// clockStep returns by how much the wall clock was set between t and now. A step that is too small to
// make the clock wrong is left out, so that all reports give a canary the same time.
func clockStep(now, t time.Time) time.Duration {
	step := now.Round(0).Sub(t.Round(0)) - now.Sub(t)
	if step.Abs() <= wire.MaxClockError {
		return 0
	}
	return step
}

// prunePeriod is how often a node drops its old observations.
const prunePeriod = 5 * time.Minute

// Judge returns the verdicts on all services, from the observations that this node has now. Both jobs call
// it, and share the work. With many services the result may be up to roster.Roster.TallyPause old.
//
// Each new observation has six hours of its whole group of domains judged again. So while all is calm, the node judges
// only once in each Timing.Report of the clock, which is when the jobs do their periodic work.
func (n *Node) Judge() *verdict.Result {
	n.mu.Lock()
	defer n.mu.Unlock()

	now := time.Now()
	age := now.Sub(n.judged)
	isCurrent := age < n.Roster.TallyPause() || !n.isStale && age < n.Timing.Tick
	isSamePeriod := now.Truncate(n.Timing.Report).Equal(n.judged.Truncate(n.Timing.Report))
	if n.result != nil && isCurrent || isSamePeriod && n.isCalm(now) {
		return n.result
	}

	log := n.exchange.Log()
	if now.Sub(n.pruned) >= n.Timing.Scale(prunePeriod) {
		n.pruned = now
		log.Prune(now.Add(-n.Timing.Window))
	}

	n.regions = readRegionStates(now, n.board, n.exchange, n.regions)
	n.result = n.judge.Judge(now, log, n.regions, n.settingUp)
	n.judged = now
	n.isStale = false
	return n.result
}

// readRegionStates returns the Report of each region, in roster order. A region is fresh if its newest report
// is younger than Timing.Fresh, and the exchange has had all its observations within that time. last is its
// previous result, or nil.
func readRegionStates(now time.Time, b *wire.Board, x *wire.Exchange, last []verdict.RegionState) []verdict.RegionState {
	r := b.Roster()
	fresh := r.Timing.WithDefaults().Fresh
	states := make([]verdict.RegionState, len(r.Regions))
	for i, region := range r.Regions {
		agent := r.AgentIndex(region.Name)
		if agent < 0 || b.At(agent) == nil {
			continue
		}

		e := b.At(agent)
		if age, isKnown := b.ReportAge(now, e); !isKnown || age > fresh || now.Sub(x.Completed(agent)) > fresh {
			states[i].Heard = x.Completed(agent)
			continue
		}
		states[i] = verdict.RegionState{
			Fresh:         true,
			FreshSince:    now,
			Abstains:      e.State.Abstains,
			AbstainsSince: e.State.AbstentionTime(),
			MX:            e.State.MX,
			Faults:        e.State.Faults,
			Changes:       e.State.ChangesByService(),
		}
		if last != nil && last[i].Fresh {
			states[i].FreshSince = last[i].FreshSince
		}
	}
	return states
}
