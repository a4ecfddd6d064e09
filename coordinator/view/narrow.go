package view

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// narrow returns the reader's part of an incident, which must have one of its services. The recovery remains that of
// the whole incident.
//
// This function is all that keeps one customer's data from another. It copies only the fields that cannot tell of
// another domain, so a field that is added to api.Incident stays out. So do the texts of notes and alerts.
func (r Reader) narrow(in api.Incident) api.Incident {
	hit := filter(r.Status.Services, func(s api.Service) bool { return slices.Contains(in.Services, s.Name) })
	services := filter(in.Services, r.has)
	domain, _ := in.DomainOfService(services[0])
	isShared := len(services) < len(in.Services)
	isFirst := func(s api.Service) bool { return s.Name == services[0] }
	isOnPath := func(p roster.Provider) bool {
		return slices.ContainsFunc(hit, func(s api.Service) bool { return maySuspect(in, s, p) })
	}

	own := api.Incident{
		ID:       in.ID,
		Subject:  in.Subject,
		Epoch:    in.Epoch,
		State:    in.State,
		Level:    in.Level,
		Provider: in.Provider,

		Services:    services,
		DomainNames: filterKeys(in.DomainNames, r.has),
		Unaffected:  in.Unaffected,
		Impacts:     filter(in.Impacts, func(s api.Impact) bool { return r.has(s.Service) }),
		Suspicions:  filter(in.Suspicions, func(s api.Suspicion) bool { return r.has(s.Service) }),
		Suspects:    filter(in.Suspects, isOnPath),
		Attribution: narrowAttribution(in.Attribution, domain, services),
		Notices:     narrowNotices(in.Notices, domain, hit[slices.IndexFunc(hit, isFirst)].Path),

		Onset:             in.Onset,
		Opened:            in.Opened,
		ProviderConfirmed: in.ProviderConfirmed,
		Recovering:        in.Recovering,
		Closed:            in.Closed,
		Ended:             in.Ended,
		Timeline:          narrowTimeline(in.Timeline, isShared),

		Intermittent:   in.Intermittent,
		OnlyUnreadable: in.OnlyUnreadable,
		HadShare:       in.HadShare,
		WasSuperseded:  in.WasSuperseded,
		WasMistaken:    in.WasMistaken,
		WasRemoved:     in.WasRemoved,
		Departures:     filterKeys(in.Departures, r.has),

		Tally: api.Tally{
			Spans:         filter(in.Spans, func(s api.Span) bool { return r.has(s.Service) }),
			Waits:         filter(in.Waits, func(w api.Wait) bool { return r.has(w.Service) }),
			Mail:          in.Mail,
			MailByService: filterKeys(in.MailByService, r.has),
			MailUntil:     in.MailUntil,
			LastDelayed:   in.LastDelayed,
			Uncounted:     in.Uncounted,
			Final:         in.Final,
			Settled:       in.Settled,
			Backlogs:      in.BacklogsOf(services),
		},
	}
	if in.IsOutvoted() {
		own.DownRegions = in.DownRegions
	}
	own.Refused = filter(services, func(service string) bool { return sharesRefusal(in, service) })
	if in.IsFalseAlarm() {
		own.FalseAlarm = &api.Remark{Kind: api.FalseAlarm} // without its author and reason
	}
	hasStopped := func(d api.Suspicion) bool {
		return d.From.Sub(in.Stopped) <= api.Lull && (d.To.IsZero() || d.To.After(in.Stopped))
	}
	if slices.ContainsFunc(own.Suspicions, hasStopped) || !isShared {
		own.Stopped = in.Stopped
	}
	if isShared && len(in.Inferred) == 0 { // otherwise it may share a relapse in which it was not tested
		dropOthersRelapses(&own)
	}
	if isShared {
		sumUpServices(&own)
		closeAtDeparture(&own)
	}
	if in.Level == api.LevelRoute {
		own.Summary = summarizeRoutes(in, domain, hit, isShared)
	}
	return own
}

// sharesRefusal reports whether a service has no test message in trouble, and the mail tested for it was refused.
func sharesRefusal(in api.Incident, service string) bool {
	m, tested := in.MailByService[service], in.Inferred[service].From
	return m.Sent == m.OnTime+m.Unknown && tested != "" && in.ConditionOf(tested) == verdict.Refused
}

// summarizeRoutes returns the title of one domain's part in a ticket about routes, or "" if that is not known. The
// title of a shared ticket may be about another domain, so only the domain's own present trouble can replace it.
func summarizeRoutes(in api.Incident, domain string, hit []api.Service, isShared bool) string {
	if !isShared {
		return in.Summary
	}
	for _, s := range hit {
		if first, _, _ := strings.Cut(s.RouteTrouble+" ", ". "); s.RouteTrouble != "" && in.Closed.IsZero() {
			return domain + ": " + strings.ToLower(first[:1]) + first[1:]
		}
	}
	return ""
}

// maySuspect reports whether a provider is on a service's path, or was so during an incident.
func maySuspect(in api.Incident, s api.Service, p roster.Provider) bool {
	suspicions := in.SuspicionsOf(cmp.Or(in.Inferred[s.Name].From, s.Name))
	hasProvider := func(d api.Suspicion) bool { return slices.Contains(d.Suspects, p) }
	return s.Path.MaySuspect(p) || p.OwesSLA() && slices.ContainsFunc(suspicions, hasProvider)
}

// sumUpServices sets an incident's onset, level, state and count of mail to those of the services that it has left.
func sumUpServices(in *api.Incident) {
	isOutage := func(s api.Impact) bool { return s.Level == api.LevelOutage }
	if in.Level == api.LevelOutage && !slices.ContainsFunc(in.Impacts, isOutage) {
		in.Level = api.LevelDegraded
	}
	if in.State == api.IncidentOpen && len(in.Impacts) == 0 {
		in.State = api.IncidentRecovering
	}

	in.Onset = cmp.Or(in.Backlog().From, in.Onset)
	in.LastDelayed = instant.Min(in.LastDelayed, in.Backlog().LastArrival)

	in.Mail = api.Mail{}
	for _, service := range in.Services {
		in.Mail = in.Mail.Plus(in.MailByService[service])
	}
}

// closeAtDeparture ends one domain's part of an incident if all of its services have left. What the incident did
// afterwards is about other domains.
func closeAtDeparture(in *api.Incident) {
	var end time.Time
	for _, service := range in.Services {
		if in.LeftAt(service).IsZero() {
			return
		}
		end = instant.Max(end, in.LeftAt(service))
	}

	in.State, in.Impacts = api.IncidentClosed, nil
	in.Closed, in.Ended = end, end
	in.Timeline = filter(in.Timeline, func(e api.Event) bool { return e.At.Before(end) })
	in.Timeline = append(in.Timeline, api.Event{At: end, What: api.EventClosed})
}

// adoptOwnCourse replaces what an incident has from all domains by what its remaining services show: its start, its
// suspects and its recovery.
func adoptOwnCourse(in *api.Incident, firstFailure time.Time) {
	var suspects []roster.Provider
	for _, d := range api.LastingSuspicions(in.Suspicions) {
		firstFailure = instant.Min(cmp.Or(firstFailure, d.From), d.From)
		suspects = append(suspects, d.Suspects...)
	}
	in.Onset = cmp.Or(firstFailure, in.Onset)
	if len(suspects) > 0 {
		slices.SortFunc(suspects, roster.Provider.Compare)
		in.Suspects = slices.Compact(suspects)
	}

	in.Intermittent = in.HadPauses()
	if in.Recovering.Before(in.Onset) {
		in.Recovering = time.Time{}
	}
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

// narrowTimeline returns the times and kinds of the events that mark an incident's course. If other domains share
// the incident, a change of its level may be theirs, and is left out.
func narrowTimeline(all []api.Event, isShared bool) (own []api.Event) {
	kinds := []api.EventKind{api.EventOpened, api.EventReopened, api.EventRecovering, api.EventClosed}
	if !isShared {
		kinds = append(kinds, api.EventRaised, api.EventLowered)
	}

	for _, e := range all {
		if slices.Contains(kinds, e.What) {
			own = append(own, api.Event{At: e.At, What: e.What})
		}
	}
	return own
}

// dropOthersRelapses takes out of one domain's part of an incident each relapse in which its own mail had no trouble,
// and the recovery after that.
func dropOthersRelapses(in *api.Incident) {
	isRecovery := func(e api.Event) bool { return e.What == api.EventRecovering }
	all, isOthers := in.Timeline, false
	var recovered time.Time // the reader's own mail

	in.Timeline = nil
	for i, e := range all {
		if e.What == api.EventReopened && len(in.Suspicions) > 0 {
			end := slices.IndexFunc(all[i:], isRecovery)
			isOthers = !slices.ContainsFunc(in.Suspicions, func(d api.Suspicion) bool {
				return (d.To.IsZero() || d.To.After(recovered)) && (end < 0 || d.From.Before(all[i+end].At))
			})
		}
		if isOthers && (e.What == api.EventReopened || isRecovery(e)) {
			continue
		}
		if in.Timeline = append(in.Timeline, e); isRecovery(e) {
			recovered = e.At
		}
	}
	if isOthers && !recovered.IsZero() {
		in.Recovering = recovered
	}
}

// withOwnRecovery returns the timeline of a group's incident. If the mail that is left in it has stopped only once, the
// recoveries and relapses were those of other domains, and its own recovery replaces them.
func withOwnRecovery(in api.Incident) []api.Event {
	if in.Longest().Interruptions == 0 || in.HadPauses() {
		return in.Timeline
	}

	own := filter(in.Timeline, func(e api.Event) bool {
		return e.What != api.EventRecovering && e.What != api.EventReopened
	})
	if !in.Recovering.IsZero() {
		own = append(own, api.Event{At: instant.Max(in.Recovering, in.Opened), What: api.EventRecovering})
	}
	return own
}

// withoutUnprovenRecovery leaves out the present recovery of a group's incident while some of the reader's affected
// mail is not known to work. A few spared domains are enough to end the blockage of their group.
func (r Reader) withoutUnprovenRecovery(in api.Incident) api.Incident {
	isUnproven := func(s api.Service) bool { return s.State == api.NotConfirmed && slices.Contains(in.Services, s.Name) }
	if !in.Closed.IsZero() || !slices.ContainsFunc(r.Status.Services, isUnproven) {
		return in
	}

	var relapse time.Time
	for _, e := range in.Timeline {
		if e.What == api.EventReopened {
			relapse = e.At
		}
	}
	in.Timeline = filter(in.Timeline, func(e api.Event) bool { return e.What != api.EventRecovering || e.At.Before(relapse) })
	in.Recovering = time.Time{}
	return in
}

// narrowNotices returns the notices that the providers on a path have shown to a domain, without who else got them.
func narrowNotices(all []api.ProviderNotice, domain string, path *roster.Path) (own []api.ProviderNotice) {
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
func narrowAttribution(a *api.Attribution, domain string, own []string) *api.Attribution {
	if a == nil {
		return nil
	}

	services := filter(a.Services, func(service string) bool { return slices.Contains(own, service) })
	if len(services) == 0 {
		return nil
	}
	overrules := filter(a.Overrules, func(p roster.Provider) bool { return p.Kind != roster.DNS || p.Name == domain })
	return &api.Attribution{Provider: a.Provider, Services: services, IsPartial: a.IsPartial, Overrules: overrules}
}

// filter returns a new list of the items that isWanted accepts.
func filter[T any](list []T, isWanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return !isWanted(item) })
}

// filterKeys returns a new map of the entries whose key isWanted accepts.
func filterKeys[V any](all map[string]V, isWanted func(string) bool) map[string]V {
	kept := maps.Clone(all)
	maps.DeleteFunc(kept, func(key string, _ V) bool { return !isWanted(key) })
	return kept
}
