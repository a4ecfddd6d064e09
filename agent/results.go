package agent

import (
	"time"

	"mailquorum/agent/region"
	"mailquorum/internal/decision/excuse"
	"mailquorum/probes"
)

// This file keeps what the metrics say about the results of test messages. No decision depends on it.

// latest is how a route's newest test messages have fared.
type latest struct {
	arrived time.Time     // when the last one arrived; zero if none is known
	sent    time.Time     // of the most recently sent one that has arrived
	latency time.Duration // of that one, so that old mail from a backlog does not stand for new mail

	hasFailed bool // a later one has failed since the last arrival
}

// record takes a canary that has an outcome.
func (l *latest) record(c probes.Canary) {
	if !c.Outcome.HasArrived() {
		l.hasFailed = l.hasFailed || c.Sent.After(l.sent)
		return
	}

	l.arrived, l.hasFailed = c.Seen, false
	isOvertaken := l.sent.After(c.Sent) && l.sent.Before(c.Seen) // unless the clock was set back
	if c.SetAside != excuse.Port && !isOvertaken {
		l.latency, l.sent = c.Latency, c.Sent
	}
}

// replayedJournal shows each canary that the region reads at its start to a function too. That saves a second reading.
type replayedJournal struct {
	region.Journal
	show func(probes.Canary)
}

// All implements region.Journal.
func (j replayedJournal) All(from, before time.Time, f func(probes.Canary)) error {
	return j.Journal.All(from, before, func(c probes.Canary) {
		j.show(c)
		f(c)
	})
}

// restoreLatest returns a journal that gives the routes their latest results as the region reads it, so that a restart
// leaves no gap in a graph.
func restoreLatest(j region.Journal, routes []*route) region.Journal {
	type name struct {
		service, route, mailbox string
	}
	byName := map[name]*route{}
	for _, r := range routes {
		c := r.NewCanary(time.Time{})
		byName[name{c.Service, c.Route, c.Mailbox}] = r
	}

	return replayedJournal{j, func(c probes.Canary) {
		if r := byName[name{c.Service, c.Route, c.Mailbox}]; r != nil && !c.Outcome.Open() && !c.IsScan {
			r.latest.record(c)
		}
	}}
}

// The values of the label outcome.
const (
	outcomeDelivered  = "delivered"
	outcomeRefused    = "refused"
	outcomeOverdue    = "overdue"
	outcomeNotCounted = "not_counted"
)

// classifyOutcome names a canary's first outcome. It leaves out the same messages as the status page's counts do.
func classifyOutcome(c probes.Canary) string {
	switch {
	case c.SetAside != "" && (!c.HasFailed || c.Outcome.HasArrived()):
		return outcomeNotCounted
	case c.Outcome == probes.Lost, c.Outcome == probes.Late, c.IsUnaccounted():
		return outcomeOverdue
	case c.Outcome.HasArrived():
		return outcomeDelivered
	case c.Outcome == probes.Unknown:
		return outcomeNotCounted
	}
	return outcomeRefused
}

// recordResults counts the first outcome of each scheduled canary. A counter cannot take a failure back, so a failure
// waits until the region has checked whether it was its own trouble. The caller holds the lock.
func (s *state) recordResults(changes region.Changes) {
	for _, c := range changes.Resolved {
		r := s.routes[c.RouteID]
		r.latest.record(c.Canary)

		switch {
		case c.Outcome == probes.Delivered && s.uncounted[c.ID] != nil && region.HasBounced(s.uncounted[c.ID].Canary):
			delete(s.uncounted, c.ID) // that was another copy
			r.countFirstOutcome(c.Canary)
		case c.Confirm, c.IsRevised:
		case c.Outcome.HasArrived():
			r.countFirstOutcome(c.Canary)
		default:
			s.uncounted[c.ID] = &c
		}
	}

	for _, c := range changes.Store {
		if failure := s.uncounted[c.ID]; failure != nil {
			failure.HasFailed, failure.SetAside = c.HasFailed, c.SetAside
		}
	}
}

// countFailures counts those that the region has judged, by default half a minute after their outcome. It waits for
// that judgement for at most another deadline. The caller holds the lock.
func (s *state) countFailures(now time.Time) {
	for id, c := range s.uncounted {
		wait := s.node.Timing.Deadline
		if c.HasFailed || c.SetAside != "" || classifyOutcome(c.Canary) == outcomeNotCounted {
			wait = s.node.Timing.Overdue
		}

		if now.Sub(c.Resolved) >= wait {
			s.routes[c.RouteID].countFirstOutcome(c.Canary)
			delete(s.uncounted, id)
		}
	}
}
