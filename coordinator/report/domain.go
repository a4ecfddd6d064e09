package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// NarrowToDomain returns what a domain's customer may see of an incident whose mail has been counted, with the domain's
// own start, end and tally. A single route counts as a domain. The error is that of Read, or wraps api.ErrNotFound.
func (c Counter) NarrowToDomain(in api.Incident, domain string, now time.Time) (api.Incident, error) {
	paths := map[string]*roster.Path{}
	for _, service := range in.CountedServices() {
		if name, _ := in.DomainOfService(service); strings.EqualFold(name, domain) {
			s, _ := c.Roster.Service(service)
			paths[service] = s.Path
			in = asIfTested(in, s)
		}
	}
	if len(paths) == 0 {
		return api.Incident{},
			fmt.Errorf("%w: the incident has no test messages of %q; the SLA report has the downtime of every domain",
				api.ErrNotFound, domain)
	}

	own := in.ForCustomer(paths)
	if len(own.Services) < len(in.Services) {
		if err := c.adoptOwnCourse(&own); err != nil {
			return api.Incident{}, err
		}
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

// asIfTested makes an inferred service one of the incident's own, with the state and the suspects of the service from
// which it is inferred. It changes nothing for another service.
func asIfTested(in api.Incident, s roster.Service) api.Incident {
	tested := in.TestedFor(s.Name)
	if tested == s.Name || s.Path == nil {
		return in
	}

	in.Services = append(slices.Clip(in.Services), s.Name)
	names := map[string]string{s.Name: s.Path.Domain}
	maps.Copy(names, in.DomainNames)
	in.DomainNames = names

	for _, impact := range filter(in.Impacts, func(i api.Impact) bool { return i.Service == tested }) {
		impact.Service, impact.Routes = s.Name, nil
		impact.Suspects = filter(impact.Suspects, s.Path.MaySuspect)
		in.Impacts = append(slices.Clip(in.Impacts), impact)
	}
	for _, suspicion := range in.SuspicionsOf(tested) {
		suspicion.Service = s.Name
		suspicion.Suspects = filter(suspicion.Suspects, s.Path.MaySuspect)
		in.Suspicions = append(slices.Clip(in.Suspicions), suspicion)
	}
	return in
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

// adoptOwnCourse replaces what an incident has from all domains by what its remaining services show: its start, its
// suspects and its recovery.
func (c Counter) adoptOwnCourse(in *api.Incident) error {
	var failures []time.Time
	err := c.readFates(*in, Watch{}, in.MailUntil, func(_ string, x downtime.Canary, fate api.Fate) {
		if fate != api.FateOnTime && fate != api.FateSetAside && (failures == nil || x.Sent.Before(failures[0])) {
			failures = []time.Time{x.Sent.UTC()}
		}
	})

	var suspects []roster.Provider
	for _, d := range api.LastingSuspicions(in.Suspicions) {
		failures = append(failures, d.From)
		suspects = append(suspects, d.Suspects...)
	}
	if len(failures) > 0 {
		in.Onset = slices.MinFunc(failures, time.Time.Compare)
	}
	if len(suspects) > 0 {
		slices.SortFunc(suspects, roster.Provider.Compare)
		in.Suspects = slices.Compact(suspects)
	}

	in.Intermittent = in.HadPauses()
	if in.Recovering.Before(in.Onset) {
		in.Recovering = time.Time{}
	}
	return err
}

// listBareEvents makes a timeline without texts from an incident's own times.
func listBareEvents(in api.Incident) []api.Event {
	events := []api.Event{
		{At: in.Opened, What: api.EventOpened},
		{At: in.ProviderConfirmed, What: api.ProviderConfirmed},
		{At: in.Recovering, What: api.EventRecovering},
		{At: in.Closed, What: api.EventClosed},
	}
	slices.SortStableFunc(events, func(a, b api.Event) int { return a.At.Compare(b.At) })
	return filter(events, func(e api.Event) bool { return !e.At.IsZero() && !e.At.Before(in.Onset) })
}
