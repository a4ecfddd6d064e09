package web

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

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
}

func (a audience) titleOf(service string) string { return cmp.Or(a.about[service].Title, service) }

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
	return a.domain == "" || slices.ContainsFunc(a.status.Services, func(s api.Service) bool { return s.Name == service })
}

// selectIncidents returns the newest public incidents, reduced to the audience's services. An incident is
// public once it has lasted long enough for an alert, or a person has written an update. A false alarm is not.
func (a audience) selectIncidents(all []api.Incident) (public []api.Incident) {
	for _, in := range all {
		if !in.IsDelivery() || in.IsFalseAlarm() || len(public) == maxPublicIncidents {
			continue
		}
		in = a.withInferred(in)
		if !slices.ContainsFunc(in.Services, a.has) {
			continue
		}

		in = a.status.WithRecovery(a.reduce(in))
		hasAlerted := in.Pages > 0 || slices.ContainsFunc(in.Timeline, func(e api.Event) bool { return e.Revision != "" })
		if hasAlerted || len(a.writtenUpdates(in)) > 0 {
			public = append(public, in)
		}
	}
	return public
}

// withInferred adds the services that an outage is taken to affect, although it was not their turn to be tried.
// They get the downtime of the same mail of a domain that was. After the close, only their days tell of it.
func (a audience) withInferred(in api.Incident) api.Incident {
	if len(in.Suspicions) == 0 {
		return in
	}

	tried := in.Services
	for _, s := range a.status.Services {
		isOfDay := slices.ContainsFunc(a.days[s.Name], func(d api.Day) bool { return d.Incident == in.ID })
		isAffected := s.Incident == in.ID || isOfDay
		if !isAffected || slices.Contains(in.Services, s.Name) {
			continue
		}

		in.Services = append(slices.Clip(in.Services), s.Name)
		if s.Incident == in.ID {
			in.Scope = append(slices.Clip(in.Scope), api.Scope{Service: s.Name, Level: api.LevelOutage})
		}
		for _, span := range in.SpansOf(findLike(in, tried, s.Direction())) {
			span.Service, span.IsInferred = s.Name, true
			in.Spans = append(slices.Clip(in.Spans), span)
		}
	}
	return in
}

// findLike returns the first of an incident's services with that direction, or "".
func findLike(in api.Incident, services []string, direction roster.Direction) string {
	for _, service := range services {
		if _, d := in.DomainOfService(service); d == direction {
			return service
		}
	}
	return ""
}

// reduce returns an incident as if it had affected only the audience's services.
func (a audience) reduce(in api.Incident) api.Incident {
	services := a.keepOwn(in.Services)
	if len(services) == len(in.Services) {
		return in
	}

	in.Services = services
	in.Scope = slices.DeleteFunc(slices.Clone(in.Scope), func(s api.Scope) bool { return !a.has(s.Service) })
	in.Suspicions = slices.DeleteFunc(slices.Clone(in.Suspicions), func(d api.Suspicion) bool { return !a.has(d.Service) })

	in.Spans = slices.DeleteFunc(slices.Clone(in.Spans), func(s api.Span) bool { return !a.has(s.Service) })

	in.Timeline = slices.Clone(in.Timeline)
	for i, e := range in.Timeline {
		if e.What == api.EventRaised || e.What == api.EventLowered { // perhaps of another domain
			in.Timeline[i].What = api.EventScope
		}
	}

	if !slices.ContainsFunc(in.Scope, func(s api.Scope) bool { return s.Level == api.LevelOutage }) {
		in.Level = api.LevelDegraded
	}
	if in.State == api.IncidentOpen && len(in.Scope) == 0 {
		in.State = api.IncidentRecovering
	}

	in.Mail = api.Mail{}
	for _, s := range services {
		in.Mail = in.Mail.Plus(in.MailByService[s])
	}
	return in.WithMeasuredTimes()
}

// isolate is reduce for administrators, who see all fields. Of an incident that other domains share, it keeps only
// those fields that cannot name one.
func (a audience) isolate(all api.Incident) api.Incident {
	in := a.reduce(all)
	if len(in.Services) == len(all.Services) {
		return all
	}

	isOffPath := func(p roster.Party) bool {
		return !slices.ContainsFunc(a.status.Services, func(s api.Service) bool {
			return s.Path.MaySuspect(p)
		})
	}
	own := api.Incident{
		ID:             in.ID,
		Subject:        in.Subject,
		Epoch:          in.Epoch,
		State:          in.State,
		Level:          all.Level,
		Services:       in.Services,
		DomainNames:    maps.Clone(in.DomainNames),
		Scope:          in.Scope,
		Unaffected:     in.Unaffected,
		Suspicions:     in.Suspicions,
		Provider:       in.Provider,
		Suspects:       slices.DeleteFunc(slices.Clone(in.Suspects), isOffPath),
		Onset:          in.Onset,
		Opened:         in.Opened,
		Paged:          in.Paged,
		Answered:       in.Answered,
		AnsweredBy:     in.AnsweredBy,
		Acknowledged:   in.Acknowledged,
		Recovering:     in.Recovering,
		Closed:         in.Closed,
		FalseAlarm:     in.BareFalseAlarm(),
		Intermittent:   in.Intermittent,
		OnlyUnreadable: in.OnlyUnreadable,
		Tally:          api.Tally{Spans: in.Spans, Mail: in.Mail, MailUntil: in.MailUntil, Uncounted: in.Uncounted, Final: in.Final},
	}
	maps.DeleteFunc(own.DomainNames, func(service, _ string) bool { return !slices.Contains(own.Services, service) })
	if in.IsDelivery() {
		own.Level = in.Level
	}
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
