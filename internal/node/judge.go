package node

import (
	"time"

	"mailquorum/internal/verdict"
	"mailquorum/internal/wire"
)

// takeObservations adds those of a fresh report to the log. The caller holds the lock.
func (n *Node) takeObservations(e *wire.Entry, age time.Duration) {
	n.isStale = true
	if wantsMore := n.exchange.Receive(e, age); wantsMore {
		n.ReportNow() // the sender goes on when it hears how far we are
	}
}

// freshReports returns the newest reports of the other nodes that are heard. The caller holds the lock.
func (n *Node) freshReports(now time.Time) (reports []*wire.Report) {
	for i, p := range n.Roster.Nodes {
		if e := n.board.At(i); e != nil && p.Name != n.Name && now.Sub(e.Received) <= n.Timing.Fresh {
			reports = append(reports, &e.Report)
		}
	}
	return reports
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

// Judge returns the verdicts on all services, from the observations that this node has now. Both jobs call
// it, and share the work. With many services the result may be up to roster.Roster.TallyPause old.
func (n *Node) Judge() *verdict.Result {
	n.mu.Lock()
	defer n.mu.Unlock()

	now := time.Now()
	age := now.Sub(n.judged)
	isCurrent := age < n.Roster.TallyPause() || !n.isStale && age < n.Timing.Alert
	if n.result != nil && isCurrent {
		return n.result
	}

	log := n.exchange.Log()
	if now.Sub(n.pruned) >= n.Timing.Ticket {
		n.pruned = now
		log.Prune(now.Add(-n.Timing.Window))
	}

	n.result = n.judge.Judge(now, log, verdict.ReadReports(now, n.board, n.exchange))
	n.judged = now
	n.isStale = false
	return n.result
}
