package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/tests/scenario"
	"mailquorum/tests/sim"
)

const incidentsIntroduction = `
## Real incidents

These are public incidents of 2018 to 2026. Their files in tests/scenario/incidents give the sources. Where a source has no share or delay, that is assumed.
Each counts by what at least half of its plays give. The number of plays is %d.

The table is for the reference file, with one test mailbox and one relay. That would probably not see trouble with "some mailboxes", "some correspondents" or certain
links, so those incidents count as neither alert nor ticket. ` + "`go run ./tests/sim/decision -only incidents`" + ` also lists each incident, and plays those with eight test
mailboxes, with two outside accounts, or as if our link were affected.

"Only a notice" means that no test message shows it, but its source has the provider's own incident number or status page. The monitor shows it if it reads that
provider's notices, and [may open a ticket](status-page.md#what-the-providers-say). The notices themselves are not simulated.

| kind | incidents | alert | ticket | only a notice | unseen |
|---|---|---|---|---|---|
`

// fates counts what people are told of some incidents.
type fates struct{ alert, ticket, notice, unseen int }

func (f fates) print(name string) {
	fmt.Printf("| %s | %d | %d | %d | %d | %d |\n",
		name, f.alert+f.ticket+f.notice+f.unseen, f.alert, f.ticket, f.notice, f.unseen)
}

// fatesByKind has the fates of each kind of incident.
type fatesByKind map[string]fates

func (counts fatesByKind) add(story *scenario.Scenario, plays, alerted, ticketed int) {
	f := counts[kindOf(story)]
	switch {
	case isInSight(story) && 2*alerted >= plays:
		f.alert++
	case isInSight(story) && 2*(alerted+ticketed) >= plays:
		f.ticket++
	case strings.Contains(story.Text, "# The provider announced it."):
		f.notice++
	default:
		f.unseen++
	}
	counts[kindOf(story)] = f
}

// print prints a row for each kind and one for all. Their names begin with prefix.
func (counts fatesByKind) print(prefix string) {
	var total fates
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		f := counts[kind]
		f.print(prefix + kind)
		total.alert += f.alert
		total.ticket += f.ticket
		total.notice += f.notice
		total.unseen += f.unseen
	}
	total.print(prefix + "all")
}

func loadIncidents() []*scenario.Scenario {
	stories, err := scenario.LoadStories("incidents")
	if err != nil {
		panic(err)
	}
	return stories
}

func kindOf(story *scenario.Scenario) string {
	kind, _, _ := strings.Cut(strings.TrimPrefix(story.Text, "# kind: "), "\n")
	return kind
}

func isReal(story *scenario.Scenario) bool { return !strings.HasPrefix(story.Name, "partial-") }

// isInSight reports whether an incident can touch the mail of a single test mailbox and a single outside account.
func isInSight(story *scenario.Scenario) bool {
	return !strings.Contains(story.Text, "# The reference file would probably not see it.")
}

func printIncidents() {
	n, isListed := max(2, *trials/100), *only != ""
	var rows strings.Builder
	counts := fatesByKind{}
	for _, s := range loadIncidents() {
		var alerted, ticketed sim.Trials
		if isListed || isReal(s) && isInSight(s) {
			alerted, ticketed = splitByNotification(sim.PlayIncident(s, *seed, n))
		}
		fmt.Fprintf(&rows, "| %s | %s | %d | %s | %d | %s |\n",
			s.Name, kindOf(s), len(alerted), meanTime(alerted, sim.Alerted), len(ticketed), meanTime(ticketed, sim.Ticketed))

		if isReal(s) {
			counts.add(s, n, len(alerted), len(ticketed))
		}
	}

	fmt.Printf(incidentsIntroduction, n)
	counts.print("")

	if isListed {
		fmt.Print("\nHere is each of them, and some partial faults that are made up.\n\n",
			"| incident | kind | plays with an alert | first alert after | plays with only a ticket "+
				"| first ticket after |\n|---|---|---|---|---|---|\n", rows.String())
	}
}

// splitByNotification returns the trials with an alert, and those with only a ticket.
func splitByNotification(all sim.Trials) (alerted, ticketed sim.Trials) {
	for _, t := range all {
		if t.Alerts > 0 {
			alerted = append(alerted, t)
		} else if t.Tickets > 0 {
			ticketed = append(ticketed, t)
		}
	}
	return alerted, ticketed
}

func meanTime(trials sim.Trials, of func(sim.Trial) time.Duration) string {
	if len(trials) == 0 {
		return ""
	}
	mean, _ := trials.Times(of, 0)
	return clock(mean)
}
