package region

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/agent/observer"
	"mailquorum/probes"
	"mailquorum/probes/reader"
)

// mailbox is what the region knows about one Mailbox.
type mailbox struct {
	Mailbox
	MailboxStatus
	routes   []*route // whose canaries arrive here
	bouncing []*route // whose bounces do
}

func (m *mailbox) login() observer.Login { return observer.Login{Account: m.Name, IsReading: true} }

// MailboxStatus is what a mailbox's newest scans have shown.
type MailboxStatus struct {
	IsRead  bool      // the newest scan was complete
	Failure Breakdown // of the newest scan, whatever its cause
	Refusal Breakdown // of our account

	wasSlow  bool      // the newest complete scan
	slowness Breakdown // set while several in a row are
}

// MailboxStatus returns the status of a mailbox.
func (g *Region) MailboxStatus(mailbox int) MailboxStatus { return g.mailboxes[mailbox].MailboxStatus }

// RecordSighting records a mail that is the canary c or its bounce. c comes from FindCanary or the journal, and RouteOf
// must know it. altered lists the parts that have changed in transit. It reports whether the mail is a further copy of
// a canary that had arrived.
func (g *Region) RecordSighting(now time.Time, c probes.Canary, mail reader.Sighting, altered []string) (isCopy bool) {
	r := g.byTrack[trackOf(c)]
	fl := g.tracker.add(c, r.Mailbox)
	if r.mailbox.IsPort {
		mail.Absent = mail.At // we are the server, so we know when it came
	}

	var effect change
	switch {
	case mail.DSN == nil:
		effect = g.tracker.recordSighting(fl, mail)
	case mail.DSN.NamesOtherThan(fl.To) && g.isStillDue(now, fl):
		fl.otherBounce = mail.DSN // see RecordAbsence
	default:
		effect = g.tracker.recordBounce(fl, mail, r.bounceOutcome(mail.DSN))
	}
	if effect != noChange && len(altered) > 0 {
		fl.Altered = altered
	}

	switch effect {
	case newCopy:
		g.store(fl)
	case newOutcome:
		fl.IsSenderReplaced = mail.DSN == nil && r.isOutbound() && mail.Fields().IsFromOtherDomain(r.From, r.To)
		g.finish(now, fl)
	}
	return effect == newCopy
}

// isStillDue reports whether a canary is under way, and has not been absent for longer than its route allows.
func (g *Region) isStillDue(now time.Time, fl *flight) bool {
	c := g.observer.WithJudgement(fl.Canary)
	isOverdue := c.HasFailed || c.SetAside != "" || now.Sub(c.AttemptStart()) >= g.tracker.deadlineOf(c)
	return c.Outcome.Open() && !isOverdue
}

// ForgetBacklog stops tracking those of some canaries that were late or have failed. Call it after each batch of
// sightings, since a backlog of days would fill the memory.
func (g *Region) ForgetBacklog(ids []probes.ID) {
	for _, id := range ids {
		fl := g.tracker.byID[id]
		if fl != nil && !fl.Outcome.Open() && (fl.Outcome == probes.Late || !fl.Outcome.HasArrived()) {
			g.tracker.remove(fl)
		}
	}
}

// slowScan is the time from which a scan of a mailbox counts as slow. It usually takes less than a second.
const slowScan = 30 * time.Second

// RecordScan records that a mailbox has been read since began. It reports whether that is the first time, or follows a
// failure.
func (g *Region) RecordScan(now time.Time, mailbox int, began time.Time) (hasRecovered bool) {
	m := g.mailboxes[mailbox]
	before := m.MailboxStatus
	if m.IsPort && !before.Failure.IsZero() {
		g.changes.IsUrgent = true
		g.observer.RecordClosedPort(now, before.Failure.Since)
	}

	m.MailboxStatus = MailboxStatus{IsRead: true, wasSlow: now.Sub(began) >= slowScan}
	if m.wasSlow && before.wasSlow {
		m.slowness = Breakdown{Since: cmp.Or(before.slowness.Since, now), Reason: "the provider may throttle the account"}
	}
	return !before.IsRead
}

// RecordAbsence records that the canaries which were not seen were absent from a mailbox at the time asOf. It resolves
// those that were past their deadline then. Mail that was sent before unread may have been missed. See TakeEvicted.
func (g *Region) RecordAbsence(now time.Time, mailbox int, asOf, unread time.Time) {
	g.changes.IsUrgent = true
	for _, r := range g.mailboxes[mailbox].routes {
		g.observer.RecordScan(now, r.ID, asOf, unread)
	}

	// A bounce that names another recipient was about an overdue canary after all, whose address is an alias.
	for _, fl := range g.tracker.listOtherBounces(mailbox) {
		if !g.isStillDue(asOf, fl) && !fl.AttemptStart().Before(unread) {
			g.RecordSighting(now, fl.Canary, reader.Sighting{At: now, DSN: fl.otherBounce}, nil)
		}
	}
	for _, fl := range g.tracker.resolveOverdue(now, asOf, unread, mailbox) {
		g.finish(now, fl)
	}
}

// RecordReset records that a mailbox was recreated or emptied. Its accepted canaries may have come and gone unseen, so
// their outcome is unknown. See TakeEvicted.
func (g *Region) RecordReset(now time.Time, mailbox int) {
	for _, fl := range g.tracker.resolveUnknown(now, mailbox) {
		g.finish(now, fl)
	}
}

// TakeEvicted reports whether a mailbox has had more open canaries than the region keeps in memory. Ask it after
// RecordAbsence and RecordReset. If so, pass the journal's open canaries to Reload, and repeat the event after each
// batch.
func (g *Region) TakeEvicted(mailbox int) bool { return g.tracker.clearEvicted(mailbox) }

// Reload tracks those of some open canaries again that belong to a mailbox and are past their deadline.
func (g *Region) Reload(now time.Time, mailbox int, open []probes.Canary) {
	for _, c := range open {
		r := g.byTrack[trackOf(c)]
		if r != nil && r.Mailbox == mailbox && now.Sub(c.AttemptStart()) >= g.timing.Deadline {
			g.tracker.add(c, mailbox)
		}
	}
}

// RecordFailedScan records that a mailbox cannot be read, and returns the failure as the region judges it. That is
// evidence about retrieval, never about delivery. For the region's port, it means that senders may be turned away.
func (g *Region) RecordFailedScan(now time.Time, mailbox int, err *probes.Error, d Diagnosis) *probes.Error {
	g.changes.IsUrgent = true
	err = d.apply(err)

	m := g.mailboxes[mailbox]
	m.IsRead = false
	m.Refusal.recordRefusal(now, err)
	m.Failure = Breakdown{Since: cmp.Or(m.Failure.Since, now), Reason: err.Error(), Hint: err.Hint}

	if m.IsPort {
		g.observer.RecordClosedPort(now, m.Failure.Since)
		return err
	}
	for _, r := range m.routes {
		g.observer.RecordFailedScan(now, r.ID, err)
	}
	return err
}

// RecordRest records that a mailbox will not be read for a while. That ends the troubles which only further reading
// could confirm. A refusal of our account stays.
func (g *Region) RecordRest(mailbox int) {
	m := g.mailboxes[mailbox]
	m.Failure = Breakdown{}
	m.slowness = Breakdown{}
	for _, r := range m.routes {
		g.observer.RecordRest(r.ID)
	}
}

// ListOverdue returns the mailboxes in which a scan would resolve a canary that is past its deadline.
func (g *Region) ListOverdue(now time.Time) (mailboxes []int) {
	for i := range g.mailboxes {
		if g.tracker.hasOverdue(now, i) {
			mailboxes = append(mailboxes, i)
		}
	}
	return mailboxes
}

// IsAwaiting reports whether a canary is under way to a mailbox. The test of an address counts too, until its deadline.
func (g *Region) IsAwaiting(now time.Time, mailbox int) bool {
	for _, x := range g.extras {
		if x.Kind.IsAddressTest() && g.byID[x.Route].Mailbox == mailbox && now.Sub(x.Sent) < g.timing.Deadline {
			return true
		}
	}
	return slices.ContainsFunc(g.mailboxes[mailbox].routes, func(r *route) bool {
		n, _ := g.tracker.pending(now, r.track)
		return n > 0
	})
}
