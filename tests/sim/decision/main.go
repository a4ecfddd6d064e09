// Command decision measures the decision in the simulator, and prints docs/decision.md. It exits with 1 if
// a target is missed.
package main

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"mailquorum/tests/sim"
)

var (
	trials = flag.Int("trials", 200, "of each fault")
	days   = flag.Int("days", 730, "of each healthy monitor")
	seed   = flag.Uint64("seed", 310000, "the first; the constants were chosen with seeds below 1000")
	only   = flag.String("only", "", "a pattern for the faults and sections to play")
	show   = flag.Bool("show", false, "print the transitions of the first story of each fault, and nothing else")

	missed []string
)

func main() {
	flag.Parse()
	debug.SetGCPercent(800)

	fmt.Printf(introduction, *trials, *days, *seed)
	printRows(sim.Targets(), *trials)
	printWakings()
	printOtherMonitors()
	printVariants()
	for _, section := range []struct {
		name  string
		print func()
	}{
		{"downtime", printDowntime}, {"years", printYears}, {"replay", printReplay}, {"domains", printDomains},
		{"more", printMore}, {"chance", printChance}, {"bounces", printBounces}, {"incidents", printIncidents},
		{"readme", printReadmeMonitors},
	} {
		if isChosen(section.name) && !*show {
			section.print()
		}
	}
	fmt.Print(caveats)

	if missed != nil {
		fmt.Fprintln(os.Stderr, "missed:", strings.Join(missed, "\nmissed: "))
		os.Exit(1)
	}
}

func isChosen(name string) bool { return regexp.MustCompile(*only).MatchString(name) }

const introduction = `# The decision, measured

` + "`make sim`" + ` writes this page (-trials %d -days %d -seed %d), and fails if one of the targets in tests/sim is missed. ` +
	"`make stories`" + ` plays a few trials of each.
[design/verdict.md](design/verdict.md) explains the rules.

The simulator runs the agents' and coordinators' own logic. Unless a row says otherwise, the monitor has the reference file: three regions, one domain behind a gateway,
one relay whose bounces nobody reads, the regions' own port 25, no bypass and default settings. The fault affects inbound mail after a healthy day. Mail takes as long as it does at Microsoft 365, and one test message in 400
fails for no reason.

## Faults

Times are minutes and seconds: the mean, with the 95th percentile in brackets. A trial without its alert counts with the fault's whole length.
"Known" is when the incident appears on the status page, and "closed" counts from the end of the fault.

`

const caveats = `
## What these figures do not cover

- The [measured delays](../tests/sim/delays/README.md) are of mail that arrived, between two companies' servers. They have no login, no IMAP, no refusal and no loss, and
  none is of a gateway or into Microsoft 365 or Google. How often those fail for a moment is assumed.
- The replayed mail covers 18 % of its year, so spells are undercounted. In a replay all routes of a domain have the same delay at the same time.
- A host's check of its own resolver and outgoing ports is not played. A single host therefore mistakes more of its own trouble for an outage than a real one does.
- The mesh never splits here. The stories and the cluster tests have that. Who is named is in [design/blame.md](design/blame.md).
`

const faultsHeader = "| fault | known | alerts | alerted after | tickets | first ticket after | " +
	"names the right cause | closed |\n|---|---|---|---|---|---|---|---|\n"

// printRows prints a table with those of the targets that are chosen.
func printRows(targets []sim.Target, n int) {
	fmt.Print(faultsHeader)
	for _, t := range targets {
		if isChosen(t.Name) {
			printRow(t, n)
		}
	}
}

func printWakings() {
	n := max(1, *trials/2)
	fmt.Printf(`
## Who is woken again

These are the cases of [promise 4](promises.md). Where faults follow each other, the figures count from the start of the last. Each row has %d trials.
The minutes of downtime are [further down](#downtime).

| inbound mail | woken after | wakings | trials with an alert that was resolved before the trouble was over |
|---|---|---|---|
`, n)

	for _, t := range sim.WakingTargets() {
		if !isChosen(t.Name) && !isChosen("wakings") {
			continue
		}
		if *show {
			printRow(t, n)
			continue
		}

		all := t.Play(*seed, n)
		mean, p95 := all.Times(sim.Alerted, t.Lasts)
		early := slices.DeleteFunc(slices.Clone(all), func(t sim.Trial) bool { return !t.IsResolvedEarly })
		woken := fmt.Sprintf("%s (%s)", clock(mean), clock(p95))
		if t.Alerts[0] == 0 {
			woken = ""
		}
		fmt.Printf("| %s | %s | %.2f | %d |\n", t.Name, woken, all.Mean(sim.Alerts), len(early))
		checkTarget(t, all)
	}
}

func printOtherMonitors() {
	n := max(1, *trials/2)
	fmt.Printf("\n## Two outside accounts\n\nTwo mailboxes at other providers replace "+
		"the relay and the regions' port 25. Each row has %d trials.\n\n", n)
	printRows(sim.TwoAccountTargets(), n)

	fmt.Printf("\n## One host\n\nThis is the reference file with a single region. Each row has %d trials.\n\n", n)
	printRows(sim.OneHostTargets(), n)
}

func printVariants() {
	n := max(1, *trials/2)
	fmt.Printf("\n## Content, and several mailboxes\n\nA sandbox delays the test messages with a link and an attachment "+
		"by its median, and one in 20 by nearly three times that. Each row has %d trials.\n\n", n)
	printRows(sim.VariantTargets(), n)
}

func printRow(t sim.Target, n int) {
	if *show {
		s, onset := t.Story(*seed)
		fmt.Printf("%s, from %v:\n%s", t.Name, onset, s.Run())
		return
	}

	all := t.Play(*seed, n)
	times := func(of func(sim.Trial) time.Duration, never time.Duration, isShown bool) string {
		if !isShown {
			return ""
		}
		mean, p95 := all.Times(of, never)
		return fmt.Sprintf("%s (%s)", clock(mean), clock(p95))
	}

	alerts := all.Mean(sim.Alerts)
	tickets := all.Mean(sim.Tickets)
	hasOpened := !slices.ContainsFunc(all, func(t sim.Trial) bool { return t.Opened == 0 })
	right := ""
	if t.Names != "" && tickets > 0.5 {
		right = fmt.Sprintf("%.0f of %d", all.Mean(sim.NamedRight)*float64(n), n)
	}

	fmt.Printf("| %s | %s | %.2f | %s | %.2f | %s | %s | %s |\n", t.Name, times(sim.Opened, t.Lasts, hasOpened),
		alerts, times(sim.Alerted, t.Lasts, alerts > 0.5), tickets, times(sim.Ticketed, t.Lasts, tickets > 0.5), right,
		times(sim.Closed, t.Watch, t.Watch > 0 && alerts+tickets > 0.5))
	checkTarget(t, all)
}

func checkTarget(t sim.Target, all sim.Trials) {
	for _, miss := range t.Check(all, 1) {
		missed = append(missed, t.Name+": "+miss)
	}
}

func clock(d time.Duration) string {
	d = d.Round(time.Second)
	if d < 0 {
		return "-" + clock(-d)
	}
	return fmt.Sprintf("%d:%02d", d/time.Minute, d%time.Minute/time.Second)
}

func want(ok bool, format string, args ...any) {
	if !ok {
		missed = append(missed, fmt.Sprintf(format, args...))
	}
}

func printYears() {
	y := sim.Healthy("", *seed, *days)
	fmt.Printf(`
## Healthy years

The provider works all the time. Each region's own network fails once a day for a minute on average, and its controls see four of five such faults.

| | measured | target |
|---|---|---|
| messages a day: inbound; the whole domain | %d; %d | 900; 1,500 |
| the most in any 24 hours: sent by the domain's account; by the relay | %d; %d | 700; 1,000 |
| follow-up messages that a reserve did not allow, a day | %.1f | |
| in %d days: incidents; alerts; tickets | %d; %d; %d | no alert; 6 tickets a year |
`, y.PerDay("-inbound"), y.PerDay(""), y.MostPerDay["inside-0 sends"], y.MostPerDay["relay sends"],
		float64(y.Unpaid)/float64(y.Days), y.Days, y.Incidents, y.Alerts, y.Tickets)
	want(y.PerDay("-inbound") <= 900 && y.PerDay("") <= 1500, "too much mail")
	want(y.Alerts == 0 && y.Tickets <= 6*((*days+364)/365), "healthy years: %d alerts, %d tickets", y.Alerts, y.Tickets)

	slow := sim.Healthy("sandbox 5m\nmailboxes 8", *seed, *days)
	fmt.Printf("| the same with eight mailboxes and a sandbox of 5 minutes | %d; "+
		"%d; %d, and %d of those about content or a mailbox | no alert; none of those |\n",
		slow.Incidents, slow.Alerts, slow.Tickets, slow.VariantTickets)
	want(slow.Alerts == 0 && slow.VariantTickets == 0, "healthy years with a sandbox: %d alerts, %d tickets",
		slow.Alerts, slow.VariantTickets)

	two := sim.Healthy("outside 2", *seed, *days)
	fmt.Printf("| the same with two outside accounts | %d; %d; %d | no alert |\n", two.Incidents, two.Alerts, two.Tickets)
	want(two.Alerts == 0, "healthy years with two outside accounts: %d alerts", two.Alerts)

	lossy := sim.Healthy("+0s drop share 1%", *seed, max(1, *days/10))
	fmt.Printf("| the reference file for %d days in which 1 %% of all mail is lost | %d; %d; %d | no alert |\n",
		lossy.Days, lossy.Incidents, lossy.Alerts, lossy.Tickets)
	want(lossy.Alerts == 0, "days with 1 %% lost: %d alerts", lossy.Alerts)

	fmt.Printf("| tickets that the test address gets no mail, with the reference file | %d | none |\n", y.AddressTickets)
	want(y.AddressTickets == 0, "healthy years: %d tickets about the address", y.AddressTickets)
	fmt.Print(`
A single host relies on its self-check, which the simulator lacks. So its healthy month is [measured through the daemon](measurements.md#a-healthy-month-on-one-host).
`)
}

func printReplay() {
	fmt.Print(`
## A real year

Mail takes as long as it did in 2023 at a list service (groups.io) and at Amazon SES, and nothing else fails. Delays come in short spells, which no independent model has.
The target is at most 10 alerts. With two outside accounts, each blockage of more than six minutes must also raise one. With the reference file, one that follows
minutes of slow mail can be missed.

| delays | incidents | alerts | tickets | blockages of more than six minutes that raised an alert |
|---|---|---|---|---|
`)
	replay := func(name, setup, provider string) sim.Year {
		y := sim.Replay(setup, provider, *seed)
		fmt.Printf("| %s | %d | %d | %d | %d of %d |\n",
			name, y.Incidents, y.Alerts, y.Tickets, y.Blockages-y.Missed, y.Blockages)
		want(y.Alerts <= 10, "replay of %s: %d alerts", name, y.Alerts)
		return y
	}

	replay("groupsio", "", "groupsio")
	replay("ses", "", "ses")
	two := replay("groupsio, with two outside accounts", "outside 2", "groupsio")
	want(two.Missed == 0, "replay with two outside accounts: %d blockages missed", two.Missed)
}

func printDomains() {
	n := max(min(*trials, 20), *trials/10) // fewer miss the targets by chance
	fmt.Printf("\n## Many domains\n\nAll are behind one gateway, and share the relay. Each row has %d trials.\n\n%s",
		n, faultsHeader)
	for _, t := range sim.DomainTargets() {
		printRow(t, n)
	}
}

func printBounces() {
	n := max(1, *trials/10)
	fmt.Printf("\n## Hard bounces at the relay\n\nThe gateway refuses all inbound mail. "+
		"Amazon SES reviews an account at which 5 %% of the messages bounce. Each row has %d trials.\n\n", n)
	fmt.Print("| the refusal lasts | with 554 5.0.0 | with 550 5.1.1, " +
		"after which the relay suppresses the address |\n|---|---|---|\n")
	for _, lasts := range []time.Duration{6 * time.Minute, 3 * time.Hour} {
		count := func(reply string) float64 {
			c := sim.Case{Fault: "all:inbound bounce " + reply, Lasts: lasts, Watch: time.Hour}
			return c.Play(*seed, n).Mean(func(t sim.Trial) int { return t.HardBounces })
		}
		fmt.Printf("| %.0f minutes | %.0f | %.0f |\n", lasts.Minutes(), count("554 5.0.0"), count("550 5.1.1"))
	}
}

func printMore() {
	n := max(1, *trials/10)
	fmt.Printf("\n## Other faults and monitors\n\nEach row has %d trials.\n\n%s", n, faultsHeader)
	for _, t := range sim.FurtherTargets() {
		printRow(t, n)
	}
}

func printChance() {
	n := max(min(*trials, 20), *trials/5)
	fmt.Printf(`
## Faults that are found by chance

These are shorter than the time between two test messages, or affect few of them. Each row has %d trials, and its times are the means of the trials beside them.

| fault | trials with an alert | first alert after | trials with only a ticket | first ticket after | trials with neither | alerts; tickets in the mean |
|---|---|---|---|---|---|---|
`, n)

	for _, t := range sim.ChanceTargets() {
		all := t.Play(*seed, n)
		alerted, ticketed := splitByNotification(all)
		fmt.Printf("| %s | %d | %s | %d | %s | %d | %.2f; %.2f |\n", t.Name, len(alerted), meanTime(alerted, sim.Alerted),
			len(ticketed), meanTime(ticketed, sim.Ticketed), n-len(alerted)-len(ticketed),
			all.Mean(sim.Alerts), all.Mean(sim.Tickets))
		checkTarget(t, all)
	}
}
