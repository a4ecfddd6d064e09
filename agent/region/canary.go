package region

import (
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/reader"
)

// FindCanary returns a canary if it is in memory. Those that have failed or are old are only in the journal.
func (g *Region) FindCanary(id probes.ID) (c probes.Canary, found bool) {
	if fl := g.tracker.byID[id]; fl != nil {
		return fl.Canary, true
	}
	return c, false
}

// finish follows each outcome that the tracker has given to a canary.
func (g *Region) finish(now time.Time, fl *flight) {
	r := g.byTrack[trackOf(fl.Canary)]
	g.doubtLoss(now, r, fl)
	g.observe(now, r, fl.Canary)
	g.recordContentAddress(now, r, fl.Canary)
	g.store(fl)
	g.changes.Resolved = append(g.changes.Resolved, RoutedCanary{r.ID, fl.Canary, fl.isRevised})
	g.changes.IsUrgent = g.changes.IsUrgent || fl.Outcome != probes.Delivered

	if !fl.Outcome.HasArrived() { // it may never come, so it waits in the journal
		g.tracker.remove(fl)
		return
	}
	if fl.Transit < reader.Patience {
		r.stalled = time.Time{}
	}
	r.bounce = Breakdown{}
	r.misfiling.recordArrival(fl.Canary, g.timing)
	if !fl.IsContent { // a sandbox adds hops, and may break signatures
		g.learnPath(now, r, fl.Canary)
	}
}

// doubtLoss makes a lost canary unknown, if something else than a loss may explain it.
func (g *Region) doubtLoss(now time.Time, r *route, fl *flight) {
	switch {
	case fl.Outcome != probes.Lost, fl.Error == attachmentMissing:
	case g.observer.MayHaveMetClosedPort(now, r.ID, fl.Canary):
		fl.Outcome = probes.Unknown
		fl.Error = "it has not arrived, but this host's port 25 may have been closed to it"
	case len(r.Bounces) == 0:
		fl.Outcome = probes.Unknown
		fl.Error = "it has not arrived, and may have bounced: no account reads the sender's mailbox"
	}
}

// observe passes a canary's present state to the observer.
func (g *Region) observe(now time.Time, r *route, c probes.Canary) {
	// Mail that was refused after DATA, or got no reply there, may still arrive. Its absence says nothing only if the
	// refusal was about our own account.
	isAwaited := c.Outcome == probes.InFlight ||
		c.Outcome == probes.Ambiguous && c.Stage == probes.StageData && probes.UndeliveredOutcome(c.Reply) == probes.Failed

	// Greylisting lets a canary through only at a later attempt. One that gets none says nothing.
	if c.Outcome == probes.Throttled && c.Greylisted == 0 &&
		announcesGreylisting(&probes.Error{Stage: c.Stage, Reply: c.Reply}) {
		c.Outcome = probes.Unknown
	}

	g.observer.RecordCanary(now, r.ID, c, isAwaited)
}

// learnPath reads the header of a canary that has arrived, and plans another if the path seems to have changed.
func (g *Region) learnPath(now time.Time, r *route, c probes.Canary) {
	path := r.service.Path
	usesMX := path != nil && path.Direction == roster.Inbound && !r.service.Routes[r.ID.Route].IsWitness()

	facts := g.Facts(r.ID.Service)
	facts.RecordArrival(now, c, usesMX)
	if facts.IsUnsettled(c.Route) {
		g.pacer.Recheck(now, r.ID)
	}
}

// store queues a canary's present state for the journal, with the observer's marks.
func (g *Region) store(fl *flight) {
	g.storeJudged() // those states are older
	fl.Canary = g.observer.WithJudgement(fl.Canary)
	g.changes.Store = append(g.changes.Store, fl.Canary)
}

// storeJudged queues the canaries and failed scans whose marks the observer has changed.
func (g *Region) storeJudged() {
	for _, c := range g.observer.TakeJudged() {
		g.changes.Store = append(g.changes.Store, c)
		if c.HasFailed && c.Outcome.Open() && !c.IsScan {
			g.changes.Overdue = append(g.changes.Overdue, RoutedCanary{RouteID: g.byTrack[trackOf(c)].ID, Canary: c})
		}
	}
}
