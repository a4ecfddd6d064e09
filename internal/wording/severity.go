package wording

import (
	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
)

// Severity is a state as a number, for the metrics. It is 0 if mail works, positive in trouble, and negative if the
// state is unknown. So the maximum over several coordinators is the worst state among those that can tell, and the
// absolute value says how urgently somebody should look. Users' queries have these numbers, so they never change.
type Severity int

// The severities that are not a verdict.Condition alone.
const (
	SeverityNotReporting Severity = -6 // only of a region
	SeverityCannotTest   Severity = -5
	SeverityNotConfirmed Severity = -4
	SeverityNoResult     Severity = -1
	SeverityChecking     Severity = 2

	SeverityFailing Severity = 6 // the least of mail that is down or degraded
	SeverityStopped Severity = 8 // the least of mail that does not get through at all
)

const withWarning = "with a warning"

// SeverityLabels has the words for each severity. They are those of StateLabel.
var SeverityLabels = map[Severity]string{
	SeverityNotReporting: because(verdict.NotKnown, "not reporting"),
	SeverityCannotTest:   stateWords[api.Blind],
	SeverityNotConfirmed: stateWords[api.NotConfirmed],
	SeverityNoResult:     stateWords[api.Unknown],
	0:                    stateWords[api.Up],
	1:                    because(verdict.Working, withWarning),
	SeverityChecking:     stateWords[api.Suspected],
	3:                    stateWords[api.Regional],
	4:                    stateWords[api.Recovering],
	SeverityFailing:      string(verdict.Delayed),
	7:                    string(verdict.PartlyFailing),
	SeverityStopped:      string(verdict.Unreadable),
	9:                    string(verdict.Refused),
	10:                   string(verdict.Stuck),
}

// SeverityOf returns the severity of a service of an api.Domain.
func SeverityOf(s api.Service) Severity { return findSeverity(StateLabel(s)) }

// SeverityIn returns the severity that one of a service's regions sees.
func SeverityIn(s api.Service, g api.Region) Severity {
	switch s.SightOf(g) {
	case api.SightSilent:
		return SeverityNotReporting
	case api.SightCannotTest, api.SightImpaired:
		return SeverityCannotTest
	case api.SightOutdated, api.SightWaiting:
		return SeverityNoResult
	case api.SightChecking:
		return SeverityChecking
	}
	return findSeverity(string(s.ConditionIn(g)))
}

func findSeverity(label string) Severity {
	for severity, words := range SeverityLabels {
		if words == label {
			return severity
		}
	}
	return SeverityNotConfirmed
}
