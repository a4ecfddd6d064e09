package notify

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

// This file lets an audience's alert follow its own domains, while the incident goes on for others. The alert is
// resolved at the destination once those domains work, and opened again under the same key if they fail again.
//
// Neither job is in the outbox, because both follow from what is true now and from the receipts. They take the same
// stages as any other. They are numbered by the resolves that the destination has accepted, so all coordinators derive
// the same IDs.

// Standing is how an open alert concerns an audience. If it has neither Failing nor IsOver, that is not known.
type Standing struct {
	Class   string   // of the trouble of Failing
	Failing []string // the services whose trouble is due for a notification

	IsOver   bool          // none of its domains has the trouble any more
	HoldDown time.Duration // for which that must stay so
}

const (
	// ownResolve and a number are the revision of a resolve for one audience. It has the form of a repetition, so the
	// incident's timeline does not take it for the end.
	ownResolve = "own-"

	// reopened stands between a class and that number in the revision of the trigger that follows.
	reopened = "-again-"

	followSlots = 2 // 8 s between two looks at the audiences' alerts
)

func isOwnResolve(id store.JobID) bool {
	return id.Action == store.Resolve && strings.HasPrefix(id.Revision, ownResolve)
}

// findOwnResolve returns when a destination last accepted a resolve of its own before a time, or zero. It also counts
// those resolves.
func findOwnResolve(receipts []store.Receipt, before time.Time) (last time.Time, count int) {
	first := map[string]time.Time{} // by revision
	for _, r := range receipts {
		at, isKnown := first[r.Revision]
		if isOwnResolve(r.JobID) && r.State == store.Sent && r.At.Before(before) && (!isKnown || r.At.Before(at)) {
			first[r.Revision] = r.At
		}
	}
	for at := range maps.Values(first) {
		last = instant.Max(last, at)
	}
	return last, len(first)
}

var farFuture = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// mayHaveOpened is mayHaveTriggered without the messages that only accompany an alert.
func mayHaveOpened(r store.Receipt) bool { return mayHaveTriggered(r) && !r.IsRoomMessage() }

// selectPresent returns a destination's receipts without those of an opening of the alert that is over. For a resolve,
// the last opening always counts.
func selectPresent(receipts []store.Receipt, action store.Action) []store.Receipt {
	before := farFuture
	if action == store.Resolve {
		before = time.Time{}
		for _, r := range receipts {
			if mayHaveOpened(r) {
				before = instant.Max(before, r.At)
			}
		}
	}

	resolved, _ := findOwnResolve(receipts, before)
	return slices.DeleteFunc(slices.Clone(receipts), func(r store.Receipt) bool { return r.At.Before(resolved) })
}

// isResolvedThere reports whether a destination's receipts show that it has got a resolve of its own, and certainly no
// trigger since.
func isResolvedThere(receipts []store.Receipt) bool {
	_, count := findOwnResolve(receipts, farFuture)
	return count > 0 && !slices.ContainsFunc(selectPresent(receipts, store.Trigger), mayHaveOpened)
}

// reopen returns the trigger with a revision that opens an alert again for some services, given any other of its triggers.
func reopen(at time.Time, e Event, revision string, services []string) Event {
	e.Class, _, _ = strings.Cut(revision, reopened)
	e.At, e.Revision, e.Severity, e.SeemsOver = at, revision, severityOf(e.Class), false
	e.Services, e.Degraded = services, nil
	return e
}

// addReopenings puts before an alert's triggers those that have opened it again by some receipts.
func addReopenings(triggers []Event, receipts []store.Receipt, services []string) []Event {
	for _, r := range receipts {
		isKnown := func(e Event) bool { return e.Revision == r.Revision }
		if len(triggers) > 0 && strings.Contains(r.Revision, reopened) && !slices.ContainsFunc(triggers, isKnown) {
			triggers = slices.Insert(triggers, 0, reopen(r.At, triggers[len(triggers)-1], r.Revision, services))
		}
	}
	return triggers
}

// judge returns how the alert of an event concerns a destination. It is never over for the operator.
func (p *Pipeline) judge(to Destination, e Event) Standing {
	if audience := p.reaches[to.Name()].wide; audience != nil && p.cfg.Judge != nil {
		return p.cfg.Judge(audience, e.Alert)
	}
	return Standing{}
}

// isOfOthers reports whether a trigger must wait, because the destination's own domains have no part in the trouble now.
func (p *Pipeline) isOfOthers(d *delivery, receipts []store.Receipt) bool {
	s := p.judge(d.to, d.job.event)
	return s.IsOver || isResolvedThere(receipts) && (s.Failing == nil || p.hasFurtherAlert(d.job.Alert, d.to))
}

// follower is what the pipeline remembers of an alert at one audience's destination.
type follower struct {
	overSince time.Time // since when its standing has been over without interruption
	job       *job      // that is due, or nil
}

// followAudiences returns the jobs that bring the open alerts in line with the audiences' own domains.
func (p *Pipeline) followAudiences(now time.Time) (jobs []*job) {
	if p.cfg.Judge == nil || !p.hasAudiences {
		return nil
	}

	isTooSoon := now.Before(p.nextFollow)
	if !isTooSoon {
		before := p.followers
		p.followers, p.nextFollow = map[AlertAt]*follower{}, now.Add(followSlots*p.timing.Rank)
		for _, trigger := range p.listOpenTriggers() {
			for _, name := range p.cfg.Store.ListDestinations(trigger.Alert) {
				if to := p.byName[name]; to != nil && p.reaches[name].wide != nil {
					a := AlertAt{trigger.Alert, name}
					p.followers[a] = p.follow(now, before[a], to, trigger)
				}
			}
		}
	}
	if len(p.followers) > 0 || isTooSoon { // this scan may be for the first receipt of an alert
		p.isDue(now, p.nextFollow)
	}

	for _, f := range p.followers {
		if f.job != nil {
			jobs = append(jobs, f.job)
		}
	}
	slices.SortFunc(jobs, func(a, b *job) int { return strings.Compare(a.deliveries[0].to.Name(), b.deliveries[0].to.Name()) })
	return jobs
}

// listOpenTriggers returns the newest trigger of each alert that has no resolve in the outbox.
func (p *Pipeline) listOpenTriggers() (open []Event) {
	newest := map[api.AlertID]store.Job{}
	for _, j := range p.cfg.Store.ListJobs(true) {
		if old, isKnown := newest[j.Alert]; !isKnown || j.Seq > old.Seq {
			newest[j.Alert] = j
		}
	}

	for _, j := range newest {
		var e Event
		if j.Action == store.Trigger && j.Alert.Subject.Kind() != api.SubjectKeepAlive && json.Unmarshal(j.Event, &e) == nil {
			open = append(open, e)
		}
	}
	return open
}

// hasFurtherAlert reports whether a later alert of the same incident goes to a destination. That one then opens in place
// of this one.
func (p *Pipeline) hasFurtherAlert(alert api.AlertID, to Destination) bool {
	goesThere := func(e Event) bool { return MatchingRoutes(p.reaches[to.Name()].routes, e) != nil }
	for {
		alert.Sequence++
		if triggers := p.listTriggers(alert); triggers == nil || slices.ContainsFunc(triggers, goesThere) {
			return triggers != nil
		}
	}
}

// follow returns f, which may be nil, as it is after a look at the standing of a trigger's alert at a destination.
func (p *Pipeline) follow(now time.Time, f *follower, to Destination, trigger Event) *follower {
	if f == nil {
		f = &follower{}
	}
	receipts := p.cfg.Store.ListReceiptsAt(trigger.Alert, to.Name())
	isNarrowed := func(r store.Receipt) bool { return r.IsNarrowed }
	if len(p.reaches[to.Name()].wide.services) == 0 && !slices.ContainsFunc(receipts, isNarrowed) {
		return f // it may have been the operator's
	}

	s := p.judge(to, trigger)
	if !s.IsOver {
		f.overSince = time.Time{}
	} else if f.overSince.IsZero() {
		f.overSince = now
	}

	_, resolves := findOwnResolve(receipts, farFuture)
	present := selectPresent(receipts, store.Trigger)
	hasAccepted := func(r store.Receipt) bool { return mayHaveOpened(r) && r.State == store.Sent }

	var e Event
	var id store.JobID
	switch {
	case s.IsOver && now.Sub(f.overSince) >= s.HoldDown && slices.ContainsFunc(present, mayHaveOpened):
		e = trigger
		e.Action, e.Revision = store.Resolve, ""
		id = store.JobID{Alert: e.Alert, Action: store.Resolve, Revision: fmt.Sprint(ownResolve, resolves+1), Round: 1}
	case s.Failing != nil && resolves > 0 && !slices.ContainsFunc(present, hasAccepted) && !p.hasFurtherAlert(trigger.Alert, to):
		e = reopen(now, trigger, fmt.Sprint(s.Class, reopened, resolves), s.Failing)
		id = e.jobID()
	default:
		f.job = nil
		return f
	}

	if f.job == nil || f.job.JobID != id {
		e.At = now
		f.job = p.newOwnJob(now, id, e, to)
	}
	return f
}

// newOwnJob returns a job for one destination, or nil if that does not get such a trigger.
func (p *Pipeline) newOwnJob(now time.Time, id store.JobID, e Event, to Destination) *job {
	j := &job{Job: store.Job{JobID: id, Created: now}, event: e}
	isOfOther := func(r Route) bool { return r.To.Name() != to.Name() }
	if id.Action == store.Resolve {
		j.addDelivery(to, nil)
	} else {
		j.addTriggerDeliveries(slices.DeleteFunc(slices.Clone(p.reaches[to.Name()].routes), isOfOther))
	}
	if j.deliveries == nil {
		return nil
	}

	for _, d := range j.deliveries {
		p.classifyDelivery(d)
		p.scheduleDelivery(now, d)
	}
	return j
}
