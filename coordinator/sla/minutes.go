package sla

import (
	"slices"
	"time"

	"mailquorum/coordinator/timeline"
	"mailquorum/internal/roster"
)

// Minutes returns the state of each whole minute of a timeline. judge gives a span's state. A minute is down
// if more than half of it was. It is shared if that takes shared time too, and degraded if it takes
// degraded time. Otherwise it is up, unless more than half of it is unknown.
func Minutes(spans []timeline.Span, judge func(timeline.Span) State) []State {
	if len(spans) == 0 {
		return nil
	}

	from := spans[0].From
	out := make([]State, spans[len(spans)-1].To.Sub(from)/time.Minute)
	var sums [Shared + 1]time.Duration
	for _, s := range spans {
		state := judge(s)
		to := s.To.Sub(from)
		for at := s.From.Sub(from); at < to; {
			end := min(to, at.Truncate(time.Minute)+time.Minute)
			sums[state] += end - at
			if end%time.Minute == 0 {
				out[at/time.Minute] = judgeMinute(sums)
				clear(sums[:])
			}
			at = end
		}
	}
	return out
}

func judgeMinute(sums [Shared + 1]time.Duration) State {
	var sum time.Duration
	for _, state := range []State{Down, Shared, Degraded} {
		sum += sums[state]
		if sum > time.Minute/2 {
			return state
		}
	}
	if sums[Unknown] > time.Minute/2 {
		return Unknown
	}
	return Up
}

// AsMeasured judges a span as the service's users had it, whoever was at fault.
func AsMeasured(s timeline.Span) State { return State(s.State) }

// ChargeRule explains ChargedTo in sentences.
var ChargeRule = []string{
	"Where mail passes through several providers, a minute is down for one of them only if that provider was responsible. " +
		"The test messages must point to it alone, or an administrator must have recorded it.",
	"If it is still unclear which provider was responsible, the minute is listed apart, and never leads to a claim by itself.",
}

// ChargedTo judges spans as they count for one of the providers on a path. Nobody is charged for delays.
func ChargedTo(provider string) func(timeline.Span) State {
	isProvider := func(p roster.Party) bool { return p.OwesSLA() && p.Name == provider }
	isOther := func(p roster.Party) bool { return !isProvider(p) }

	return func(s timeline.Span) State {
		namesOnlyOthers := len(s.Suspects) > 0 && !slices.ContainsFunc(s.Suspects, isProvider)
		switch {
		case s.State == timeline.Unknown:
			return Unknown
		case s.State != timeline.Down || namesOnlyOthers:
			return Up
		case len(s.Suspects) == 0 || slices.ContainsFunc(s.Suspects, isOther):
			return Shared
		}
		return Down
	}
}
