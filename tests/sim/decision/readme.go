package main

import (
	"fmt"
	"slices"
	"strings"

	"mailquorum/tests/sim"
)

const readmeIntroduction = `
## The README's two mailboxes

One mailbox at another provider replaces the relay and the regions' port 25. Unless a row names a provider, the receivers are not well known, so a single host
[stays within an hourly limit](design/pace.md#a-receivers-hourly-limit). Each row has %d trials.

`

const readmeHealthyDays = `
In these healthy days, the hosts' own networks fail as in the [healthy years](#healthy-years), and the outside provider never does. Three hosts must send no alert.
A single host has no target. Its false alerts here come from the simulator, which lacks the host's self-check. The real daemon's figure is [measured separately](measurements.md#a-healthy-month-on-one-host).

| monitor | days | incidents | alerts | tickets |
|---|---|---|---|---|
`

const readmeIncidents = `
These are the [real incidents](#real-incidents) again, with %d plays of each.

| monitor, and kind | incidents | alert | ticket | only a notice | unseen |
|---|---|---|---|---|---|
`

func printReadmeMonitors() {
	n := max(1, *trials/2)
	fmt.Printf(readmeIntroduction, n)
	fmt.Print(faultsHeader)
	for _, m := range append(slices.Clone(sim.ReadmeMonitors), sim.OneHostAtGoogle) {
		for _, t := range m.Targets() {
			printRow(t, n)
		}
	}

	fmt.Print(readmeHealthyDays)
	for _, m := range sim.ReadmeMonitors {
		y := sim.Healthy(m.Setup, *seed, max(1, *days/2))
		fmt.Printf("| %s | %d | %d | %d | %d |\n", m.Name, y.Days, y.Incidents, y.Alerts, y.Tickets)
		want(y.Alerts == 0 || strings.HasSuffix(m.Name, "one host"), "healthy days with %s: %d alerts", m.Name, y.Alerts)
	}

	plays, oneHost := max(3, *trials/40), sim.ReadmeMonitors[0]
	fmt.Printf(readmeIncidents, plays)
	playIncidentsWith(oneHost, plays).print(oneHost.Name + ": ")
}

// playIncidentsWith counts what a monitor with a single test mailbox tells of the real incidents.
func playIncidentsWith(m sim.Monitor, plays int) fatesByKind {
	counts := fatesByKind{}
	for _, story := range loadIncidents() {
		if !isReal(story) {
			continue
		}

		var alerted, ticketed sim.Trials
		if isInSight(story) {
			adapted, err := m.Adapt(story)
			if err != nil {
				panic(err) // the stories are constants
			}
			alerted, ticketed = splitByNotification(sim.PlayIncident(adapted, *seed, plays))
		}
		counts.add(story, plays, len(alerted), len(ticketed))
	}
	return counts
}
