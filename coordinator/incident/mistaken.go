package incident

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/instant"
)

// This file takes back an outage that was only a block of the monitor's own account. Until their bounces are back, the
// canaries of a blocked account look stuck, and that can take longer than the alert. A pager keeps the words with which
// an alert began, so the outage's alert is closed, and the alert that the monitor cannot test takes its place at once.

// dropMistaken removes the services whose outage has turned out to be a block of our own account. It reports whether
// that leaves none. The incident then keeps their names, for its closing text.
func (o *outage) dropMistaken() (isEmpty bool) {
	for _, x := range o.Members {
		if o.isMistaken(x) {
			o.Mistaken, o.TakenBack = sortedSet(append(o.Mistaken, x.Service)), o.now
			o.Services = slices.DeleteFunc(o.Services, func(service string) bool { return service == x.Service })
			o.Suspicions = slices.DeleteFunc(o.Suspicions, func(d api.Suspicion) bool { return d.Service == x.Service })
		}
	}
	o.Members = slices.DeleteFunc(o.Members, func(x *member) bool { return !slices.Contains(o.Services, x.Service) })

	if len(o.Members) == 0 {
		o.Services = slices.Clone(o.Mistaken)
	}
	return len(o.Members) == 0
}

// isMistaken reports whether the very canaries that showed a service's outage have since been refused as our own
// account's, in most regions, and nothing else shows trouble. A block that follows a real outage does not count.
func (o *outage) isMistaken(x *member) bool {
	v := o.verdict(x.Service)
	wasRefused := func(b *verdict.Ballot) bool { return !b.Account.Since.IsZero() && !b.Account.Since.After(x.Blocked) }
	remains := func(b verdict.Blockage) bool { return !b.Until.Before(o.Onset) }
	return v.IsBlind() && v.IsMajority(wasRefused) && x.ShareSeen.IsZero() && !slices.ContainsFunc(v.Blockages, remains)
}

// wasMistaken reports whether the incident has ended because all of its outage was a block of our own account.
func (o *outage) wasMistaken() bool { return len(o.Members) == 0 && o.Mistaken != nil }

// lostAlert returns since when our account is blocked, if the alert about a service's outage has just been taken back.
// Otherwise it returns zero.
func (m *Machine) lostAlert(v *verdict.Verdict) (since time.Time) {
	if m.s.Alerts == 0 || m.now.Sub(m.s.TakenBack) >= m.timing.Blind || !slices.Contains(m.s.Mistaken, v.Service) {
		return since
	}
	for _, b := range v.Ballots {
		if began := b.Account.Since; !began.IsZero() && began.Before(m.s.TakenBack) {
			since = instant.Min(cmp.Or(since, began), began)
		}
	}
	return since
}
