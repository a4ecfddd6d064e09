package report

import (
	"cmp"
	"math"
	"slices"
	"time"

	"mailquorum/coordinator/records/sla"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// This file adds up the accounts of services and months to the figures of a domain. Its directions are often down in
// the same minutes, so a figure is that of the worst direction, and never their sum.

// domainAccounts is all that was measured of one domain in a period.
type domainAccounts struct {
	name     string
	accounts []api.SLA // never empty; none is wholly unknown, unless all are

	unmeasured []api.SLA // one for each service that accounts lacks altogether
}

// groupByDomain keeps the order in which the domains appear.
func groupByDomain(all []api.SLA) (domains []domainAccounts) {
	for _, accounts := range groupAccounts(all, func(a api.SLA) string { return cmp.Or(a.Domain, a.Service) }) {
		domains = append(domains, newDomainAccounts(cmp.Or(accounts[0].Domain, accounts[0].Service), accounts))
	}
	return domains
}

func newDomainAccounts(name string, all []api.SLA) domainAccounts {
	measured := filter(all, isMeasured)
	if measured == nil {
		return domainAccounts{name: name, accounts: all}
	}

	unmeasured := filter(addUpServices(all), func(total api.SLA) bool { return !isMeasured(total) })
	return domainAccounts{name: name, accounts: measured, unmeasured: unmeasured}
}

// groupAccounts groups accounts by a key, in the order in which the keys appear.
func groupAccounts(all []api.SLA, key func(api.SLA) string) (groups [][]api.SLA) {
	index := map[string]int{}
	for _, a := range all {
		if _, ok := index[key(a)]; !ok {
			index[key(a)] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[key(a)]] = append(groups[index[key(a)]], a)
	}
	return groups
}

func byService(a api.SLA) string  { return a.Service }
func byProvider(a api.SLA) string { return a.Provider }
func byMonth(a api.SLA) string    { return a.From.Format("2006-01") }
func isMeasured(a api.SLA) bool   { return a.Unknown < a.Minutes }

// addUp returns the minutes and the count of one service's accounts. A month in which it changed its provider has an
// account for each. Both have all canaries, and each has the other's minutes as unknown.
func addUp(accounts []api.SLA) api.SLA {
	first := accounts[0]
	total := api.SLA{Domain: first.Domain, Direction: first.Direction, Service: first.Service}
	for _, month := range groupAccounts(accounts, byMonth) {
		total.Minutes += month[0].Minutes
		total.Unknown += month[0].Minutes
		total.Count = total.Count.Plus(month[0].Count)
		total.Interval = max(total.Interval, month[0].Interval)
		for _, a := range month {
			total.Down += a.Down
			total.Shared += a.Shared
			total.Maintenance += a.Maintenance
			total.Excused += a.Excused
			total.Unknown = max(0, total.Unknown-(a.Minutes-a.Unknown))
		}
	}
	return total
}

// uptimeOf returns the percentage of the monitored minutes outside maintenance that were not down, or false if there
// are none.
func uptimeOf(a api.SLA) (float64, bool) {
	counted := a.Minutes - a.Unknown - a.Maintenance
	if counted <= 0 {
		return 100, false
	}
	return 100 * float64(counted-a.Down) / float64(counted), true
}

// formatUptime returns an uptime, with the time that it leaves out if that is more than a little.
func formatUptime(a api.SLA) string {
	unknown := wording.UnknownTime(time.Duration(a.Unknown)*time.Minute, time.Duration(a.Minutes)*time.Minute)
	if _, isMeasured := uptimeOf(a); isMeasured && unknown != "" {
		return formatPercent(a) + " (" + unknown + ")"
	}
	return formatPercent(a)
}

// formatUptime leaves out an unknown time that is about the one at the top of the domain's report.
func (d domainAccounts) formatUptime(a api.SLA) string {
	if more := a.Unknown - findWorst(d.accounts).Unknown; 100*more > a.Minutes {
		return formatUptime(a)
	}
	return formatPercent(a)
}

// formatPercent is formatUptime for places that have the unknown time beside it anyway. The uptime is a range while the
// provider is one of several suspects for some minutes.
func formatPercent(a api.SLA) string {
	high, isMeasured := uptimeOf(a)
	a.Down += a.Shared
	low, _ := uptimeOf(a)

	switch {
	case !isMeasured:
		return "not measured"
	case wording.Percentage(low) != wording.Percentage(high):
		return wording.Percentage(low) + " to " + wording.Percentage(high)
	}
	return wording.Percentage(high)
}

// formatDowntime returns the downtime that goes with formatPercent.
func formatDowntime(a api.SLA) string {
	switch {
	case a.Shared == 0:
		return formatMinutes(a.Down)
	case a.Down == 0:
		return "up to " + formatMinutes(a.Shared)
	}
	return formatMinutes(a.Down) + " to " + formatMinutes(a.Down+a.Shared)
}

// addUpServices returns the total of each service.
func addUpServices(accounts []api.SLA) (totals []api.SLA) {
	for _, service := range groupAccounts(accounts, byService) {
		totals = append(totals, addUp(service))
	}
	return totals
}

// findWorst returns the total of the service with the lowest uptime. Of equal ones, it takes that of which least is
// known.
func findWorst(accounts []api.SLA) api.SLA {
	return slices.MinFunc(addUpServices(accounts), func(a, b api.SLA) int {
		x, _ := uptimeOf(a)
		y, _ := uptimeOf(b)
		return cmp.Or(cmp.Compare(x, y), cmp.Compare(b.Shared, a.Shared), cmp.Compare(b.Unknown, a.Unknown))
	})
}

// findRange is findWorst for the accounts of one provider. Its Shared is what the undecided minutes of any service can
// add.
func findRange(owed []api.SLA) api.SLA {
	worst := findWorst(owed)
	for _, total := range addUpServices(owed) {
		worst.Shared = max(worst.Shared, total.Down+total.Shared-worst.Down)
	}
	return worst
}

// listUndecided returns a command for each incident that has downtime with several suspects.
func listUndecided(domains ...domainAccounts) (commands []string) {
	for _, d := range domains {
		for _, a := range d.listOwed() {
			for _, r := range a.Runs {
				command := "mailquorum incidents responsible " + r.Incident + " PROVIDER"
				if r.State == string(sla.ClassShared) && r.Incident != "" && !slices.Contains(commands, command) {
					commands = append(commands, command)
				}
			}
		}
	}
	return api.Shorten(commands, "and likewise for %d more incidents")
}

func (d domainAccounts) countMail() (count api.Mail) {
	for _, total := range addUpServices(d.accounts) {
		count = count.Plus(total.Count)
	}
	return count
}

// listOwed returns the accounts that a provider answers for.
func (d domainAccounts) listOwed() (owed []api.SLA) {
	for _, a := range d.accounts {
		owed = append(owed, a.Charges...)
		if a.Provider != "" {
			owed = append(owed, a)
		}
	}
	return owed
}

func (d domainAccounts) hasTarget() bool {
	return slices.ContainsFunc(d.listOwed(), func(a api.SLA) bool { return a.Promise > 0 })
}

// verdicts lists them from worst to best.
var verdicts = []sla.Verdict{sla.Broken, sla.Undetermined, sla.Kept, sla.NoPromise}

// judge returns how a provider has done in each month, from the accounts that it answers for.
func judge(owed []api.SLA) wording.SLAStanding {
	standing := wording.SLAStanding{Provider: titleOf(owed[0].Provider)}
	for _, month := range groupAccounts(owed, byMonth) {
		worst := slices.MinFunc(month, func(a, b api.SLA) int {
			byVerdict := slices.Index(verdicts, sla.Verdict(a.Verdict)) - slices.Index(verdicts, sla.Verdict(b.Verdict))
			return cmp.Or(byVerdict, cmp.Compare(a.High, b.High), cmp.Compare(a.Low, b.Low))
		})
		if worst.Promise == 0 {
			continue
		}

		standing.Target = worst.Promise
		standing.Months = append(standing.Months, wording.SLAMonth{
			Month:     worst.From.Month(),
			IsMet:     worst.Verdict == string(sla.Kept),
			IsMissed:  worst.Verdict == string(sla.Broken),
			IsRunning: isRunning(worst),
			Credit:    worst.Due,
			NoCredits: worst.NoCredits,
			Down:      worst.Down,
			Inferred:  worst.Inferred,
			Shared:    worst.Shared,
			Budget:    worst.Budget,
		})
	}
	return standing
}

// endsEarly reports whether an account ends before its month does.
func endsEarly(a api.SLA) bool { return a.To.After(a.From) && a.To.Before(a.From.AddDate(0, 1, 0)) }

// isRunning reports whether an account goes on, because its month is not over.
func isRunning(a api.SLA) bool { return endsEarly(a) && !a.WasRemoved }

// labelUptime names the uptime of some accounts. While their month lasts, it is only that of the time so far.
func labelUptime(accounts []api.SLA) string {
	if slices.ContainsFunc(accounts, isRunning) {
		return "Uptime so far"
	}
	return "Uptime"
}

func (d domainAccounts) listStandings() (standings wording.SLAStandings) {
	for _, owed := range groupAccounts(d.listOwed(), byProvider) {
		standings = append(standings, judge(owed))
	}
	return standings
}

// findEarlyEnd returns up to when the accounts go, or the zero time if the last of them reaches the end of its month.
func findEarlyEnd(all []api.SLA) time.Time {
	var last api.SLA
	for _, a := range all {
		if a.To.After(last.To) {
			last = a
		}
	}
	if !endsEarly(last) {
		return time.Time{}
	}
	return last.To.In(api.LoadZone(last.Zone))
}

// incidentTime is the downtime and the degraded time of a domain in one incident, or outside all.
type incidentTime struct {
	incident string
	from     time.Time
	services []api.SLA // only their names
	runs     []api.Run

	down, degraded time.Duration // of the service that had the most
}

// listTroubles returns the incidents, oldest first. Downtime that no incident has recorded is one entry.
func (d domainAccounts) listTroubles() (troubles []incidentTime) {
	for _, service := range groupAccounts(d.accounts, byService) {
		for id, runs := range groupTroubledRuns(service) {
			i := slices.IndexFunc(troubles, func(t incidentTime) bool { return t.incident == id })
			if i < 0 {
				i = len(troubles)
				troubles = append(troubles, incidentTime{incident: id, from: runs[0].From})
			}

			t := &troubles[i]
			t.services = append(t.services, service[0])
			t.runs = append(t.runs, runs...)
			t.down = max(t.down, addUpDowntime(runs))
			t.degraded = max(t.degraded, addUpRuns(runs, sla.ClassDegraded))
			if runs[0].From.Before(t.from) {
				t.from = runs[0].From
			}
		}
	}

	slices.SortFunc(troubles, func(a, b incidentTime) int {
		return cmp.Or(a.from.Compare(b.from), cmp.Compare(a.incident, b.incident))
	})
	return troubles
}

// groupTroubledRuns returns the runs of each incident, and under "" the downtime outside all.
func groupTroubledRuns(accounts []api.SLA) map[string][]api.Run {
	groups := map[string][]api.Run{}
	for _, a := range accounts {
		for _, r := range a.Runs {
			if r.Incident != "" && r.State != string(sla.ClassUnknown) || r.State == string(sla.ClassDown) || r.Down > 0 {
				groups[r.Incident] = append(groups[r.Incident], r)
			}
		}
	}
	return groups
}

// addUpDowntime returns for how long mail was down, whether the SLA counts that or not.
func addUpDowntime(runs []api.Run) time.Duration {
	sum := addUpRuns(runs, sla.ClassDown) + addUpRuns(runs, sla.ClassBrief)
	for _, r := range runs {
		sum += time.Duration(r.Down) * time.Minute
	}
	return sum
}

// lostIn returns the downtime in [from, to) that stands for a failing share. That of a run is spread evenly over it.
func lostIn(runs []api.Run, from, to time.Time) (sum time.Duration) {
	for _, r := range runs {
		part := overlap([]api.Run{r}, sla.ClassDegraded, from, to).Minutes() / r.To.Sub(r.From).Minutes()
		sum += time.Duration(math.Round(part*float64(r.Down))) * time.Minute
	}
	return sum
}

func addUpRuns(runs []api.Run, class sla.Class) (sum time.Duration) {
	for _, r := range runs {
		if r.State == string(class) {
			sum += r.To.Sub(r.From)
		}
	}
	return sum
}

// overlap returns how much of [from, to) the runs of a class cover.
func overlap(runs []api.Run, class sla.Class, from, to time.Time) (sum time.Duration) {
	for _, r := range runs {
		if r.State == string(class) {
			sum += max(0, min(r.To.Sub(from), to.Sub(from))-max(0, r.From.Sub(from)))
		}
	}
	return sum
}
