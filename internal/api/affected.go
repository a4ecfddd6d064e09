package api

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
)

// SplitServiceName returns the domain and the direction that a service's name shows: "example.com-inbound". Any other
// name is returned as it is, with no direction.
func SplitServiceName(service string) (domain string, direction roster.Direction) {
	for _, d := range []roster.Direction{roster.Inbound, roster.Outbound, roster.Internal} {
		if domain, ok := strings.CutSuffix(service, "-"+string(d)); ok {
			return domain, d
		}
	}
	return service, ""
}

// DomainOfService returns the domain and the direction of one of the incident's services. For a single route, it
// returns its name and no direction.
func (in Incident) DomainOfService(service string) (domain string, direction roster.Direction) {
	domain, direction = SplitServiceName(service)
	switch known := cmp.Or(in.DomainNames[service], in.Inferred[service].Domain); known {
	case "":
		return domain, direction
	case service:
		return service, ""
	default:
		return known, direction
	}
}

// AffectedDomains returns, sorted, the domains in which test messages have shown the incident, and how many it affects.
// That number is higher if it was inferred for domains that were waiting for their turn. A single route counts as a
// domain.
//
// It takes several domains to infer anything, so a copy of the incident with only one domain's services affects only
// that.
func (in Incident) AffectedDomains() (confirmed []string, affected int) {
	switch confirmed = in.domainsOf(in.Services); {
	case len(confirmed) < 2:
		return confirmed, len(confirmed)
	case in.HasSpared: // DomainCount may be from before that was known
		return confirmed, len(in.domainsOf(in.AllServices()))
	}
	return confirmed, max(len(confirmed), in.DomainCount)
}

func (in Incident) domainsOf(services []string) (domains []string) {
	for _, service := range services {
		domain, _ := in.DomainOfService(service)
		domains = append(domains, domain)
	}
	slices.Sort(domains)
	return slices.Compact(domains)
}

// IsWidespread reports whether the incident affects as many domains as make the trouble of a group.
func (in Incident) IsWidespread() bool {
	_, affected := in.AffectedDomains()
	return affected >= verdict.MaxTried
}

// Inference describes a service for which an incident is inferred.
type Inference struct {
	From   string `json:"from"`             // one of the incident's Services, with the same providers and direction
	Domain string `json:"domain,omitempty"` // only if the service's name does not show it
	Spans  []Span `json:"spans,omitempty"`  // its own, only if its downtime differs from that of From

	// Since is set if its mail was measured only from then on, and so shares no earlier downtime of From. IsUntested is
	// set if none of the incident's time was measured yet.
	Since      time.Time `json:"since,omitzero"`
	IsUntested bool      `json:"untested,omitempty"`
}

// Shares returns the part of a span of From that holds for the inferred service too, or false if there is none.
func (i Inference) Shares(s Span) (Span, bool) {
	switch {
	case i.IsUntested, !s.To.IsZero() && !s.To.After(i.Since):
		return s, false
	case s.From.Before(i.Since):
		s.Minutes = max(0, s.Minutes-int(Span{From: s.From, To: i.Since}.Length()/time.Minute))
		s.From, s.Down, s.LastGood = i.Since, min(s.Down, s.Minutes), time.Time{}
	}
	return s, true
}

// Affects reports whether a service is among the incident's Services, or among those for which it is Inferred.
func (in Incident) Affects(service string) bool {
	_, isInferred := in.Inferred[service]
	return isInferred || slices.Contains(in.Services, service)
}

// AllServices returns the incident's Services, and then, sorted, those for which it is Inferred.
func (in Incident) AllServices() []string {
	return slices.Concat(in.Services, in.listInferred())
}

// CountedServices is AllServices without the inferred services that have had no test message.
func (in Incident) CountedServices() []string {
	return slices.Concat(in.Services, filter(in.listInferred(), func(service string) bool {
		_, hasMail := in.MailByService[service]
		return hasMail
	}))
}

// listInferred leaves out the services that have joined Services since the last count.
func (in Incident) listInferred() []string {
	others := maps.Clone(in.Inferred)
	for _, service := range in.Services {
		delete(others, service)
	}
	return slices.Sorted(maps.Keys(others))
}

// TestedFor returns the service from which the incident is inferred for another. For any other, it returns that itself.
func (in Incident) TestedFor(service string) string {
	if slices.Contains(in.Services, service) { // it may have been tested since the last count
		return service
	}
	return cmp.Or(in.Inferred[service].From, service)
}

// MeasuredFor returns the service whose spans hold for another: that itself, or else the one that was tested for it.
func (in Incident) MeasuredFor(service string) string {
	if in.Inferred[service].Spans == nil || in.IsFalseAlarm() {
		return in.TestedFor(service)
	}
	return service
}

// IsShownBy reports whether a service's own test messages show the incident. Services has only the first few that did.
// While some mail gets through, a message that is still awaited may just be under way.
func (in Incident) IsShownBy(service string) bool {
	m := in.MailByService[service]
	hasFailed := m.Failed+m.Delayed+m.Missing+m.Lost > 0 || m.Awaited > 0 && in.Level == LevelOutage
	return hasFailed || slices.Contains(in.Services, service)
}

// ShownDomains returns, sorted, the domains whose own test messages show the incident.
func (in Incident) ShownDomains() []string {
	return in.domainsOf(filter(in.CountedServices(), in.IsShownBy))
}

// filter returns a new list of the items that isWanted accepts.
func filter[T any](list []T, isWanted func(T) bool) (kept []T) {
	for _, item := range list {
		if isWanted(item) {
			kept = append(kept, item)
		}
	}
	return kept
}
