package sla

import (
	"slices"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/roster"
)

// Minutes is the states of some whole minutes in a row. Most months have only a few stretches.
type Minutes []Stretch

// Stretch is N minutes with one state.
type Stretch struct {
	State State
	N     int
}

// MinutesOf returns the minutes of some spans, which must begin at a full minute. judge gives a span's state. A minute
// has the state that holds at its end, so each span gets as many as downtime.Span.Minutes says.
func MinutesOf(spans []downtime.Span, judge func(downtime.Span) State) (all Minutes) {
	for _, s := range spans {
		if n := s.Minutes(); n > 0 {
			all = append(all, Stretch{judge(s), n})
		}
	}
	return all
}

// Len returns the number of minutes.
func (all Minutes) Len() (n int) {
	for _, s := range all {
		n += s.N
	}
	return n
}

// Slice returns the minutes whose indexes are in [begin, end).
func (all Minutes) Slice(begin, end int) (part Minutes) {
	at := 0
	for _, s := range all {
		if n := min(at+s.N, end) - max(at, begin); n > 0 {
			part = append(part, Stretch{s.State, n})
		}
		at += s.N
	}
	return part
}

// Forget returns the minutes with those in [begin, end) as unknown.
func (all Minutes) Forget(begin, end int) Minutes {
	return slices.Concat(all.Slice(0, begin), Minutes{{Unknown, end - begin}}, all.Slice(end, all.Len()))
}

// FirstKnown returns the index of the first minute that is not unknown, or else Len.
func (all Minutes) FirstKnown() (i int) {
	for _, s := range all {
		if s.State != Unknown {
			break
		}
		i += s.N
	}
	return i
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
