// Command decision measures the decision in the simulator, and prints
// docs/decision.md. The same flags give the same bytes.
package main

import (
	"flag"
	"fmt"
	"runtime/debug"
	"time"

	"mailquorum/internal/testing/sim"
)

var (
	years  = flag.Float64("years", 2, "simulated years of health for the main rows")
	trials = flag.Int("trials", 100, "outages for each main cell")
	seed   = flag.Uint64("seed", 7021, "of all randomness")
)

// monitors are those that init and `region add` give: without outside accounts a domain has one route, and with two it has five.
var monitors = []sim.Options{
	{Regions: 1},
	{Regions: 3},
	{Regions: 5},
	{Regions: 1, Domain: sim.OwnServers},
	{Regions: 3, Domain: sim.OwnServers},
	{Regions: 3, Domain: sim.OnMicrosoft},
	{Regions: 3, Domain: sim.OnWorkspace},
	{Regions: 3, Domain: sim.GmailOutside},
}

func main() {
	flag.Parse()
	debug.SetGCPercent(800)
	fmt.Printf(`# The decision, measured

`+"`make sim`"+` writes this page (-years %g -trials %d -seed %d). `+"`make test` and `make cluster`"+` run a small edition, and fail if a figure
falls behind. [design/verdict.md](design/verdict.md) and [design/incidents.md](design/incidents.md) explain the rules.

The simulator drives the agent's and the coordinator's own logic, with default settings, one coordinator and a mesh that takes 150 ms.
"A domain" is a file as `+"`init`"+` writes it, with a gateway and two outside accounts: five routes. The other monitors have one route, as a domain without outside accounts has.

Unless a table names measured delays, the world is an assumption: mail takes 4 s in the median, one mail in 200 takes minutes, and one in 400 fails or is lost.
Each region's own network fails once a day for a minute, and its controls see four of five such faults.
`, *years, *trials, *seed)

	printSpeed()
	printInterruptions()
	printReplays()
	printMeasured()
	printSlowMail()
	printFalsePages()
	fmt.Print(`
## What these figures do not cover

- The [measured delays](../internal/testing/sim/delays/README.md) are of mail that arrived, between two companies' servers. They have no login, no IMAP, no refusal and no loss, and
  none is of a gateway or into Microsoft 365 or Google. How often those fail for a moment is assumed.
- The replayed mail covers 18 % of its year, so spells are undercounted. In a replay all routes of a domain have the same delay at the same time.
- Trouble hits all routes of a domain at once. Who is named, and trouble at one party alone, are in [design/blame.md](design/blame.md).
- The mesh never splits, and no host dies. The stories and the cluster tests have that.
`)
}

func seeded(o sim.Options) sim.Options {
	o.Seed = *seed
	return o
}

func printSpeed() {
	fmt.Printf(`
## Known in seconds, paged if it lasts

Mean seconds from the onset until the incident opens / until the page, and the page's 95th percentile, of %d outages (%d in the last two columns).
With `+"`for: 0s`"+` the page goes out as an outage opens.

| monitor | refused | silent queue | mailbox unreadable | 30 %% refused | 50 %% lost |
|---|---|---|---|---|---|
`, *trials, *trials/4)
	for _, o := range monitors {
		fmt.Printf("| %v |", o)
		for _, kind := range []sim.Kind{sim.Refused, sim.Silent, sim.Unreadable, sim.ThirdRefused, sim.HalfLost} {
			n := *trials
			if kind.Share < 1 && !kind.Unreadable {
				n /= 4
			}
			fmt.Printf(" %s |", describeSpeed(sim.UntilPage(seeded(o), kind, n)))
		}
		fmt.Println()
	}
}

func describeSpeed(t sim.Trials) string {
	var paged sim.Trials
	for _, l := range t {
		if l.Pages > 0 {
			paged = append(paged, l)
		}
	}
	if len(paged) == 0 {
		return "no page within an hour"
	}

	text := fmt.Sprintf("%.0f / %.0f; %.0f", paged.Mean(sim.ToOpen), paged.Mean(sim.ToPage), paged.Quantile(0.95, sim.ToPage))
	if missed := len(t) - len(paged); missed > 0 {
		text += fmt.Sprintf("; %d not within an hour", missed)
	}
	return text
}

func printInterruptions() {
	n := *trials / 4
	fmt.Printf(`
## Short interruptions

Of %d interruptions each: how many page, if they last 20 s / 60 s / 4 min.

| monitor | SMTP away | queue held | IMAP away |
|---|---|---|---|
`, n)
	for _, o := range monitors[:5] {
		fmt.Printf("| %v |", o)
		for _, kind := range []sim.Kind{sim.Refused, sim.Held, sim.Unreadable} {
			pages := func(lasts time.Duration) int {
				return sim.Watch(seeded(o), kind, n, lasts, lasts+4*time.Minute).Sum().Pages
			}
			fmt.Printf(" %d / %d / %d |", pages(20*time.Second), pages(time.Minute), pages(4*time.Minute))
		}
		fmt.Println()
	}
}

func printReplays() {
	fmt.Print(`
## A real year

Mail takes as long as it did in 2023 at a list service (groups.io) and at Amazon SES. Nothing else fails. Delays come in short spells, which no independent model has.

| delays | monitor | incidents | pages | tickets |
|---|---|---|---|---|
`)
	row := func(provider string, o sim.Options) {
		o.World = sim.ReplayedWorld(provider)
		l := sim.Replay(seeded(o))
		fmt.Printf("| %s | %v | %d | %d | %d |\n", provider, o, l.Incidents, l.Pages+l.Blind, l.Tickets)
	}
	row("groupsio", sim.Options{Regions: 3, AtOnce: true})
	row("groupsio", sim.Options{Regions: 3})
	row("groupsio", sim.Options{Regions: 1})
	row("groupsio", sim.Options{Regions: 3, Domain: sim.OwnServers})
	row("ses", sim.Options{Regions: 3})
}

func printMeasured() {
	length := *years / 8
	fmt.Printf(`
## Measured delays

Each mail gets a delay from a provider's measured ones, independently; the other faults are the assumed ones. Seconds until a silent queue is known / pages, and
pages and tickets in %g healthy years.

| delays | 1 region | 3 regions | 3 regions, a domain |
|---|---|---|---|
`, length)
	for _, provider := range sim.Measured {
		fmt.Printf("| %s |", provider)
		for _, o := range []sim.Options{{Regions: 1}, {Regions: 3}, {Regions: 3, Domain: sim.OwnServers}} {
			o.World = sim.MeasuredWorld(provider)
			t := sim.UntilPage(seeded(o), sim.Silent, *trials/4)
			l := sim.Healthy(seeded(o), length)
			fmt.Printf(" %.0f / %.0f; %d and %d |", t.Mean(sim.ToOpen), t.Mean(sim.ToPage), l.Pages+l.Blind, l.Tickets)
		}
		fmt.Println()
	}
}

func printSlowMail() {
	n := *trials / 5
	fmt.Printf(`
## Slow is not down

Pages and tickets in %d hours of slow mail, with three regions. If all mail takes minutes, a page is right: until the first arrives, it looks like a silent queue.

| | one route | a domain |
|---|---|---|
`, n)
	for _, kind := range []sim.Kind{sim.Slow(0.3, 8), sim.Slow(0.3, 45), sim.Slow(0.5, 45), sim.Slow(1, 5), sim.Slow(1, 15), sim.Slow(1, 60)} {
		fmt.Printf("| %s |", kind.Name)
		for _, o := range []sim.Options{{Regions: 3}, {Regions: 3, Domain: sim.OwnServers}} {
			l := sim.Watch(seeded(o), kind, n, 0, time.Hour).Sum()
			fmt.Printf(" %d and %d |", l.Pages+l.Blind, l.Tickets)
		}
		fmt.Println()
	}
}

func printFalsePages() {
	fmt.Print(`
## False pages

The provider works all the time. With no page in Y years, the true rate is below 3/Y a year (95 %). One region cannot tell the faults that its controls miss from the provider's.

| monitor | years | incidents | pages | tickets |
|---|---|---|---|---|
`)
	row := func(note string, o sim.Options, years float64) {
		l := sim.Healthy(seeded(o), years)
		fmt.Printf("| %v%s | %g | %d | %d | %d |\n", o, note, years, l.Incidents, l.Pages+l.Blind, l.Tickets)
	}
	row("", sim.Options{Regions: 1, AtOnce: true}, *years)
	for _, o := range monitors[:3] {
		row("", o, *years)
	}
	for _, o := range monitors[3:] {
		row("", o, *years/4)
	}
	row(", one always votes down", sim.Options{Regions: 5, Liars: 1}, *years/8)
	row(", faults of 4 min twice a day, and in two regions once a week", sim.Options{Regions: 5, World: sim.WorldB()}, *years/8)

	fmt.Printf(`
Three regions page falsely when two of them have a fault at once that their controls do not see. Simulating only the minutes around such faults covers %g years:
`, *years*50)
	three := seeded(sim.Options{Regions: 3})
	pages := sim.AroundFaults(three, 2, *years*50)
	three.AtOnce = true
	fmt.Printf("%d pages, and %d with `for: 0s`.\n", pages, sim.AroundFaults(three, 2, *years*50))
}
