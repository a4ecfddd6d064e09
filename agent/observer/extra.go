package observer

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/instant"
	"mailquorum/probes"
)

// Extra is a mail beyond the schedule. It checks whether the monitor's own port, sender, account or address has caused
// a failure.
type Extra struct {
	Route
	Kind ExtraKind

	// The caller sets these for RecordExtra.
	Sent time.Time
	Plus string // the suffix that its recipient had

	IsRepeat bool // an earlier FreshAddress mail has already tested the same failure
}

// ExtraKind says what an Extra is for.
type ExtraKind uint8

// The kinds.
const (
	FollowUp     ExtraKind = iota // an ordinary canary, which shows whether a part of the monitor works
	Control                       // a control canary, from the route's sender to the region's port 25
	FreshAddress                  // a mail on the route, but to a plus address that was never used
	LossCheck                     // one of a series of control canaries that shows whether the sender loses mail
	OldAddress                    // a mail on the route, but to the plain address that is no longer in use
	LoginRetry                    // a canary in place of one whose login was refused; it uses no reserve
)

// IsCanary reports whether mail of this kind is a canary of its route, and gives an observation.
func (k ExtraKind) IsCanary() bool { return k == FollowUp || k == LoginRetry }

// IsAddressTest reports whether mail of this kind goes to another address of the route's mailbox.
func (k ExtraKind) IsAddressTest() bool { return k == FreshAddress || k == OldAddress }

// IsToPort reports whether mail of this kind goes to the region's port instead of the route's recipient.
func (k ExtraKind) IsToPort() bool { return k == Control || k == LossCheck }

// Extras returns the mail to send now, and when to ask again, or zero. Ordinary canaries among it are recorded like all
// others. For the rest, call RecordExtra when the mail has arrived or could not be sent.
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
	due = slices.Concat(due, o.checkSpace(now, tests), tests,
		o.retryOldAddresses(now, hasCome), o.retryLogins(now, hasCome))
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

// RecordControlSent records that the sender has accepted a control canary that was sent at that time. Only the absence
// of an accepted one is a sign that the port is closed.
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

// MayHaveMetClosedPort reports whether a canary may have been delayed, up to now, because the region's own port 25 was
// closed. It is false for a canary that does not go to that port.
func (o *Observer) MayHaveMetClosedPort(now time.Time, route Route, c probes.Canary) bool {
	from := o.ends.toPort[route]
	return from != nil && from.mayHaveMissed(c.AttemptStart(), now)
}

// PortTrouble returns since when the region's port 25 seems to be closed, or zero. hasWorked is false if the mail that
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

// endsSummary is a fingerprint of what is known about our port and our outside senders. When it changes, earlier
// canaries must be judged again.
type endsSummary struct {
	arrived, spans, dropped int
	checksum                int64 // a checksum of the periods in which something was broken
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

// reviewEnds publishes the failures that no longer need to wait for a control canary. If something new is known about
// our port or our senders, it also judges the earlier canaries again.
func (o *Observer) reviewEnds(before endsSummary) {
	for _, c := range slices.Clone(o.undecided) {
		o.publish(c)
	}
	if o.ends.summary() != before {
		o.review(func(b excuse.Broken) bool { return b.Port || b.Sender })
	}
}
