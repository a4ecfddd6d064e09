// Package blame names the provider at fault from which of a domain's routes fail, and where. It is pure.
//
//  1. A flow crosses parts of providers. A provider has several, because it can fail in one direction:
//     mail from O to T crosses O's core and way out, the DNS, the gateway's way in, and T's way in and core.
//  2. Mail that was sent after a failure began, and arrived, clears the parts that it crossed.
//  3. A failed submission suspects the sender, and an unreadable mailbox the receiver. A refusal suspects
//     the refuser and the hop before it, which it may be right to refuse. Absent mail suspects the
//     owners of the parts that are not cleared.
//  4. The fewest providers that explain all failures are named. If several answers are equally short, all are.
//     Refusals and absent mail are explained apart: a blocklist may refuse the gateway for weeks, and
//     that must not make it answer for mail that somebody else holds.
//  5. A relay's bounces may go unread. If a provider refuses the domain's other mail, and the relay's mail through
//     that provider has been absent since the same time, it is taken to refuse all mail.
//
// docs/design/blame.md has the pairs of faults that look like one.
package blame

import (
	"math/bits"
	"slices"
	"time"

	"mailquorum/internal/roster"
)

// Symptom is what becomes of the mail on a route.
type Symptom uint8

// The symptoms.
const (
	Unknown     Symptom = iota // no result, or trouble with our own account
	Works                      // it arrives as usual
	Unsubmitted                // the sender's server cannot be reached, or refuses it
	Unreadable                 // the receiver's mailbox cannot be read
	Refused                    // a later hop refuses it
	Absent                     // it is late or does not arrive, or it bounces from an unknown server
	// LoginRefused means that the receiver refuses our login. The mailbox's own settings may be the cause, so this
	// explains no failure of another route.
	LoginRefused
	// TenantBlocked means that the sender's provider refuses all outbound mail of the tenant. That explains no failure of
	// another route either.
	TenantBlocked
	// Unauthenticated means that outbound mail is refused because the domain fails SPF, DKIM or DMARC. That names the
	// domain's DNS alone, and explains only failures of other outbound routes.
	Unauthenticated
)

// Flow is the state of one route.
type Flow struct {
	Crosses []int // the providers on the route, in order, as indexes into Path.Providers
	Symptom Symptom

	// At is when the newest mail that arrived was sent, if the flow works. If it fails, At is when the trouble began:
	// only mail that was sent later can rule out a part of its path.
	At time.Time

	Refusers roster.ProviderSet // for Refused: who may run the server that refused, if that is known
	CitesDNS bool               // for Refused: the reply is about SPF, DKIM, DMARC or the sender's domain

	MayBounceUnseen bool // a relay sends its mail, so a canary that is absent may have bounced unseen
	IsPortOpen      bool // control canaries have shown that the regions' own port is not the cause of its failures
}

// MX is what lookups of the domain's MX records show.
type MX uint8

// The states of the MX records.
const (
	Doubtful MX = iota // they were not looked up since the failures began, or have changed lately
	Sound              // they are as they were while mail arrived
	Broken             // they are gone, or lead elsewhere, and no mail has arrived since
)

// Name returns the suspects for each flow, and none for one that does not fail. All flows belong to one
// domain, whose path gives the providers.
func Name(path *roster.Path, flows []Flow, mx MX) []roster.ProviderSet {
	d := domain{path, flows, mx}
	flows = d.withUnseenRefusals()
	d.spreadUnauthenticated(flows)
	suspects := make([]roster.ProviderSet, len(flows))
	bySymptom := map[Symptom][]roster.ProviderSet{}
	var certain []roster.ProviderSet // the suspects of the failures that leave no doubt about their place
	for i, f := range flows {
		suspects[i] = d.suspect(f) &^ d.provenHosts(f)
		if slices.Contains([]Symptom{Refused, Absent, LoginRefused, TenantBlocked, Unauthenticated}, f.Symptom) {
			bySymptom[f.Symptom] = append(bySymptom[f.Symptom], suspects[i])
		} else if suspects[i] != 0 {
			certain = append(certain, suspects[i])
		}
		if mx == Broken && d.isInbound(f) && suspects[i]&d.dns() != 0 {
			certain = append(certain, d.dns()) // our own lookup has found the records broken too
		}
	}

	for i, f := range flows {
		if suspects[i] != 0 {
			suspects[i] &= fewestProviders(len(path.Providers), slices.Concat(certain, bySymptom[f.Symptom]))
		}
	}
	return suspects
}

// CallFirst returns the suspect to call first, or false if there is none. That is the gateway if it is among them: its
// queue shows at once whether it holds the mail itself, or the next hop does not take it.
func CallFirst(suspects []roster.Provider) (roster.Provider, bool) {
	order := []roster.ProviderKind{
		roster.Gateway, roster.Mailbox, roster.DNS, roster.Outside, roster.Monitor, roster.Settings,
	}
	for _, kind := range order {
		if i := slices.IndexFunc(suspects, func(p roster.Provider) bool { return p.Kind == kind }); i >= 0 {
			return suspects[i], true
		}
	}
	return roster.Provider{}, false
}

// fewestProviders finds the smallest sets of providers that could explain all failures, and returns the providers that
// are in any of them. Each failure is given as its suspects.
func fewestProviders(providers int, failures []roster.ProviderSet) (named roster.ProviderSet) {
	fewest := providers
	for n := range 1 << providers {
		set := roster.ProviderSet(n)
		size := bits.OnesCount8(uint8(set))
		isUnexplained := func(suspects roster.ProviderSet) bool { return suspects&set == 0 }
		if size > fewest || slices.ContainsFunc(failures, isUnexplained) {
			continue
		}

		if size < fewest {
			fewest = size
			named = 0
		}
		named |= set
	}
	return named
}

type domain struct {
	*roster.Path
	flows []Flow
	mx    MX
}

func (d domain) dns() roster.ProviderSet { return d.OfKind(roster.DNS) }

func (d domain) isInbound(f Flow) bool { return d.Providers[f.Crosses[0]].Kind == roster.Outside }

// provenHosts returns the monitor's own hosts if a flow has found their port open, which rules them out.
func (d domain) provenHosts(f Flow) roster.ProviderSet {
	if f.IsPortOpen {
		return d.OfKind(roster.Monitor)
	}
	return 0
}

// together is the time within which two flows must have begun to fail, to be taken for one fault.
const together = 5 * time.Minute

// withUnseenRefusals returns the flows, with a relay's absent mail marked as refused where that is likely. It is likely
// if a provider on its route began to refuse the domain's other mail at the same time, and has passed none since.
func (d domain) withUnseenRefusals() []Flow {
	flows := slices.Clone(d.flows)
	for i, f := range d.flows {
		if f.Symptom != Absent || !f.MayBounceUnseen {
			continue
		}

		for _, quoted := range d.flows {
			isOneRefuser := quoted.Symptom == Refused && bits.OnesCount8(uint8(quoted.Refusers)) == 1
			isOnPath := quoted.Refusers&setOf(f.Crosses[1:]) != 0
			if isOneRefuser && isOnPath && quoted.At.Sub(f.At).Abs() <= together && !d.passesMail(quoted.Refusers, f.At) {
				flows[i].Symptom = Refused
				flows[i].Refusers = quoted.Refusers
			}
		}
	}
	return flows
}

// spreadUnauthenticated marks the outbound flows that began to fail together with one for which the domain's
// authentication fails. Receivers treat such mail differently: some defer it, or refuse it without saying why.
func (d domain) spreadUnauthenticated(flows []Flow) {
	for i, f := range flows {
		isOutbound := len(f.Crosses) > 1 && !d.isInbound(f)
		explains := func(other Flow) bool { return other.Symptom == Unauthenticated && other.At.Sub(f.At).Abs() <= together }
		if isOutbound && (f.Symptom == Refused || f.Symptom == Absent) && slices.ContainsFunc(d.flows, explains) {
			flows[i].Symptom = Unauthenticated
		}
	}
}

// passesMail reports whether mail that was sent after some time has crossed a provider, and arrived.
func (d domain) passesMail(provider roster.ProviderSet, since time.Time) bool {
	return slices.ContainsFunc(d.flows, func(f Flow) bool {
		return f.Symptom == Works && f.At.After(since) && setOf(f.Crosses)&provider != 0
	})
}

// suspect returns the providers that could explain one flow's symptom.
func (d domain) suspect(f Flow) roster.ProviderSet {
	crossed := setOf(f.Crosses)
	switch f.Symptom {
	case Unsubmitted:
		if d.mx == Broken && d.isInbound(f) { // a sender may refuse mail for a domain that does not exist
			return 1<<f.Crosses[0] | crossed&d.dns()
		}
		return 1 << f.Crosses[0]
	case TenantBlocked:
		return 1 << f.Crosses[0]
	case Unauthenticated:
		return d.dns()
	case Unreadable, LoginRefused:
		return 1 << f.Crosses[len(f.Crosses)-1]
	case Refused:
		suspects := d.refusersAndHopBefore(f)
		if suspects == 0 {
			suspects = crossed &^ d.dns()
		}
		if f.CitesDNS && !d.isInbound(f) {
			return suspects | crossed&d.dns()
		}
		return suspects | d.uncleared(f)&d.dns()
	case Absent:
		if suspects := d.uncleared(f) &^ d.provenHosts(f); suspects != 0 {
			return suspects
		}
		return crossed &^ d.dns() // other mail passes every part, so any provider but the DNS may be stopping some mail
	}
	return 0
}

func (d domain) refusersAndHopBefore(f Flow) (suspects roster.ProviderSet) {
	hops := slices.DeleteFunc(slices.Clone(f.Crosses), d.dns().Has)
	for i := 1; i < len(hops); i++ {
		if f.Refusers.Has(hops[i]) {
			suspects |= setOf(hops[i-1 : i+1])
		}
	}
	return suspects
}

// uncleared returns the providers that are still suspected for a failing route. Each of them runs a part of the route
// that no other mail has passed since the failure began.
func (d domain) uncleared(f Flow) (owners roster.ProviderSet) {
	for _, p := range d.partsOf(f) {
		clears := func(other Flow) bool {
			return other.Symptom == Works && other.At.After(f.At) && slices.Contains(d.partsOf(other), p)
		}
		if !slices.ContainsFunc(d.flows, clears) {
			owners |= 1 << p.provider
		}
	}

	if d.mx == Sound {
		return owners &^ d.dns()
	}
	return owners
}

// part is something of a provider that can fail by itself: its inbound side, its outbound side, or its core.
type part struct {
	provider int
	side     side
}

type side uint8

const (
	core   side = iota // all mail of a provider crosses it
	wayIn              // towards the mailboxes of the domain, or of an outside provider
	wayOut             // away from them
)

// partsOf returns the parts that a flow crosses. Mail to oneself crosses only the core.
func (d domain) partsOf(f Flow) []part {
	last := len(f.Crosses) - 1
	parts := []part{{f.Crosses[0], core}, {f.Crosses[last], core}}
	if last == 0 {
		return parts
	}

	between := wayOut
	if d.isInbound(f) {
		between = wayIn
	}
	for _, provider := range f.Crosses[1:last] {
		parts = append(parts, part{provider, between})
	}
	return append(parts, part{f.Crosses[0], wayOut}, part{f.Crosses[last], wayIn})
}

func setOf(indexes []int) (s roster.ProviderSet) {
	for _, i := range indexes {
		s |= 1 << i
	}
	return s
}
