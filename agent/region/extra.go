package region

import (
	"maps"
	"slices"
	"time"

	"mailquorum/agent/observer"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Extras are the mail that the observer asks for beside the canaries: control canaries to the region's own port, and
// tests of other addresses. They say nothing about a domain, so they reach neither the history nor the other regions.

// ExtraTimes has the times of the last day's extra mail, by the name of the route. It is saved as JSON, so that a
// restart does not fill up the reserves.
type ExtraTimes map[string][]time.Time

// controlAddress is the plus suffix of a sender's control canaries. A relay may suppress that address too.
type controlAddress struct {
	plus      string
	isAwaited bool // the newest has not arrived
}

// BeginExtra records that one of Plan.Extras is about to be sent with that ID. It returns the plus suffix for its
// recipient, and the times to save first. Follow it with RecordExtraAccepted or RecordExtra.
func (g *Region) BeginExtra(now time.Time, id probes.ID, x observer.Extra) (plus string, sent ExtraTimes) {
	r := g.byID[x.Route]
	switch {
	case x.Kind == observer.OldAddress:
	case x.Kind.IsToPort() && !r.control.isAwaited:
		plus = r.control.plus
	default:
		plus = observer.FreshPlus(id)
	}
	if x.Kind == observer.Control {
		r.control = controlAddress{plus: plus, isAwaited: true}
	}

	isOld := func(at time.Time) bool { return now.Sub(at) > roster.Day }
	maps.DeleteFunc(g.extras, func(_ probes.ID, old observer.Extra) bool { return isOld(old.Sent) })
	x.Sent, x.Plus = now, plus
	g.extras[id] = x

	sent = ExtraTimes{} // a new one, since the caller may still be saving the last
	for name, times := range g.extraLog {
		if times = slices.DeleteFunc(slices.Clone(times), isOld); len(times) > 0 {
			sent[name] = times
		}
	}
	sent[r.Name] = append(sent[r.Name], now)
	g.extraLog = sent
	return plus, sent
}

// FindExtra returns an extra mail if it is awaited.
func (g *Region) FindExtra(id probes.ID) (x observer.Extra, found bool) {
	x, found = g.extras[id]
	return x, found
}

// RecordExtraAccepted records that a server has accepted an extra mail.
func (g *Region) RecordExtraAccepted(id probes.ID) {
	if x, found := g.extras[id]; found && x.Kind == observer.Control {
		g.observer.RecordControlSent(x.Sent)
	}
}

// RecordExtra records that an extra mail has arrived in the inbox, or never will. It reports whether the route's
// canaries go to that mail's address from now on. It ignores mail that is not awaited.
func (g *Region) RecordExtra(now time.Time, id probes.ID, hasArrived bool) (hasMoved bool) {
	x, found := g.extras[id]
	if !found {
		return false
	}
	delete(g.extras, id)

	if hasArrived && x.Kind == observer.Control {
		g.byID[x.Route].control = controlAddress{plus: x.Plus}
	}
	g.changes.IsUrgent = true
	g.observer.RecordExtra(now, x, hasArrived)
	return x.Kind == observer.FreshAddress && g.observer.Plus(x.Route) == x.Plus
}
