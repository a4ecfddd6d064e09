package web

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// audience selects what the readers of one view may learn: those of one domain, or of all.
type audience struct {
	status  api.Status // with only their services
	about   map[string]ServiceInfo
	domain  string // "": all
	updates []api.Remark
	days    map[string][]api.Day // by service; may be nil

	pastDomains []string // with knownSince, as from Source.PastDomains
	knownSince  time.Time
}

// titleOfDomain returns a domain's or a single route's title, or else its name.
func (a audience) titleOfDomain(d api.Domain) string {
	info := a.about[d.Services[0].Name]
	if d.Services[0].Path == nil {
		return cmp.Or(info.Title, d.Name)
	}
	return cmp.Or(info.Domain, d.Name)
}

// keepOwn returns those of the services that are the audience's.
func (a audience) keepOwn(services []string) []string {
	return slices.DeleteFunc(slices.Clone(services), func(s string) bool { return !a.has(s) })
}

func (a audience) has(service string) bool {
	return slices.ContainsFunc(a.status.Services, func(s api.Service) bool { return s.Name == service })
}

// selectIncidents returns the newest public incidents, reduced to what a quorum saw, and to the audience's services. An
// incident is public once it has lasted long enough for an alert, or a person has written an update. A false alarm is
// not.
func (a audience) selectIncidents(all []api.Incident) (public []api.Incident) {
	for _, in := range all {
		if !in.IsDelivery() || in.IsFalseAlarm() || len(public) == maxPublicIncidents {
			continue
		}
		in = a.withInferred(in.Confirmed())
		if !slices.ContainsFunc(in.Services, a.has) {
			continue
		}

		hasAlerted := in.Alerts > 0 || slices.ContainsFunc(in.Timeline, func(e api.Event) bool { return e.Revision != "" })
		in = a.status.WithRecovery(a.reduce(in))
		if hasAlerted || len(a.writtenUpdates(in)) > 0 {
			public = append(public, in)
		}
	}
	return public
}

// withInferred adds the services that an outage is taken to affect, although it was not their turn to be tried.
// They get the downtime of the same mail of a domain that was. After the close, the tally or their days tell
// of it.
func (a audience) withInferred(in api.Incident) api.Incident {
	if len(in.Suspicions) == 0 {
		return in
	}

	tried := in.Services
	for _, s := range a.status.Services {
		isOfDay := slices.ContainsFunc(a.days[s.Name], func(d api.Day) bool { return d.Incident == in.ID })
		isAffected := s.Incident == in.ID || isOfDay || in.Affects(s.Name)
		if !isAffected || slices.Contains(in.Services, s.Name) {
			continue
		}

		in.Services = append(slices.Clip(in.Services), s.Name)
		if s.Incident == in.ID {
			in.Impacts = append(slices.Clip(in.Impacts), api.Impact{Service: s.Name, Level: api.LevelOutage})
		}
		for _, span := range in.SpansOf(cmp.Or(in.Inferred[s.Name].From, findLike(in, tried, s.Direction()))) {
			span.Service, span.IsInferred = s.Name, true
			if span, ok := span.Until(in.LeftAt(s.Name)); ok {
				in.Spans = append(slices.Clip(in.Spans), span)
			}
		}
	}
	return in
}

// findLike returns the first of an incident's services with that direction, or "". It prefers one that has stayed
// until the end.
func findLike(in api.Incident, services []string, direction roster.Direction) (like string) {
	for _, service := range services {
		if _, d := in.DomainOfService(service); d != direction {
			continue
		}
		if in.LeftAt(service).IsZero() {
			return service
		}
		like = cmp.Or(like, service)
	}
	return like
}

// reduce returns what the audience may see of an incident that affects one of its services. No audience has a
// service that was removed.
func (a audience) reduce(in api.Incident) api.Incident {
	if a.domain == "" && len(a.keepOwn(in.Services)) == len(in.Services) {
		return in
	}

	paths := map[string]*roster.Path{}
	for _, s := range a.status.Services {
		paths[s.Name] = s.Path
	}

	own := in.ForCustomer(paths)
	if len(own.Services) < len(in.Services) {
		return own.WithMeasuredTimes()
	}
	return own
}

// reduceForAdministrator is reduce for the monitor's own team. They also see when they were alerted and who answered,
// and all of an incident that no other domain shares.
func (a audience) reduceForAdministrator(in api.Incident) api.Incident {
	own := a.reduce(in)
	if len(own.Services) == len(in.Services) {
		return in
	}

	own.Alerted = in.Alerted
	own.Acknowledged = in.Acknowledged
	own.AcknowledgedBy = in.AcknowledgedBy
	return own
}

// incidentID returns the same ID at all coordinators. A domain's view gets a hash, because the provider
// in an incident's ID may bear the name of another domain.
func (a audience) incidentID(in api.Incident) string {
	if a.domain == "" {
		return strings.ReplaceAll(in.ID, "/", "-")
	}
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte(a.domain+" "+in.ID)))
}
