package sla

import (
	"slices"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/roster"
)

// Minutes returns the state of each whole minute of some spans, which must begin at a full minute. judge gives a span's
// state. A minute has the state that holds at its end, so each span gets as many as downtime.Span.Minutes says.
func Minutes(spans []downtime.Span, judge func(downtime.Span) State) (minutes []State) {
	for _, s := range spans {
		state := judge(s)
		for range s.Minutes() {
			minutes = append(minutes, state)
		}
	}
	return minutes
}

// AsMeasured judges a span as the service's users had it, whoever was at fault.
func AsMeasured(s downtime.Span) State { return State(s.State) }

// ChargedToOnly judges spans as they count for a provider that carries the mail alone. That is as measured, unless the
// test mailbox's own settings or the tenant itself may be the cause.
func ChargedToOnly(provider string) func(downtime.Span) State {
	charged := ChargedTo(provider)
	return func(s downtime.Span) State {
		if slices.Contains(s.Suspects, roster.MailboxSettings) || slices.Contains(s.Suspects, roster.OwnTenant) {
			return charged(s)
		}
		return AsMeasured(s)
	}
}

// ChargeRule explains ChargedTo in sentences.
var ChargeRule = []string{
	"Where mail passes through several providers, " +
		"a minute is down for one of them only if that provider was responsible. " +
		"The test messages must point to it alone, or an administrator must have recorded it.",
	"If it is still unclear which provider was responsible, the minute is listed apart, " +
		"and never leads to a claim by itself.",
}

// ChargedTo judges spans as they count for one of the providers on a path. Nobody is charged for delays.
func ChargedTo(provider string) func(downtime.Span) State {
	isProvider := func(p roster.Provider) bool { return p.OwesSLA() && p.Name == provider }
	isOther := func(p roster.Provider) bool { return !isProvider(p) }

	return func(s downtime.Span) State {
		namesOnlyOthers := len(s.Suspects) > 0 && !slices.ContainsFunc(s.Suspects, isProvider)
		isUnclear := len(s.Suspects) == 0 || slices.ContainsFunc(s.Suspects, isOther)

		switch {
		case namesOnlyOthers:
			return Up
		case isUnclear && s.State == downtime.Down:
			return Shared
		case isUnclear && s.State == downtime.Losing:
			return SharedLosing
		}
		return AsMeasured(s)
	}
}
