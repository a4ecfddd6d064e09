package notify

import "slices"

// Route sends matching events to a destination.
type Route struct {
	To Destination

	// StandIn gets an alert if To refuses it permanently or has not accepted it within a
	// minute. It is optional.
	StandIn Destination

	Only     *Selection // nil matches all events
	Audience *Audience  // nil: the operator, who hears of all domains
}

// Selection names the services whose events a route gets. The zero value selects nothing.
type Selection struct {
	Alerts  []string // outages, and a blind monitor
	Tickets []string // all else

	// Monitor selects the tickets about the monitor itself. Without it, only the operator's routes get those, by Tickets.
	Monitor bool

	AlertsAreTickets bool // Tickets also selects outages and a blind monitor, which then arrive as warnings
}

func (r Route) leadsTo(destination string) bool {
	return r.To.Name() == destination || r.StandIn != nil && r.StandIn.Name() == destination
}

func (r Route) isMatch(e Event) bool {
	if e.Only != "" {
		return r.To.Name() == e.Only
	}
	return r.getsAlert(e) || r.getsTicket(e)
}

func (r Route) getsAlert(e Event) bool {
	if r.Only == nil {
		return true
	}
	return e.isAlert() && slices.ContainsFunc(r.Only.Alerts, e.isAbout)
}

func (r Route) getsTicket(e Event) bool {
	switch {
	case r.Only == nil, r.To.Name() == e.Except:
		return false
	case e.IsForOperator && (r.Only.Monitor || r.Audience != nil):
		return r.Only.Monitor
	case r.Only.AlertsAreTickets && slices.ContainsFunc(r.Only.Tickets, e.isAbout):
		return true
	case e.isAlert():
		return slices.ContainsFunc(e.Degraded, func(service string) bool { return slices.Contains(r.Only.Tickets, service) })
	}
	return slices.ContainsFunc(r.Only.Tickets, e.isAbout)
}

// limitSeverity returns the event as a destination gets it. If that has the alert only as a ticket,
// no version is above a warning, although another team is alerted with it.
func limitSeverity(routes []Route, to Destination, e Event) Event {
	hasTicket := slices.ContainsFunc(routes, func(r Route) bool {
		return r.To.Name() == to.Name() && slices.ContainsFunc(e.Versions(), r.getsTicket)
	})
	if !hasTicket {
		return e
	}

	versions := e.Versions()
	for i, v := range versions {
		sendsAlert := func(r Route) bool { return r.leadsTo(to.Name()) && r.getsAlert(v) }
		if v.Severity.IsAbove(Warning) && !slices.ContainsFunc(routes, sendsAlert) {
			versions[i].Severity = Warning
		}
	}

	last := len(versions) - 1
	e = versions[last]
	e.Earlier = versions[:last]
	return e
}

// isAbout reports whether the event concerns a service. A silence that names none concerns all.
func (e Event) isAbout(service string) bool {
	isAboutAll := e.Class == Silence && len(e.Services) == 0
	return isAboutAll || slices.Contains(e.Services, service)
}

// MatchingRoutes returns the routes that match any version of the event's alert.
func MatchingRoutes(routes []Route, e Event) (out []Route) {
	versions := e.Versions()
	for _, r := range routes {
		if slices.ContainsFunc(versions, r.isMatch) {
			out = append(out, r)
		}
	}
	return out
}

// ChangeDestinations returns the operator's destinations that record changes, each once.
func ChangeDestinations(routes []Route) (out []Changer) {
	audiences := WidestAudiences(routes)
	for _, d := range ListDestinations(routes) {
		if c, ok := d.(Changer); ok && audiences[d.Name()] == nil {
			out = append(out, c)
		}
	}
	return out
}

// ListDestinations returns each destination and stand-in of the routes once.
func ListDestinations(routes []Route) (out []Destination) {
	for _, r := range routes {
		for _, d := range []Destination{r.To, r.StandIn} {
			if d != nil && !hasDestination(out, d.Name()) {
				out = append(out, d)
			}
		}
	}
	return out
}

func hasDestination(list []Destination, name string) bool {
	return slices.ContainsFunc(list, func(d Destination) bool { return d.Name() == name })
}
