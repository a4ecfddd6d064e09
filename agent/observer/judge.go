package observer

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Observations are forgotten after some hours, but SLA reports are written months later. So the region stores with each
// canary what only it can know: whether the canary has failed, or was set aside as the monitor's own trouble. This file
// copies those two marks from each observation to its canary.

// TakeJudged returns the canaries that have been marked as failed or set aside since the last call, or have lost such a
// mark. It also returns new and longer periods in which a mailbox could not be read. The caller must store them, in
// this order.
func (o *Observer) TakeJudged() []probes.Canary {
	changed := o.rejudged
	o.rejudged = nil
	return changed
}

// WithJudgement returns the newest state of a canary with its marks so far: failed, or set aside. Each state that the
// caller stores must pass through it.
func (o *Observer) WithJudgement(c probes.Canary) probes.Canary {
	if known := o.judged[observationID(c)]; known != nil {
		c.HasFailed, c.SetAside = known.HasFailed, known.SetAside
		*known = c
	}
	return c
}

// beginJudging keeps a canary's newest state, and returns the state that the other regions are to hear of. If the
// canary may have waited for our own port 25, that wait is not the provider's, so it gets the delivery time of the
// canary before it.
func (o *Observer) beginJudging(route Route, c probes.Canary) probes.Canary {
	r := o.routes[route]
	c = o.WithJudgement(c)

	if !o.isReplayed(c) { // a canary from before the restart keeps its marks
		hasWaited := c.Outcome.HasArrived() && c.Latency-r.latency > o.timing.Negligible
		if hasWaited && o.MayHaveMetClosedPort(c.Seen, route, c) {
			c.SetAside = excuse.Port
		}
		o.judged[observationID(c)] = new(c)
	}

	if c.SetAside == excuse.Port && c.Outcome.HasArrived() && c.Latency > r.latency {
		c.Waited += c.Latency - r.latency
		c.Latency = r.latency
		c.Outcome = probes.Delivered
	}
	return c
}

// isReplayed reports whether a canary had its outcome before this process began.
func (o *Observer) isReplayed(c probes.Canary) bool {
	return !c.Outcome.Open() && c.Resolved.Before(o.ends.started)
}

// judge marks the canary or the failed scan of an observation as failed or set aside, for the history.
func (o *Observer) judge(seen *observation.Observation) {
	if seen.IsScan {
		o.judgeScan(seen)
		return
	}

	c := o.judged[seen.ID]
	if c == nil {
		return
	}

	hadFailed, earlier := c.HasFailed, c.SetAside
	if o.isWorthStoring(c, seen) {
		// A canary that was overdue before our port closed stays marked as failed.
		c.HasFailed = seen.Excuse == "" || seen.Excuse == excuse.Port && hadFailed
		c.SetAside = seen.Excuse
	} else if c.Outcome.HasArrived() {
		c.HasFailed, c.SetAside = false, ""
		if seen.IsSenderReplaced {
			c.SetAside = excuse.Alias
		}
	}

	if c.HasFailed != hadFailed || c.SetAside != earlier {
		o.rejudged = append(o.rejudged, *c)
	} else if c.Outcome.HasArrived() && !c.HasFailed && c.SetAside == "" {
		delete(o.judged, seen.ID) // it has arrived in time, so its marks are final
	}
}

// isWorthStoring reports whether a canary counts as failed or late in the history: it was refused, could not be sent,
// or has been absent for too long. The verdict may call a canary on a fast route overdue after ten seconds, but the
// history allows every route at least 30 (Timing.Overdue).
func (o *Observer) isWorthStoring(c *probes.Canary, seen *observation.Observation) bool {
	limit := max(seen.Overdue, o.routes[routeOf(seen)].timing.Overdue)
	switch {
	case c.Outcome.HasArrived() && seen.Excuse == excuse.Setup && !c.IsContent:
		return c.Latency > min(limit, o.roster.Services[seen.Service].SetupLimit(o.timing))
	case c.Outcome.HasArrived():
		return c.Latency > limit
	case seen.Outcome.Open():
		return seen.Known.Sub(seen.Sent) > limit || seen.Excuse == excuse.Suppressed
	}
	return seen.Outcome != probes.Unknown || seen.IsUnsubmitted()
}

// scanSavePeriod is how often the history's entry for a mailbox is updated while that stays unreadable.
const scanSavePeriod = 30 * time.Second

// judgeScan stores a period in which one of the domain's own mailboxes could not be read. Servers drop connections all
// the time, so it ignores a period of a few seconds.
func (o *Observer) judgeScan(seen *observation.Observation) {
	s := &o.roster.Services[seen.Service]
	length := max(seen.Latency, seen.Known.Sub(seen.Sent))
	isOutsiders := s.Path != nil && s.Path.Direction == roster.Outbound
	if isOutsiders || seen.IsContent || s.Routes[seen.Route].IsWitness() || length < o.timing.Negligible {
		return
	}

	scan := probes.Canary{
		ID:       o.recordID(seen.ID),
		Service:  s.Name,
		Route:    s.Routes[seen.Route].Name,
		IsScan:   true,
		Sent:     seen.Sent,
		Latency:  length,
		Outcome:  probes.Failed,
		Stage:    probes.StageRetrieve,
		Reply:    seen.Reply,
		SetAside: seen.Excuse,
	}
	if seen.Mailbox > 0 {
		scan.Mailbox = s.Mailboxes[seen.Mailbox]
	}

	stored := cmp.Or(o.judged[seen.ID], &probes.Canary{})
	scan.HasFailed = scan.SetAside == ""

	hasGrown := length-stored.Latency >= o.timing.Scale(scanSavePeriod) || seen.Latency > stored.Latency
	if !stored.IsScan || hasGrown || scan.SetAside != stored.SetAside {
		o.judged[seen.ID] = &scan
		o.rejudged = append(o.rejudged, scan)
	}
}

// recordID returns the journal's ID for an entry other than a canary, such as a failed scan. key must be unique in the
// region.
func (o *Observer) recordID(key uint64) probes.ID {
	id := sha256.Sum256(fmt.Append(nil, o.roster.Regions[o.region].Name, " ", key))
	return probes.ID(id[:probes.IDSize])
}
