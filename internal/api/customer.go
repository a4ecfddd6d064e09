package api

import (
	"cmp"
	"maps"
	"slices"

	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// ForCustomer returns what one domain's customer may see of an incident. paths has that domain's services by name,
// with a nil path for a single route. The result is the zero Incident if none of them is affected.
//
// This function is all that keeps one customer's data from another: the public view, a domain's status and a
// domain's reports all start from its result. It copies only the fields that cannot tell of another domain, so a
// field that is added to Incident stays out. So do the texts of notes and alerts, which may name anybody.
//
// The recovery remains that of the whole incident. WithMeasuredTimes replaces it by the domain's own.
func (in Incident) ForCustomer(paths map[string]*roster.Path) Incident {
	isOwn := func(service string) bool {
		_, ok := paths[service]
		return ok
	}
	services := filter(in.Services, isOwn)
	if len(services) == 0 {
		return Incident{}
	}

	domain, _ := in.DomainOfService(services[0])
	isShared := len(services) < len(in.Services)
	isOnPath := func(p roster.Provider) bool {
		return slices.ContainsFunc(services, func(service string) bool {
			return paths[service].MaySuspect(p) || in.wasSuspectedFor(service, p) // it may have other providers by now
		})
	}

	own := Incident{
		ID:       in.ID,
		Subject:  in.Subject,
		Epoch:    in.Epoch,
		State:    in.State,
		Level:    in.Level,
		Provider: in.Provider,

		Services:    services,
		DomainNames: filterKeys(in.DomainNames, isOwn),
		Unaffected:  in.Unaffected,
		Impacts:     filter(in.Impacts, func(s Impact) bool { return isOwn(s.Service) }),
		Suspicions:  filter(in.Suspicions, func(s Suspicion) bool { return isOwn(s.Service) }),
		Suspects:    filter(in.Suspects, isOnPath),
		Attribution: narrowAttribution(in.Attribution, domain, services),
		Notices:     narrowNotices(in.Notices, domain, paths[services[0]]),

		Onset:             in.Onset,
		Opened:            in.Opened,
		ProviderConfirmed: in.ProviderConfirmed,
		Recovering:        in.Recovering,
		Closed:            in.Closed,
		Ended:             in.Ended,
		Timeline:          narrowTimeline(in.Timeline, isShared),

		FalseAlarm:     in.bareFalseAlarm(),
		Intermittent:   in.Intermittent,
		OnlyUnreadable: in.OnlyUnreadable,
		HadShare:       in.HadShare,
		WasSuperseded:  in.WasSuperseded,
		WasRemoved:     in.WasRemoved,
		Departures:     filterKeys(in.Departures, isOwn),

		Tally: Tally{
			Spans:         filter(in.Spans, func(s Span) bool { return isOwn(s.Service) }),
			Waits:         filter(in.Waits, func(w Wait) bool { return isOwn(w.Service) }),
			Mail:          in.Mail,
			MailByService: filterKeys(in.MailByService, isOwn),
			MailUntil:     in.MailUntil,
			LastDelayed:   in.LastDelayed,
			Uncounted:     in.Uncounted,
			Final:         in.Final,
			Settled:       in.Settled,
			Backlogs:      in.BacklogsOf(services),
		},
	}
	if isShared {
		own.sumUpServices()
		own.closeAtDeparture()
	}
	return own
}

// wasSuspectedFor reports whether the regions have suspected a gateway or a mailbox provider for a service's mail.
func (in Incident) wasSuspectedFor(service string, p roster.Provider) bool {
	hasProvider := func(s Suspicion) bool { return slices.Contains(s.Suspects, p) }
	return p.OwesSLA() && slices.ContainsFunc(in.SuspicionsOf(cmp.Or(in.Inferred[service].From, service)), hasProvider)
}

// sumUpServices sets an incident's onset, level, state and count of mail to those of the services that it has left.
func (in *Incident) sumUpServices() {
	isOutage := func(s Impact) bool { return s.Level == LevelOutage }
	if in.Level == LevelOutage && !slices.ContainsFunc(in.Impacts, isOutage) {
		in.Level = LevelDegraded
	}
	if in.State == IncidentOpen && len(in.Impacts) == 0 {
		in.State = IncidentRecovering
	}

	in.Onset = cmp.Or(in.Backlog().From, in.Onset)
	in.LastDelayed = instant.Min(in.LastDelayed, in.Backlog().LastArrival)

	in.Mail = Mail{}
	for _, service := range in.Services {
		in.Mail = in.Mail.Plus(in.MailByService[service])
	}
}

// narrowTimeline returns the times and kinds of the events that mark an incident's course. If other domains share
// the incident, a change of its level may be theirs, and is left out.
func narrowTimeline(all []Event, isShared bool) (own []Event) {
	kinds := []EventKind{EventOpened, EventReopened, EventRecovering, EventClosed}
	if !isShared {
		kinds = append(kinds, EventRaised, EventLowered)
	}

	for _, e := range all {
		if slices.Contains(kinds, e.What) {
			own = append(own, Event{At: e.At, What: e.What})
		}
	}
	return own
}

// narrowNotices returns the notices that the providers on a path have shown to a domain, without who else got them.
func narrowNotices(all []ProviderNotice, domain string, path *roster.Path) (own []ProviderNotice) {
	for _, n := range all {
		isOfProvider := func(p roster.Provider) bool { return p.Name == n.Provider }
		if n.IsVisibleTo(domain) && (path == nil || path.Select(isOfProvider) != 0) {
			n.Domains = nil
			own = append(own, n)
		}
	}
	return own
}

// narrowAttribution returns a without author and reason, or nil unless it is about one of a domain's services.
func narrowAttribution(a *Attribution, domain string, own []string) *Attribution {
	if a == nil {
		return nil
	}

	services := filter(a.Services, func(service string) bool { return slices.Contains(own, service) })
	if len(services) == 0 {
		return nil
	}
	overrules := filter(a.Overrules, func(p roster.Provider) bool { return p.Kind != roster.DNS || p.Name == domain })
	return &Attribution{Provider: a.Provider, Services: services, IsPartial: a.IsPartial, Overrules: overrules}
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

// filterKeys returns a new map of the entries whose key isWanted accepts.
func filterKeys[V any](all map[string]V, isWanted func(string) bool) map[string]V {
	kept := maps.Clone(all)
	maps.DeleteFunc(kept, func(key string, _ V) bool { return !isWanted(key) })
	return kept
}
