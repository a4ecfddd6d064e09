package coordinator

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"mailquorum/coordinator/notify"
	"mailquorum/internal/api"
)

// withDue adds api.Status.Due. Drills and the announcements of silences are left out, because they are not trouble.
func (c *Coordinator) withDue(st api.Status) api.Status {
	st.Due = []api.Due{}
	for _, in := range st.Incidents {
		if in.State == api.IncidentClosed {
			continue
		}

		byLevel := groupDueServices(st, in)
		if len(byLevel) == 0 && mayBeInferred(st, in) {
			st.Due = append(st.Due, api.Due{Incident: in.ID, IsUncertain: true})
		}
		for _, level := range slices.Sorted(maps.Keys(byLevel)) {
			// An outage that has ended during a silence wakes nobody afterwards (promise 3).
			isSilenced := c.cfg.areSilenced(st.Now, byLevel[level]) || c.cfg.areSilenced(in.Recovering, byLevel[level])
			st.Due = append(st.Due, api.Due{Incident: in.ID, IsAlert: level.Wakes(), IsSilenced: isSilenced})
		}
	}

	for _, j := range c.notifier.openTickets() {
		var e notify.Event
		isConcerned := func(s api.Service) bool { return slices.Contains(e.Services, s.Name) }
		if json.Unmarshal(j.Event, &e) == nil && slices.ContainsFunc(st.Services, isConcerned) {
			st.Due = append(st.Due, api.Due{Summary: e.Summary})
		}
	}
	return st
}

// listMonitorTickets returns the summaries of the open tickets that name no service.
func (c *Coordinator) listMonitorTickets() (summaries []string) {
	for _, j := range c.notifier.openTickets() {
		var e notify.Event
		if json.Unmarshal(j.Event, &e) == nil && len(e.Services) == 0 && !slices.Contains(summaries, e.Summary) {
			summaries = append(summaries, e.Summary)
		}
	}
	return summaries
}

// groupDueServices returns the services of a status that an incident's open alert or ticket is about, by their level.
func groupDueServices(st api.Status, in api.Incident) map[api.Level][]string {
	byLevel := map[api.Level][]string{}
	for _, s := range st.Services {
		switch level := cmp.Or(s.DueLevel, st.BeforeReload[s.Name].DueLevel); {
		case in.IsDelivery() && in.Provider == s.Provider && level != "":
			byLevel[level] = append(byLevel[level], s.Name)
		case !in.IsDelivery() && slices.Contains(in.Services, s.Name):
			byLevel[in.Level] = append(byLevel[in.Level], s.Name)
		}
	}
	return byLevel
}

// mayBeInferred reports whether a group's alert may be about a service whose state is unknown, as it is after a reboot.
func mayBeInferred(st api.Status, in api.Incident) bool {
	return in.Alerts > 0 && in.DomainCount > 0 && slices.ContainsFunc(st.Services, func(s api.Service) bool {
		return s.Provider == in.Provider && s.HasWorked && cmp.Or(st.BeforeReload[s.Name].State, s.State) == api.Unknown
	})
}
