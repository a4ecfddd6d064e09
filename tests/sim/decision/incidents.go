package main

import (
	"cmp"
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

The first table is for the reference file, with one test mailbox and one relay. That would probably not see trouble with "some mailboxes", "some correspondents" or certain
links, so those incidents count as neither alert nor ticket. The second table shows them with eight test mailboxes, with two outside accounts, or as if our link were affected.

"Only a notice" means that no test message shows it, but its source has the provider's own incident number or status page. The monitor shows it if it reads that
provider's notices, and [may open a ticket](status-page.md#what-the-providers-say). The notices themselves are not simulated.

| kind | incidents | alert | ticket | only a notice | unseen |
|---|---|---|---|---|---|
`

// fates counts what people are told of some incidents.
type fates struct{ alert, ticket, notice, unseen int }

func (f *fates) add(story *scenario.Scenario, plays, alerted, ticketed int) {
	isInSight := !strings.Contains(story.Text, "# The reference file would probably not see it.")
	switch {
	case isInSight && 2*alerted >= plays:
		f.alert++
	case isInSight && 2*(alerted+ticketed) >= plays:
		f.ticket++
	case strings.Contains(story.Text, "# The provider announced it."):
		f.notice++
	default:
		f.unseen++
	}
}

func (f *fates) print(kind string) {
	fmt.Printf("| %s | %d | %d | %d | %d | %d |\n",
		kind, f.alert+f.ticket+f.notice+f.unseen, f.alert, f.ticket, f.notice, f.unseen)
}

func printIncidents() {
	stories, err := scenario.LoadStories("incidents")
	if err != nil {
		panic(err)
	}

	n := max(1, *trials/100)
	var rows strings.Builder
	var total fates
	byKind := map[string]*fates{}
	for _, s := range stories {
		kind, _, _ := strings.Cut(strings.TrimPrefix(s.Text, "# kind: "), "\n")
		alerted, ticketed := splitByNotification(sim.PlayIncident(s, *seed, n))
		fmt.Fprintf(&rows, "| %s | %s | %d | %s | %d | %s |\n",
			s.Name, kind, len(alerted), meanTime(alerted, sim.Alerted), len(ticketed), meanTime(ticketed, sim.Ticketed))

		if !strings.HasPrefix(s.Name, "partial-") {
			byKind[kind] = cmp.Or(byKind[kind], &fates{})
			byKind[kind].add(s, n, len(alerted), len(ticketed))
			total.add(s, n, len(alerted), len(ticketed))
		}
	}

	fmt.Printf(incidentsIntroduction, n)
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		byKind[kind].print(kind)
	}
	total.print("all")

	fmt.Print("\nHere is each of them, and some partial faults that are made up.\n\n",
		"| incident | kind | plays with an alert | first alert after | plays with only a ticket "+
			"| first ticket after |\n|---|---|---|---|---|---|\n", rows.String())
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
