package report

import (
	"slices"
	"time"

	"mailquorum/internal/api"
)

// localizeRuns returns copies of the accounts, which have their times in the monitor's zone.
func localizeRuns(all []api.SLA) []api.SLA {
	if len(all) == 0 {
		return all
	}
	return localizeRunsIn(all, api.LoadZone(all[0].Zone))
}

func localizeRunsIn(all []api.SLA, zone *time.Location) []api.SLA {
	all = slices.Clone(all)
	for i := range all {
		a := &all[i]
		a.From, a.To = a.From.In(zone), a.To.In(zone)
		a.Charges = localizeRunsIn(a.Charges, zone)
		a.Runs = slices.Clone(a.Runs)
		for k := range a.Runs {
			a.Runs[k].From = a.Runs[k].From.In(zone)
			a.Runs[k].To = a.Runs[k].To.In(zone)
		}
	}
	return all
}
