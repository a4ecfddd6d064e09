package pace

import (
	"slices"
	"time"

	"mailquorum/agent/observer"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
)

// This file pays for the mail that tells customers of their own domains. There may be hundreds at once, and the provider
// counts each against the limit that the canaries need.

// minMailBurst is how many such mails a region may send with one mailbox within burstWindow, at least.
const minMailBurst = 2

// findSendingReserve returns the reserve of the account that sends on a route, or nil.
func (p *Pacer) findSendingReserve(route observer.Route) *reserve {
	for _, given := range p.roster.Services[route.Service].Routes[route.Route].Reserves {
		if given.IsForSending() {
			return p.reserves[given.Name]
		}
	}
	return nil
}

// PayForMail charges a mail to people to the account that sends on a route, and reports whether its reserve allows that.
// The mail leaves as much as optional canaries do. An urgent one may take more from its readers' own mailbox, which
// tests no other domain.
func (p *Pacer) PayForMail(now time.Time, route observer.Route, isUrgent bool) bool {
	r := p.findSendingReserve(route)
	if r == nil {
		return true
	}

	s := &p.roster.Services[route.Service]
	spared := optionalSpare
	if isUrgent && (s.Path == nil || s.Path.Direction != roster.Inbound) {
		spared = spares[verdict.Recovering]
	}

	r.mail = slices.DeleteFunc(r.mail, func(at time.Time) bool { return now.Sub(at) > roster.Day })
	burst := max(minMailBurst, r.burst/4)
	isBusy := len(r.mail) >= burst && now.Sub(r.mail[len(r.mail)-burst]) < p.timing.Scale(burstWindow)
	if isRelay := s.Routes[route.Route].MaySuppress; isBusy && !isRelay || !r.allows(now, spared, -1) {
		return false
	}

	r.mail = append(r.mail, now)
	return true
}

// RefundMail takes back what PayForMail has charged at a time, for a mail that has not left.
func (p *Pacer) RefundMail(route observer.Route, paid time.Time) {
	if r := p.findSendingReserve(route); r != nil {
		if i := slices.IndexFunc(r.mail, paid.Equal); i >= 0 {
			r.mail = slices.Delete(r.mail, i, i+1)
		}
	}
}

// ReplayMail is Replay for a mail to people.
func (p *Pacer) ReplayMail(route observer.Route, sent time.Time) {
	if r := p.findSendingReserve(route); r != nil {
		i, _ := slices.BinarySearchFunc(r.mail, sent, time.Time.Compare)
		r.mail = slices.Insert(r.mail, i, sent)
	}
}
