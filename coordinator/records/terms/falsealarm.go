package terms

import (
	"slices"
	"time"

	"mailquorum/internal/api"
)

// listFalseAlarms returns the false alarms that have made minutes of an account unknown, oldest first. That includes
// those of other domains, whose downtime it would have inherited.
func (m Month) listFalseAlarms(a api.SLA) (alarms []api.OverruledIncident) {
	for i := range m.Incidents {
		in := &m.Incidents[i]
		if in.FalseAlarm == nil {
			continue
		}

		var unknown time.Duration
		for _, r := range a.Runs {
			if r.Incident == in.ID && in.IsFalseAlarm() {
				unknown += r.To.Sub(r.From)
			}
		}

		if unknown > 0 {
			alarms = append(alarms, api.OverruledIncident{
				Incident: in.ID,
				From:     in.Onset.In(a.From.Location()),
				Minutes:  int(unknown / time.Minute),
			})
		}
	}

	slices.SortFunc(alarms, func(a, b api.OverruledIncident) int { return a.From.Compare(b.From) })
	return alarms
}
