package main

import (
	"fmt"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/tests/sim"
)

func printDowntime() {
	n := max(1, *trials/2)
	fmt.Printf(`
## Downtime

These are the minutes that [the reports give](design/downtime.md) for a fault whose length is known: the mean of up to %d trials, with the least and the most in brackets.
Held mail is held in both directions.

| the truth, in minutes | inbound: down | degraded | unknown | outbound: down |
|---|---|---|---|---|
`, n)

	for _, t := range sim.Truths {
		in, out := t.Play(*seed, n)
		fmt.Printf("| %s | %.1f (%g to %g) | %.1f | %.1f | %.1f |\n", t.Name, in.Down, in.Least, in.Most, in.Degraded, in.Unknown, out.Down)
		want(t.IsMet(in), "%s: %.1f minutes of downtime", t.Name, in.Down)
	}

	months := max(1, min(6, *days/30))
	printHealthyMonths(fmt.Sprintf("a healthy month: the worst of %d", months), months)
}

func printHealthyMonths(name string, n int) {
	worst := map[roster.Direction]sim.Minutes{}
	for i := range n {
		for direction, m := range sim.HealthyMonth("", *seed+uint64(i)) {
			w := worst[direction]
			worst[direction] = sim.Minutes{
				Down:     max(w.Down, m.Down),
				Degraded: max(w.Degraded, m.Degraded),
				Unknown:  max(w.Unknown, m.Unknown),
			}
		}
	}

	for _, d := range api.Directions {
		want(worst[d].Down == 0 && worst[d].Unknown <= sim.HealthyUnknown, "a healthy month of %s mail: %+v", d, worst[d])
	}

	in := worst[roster.Inbound]
	fmt.Printf("| %s | %g | %g | %g | %g |\n", name, in.Down, in.Degraded, in.Unknown, worst[roster.Outbound].Down)
}
