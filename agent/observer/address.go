package observer

import (
	"cmp"
	"maps"
	"time"

	"mailquorum/internal/observation"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// addresses gets a relay's mail past its suppression list. After one hard bounce, a relay may accept all mail to that
// address and drop it, so an outage would never end. While a route fails, the region therefore tries fresh plus
// addresses (RFC 5233) beside its canaries, and moves to the first at which mail arrives. The failure of such a trial
// counts for nothing, since the domain may not know plus addresses.
//
// If the reserve cannot pay for a trial, every second canary of the route goes to a fresh address instead.
type addresses struct {
	timing  roster.Timing
	routes  map[Route]*address
	order   []Route
	version int // counts the moves

	// With many domains behind one gateway, all routes fail together. These times space out the trials of all routes,
	// so that only one fresh address is tried at a time.
	failing time.Time // since when no mail has arrived on any of the routes
	tried   time.Time // the newest trial since then
}

// address is the state of one route.
type address struct {
	plus    string    // the suffix of the address that its canaries go to; "": the plain address
	failing time.Time // when the first canary was sent that has failed since the last arrival
	failed  time.Time // when the newest canary was sent that has failed
	arrived time.Time // when the newest canary was sent that has arrived, or when the route moved
	tried   time.Time

	isUnpaid  bool // the newest trial could not be sent
	hasVaried bool // the newest canary went to a fresh address in its place
}

func newAddresses(ro *roster.Roster, routes []Route) *addresses {
	all := &addresses{timing: ro.Timing.WithDefaults(), routes: map[Route]*address{}}
	for _, r := range routes {
		if ro.Services[r.Service].Routes[r.Route].MaySuppress {
			all.routes[r] = &address{}
			all.order = append(all.order, r)
		}
	}
	return all
}

// record takes the newest state of a canary.
func (all *addresses) record(c *observation.Observation) {
	a := all.routes[routeOf(c)]
	switch {
	case a == nil, !c.Sent.After(a.arrived):
	case c.Outcome.HasArrived():
		all.recordArrival(a, c.Sent)
	case (isAbsent(c) || isRefused(c)) && c.Sent.After(a.failed):
		a.failed = c.Sent
		a.failing = cmp.Or(a.failing, c.Sent)
		all.failing = cmp.Or(all.failing, c.Sent)
	}
}

func (all *addresses) recordArrival(a *address, sent time.Time) {
	a.arrived = sent
	a.failing = time.Time{}
	a.isUnpaid = false
	all.failing = time.Time{}
	all.tried = time.Time{}
}

// step returns a trial for each route that has had a failure since its last one, if that is long enough ago. The first
// trial waits for the second failure in a row, because a single absent message is mostly just slow. It must not wait
// longer, or a suppressed address would cause an alert. A content canary is overdue only after minutes, so one is enough.
func (all *addresses) step(now time.Time) (due []Extra) {
	isDue := func(failing, tried time.Time) bool {
		return now.Sub(tried) >= max(all.timing.Retry, now.Sub(cmp.Or(failing, now))/10)
	}

	for _, route := range all.order {
		a := all.routes[route]
		isSuspect := !a.failing.IsZero() && (a.failed.After(a.failing) || route.IsContent)
		if isSuspect && a.failed.After(a.tried) && isDue(a.failing, a.tried) && isDue(all.failing, all.tried) {
			a.tried = now
			all.tried = now
			due = append(due, Extra{Route: route, Kind: FreshAddress})
		}
	}
	return due
}

// recordTrial moves a route that still fails to the address of a trial that has arrived.
func (all *addresses) recordTrial(now time.Time, route Route, plus string, hasArrived bool) {
	a := all.routes[route]
	a.isUnpaid = plus == ""
	if hasArrived && !a.failing.IsZero() {
		a.plus = plus
		all.version++
		all.recordArrival(a, now)
	}
}

// recordCanary moves a route that still fails to the fresh address of a canary that has arrived.
func (all *addresses) recordCanary(route Route, c probes.Canary) {
	if a := all.routes[route]; a != nil && c.Outcome.HasArrived() && c.Plus == freshPlus(c.ID) && c.Plus != a.plus {
		all.recordTrial(c.AttemptStart(), route, c.Plus, true)
	}
}

func freshPlus(id probes.ID) string { return id.String()[:6] }

// ChoosePlus returns the suffix of the address for a route's next canary, which has that ID. It is that of Plus,
// unless the canary has to take the place of a trial.
func (o *Observer) ChoosePlus(route Route, id probes.ID) string {
	a := o.addresses.routes[route]
	if a == nil {
		return ""
	}

	a.hasVaried = a.isUnpaid && !a.hasVaried
	if a.hasVaried {
		return freshPlus(id)
	}
	return a.plus
}

// Plus returns the suffix of the address to which a route's canaries go now, or "" for the plain address.
func (o *Observer) Plus(route Route) string {
	if a := o.addresses.routes[route]; a != nil {
		return a.plus
	}
	return ""
}

// savePluses returns the suffixes by the name of the route.
func (o *Observer) savePluses() map[string]string {
	pluses := map[string]string{}
	for route, a := range o.addresses.routes {
		pluses[o.routeName(route)] = a.plus
	}
	maps.DeleteFunc(pluses, func(_, plus string) bool { return plus == "" })
	return pluses
}
