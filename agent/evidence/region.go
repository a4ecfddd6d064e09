package evidence

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// Region is all that one region decides: how it votes, when it sends, and when it asks the others to.
// The agent, the stories and the simulator are shells around it.
//
// A shell reports what happens with the Record and Set methods. It calls Step after each of them, and
// at the time that Next returns. Routes are numbered as in NewRegion, and services as in the roster.
type Region struct {
	roster   *roster.Roster
	name     string
	timing   roster.Timing
	started  time.Time
	local    *Local
	lanes    []*lane
	services []*watched   // by index in the roster; nil if the region has no route for it
	domains  [][]*watched // services whose routes witness for each other

	incidents map[string]bool          // by provider: one is open
	requests  map[requestKey]time.Time // when a request for confirmation was last admitted
}

// RouteName names a route and its service, which must be in the roster.
type RouteName struct{ Route, Service string }

// watched is a service for which the region has routes.
type watched struct {
	Service
	index       int     // in the roster
	confirming  []*lane // the routes that confirm a suspicion of it
	isUnsettled bool    // in the newest Votes
}

// NewRegion returns the region of that name, without evidence. Its routes call no mail overdue, and do
// not vote up, until a scan of their mailbox has succeeded.
func NewRegion(now time.Time, ro *roster.Roster, name string, routes []RouteName) *Region {
	t := ro.Timing.WithDefaults()
	g := &Region{
		roster:    ro,
		name:      name,
		timing:    t,
		started:   now,
		local:     NewLocal(t),
		services:  make([]*watched, len(ro.Services)),
		incidents: map[string]bool{},
		requests:  map[requestKey]time.Time{},
	}

	for _, r := range routes {
		g.addLane(now, r)
	}
	g.poolRoutes()
	g.groupServices()
	g.formRotas()
	assignReserves(g.lanes)
	g.planSchedules(now)
	return g
}

func (g *Region) addLane(now time.Time, name RouteName) {
	index := g.roster.ServiceIndex(name.Service)
	if g.services[index] == nil {
		g.services[index] = &watched{Service: Service{Service: g.roster.Services[index], Facts: &Facts{}}, index: index}
	}
	s := g.services[index]

	t := g.timing
	pace := s.Paces[name.Route]
	t.Interval = cmp.Or(pace.Interval, t.Interval)

	memory := now.Add(-max(2*t.Deadline, 10*t.Interval))
	r := NewRoute(name.Route, t, len(g.roster.VotingRegions(s.Name)), memory)
	r.warmup = 2 * g.timing.Interval
	r.takesTurns = pace.Turns
	r.MarkUnscanned(now)
	s.Routes = append(s.Routes, r)

	l := &lane{Route: r, number: len(g.lanes), service: s, pace: pace, replayed: memory, isNew: true}
	g.lanes = append(g.lanes, l)
}

// poolRoutes joins the routes that add up their evidence. Mail that arrives on one of them shows that
// their queue moves, which holds for a domain only within a direction.
func (g *Region) poolRoutes() {
	pools := map[string][]*Route{}
	for _, l := range g.lanes {
		key := "provider " + l.service.Provider
		if way, _ := l.service.Path.Route(l.name); way.Witness {
			key = "witness " + l.name
		} else if l.service.Path != nil {
			key = "service " + l.service.Name
		}
		pools[key] = append(pools[key], l.Route)
	}

	for _, pool := range pools {
		Pool(pool)
	}
}

// groupServices sorts the services into domains. A service without a path is a domain of its own.
func (g *Region) groupServices() {
	for _, s := range g.services {
		if s == nil {
			continue
		}
		s.confirming = g.selectConfirming(s)

		i := slices.IndexFunc(g.domains, func(domain []*watched) bool { return domain[0].sharesDomain(s) })
		if i < 0 {
			i = len(g.domains)
			g.domains = append(g.domains, nil)
		}
		g.domains[i] = append(g.domains[i], s)
	}
}

func (s *watched) sharesDomain(other *watched) bool {
	return s.Path != nil && other.Path != nil && s.Path.Domain == other.Path.Domain
}

// selectLanes returns the routes for which keep is true.
func (g *Region) selectLanes(keep func(*lane) bool) (lanes []*lane) {
	for _, l := range g.lanes {
		if keep(l) {
			lanes = append(lanes, l)
		}
	}
	return lanes
}

// Route returns a route's evidence, to read it and to save or restore what it has learned.
func (g *Region) Route(route int) *Route { return g.lanes[route].Route }

// Facts returns what the region knows of a service's path, or nil if it has no route for it.
func (g *Region) Facts(service int) *Facts {
	if g.services[service] == nil {
		return nil
	}
	return g.services[service].Facts
}

// Local returns the checks of the region's own health. Controls go to RecordControls instead.
func (g *Region) Local() *Local { return g.local }

// ReplaySince returns from when on Replay wants a route's canaries.
func (g *Region) ReplaySince(route int) time.Time {
	l := g.lanes[route]
	if dayAgo := g.started.Add(-roster.Day); l.reserve != nil && dayAgo.Before(l.epoch) {
		return dayAgo
	}
	return l.epoch
}

// Replay takes a canary from before the start, so that a restart changes neither the region's opinion
// nor what is left of its reserve. Those with an outcome must come in sending order, and before any event.
func (g *Region) Replay(route int, o Observation) {
	l := g.lanes[route]
	if l.reserve != nil && o.Confirm {
		l.reserve.spend(o.Sent)
	}
	if o.Sent.After(l.lastSent) && o.Sent.Before(g.started) {
		l.lastSent = o.Sent
	}
	if l.takesTurns {
		l.replayTurn(o)
	}
	if o.Outcome.Open() || !o.Sent.After(l.epoch) {
		return
	}

	if at := o.Sent.Add(o.Latency); at.After(l.replayed) && at.Before(g.started) {
		l.replayed = at
	}
	o.Confirm = true // so that the route does not learn from it a second time
	l.Route.RecordOutcome(l.replayed, o)
	if l.takesTurns { // it may have recovered with its rota
		l.clearTrouble()
	}
}

// RecordLogin takes the result of a submission. One that ended before the login changes nothing.
func (g *Region) RecordLogin(route int, err *probes.Error) {
	l := g.lanes[route]
	isRefused := err != nil && err.Outcome == probes.AuthFailed
	hasTried := isRefused || err == nil || err.Stage > probes.StageAuth
	if hasTried && l.isLoginRefused != isRefused {
		l.isLoginRefused = isRefused
		l.wakeNow()
	}
}

// RecordAccepted is Route.RecordAccepted.
func (g *Region) RecordAccepted(now time.Time, route int, id probes.ID, sent time.Time) {
	l := g.lanes[route]
	l.Route.RecordAccepted(now, id, sent)
	l.wakeBy(sent.Add(l.baseline.timing.Negligible()))
}

// RecordOutcome is Route.RecordOutcome.
func (g *Region) RecordOutcome(now time.Time, route int, o Observation) {
	l := g.lanes[route]
	l.Route.RecordOutcome(now, o)
	if !o.Outcome.Open() {
		l.unanswered = 0
	}
	if l.takesTurns {
		l.recordTurn(now, o)
	}
	l.wakeNow()
}

// RecordScan records a scan of a route's mailbox. It failed with err, or it was complete except for mail
// sent before unread.
func (g *Region) RecordScan(now time.Time, route int, unread time.Time, err *probes.Error) {
	l := g.lanes[route]
	if err != nil || l.scanFailing != never || l.vote.Opinion != vote.Up {
		l.wakeNow()
	}

	l.Route.RecordScan(now, err)
	if err == nil {
		l.SetUnreadBefore(unread)
	}
}

// RecordControls records a round of controls. While most of them fail, the routes' failures are excused.
func (g *Region) RecordControls(now time.Time, passed, total int) {
	isLocalFault := g.local.RecordControls(now, passed, total)
	for _, l := range g.lanes {
		if isLocalFault {
			l.ExcuseFailures(now)
		}
		if isLocalFault || l.vote.Opinion != vote.Up {
			l.wakeNow()
		}
	}
}

// SetIncident records whether a provider has an open incident.
func (g *Region) SetIncident(provider string, isOpen bool) {
	if g.incidents[provider] == isOpen {
		return
	}
	g.incidents[provider] = isOpen
	for _, l := range g.lanes {
		l.wakeNow()
	}
}

// Votes returns the region's votes, domain by domain, on each service for which it has routes.
func (g *Region) Votes(now time.Time) (all []Answers) {
	for _, domain := range g.domains {
		services := make([]Service, len(domain))
		for i, s := range domain {
			services[i] = s.Service
		}

		for i, a := range g.local.DomainVotes(now, services) {
			a.Service = domain[i].index
			domain[i].setUnsettled(a.Delivery.Opinion == vote.Unsettled)
			all = append(all, a)
		}
	}
	return all
}

func (s *watched) setUnsettled(isUnsettled bool) {
	if s.isUnsettled == isUnsettled {
		return
	}
	s.isUnsettled = isUnsettled
	for _, l := range s.confirming {
		l.wakeNow()
	}
}

// IsAlert reports whether an incident is open or a route is suspicious. The region then reports often.
func (g *Region) IsAlert(now time.Time) bool {
	for _, isOpen := range g.incidents {
		if isOpen {
			return true
		}
	}
	return slices.ContainsFunc(g.lanes, func(l *lane) bool { return l.IsSuspicious(now) })
}
