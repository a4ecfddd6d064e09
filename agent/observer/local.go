package observer

import (
	"slices"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/vote"
	"mailquorum/probes"
)

// local tracks the region's own faults: of its network, its clock and its process. Failures during those do not count
// against a provider.
type local struct {
	hasControls    bool
	passed, failed time.Time // when the control probes last passed, and when they last failed
	failingSince   time.Time // when the control probes first failed, in the present or last fault

	Faults []span // the periods in which the region's own network failed

	badClockSince, starvedSince time.Time // zero while all is well
}

// span is a time from From to To.
type span struct {
	From time.Time `json:"From"`
	To   time.Time `json:"To"`
}

// RecordControls records one round of control probes. If most of them have failed, the canaries that failed around that
// time are set aside. A total of 0 means that the region has no control probes.
func (o *Observer) RecordControls(now time.Time, passed, total int) {
	l := &o.local
	l.hasControls = total > 0
	switch {
	case total == 0:
		l.failed = time.Time{}
	case 2*passed >= total:
		l.passed = now
	default:
		o.recordFault(now)
	}

	unchecked := o.unchecked
	o.unchecked = nil
	for _, next := range unchecked {
		// Set it aside even if it began long before this round. Otherwise it would keep asking for new rounds.
		if 2*passed < total {
			next.Excuse = excuse.Network
		}
		o.publish(next)
	}
}

// faultLead is how long before a failed round of control probes the region's network is assumed to have been broken.
const faultLead = 30 * time.Second

// recordFault records that the region's network has just failed. It may go on failing until the next round.
func (o *Observer) recordFault(now time.Time) {
	l := &o.local
	if !o.hasFailingControls(now) {
		l.failingSince = now
	}
	l.failed = now

	fault := span{From: now.Add(-o.timing.Scale(faultLead)), To: now.Add(o.timing.Controls)}
	if n := len(l.Faults); n > 0 && !l.Faults[n-1].To.Before(fault.From) {
		l.Faults[n-1].To = fault.To
	} else {
		l.Faults = append(l.Faults, fault)
	}

	var excused []observation.Observation
	for _, e := range o.feed.After(0) {
		if e.Excuse != excuse.Network && !e.Outcome.HasArrived() && !e.Sent.Before(fault.From) {
			excused = append(excused, *e.Observation)
		}
	}
	for _, next := range excused {
		o.publish(next)
	}
}

// NeedsControls reports whether a failure is being held back until the control probes have run. The caller should run
// them now.
func (o *Observer) NeedsControls() bool { return len(o.unchecked) > 0 }

// awaitsProbes reports whether an observation is of a server that did not answer, and the control probes have not
// passed since.
func (l *local) awaitsProbes(o *observation.Observation) bool {
	isUnanswered := o.Outcome == probes.Failed && (o.Stage <= probes.StageTLS || o.Reply.Code == 0)
	since := o.Known
	if o.IsScan {
		since = o.Sent
	}
	return l.hasControls && isUnanswered && l.passed.Before(since)
}

// addBroken sets the parts of the host that were broken when a canary was sent, or when it failed.
func (l *local) addBroken(b *excuse.Broken, o *observation.Observation) {
	isDuring := func(f span) bool { return !o.Sent.Before(f.From) && !o.Sent.After(f.To) }
	hasResult := !o.Outcome.Open() || o.Known.After(o.Sent)
	isAfter := func(since time.Time) bool { return hasResult && !since.IsZero() && !o.Known.Before(since) }

	b.Network = slices.ContainsFunc(l.Faults, isDuring)
	b.Clock = isAfter(l.badClockSince)
	b.Process = isAfter(l.starvedSince)
}

// abstention is how long a region abstains after its control probes have failed, unless its mail arrives.
const abstention = time.Minute

func (o *Observer) hasFailingControls(now time.Time) bool {
	l := &o.local
	return !l.failed.IsZero() && (l.passed.Before(l.failed) || now.Sub(l.failed) < o.timing.Scale(abstention))
}

// SetBadClock records whether this node's clock disagrees with most of its peers.
func (o *Observer) SetBadClock(now time.Time, isBad bool) {
	setSince(&o.local.badClockSince, now, isBad)
}

// SetStarved records whether the process, or its links to the other nodes, are overloaded.
func (o *Observer) SetStarved(now time.Time, isStarved bool) {
	setSince(&o.local.starvedSince, now, isStarved)
}

func setSince(since *time.Time, now time.Time, isOn bool) {
	if !isOn {
		*since = time.Time{}
	} else if since.IsZero() {
		*since = now
	}
}

// Abstention returns why the region distrusts its own host, and since when. The reason is vote.None if it does not.
func (o *Observer) Abstention(now time.Time) (vote.Reason, time.Time) {
	switch l := &o.local; {
	case o.hasFailingControls(now): // this comes first, since a dead network also stalls the links
		return vote.ControlFails, l.failingSince
	case !l.badClockSince.IsZero():
		return vote.BadClock, l.badClockSince
	case !l.starvedSince.IsZero():
		return vote.Starved, l.starvedSince
	}
	return vote.None, time.Time{}
}
