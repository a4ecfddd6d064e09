package observer

import (
	"cmp"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/instant"
	"mailquorum/probes"
)

// This file records what the scans of the mailboxes show, and says when the next are due.

// RecordScan records a complete scan of a route's mailbox that began at the given time. The scan may have missed mail
// that was sent before unread. Only such a scan can show that a canary is absent.
func (o *Observer) RecordScan(now time.Time, route Route, began, unread time.Time) {
	r := o.routes[route]
	r.unreadableSince = time.Time{}
	if r.scan != nil {
		r.scan.Latency = max(now.Sub(r.scan.Sent), time.Millisecond)
		o.publishScan(r)
		r.scan = nil
	}

	for _, id := range r.awaited {
		c, isKnown := o.feed.Find(id)
		if !isKnown || c.Sent.Before(unread) || began.Sub(c.Sent) <= c.Overdue {
			continue
		}

		c.Known = instant.Max(c.Known, began)
		o.publish(c)
		if r.newest == nil || !c.Sent.Before(r.newest.Sent) {
			r.newest = &c
		}
	}
}

// RecordFailedScan records that a route's mailbox cannot be read. Failures of the same kind in a row make one
// observation.
func (o *Observer) RecordFailedScan(now time.Time, route Route, err *probes.Error) {
	r := o.routes[route]
	r.unreadableSince = cmp.Or(r.unreadableSince, now)
	if now.Sub(r.unreadableSince) >= o.timing.Negligible {
		r.unread = span{r.unreadableSince, now}
	}

	next := observation.Observation{
		Region:  o.region,
		Service: route.Service,
		Route:   route.Route,
		Variant: route.Variant,
		IsScan:  true,
		IsSetup: o.IsSettingUp(route.Service),
		Sent:    now,
		Known:   now,
		Outcome: err.Outcome,
		Stage:   probes.StageRetrieve,
		Reply:   probes.Reply{Code: err.Reply.Code, Enhanced: err.Reply.Enhanced},
	}
	if err.RefusesLogin {
		next.RefusesLogin = true
		next.Reply = err.Reply
	} else if err.Outcome == probes.Failed || err.Outcome == probes.Unknown {
		next.Error = err.Reason()
	}
	_, next.HasBadCertificate = errors.AsType[*tls.CertificateVerificationError](err)
	if err.IsMailboxFull() {
		o.recordFull(now, r.accounts.Mailbox, err.Reason())
	}
	next.Excuse = excuse.Find(o.caseOf(&next))

	if r.scan != nil && o.continues(r.scan, &next) {
		r.scan.HasBadCertificate, r.scan.Error = next.HasBadCertificate, next.Error
		r.scan.Known = now
		if r.scan.RefusesLogin || next.RefusesLogin { // a proxy may refuse connections and logins by turns
			r.scan.RefusesLogin, r.scan.Reply = next.RefusesLogin, next.Reply
		}
		o.publishScan(r)
		return
	}

	if r.scan != nil {
		r.scan.Latency = max(now.Sub(r.scan.Sent), time.Millisecond)
		o.publishScan(r)
	}
	next.ID = o.scanID(route, now)
	r.scan = &next
	o.publishScan(r)
}

// continues reports whether a failed scan is the same trouble as the failed scans before it. While our account is
// refused, the server may also let logins time out, and that is still the same trouble.
func (o *Observer) continues(run, next *observation.Observation) bool {
	published, _ := o.feed.Find(run.ID)
	isSameFailure := run.Outcome == next.Outcome || next.Excuse == excuse.Account && next.Outcome != probes.AuthFailed
	return isSameFailure && cmp.Or(published.Excuse, run.Excuse) == next.Excuse && run.IsSetup == next.IsSetup
}

// RecordRest records that a route's mailbox will not be scanned for a while. If it could not be read, that period ends
// with the last failed scan.
func (o *Observer) RecordRest(route Route) {
	if r := o.routes[route]; r.scan != nil {
		r.scan.Latency = max(r.scan.Known.Sub(r.scan.Sent), time.Millisecond)
		o.publishScan(r)
		r.scan = nil
	}
}

func (o *Observer) publishScan(r *routeState) {
	if before, _ := o.feed.Find(r.scan.ID); before.Excuse != "" {
		r.scan.Excuse = before.Excuse
	}
	o.publish(*r.scan)
}

func (o *Observer) scanID(route Route, began time.Time) uint64 {
	h := fnv.New64a()
	h.Write([]byte(o.routeName(route)))
	h.Write(binary.BigEndian.AppendUint64(nil, uint64(began.UnixNano())))
	return h.Sum64()
}

// ScansDue returns the routes whose mailbox should be scanned now, because a canary there may have become overdue or
// late. It also returns when to ask again, or zero.
func (o *Observer) ScansDue(now time.Time) (due []Route, next time.Time) {
	for i, r := range o.states {
		route := o.order[i]
		if len(r.awaited) == 0 || !r.unreadableSince.IsZero() {
			continue
		}

		at := o.nextScan(route)
		if at.IsZero() {
			continue
		}
		if at = instant.Max(at, r.asked.Add(o.timing.FollowUp)); !at.After(now) {
			due = append(due, route)
			r.asked = now
			at = now.Add(o.timing.FollowUp)
		}
		if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	return due, next
}

// nextScan returns when a route's mailbox should be scanned next. That is when one of its canaries becomes overdue or
// late, or has been under way for twice as long as at the last scan.
func (o *Observer) nextScan(route Route) (next time.Time) {
	const margin = 5 * time.Millisecond // observations are sent with rounded times
	r := o.routes[route]
	slow := o.slowOf(route)

	for _, id := range r.awaited {
		c, isKnown := o.feed.Find(id)
		c = o.newestState(c)

		absence := c.Known.Sub(c.Sent)
		wait := max(c.Overdue, 2*absence)
		if absence <= slow && slow > c.Overdue {
			wait = min(wait, slow)
		}

		at := c.Sent.Add(wait + margin)
		if absence > c.Overdue { // it is known to be overdue, so one scan in a while serves all such canaries
			at = instant.Max(at, r.asked.Add(o.timing.Overdue))
		}
		if isKnown && wait < r.timing.Deadline && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}
