package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/timeline"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// NarrowToDomain returns one domain's part of an incident whose mail has been counted, with its own start, end and
// tally. A single route counts as a domain. The error is that of Read, or wraps api.ErrNotFound.
//
// It copies only the fields that cannot tell of another domain, so a field that is added to api.Incident stays out.
// No free text is among them, because a note or an alert may name anybody.
func (c Counter) NarrowToDomain(in api.Incident, domain string, now time.Time) (api.Incident, error) {
	isOwn := func(service string) bool {
		name, _ := in.DomainOfService(service)
		return strings.EqualFold(name, domain)
	}
	services := filter(in.Services, isOwn)
	if len(services) == 0 {
		return api.Incident{}, fmt.Errorf("%w: the incident has no test messages of %q; the SLA report has the downtime of every domain",
			api.ErrNotFound, domain)
	}

	first, _ := c.Roster.Service(services[0])
	domain, _ = in.DomainOfService(services[0])
	own := api.Incident{
		ID:         in.ID,
		Subject:    in.Subject,
		Epoch:      in.Epoch,
		State:      in.State,
		Level:      in.Level,
		Provider:   in.Provider,
		Services:   services,
		Scope:      filter(in.Scope, func(s api.Scope) bool { return isOwn(s.Service) }),
		Suspicions: filter(in.Suspicions, func(d api.Suspicion) bool { return isOwn(d.Service) }),
		Suspects:   filter(in.Suspects, first.Path.MaySuspect),

		Onset:        in.Onset,
		Opened:       in.Opened,
		Acknowledged: in.Acknowledged,
		Recovering:   in.Recovering,
		Closed:       in.Closed,
		Ended:        in.Ended,

		FalseAlarm:     in.BareFalseAlarm(),
		Intermittent:   in.Intermittent,
		OnlyUnreadable: in.OnlyUnreadable,
		DomainNames:    map[string]string{},
		HadShare:       in.HadShare,
		WasSuperseded:  in.WasSuperseded,
		Tally:          in.Tally, // to find the onset; it is replaced below
	}
	for _, service := range services {
		own.DomainNames[service] = domain
	}

	if len(services) < len(in.Services) {
		if err := c.adoptOwnCourse(&own); err != nil {
			return api.Incident{}, err
		}
	}
	own.Attribution = narrowAttribution(in.Attribution, own)

	for _, n := range in.Notices {
		isOfProvider := func(p roster.Party) bool { return p.Name == n.Provider }
		if n.IsVisibleTo(domain) && (first.Path == nil || first.Path.Select(isOfProvider) != 0) {
			n.Domains = nil
			own.Notices = append(own.Notices, n)
		}
	}

	var err error
	own.Tally, err = c.CountMail(own, now, in.Uncounted)
	own.Waits = filter(in.Waits, func(w api.Wait) bool { return isOwn(w.Service) })
	own = own.WithMeasuredTimes()
	own.Timeline = listBareEvents(own)
	return own, err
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
// suspects, its state and its recovery.
func (c Counter) adoptOwnCourse(in *api.Incident) error {
	var failures []time.Time
	err := c.readFates(*in, in.MailUntil, func(_ string, x timeline.Canary, fate api.Fate) {
		if fate != api.FateOnTime && fate != api.FateSetAside && (failures == nil || x.Sent.Before(failures[0])) {
			failures = []time.Time{x.Sent.UTC()}
		}
	})

	var suspects []roster.Party
	for _, d := range in.Suspicions {
		failures = append(failures, d.From)
		suspects = append(suspects, d.Suspects...)
	}
	if len(failures) > 0 {
		in.Onset = slices.MinFunc(failures, time.Time.Compare)
	}
	if len(suspects) > 0 {
		slices.SortFunc(suspects, roster.Party.Compare)
		in.Suspects = slices.Compact(suspects)
	}

	isOutage := func(s api.Scope) bool { return s.Level == api.LevelOutage }
	if in.Level == api.LevelOutage && !slices.ContainsFunc(in.Scope, isOutage) {
		in.Level = api.LevelDegraded
	}
	if in.State == api.IncidentOpen && len(in.Scope) == 0 {
		in.State = api.IncidentRecovering
	}

	in.Intermittent = slices.ContainsFunc(in.Services, func(service string) bool { return in.FiguresOf(service).Interruptions > 1 })
	if in.Recovering.Before(in.Onset) {
		in.Recovering = time.Time{}
	}
	return err
}

// listBareEvents makes a timeline without texts from an incident's own times.
func listBareEvents(in api.Incident) []api.Event {
	events := []api.Event{
		{At: in.Opened, What: api.EventOpened},
		{At: in.Acknowledged, What: api.Acknowledged},
		{At: in.Recovering, What: api.EventRecovering},
		{At: in.Closed, What: api.EventClosed},
	}
	slices.SortStableFunc(events, func(a, b api.Event) int { return a.At.Compare(b.At) })
	return filter(events, func(e api.Event) bool { return !e.At.IsZero() && !e.At.Before(in.Onset) })
}

// narrowAttribution returns a without author and reason, or nil unless it is about an incident's remaining services.
func narrowAttribution(a *api.Attribution, in api.Incident) *api.Attribution {
	if a == nil {
		return nil
	}

	services := filter(a.Services, func(service string) bool { return slices.Contains(in.Services, service) })
	if len(services) == 0 {
		return nil
	}
	overrules := filter(a.Overrules, func(p roster.Party) bool {
		domain, _ := in.DomainOfService(services[0])
		return p.Kind != roster.DNS || p.Name == domain
	})
	return &api.Attribution{Party: a.Party, Services: services, IsPartial: a.IsPartial, Overrules: overrules}
}
