package wording

import (
	"slices"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
)

// One fault has one name. This file maps the values of the API, the CSV and the metrics to the words that people read.

// stateWords has the states in which mail is not known to fail. One that does has its verdict.Condition.
var stateWords = map[api.State]string{
	api.Up:           because(verdict.Working, ""),
	api.Recovering:   because(verdict.Working, "the incident is closing"),
	api.Regional:     because(verdict.Working, "not from all regions"),
	api.Suspected:    because(verdict.NotKnown, "checking"),
	api.Unknown:      because(verdict.NotKnown, "no result yet"),
	api.NotConfirmed: because(verdict.NotKnown, ""),
	api.Blind:        because(verdict.NotKnown, "cannot test"),
}

var fateWords = map[api.Fate]string{
	api.FateOnTime:   "on time",
	api.FateDelayed:  "late",
	api.FateAwaited:  "not arrived",
	api.FateMissing:  "not arrived",
	api.FateFailed:   "refused",
	api.FateLost:     "lost",
	api.FateUnknown:  "not counted",
	api.FateSetAside: "not counted",
}

// because returns a condition with its reason, which may be empty: "unknown: checking".
func because(c verdict.Condition, reason string) string {
	return string(c) + onlyIf(reason != "", ": "+reason)
}

// StateLabel says how a service's mail fares now, in a few words. A domain has the label of its worst service.
func StateLabel(s api.Service) string {
	switch {
	case s.IsFailing():
		return string(s.Condition)
	case s.State == api.Up && !s.IsHealthy():
		return because(verdict.Working, withWarning)
	case s.State == api.Unknown && s.Account != "":
		return stateWords[api.Blind]
	}
	return stateWords[s.State]
}

// FateWord says what has become of a test message.
func FateWord(f api.Fate) string { return fateWords[f] }

// FateCount is how many test messages share a FateWord. Fate is one of the fates that have this word.
type FateCount struct {
	Fate api.Fate
	N    int
}

// CountFates returns a count for each word, even if it is 0, from the worst to the best.
func CountFates(m api.Mail) []FateCount {
	return []FateCount{
		{api.FateLost, m.Lost},
		{api.FateMissing, m.NotArrived()},
		{api.FateFailed, m.Failed},
		{api.FateDelayed, m.Delayed},
		{api.FateSetAside, m.NotCounted()},
		{api.FateOnTime, m.OnTime},
	}
}

// predicate makes a condition follow its subject: "is stuck", or in the past "was stuck".
func predicate(c verdict.Condition, isPast bool) string {
	switch {
	case c == verdict.Unreadable && isPast:
		return "could not be read"
	case c == verdict.Unreadable:
		return string(c)
	case isPast:
		return "was " + string(c)
	}
	return "is " + string(c)
}

// reader is somebody for whom mail is named.
type reader struct {
	noun       string
	adjectives map[roster.Direction]string
}

// Only the public view says "incoming email".
var (
	operators = reader{
		"mail", map[roster.Direction]string{
			roster.Inbound:  "inbound",
			roster.Outbound: "outbound",
			roster.Internal: "internal",
		},
	}
	public = reader{
		"email", map[roster.Direction]string{
			roster.Inbound:  "incoming",
			roster.Outbound: "outgoing",
			roster.Internal: "internal",
		},
	}
)

// name returns "inbound and outbound mail". It returns only the noun for all directions, and for none.
func (r reader) name(directions ...roster.Direction) string {
	var adjectives []string
	for _, d := range api.Directions {
		if slices.Contains(directions, d) {
			adjectives = append(adjectives, r.adjectives[d])
		}
	}
	if len(adjectives) == len(api.Directions) {
		return r.noun
	}
	return paragraphOf(And(adjectives), r.noun)
}

// MailName returns "Inbound mail" and so on, or "" for a single route.
func MailName(d roster.Direction) string { return onlyIf(d != "", Capitalize(operators.name(d))) }

// PublicMailName returns "Incoming email" and so on, or "" for a single route.
func PublicMailName(d roster.Direction) string { return onlyIf(d != "", Capitalize(public.name(d))) }
