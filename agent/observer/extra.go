package observer

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/instant"
	"mailquorum/probes"
)

// Extra is a mail beyond the schedule, which shows whether the region's own port or sender has caused a failure.
type Extra struct {
	Route
	Kind ExtraKind

	// The caller sets these for RecordExtra.
	Sent time.Time
	Plus string // the suffix that its recipient had
}

// ExtraKind says what an Extra is for.
type ExtraKind uint8

// The kinds.
const (
	FollowUp     ExtraKind = iota // an ordinary canary, which shows whether a part of the monitor works
	Control                       // from the route's sender to the region's port
	FreshAddress                  // on the route, but to a plus address that was never used
	LossCheck                     // like a Control, but one of a series that shows whether the sender loses a part of its mail
	OldAddress                    // on the route, but to the plain address that it has left
	LoginRetry                    // an ordinary canary in place of one whose login was refused, so it costs nothing
)

// IsCanary reports whether mail of this kind is a canary of its route, and gives an observation.
func (k ExtraKind) IsCanary() bool { return k == FollowUp || k == LoginRetry }

// IsAddressTest reports whether mail of this kind goes to another address of the route's mailbox.
func (k ExtraKind) IsAddressTest() bool { return k == FreshAddress || k == OldAddress }

// IsToPort reports whether mail of this kind goes to the region's port instead of the route's recipient.
func (k ExtraKind) IsToPort() bool { return k == Control || k == LossCheck }

// Extras returns the mail to send now, and when to ask again, or zero. The caller reports the fate of each that
// arrives or cannot be sent, except a canary, with RecordExtra.
func (o *Observer) Extras(now time.Time) (due []Extra, next time.Time) {
	before := o.ends.summary()
	due, next = o.ends.step(now)
	o.reviewEnds(before)

	hasCome := func(at time.Time) bool {
		if at.After(now) {
			next = instant.Min(cmp.Or(next, at), at)
		}
		return !at.After(now)
	}
	tests := o.addresses.step(now)
	due = slices.Concat(due, o.checkSpace(now, tests), tests, o.retryOldAddresses(now, hasCome), o.retryLogins(now, hasCome))
	return due, next
}

// RecordExtra records that an Extra has arrived, or that it was not accepted.
func (o *Observer) RecordExtra(now time.Time, x Extra, hasArrived bool) {
	before := o.ends.summary()
	switch {
	case x.Kind == FreshAddress:
		o.recordFreshAddress(now, x, hasArrived)
	case x.Kind == OldAddress:
		o.recordOldAddress(x, hasArrived)
	case x.Kind == LossCheck:
		o.ends.senders[x.Route].check.record(x, hasArrived)
	case x.Kind == Control && hasArrived:
		o.ends.recordControl(now, o.ends.senders[x.Route], x.Sent)
	case x.Kind == Control:
		o.ends.giveUpControl(now, o.ends.senders[x.Route], false)
	}
	o.reviewEnds(before)
}

// RecordControlSent records that the sender has accepted a Control that was sent at that time. Only the absence of such
// a message is a sign that the port is closed.
func (o *Observer) RecordControlSent(sent time.Time) {
	o.ends.accepted = instant.Max(o.ends.accepted, sent)
}

// RecordClosedPort records that the region's port has turned a sender away, or could not listen, since a time.
func (o *Observer) RecordClosedPort(now, since time.Time) {
	before := o.ends.summary()
	for route, from := range o.ends.toPort {
		for _, id := range o.routes[route].awaited {
			if c, isKnown := o.feed.Find(id); isKnown {
				o.ends.recordClosure(instant.Min(c.Sent, since), now, from)
			}
		}
	}
	for _, s := range o.ends.order {
		if !s.control.IsZero() {
			o.ends.recordClosure(since, now, s.source)
		}
	}
	o.reviewEnds(before)
}

// MayHaveMetClosedPort reports whether a canary may have been kept from the region's port, up to now, through
// our own fault. It is false on other routes.
func (o *Observer) MayHaveMetClosedPort(now time.Time, route Route, c probes.Canary) bool {
	from := o.ends.toPort[route]
	return from != nil && from.mayHaveMissed(c.AttemptStart(), now)
}

// PortTrouble returns since when the region's port seems to be closed, or zero. hasWorked is false if the mail that
// fails has never arrived there.
func (o *Observer) PortTrouble() (since time.Time, hasWorked bool) {
	for _, from := range o.ends.toPort {
		if !from.HasArrived && !from.failing.IsZero() {
			return from.failing, false
		}
	}
	return o.ends.silent, true
}

// EndsVersion returns a value that changes whenever the result of Save must be written to disk at once.
func (o *Observer) EndsVersion() any {
	inDoubt := 0
	for _, from := range o.ends.Sources {
		if from.IsInDoubt {
			inDoubt++
		}
	}
	return [4]any{o.ends.summary(), inDoubt, o.addresses.version, o.accounts.version}
}

// endsSummary changes with each conclusion about the ends that concerns canaries which were already judged.
type endsSummary struct {
	arrived, spans, dropped int
	checksum                int64 // of the spans
}

func (e *ends) summary() (s endsSummary) {
	s.spans = len(e.Unchecked)
	for _, from := range e.Sources {
		s.dropped += len(from.Dropped)
		if from.HasArrived {
			s.arrived++
		}
		for _, sp := range slices.Concat(from.Unreached, from.Avoiding, from.Holding) {
			s.spans++
			// A checksum, not a length: the units differ on purpose, so that a span that only moves changes it too.
			s.checksum += sp.To.UnixNano() - sp.From.Unix()
		}
	}
	return s
}

// reviewEnds judges the undecided observations again, and all others too if the summary has changed.
func (o *Observer) reviewEnds(before endsSummary) {
	for _, c := range slices.Clone(o.undecided) {
		o.publish(c)
	}
	if o.ends.summary() != before {
		o.review(func(b excuse.Broken) bool { return b.Port || b.Sender })
	}
}
