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

// Mail is a mail to people, which the account that sends on a route has to pay for.
type Mail struct {
	Route observer.Route
	At    time.Time

	IsAlert     bool // it should wake somebody
	IsEssential bool // it opens or resolves an alert
}

// KeepForAlerts sets a part of some reserves aside for essential mail, which no canary can take. It is given the number
// of customers by the reserve's name. All regions share that work, so the part is enough for two alerts a day, or for one
// while a host is down.
func (p *Pacer) KeepForAlerts(customers map[string]int) {
	for name, r := range p.reserves {
		each := (customers[name] + len(p.roster.Regions) - 1) / len(p.roster.Regions)
		r.kept = min(2*each, roster.Reserve{Size: r.size}.MostKept())
		r.size -= r.kept
	}
}

// findSendingReserve returns the reserve of the account that sends on a route, or nil.
func (p *Pacer) findSendingReserve(route observer.Route) *reserve {
	for _, given := range p.roster.Services[route.Service].Routes[route.Route].Reserves {
		if given.IsForSending() {
			return p.reserves[given.Name]
		}
	}
	return nil
}

// PayForMail charges a mail to its account, and reports whether the reserve allows that. Beyond what is kept for it, the
// mail leaves as much as optional canaries do. An alert or its resolve may take more from its readers' own mailbox, which
// tests no other domain.
func (p *Pacer) PayForMail(m Mail) bool {
	r := p.findSendingReserve(m.Route)
	if r == nil {
		return true
	}

	s := &p.roster.Services[m.Route.Service]
	spared := optionalSpare
	if (m.IsAlert || m.IsEssential) && (s.Path == nil || s.Path.Direction != roster.Inbound) {
		spared = spares[verdict.Recovering]
	}

	r.mail = slices.DeleteFunc(r.mail, func(old Mail) bool { return m.At.Sub(old.At) > roster.Day })
	burst := max(minMailBurst, r.burst/4)
	isBusy := len(r.mail) >= burst && m.At.Sub(r.mail[len(r.mail)-burst].At) < p.timing.Scale(burstWindow)
	_, essential := r.countMail(m.At)
	hasRoom := m.IsEssential && essential < r.kept || r.allows(m.At, spared, -1)
	if isRelay := s.Routes[m.Route.Route].MaySuppress; isBusy && !isRelay || !hasRoom {
		return false
	}

	r.mail = append(r.mail, m)
	return true
}

// RefundMail takes back what PayForMail has charged, for a mail that has not left.
func (p *Pacer) RefundMail(m Mail) {
	if r := p.findSendingReserve(m.Route); r != nil {
		if i := slices.Index(r.mail, m); i >= 0 {
			r.mail = slices.Delete(r.mail, i, i+1)
		}
	}
}

// ReplayMail is Replay for a mail to people.
func (p *Pacer) ReplayMail(m Mail) {
	if r := p.findSendingReserve(m.Route); r != nil {
		i, _ := slices.BinarySearchFunc(r.mail, m, func(a, b Mail) int { return a.At.Compare(b.At) })
		r.mail = slices.Insert(r.mail, i, m)
	}
}

// countMail returns for how many mails to people the reserve has paid in the last day, and how many of them were essential.
func (r *reserve) countMail(now time.Time) (all, essential int) {
	for _, m := range r.mail {
		if now.Sub(m.At) <= roster.Day {
			all++
			if m.IsEssential {
				essential++
			}
		}
	}
	return all, essential
}
