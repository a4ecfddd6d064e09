// Package enum lists the values of a type for tests that must cover all of them.
package enum

import "mailquorum/probes"

// Outcomes returns every outcome that has a name, in the order of their numbers.
func Outcomes() []probes.Outcome {
	var all []probes.Outcome
	for o := probes.Outcome(0); new(probes.Outcome).UnmarshalText([]byte(o.String())) == nil; o++ {
		all = append(all, o)
	}
	return all
}
