// Package view answers what an incident means for one domain: to the public, to the operator and in a report. Each
// answer first adds the domain's services for which the incident is inferred, and then drops all other domains.
package view

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// Reader stands for those who read about one domain, or about all. A single route counts as a domain.
type Reader struct {
	Domain string               // "": all that are still monitored
	Status api.Status           // with only their services
	Days   map[string][]api.Day // by service; may be nil
}

func (r Reader) has(service string) bool {
	return slices.ContainsFunc(r.Status.Services, func(s api.Service) bool { return s.Name == service })
}

// SelectRemarks returns the remarks that cover one of the reader's services, without the other services. It leaves out
// those that are withheld.
func (r Reader) SelectRemarks(all []api.Remark) (own []api.Remark) {
	isOwn := map[string]bool{}
	for _, s := range r.Status.Services {
		isOwn[s.Name] = true
	}

	for _, remark := range all {
		isForAll := len(remark.Services) == 0
		remark.Services = filter(remark.Services, func(service string) bool { return isOwn[service] })
		if !remark.IsWithheld && (isForAll || len(remark.Services) > 0) {
			own = append(own, remark)
		}
	}
	return own
}

// FindFirstDomain returns a domain that an incident is known to have affected when an update was written at a time, or
// "". That is its only domain, or the one whose outage opened it. The onset of any other tells nothing, since it is
// dated back to the first failure.
func FindFirstDomain(in api.Incident, at time.Time) string {
	domainOf := func(service string) string {
		domain, _ := in.DomainOfService(service)
		return domain
	}
	if confirmed, affected := in.AffectedDomains(); affected == 1 {
		return confirmed[0]
	}
	if len(in.Suspicions) == 0 || in.TroubleStart().After(at) {
		return ""
	}

	first := in.Suspicions[0] // they are in the order in which the monitor noticed them
	isRival := func(s api.Suspicion) bool {
		return s.From.Before(first.From) && domainOf(s.Service) != domainOf(first.Service)
	}
	if first.From.After(at) || slices.ContainsFunc(in.Suspicions, isRival) {
		return ""
	}
	return domainOf(first.Service)
}

// Public is all that the public pages learn of the incidents.
type Public struct {
	Incidents   []api.Incident         // at most maxPublicIncidents, with only what a quorum saw
	Updates     []api.Remark           // that people have written for the reader
	FalseAlarms map[string][]api.Range // by service
	Untested    []string               // the IDs of those Incidents that began before some of their mail was first tested
}

const maxPublicIncidents = 20

// ForPublic returns the reader's part of the first public incidents. An incident is public once it has lasted long
// enough for an alert, or a person has written an update. A false alarm is not, nor a block of our own account.
func (r Reader) ForPublic(all []api.Incident, updates []api.Remark) Public {
	p := Public{Updates: r.SelectRemarks(updates), FalseAlarms: map[string][]api.Range{}}
	for _, in := range all {
		hasAlerted := in.Alerts > 0 || slices.ContainsFunc(in.Timeline, func(e api.Event) bool { return e.Revision != "" })
		hasUpdate := slices.ContainsFunc(p.Updates, func(u api.Remark) bool { return u.Incident == in.ID })

		switch {
		case in.IsFalseAlarm(), in.WasMistaken:
			for _, service := range filter(in.AllServices(), r.has) {
				p.FalseAlarms[service] = append(p.FalseAlarms[service], api.Range{From: in.Onset, To: in.Closed})
			}
		case in.IsDelivery() && (hasAlerted || hasUpdate) && len(p.Incidents) < maxPublicIncidents:
			in, untested := in.Confirmed(), r.listUntested(in)
			reader := r
			if r.Domain != "" && !hasUpdate {
				reader = r.withoutBystanders(in, untested)
			}

			own, ok := reader.forPage(in, r.Domain == "")
			if !ok {
				continue
			}
			if in.IsWidespread() {
				own.Timeline = withOwnRecovery(own)
				own = r.withoutUnprovenRecovery(own)
			}
			if r.Domain != "" && slices.ContainsFunc(untested, reader.has) {
				p.Untested = append(p.Untested, in.ID)
			}
			p.Incidents = append(p.Incidents, r.Status.WithRecovery(own))
		}
	}
	return p
}

// listUntested returns the reader's services that share none of an incident's downtime, because their tests had not
// begun. Their bars and reports do not have it.
func (r Reader) listUntested(in api.Incident) (services []string) {
	for _, s := range r.Status.Services {
		inference := in.Inferred[s.Name]
		isShared := func(span api.Span) bool {
			_, ok := inference.Shares(span)
			return ok && span.State != api.Unknown
		}
		isLate := inference.IsUntested || !inference.Since.IsZero()
		if isLate && !slices.Contains(in.Services, s.Name) && !slices.ContainsFunc(in.SpansOf(inference.From), isShared) {
			services = append(services, s.Name)
		}
	}
	return services
}

// withoutBystanders returns the reader without its untested services, once the incident has closed and left them no
// mail to wait for.
func (r Reader) withoutBystanders(in api.Incident, untested []string) Reader {
	if in.Closed.IsZero() || untested == nil {
		return r
	}

	backlogs := in.BacklogsOf(untested)
	r.Status.Services = filter(r.Status.Services, func(s api.Service) bool {
		return !slices.Contains(untested, s.Name) || !backlogs[s.Name].IsOver()
	})
	return r
}

// WithRecoveries returns services as their part of some incidents has them. An inferred service leaves the monitor's
// open incident as soon as its mail works. Its users were told of the trouble, and their mail may still be waiting, so
// it is recovering until the close, as one is whose own test messages have failed.
func WithRecoveries(services []api.Service, incidents []api.Incident) []api.Service {
	services = slices.Clone(services)
	for _, in := range incidents {
		if !in.IsDelivery() || !in.Closed.IsZero() {
			continue
		}
		for i, s := range services {
			if s.State == api.Up && s.Incident == "" && in.Affects(s.Name) && in.LeftAt(s.Name).IsZero() {
				services[i].State, services[i].Incident = api.Recovering, in.ID
			}
		}
	}
	return services
}

// ForOperator returns the reader's part of an incident, or false if it has none. The monitor's own team also sees when
// it was alerted and who answered, and all of an incident that no other domain shares.
func (r Reader) ForOperator(in api.Incident) (own api.Incident, ok bool) {
	own, ok = r.forPage(in, true)
	own.Alerted = in.Alerted
	own.Acknowledged, own.AcknowledgedBy = in.Acknowledged, in.AcknowledgedBy
	return own, ok
}

// forPage is the reader's part with the stored counts. With keepsWhole, it narrows only an incident that others share.
func (r Reader) forPage(in api.Incident, keepsWhole bool) (_ api.Incident, ok bool) {
	in = r.withInferred(in)
	switch own := filter(in.Services, r.has); {
	case len(own) == 0:
		return api.Incident{}, false
	case len(own) < len(in.Services):
		return r.narrow(in).WithMeasuredTimes(), true
	case keepsWhole:
		return in, true
	}
	return r.narrow(in), true
}

// Counter counts an incident's test messages, as report.Counter does. It may block on the history.
type Counter interface {
	CountMail(in api.Incident, now time.Time, uncounted []string) (api.Tally, error)
	FindFirstFailure(in api.Incident) (time.Time, error)
}

// ForReport returns some domains' part of an incident whose mail has been counted, with their own start, end and
// tally. ro is the roster of the incident's time. The error is that of c, or wraps api.ErrNotFound.
func ForReport(in api.Incident, domains []string, ro *roster.Roster, c Counter, now time.Time) (api.Incident, error) {
	r := newReportReader(in, domains, ro)
	if len(r.Status.Services) == 0 {
		const reason = "the incident has no test messages of %q; the SLA report has the downtime of every domain"
		return api.Incident{}, fmt.Errorf("%w: "+reason, api.ErrNotFound, strings.Join(domains, ", "))
	}

	in = r.withInferred(in)
	own := r.narrow(in)
	if len(own.Services) < len(in.Services) {
		firstFailure, err := c.FindFirstFailure(own)
		if err != nil {
			return api.Incident{}, err
		}
		adoptOwnCourse(&own, firstFailure)
	}

	tally, err := c.CountMail(own, now, own.Uncounted)
	tally.Waits = own.Waits
	if len(in.Inferred) > 0 { // its own few test messages do not show the backlog
		tally.Backlogs = own.Backlogs
	}
	own.Tally = tally

	own = own.WithDepartures(own.Departures).WithMeasuredTimes()
	own.Timeline = listBareEvents(own)
	return own, err
}

// newReportReader has the domains' services that an incident has counted. One without spans of its own is hit while the
// one tested for it is.
func newReportReader(in api.Incident, domains []string, ro *roster.Roster) (r Reader) {
	for _, name := range in.CountedServices() {
		domain, _ := in.DomainOfService(name)
		if slices.ContainsFunc(domains, func(d string) bool { return strings.EqualFold(d, domain) }) {
			then, _ := ro.Service(name)
			s := api.Service{Name: name, Path: then.Path}
			isHit := slices.ContainsFunc(in.Impacts, func(i api.Impact) bool { return i.Service == in.MeasuredFor(name) })
			if isHit || slices.ContainsFunc(in.Inferred[name].Spans, func(s api.Span) bool { return s.To.IsZero() }) {
				s.Incident = in.ID
			}
			r.Status.Services = append(r.Status.Services, s)
		}
	}
	return r
}

// isInferred reports whether an incident is taken to affect a service that it does not name. The service's state or
// the incident's tally tells of that. For an outage, so do the service's days.
func (r Reader) isInferred(in api.Incident, s api.Service) bool {
	isOfDay := slices.ContainsFunc(r.Days[s.Name], func(d api.Day) bool { return d.Incident == in.ID })
	return !slices.Contains(in.Services, s.Name) && (s.IsAffectedBy(in) || isOfDay && len(in.Suspicions) > 0)
}

// withInferred makes the reader's inferred services the incident's own.
func (r Reader) withInferred(in api.Incident) api.Incident {
	out := in
	out.Services, out.Impacts = slices.Clip(in.Services), slices.Clip(in.Impacts)
	out.Suspicions, out.Spans = slices.Clip(in.Suspicions), slices.Clip(in.Spans)
	out.DomainNames = maps.Collect(maps.All(in.DomainNames))

	for _, s := range r.Status.Services {
		if r.isInferred(in, s) {
			addInferred(&out, in, s)
		}
	}
	return out
}

// addInferred adds a service to out, with the level and the suspects of the same mail of a tested domain. It gets that
// domain's downtime too, unless its own differs.
func addInferred(out *api.Incident, in api.Incident, s api.Service) {
	tested := cmp.Or(in.Inferred[s.Name].From, findLike(in, s.Direction()))
	isOnPath := func(p roster.Provider) bool { return maySuspect(in, s, p) }

	out.Services = append(out.Services, s.Name)
	if shown, _ := api.SplitServiceName(s.Name); s.Path != nil && shown != s.Path.Domain {
		out.DomainNames[s.Name] = s.Path.Domain
	}

	if s.Incident == in.ID {
		impact := api.Impact{Level: in.Level}
		if i := slices.IndexFunc(in.Impacts, func(i api.Impact) bool { return i.Service == tested }); i >= 0 {
			impact = in.Impacts[i]
		}
		impact.Service, impact.Routes = s.Name, nil
		impact.Suspects = filter(impact.Suspects, isOnPath)
		out.Impacts = append(out.Impacts, impact)
	}
	for _, suspicion := range in.SuspicionsOf(tested) {
		suspicion.Service = s.Name
		suspicion.Suspects = filter(suspicion.Suspects, isOnPath)
		out.Suspicions = append(out.Suspicions, suspicion)
	}

	if len(in.SpansOf(s.Name)) > 0 {
		tested = s.Name
	}
	for _, span := range in.SpansOf(tested) {
		span, isShared := in.Inferred[s.Name].Shares(span)
		span.Service, span.IsInferred = s.Name, span.IsInferred || tested != s.Name
		if span, ok := span.Until(in.LeftAt(s.Name)); ok && isShared {
			out.Spans = append(out.Spans, span)
		}
	}
}

// findLike returns the first of an incident's services with that direction, or "". It prefers one that has stayed
// until the end.
func findLike(in api.Incident, direction roster.Direction) (like string) {
	for _, service := range in.Services {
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
