package incident

import (
	"slices"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
)

// This file takes back an outage that was only a block of the monitor's own account. Until their bounces are back, the
// canaries of a blocked account look stuck, and that can take longer than the alert. A pager keeps the words with which
// an alert began, so the outage's alert is closed, and the alert that the monitor cannot test takes its place at once.

// dropMistaken removes the services whose outage has turned out to be a block of our own account. It reports whether
// that leaves none. The incident then keeps their names, for its closing text.
func (o *outage) dropMistaken() (isEmpty bool) {
	for _, x := range o.Members {
		if o.isMistaken(x) {
			o.Mistaken = sortedSet(append(o.Mistaken, x.Service))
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

// hasLostAlert reports whether the alert about a service's outage has just been taken back.
func (m *Machine) hasLostAlert(service string) bool {
	isRecent := m.s.isOpen() || m.now.Sub(m.s.Closed) < m.timing.Blind
	return m.s.Alerts > 0 && isRecent && slices.Contains(m.s.Mistaken, service)
}
