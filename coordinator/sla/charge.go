package sla

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// ChargeRule explains ChargeMinutes in sentences.
var ChargeRule = []string{
	"Where mail crosses several parties, a minute is down for a provider only if the regions named it alone. It is up if they named only others.",
	"It is shared if they named it among others, or named nobody. Shared minutes widen the range like unknown ones, and never lead to a claim by themselves.",
}

// ChargeMinutes returns a service's minutes, which begin at from, as they count for one of the providers
// on its path. A minute that is down belongs to the downtime that covers most of it. Without one, it is
// never the provider's alone. Nobody is charged for delays.
func ChargeMinutes(provider string, from time.Time, minutes []State, carry time.Duration, downtimes []api.Downtime) []State {
	isProvider := func(p roster.Party) bool { return p.OwesSLA() && p.Name == provider }
	isOther := func(p roster.Party) bool { return !isProvider(p) }

	out := slices.Clone(minutes)
	for i, state := range minutes {
		if state == Degraded {
			out[i] = Up
		}
		if state != Down {
			continue
		}

		suspects, isCovered := findSuspects(from.Add(time.Duration(i)*time.Minute), carry, downtimes)
		switch {
		case len(suspects) > 0 && !slices.ContainsFunc(suspects, isProvider):
			out[i] = Up
		case len(suspects) == 0 || !isCovered || slices.ContainsFunc(suspects, isOther):
			out[i] = Shared
		}
	}
	return out
}

// findSuspects returns the suspects of the downtime that covers most of a minute. A failed canary counts
// for up to carry, so the nearest downtime within that distance will do, but does not cover it.
func findSuspects(minute time.Time, carry time.Duration, downtimes []api.Downtime) (suspects []roster.Party, isCovered bool) {
	most := -carry
	for _, d := range downtimes {
		end := cmp.Or(d.To, minute.Add(time.Minute))
		if overlap := min(end.Sub(minute), time.Minute) - max(d.From.Sub(minute), 0); overlap > most {
			most = overlap
			suspects = d.Suspects
		}
	}
	return suspects, most > 0
}
