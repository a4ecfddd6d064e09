package report

import (
	"slices"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// falseAlarmSections lists the incidents whose minutes are unknown because a person has overruled the monitor.
// It returns no section if there are none.
func falseAlarmSections(domains []domainAccounts) []Section {
	s := newTableSection("False alarms", "Started", "Domain", "Affected", "Counted as unknown", "Incident")
	s.Text = []string{wording.FalseAlarmNote}

	for _, d := range domains {
		var alarms []api.OverruledIncident
		affected := map[string][]api.SLA{} // by incident
		minutes := map[string]int{}        // by incident; of the service that had the most
		for _, service := range groupAccounts(d.accounts, byService) {
			own := map[string]int{} // an incident may reach into the next month
			for _, a := range service {
				for _, alarm := range a.FalseAlarms {
					if affected[alarm.Incident] == nil {
						alarms = append(alarms, alarm)
					}
					affected[alarm.Incident] = append(affected[alarm.Incident], a)
					own[alarm.Incident] += alarm.Minutes
					minutes[alarm.Incident] = max(minutes[alarm.Incident], own[alarm.Incident])
				}
			}
		}

		slices.SortStableFunc(alarms, func(a, b api.OverruledIncident) int { return a.From.Compare(b.From) })
		for _, alarm := range alarms {
			id := alarm.Incident
			s.addRow(formatMinute(alarm.From), d.name, wording.EmailOfAccounts(affected[id]), formatMinutes(minutes[id]), id)
		}
	}

	if len(s.Table.Rows) == 0 {
		return nil
	}
	return []Section{s}
}
