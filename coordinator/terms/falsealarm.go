package terms

import (
	"slices"
	"time"

	"mailquorum/coordinator/sla"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// listFalseAlarms returns the false alarms that have made minutes of a service's account unknown, oldest first. That
// includes those of other domains of its provider, whose downtime it would have inherited.
func (m Month) listFalseAlarms(s roster.Service, a api.SLA) (alarms []api.OverruledIncident) {
	for _, in := range m.Incidents {
		if !in.IsFalseAlarm() || in.Provider != s.Provider && !slices.Contains(in.Services, s.Name) {
			continue
		}

		var unknown time.Duration
		for _, r := range a.Runs {
			if r.State == string(sla.ClassUnknown) {
				unknown += max(0, instant.Min(r.To, in.Closed).Sub(instant.Max(r.From, in.Onset)))
			}
		}
		if minutes := int(unknown.Round(time.Minute) / time.Minute); minutes > 0 {
			alarms = append(alarms, api.OverruledIncident{Incident: in.ID, From: in.Onset.In(a.From.Location()), Minutes: minutes})
		}
	}

	slices.SortFunc(alarms, func(a, b api.OverruledIncident) int { return a.From.Compare(b.From) })
	return alarms
}
