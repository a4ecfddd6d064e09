package wording

import (
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
)

// A state without a severity would be shown as "unknown" in Grafana, whatever the page says.
func TestEachStateHasTheSeverityOfItsWords(t *testing.T) {
	conditions := []verdict.Condition{verdict.Delayed, verdict.PartlyFailing, verdict.Stuck, verdict.Refused, verdict.Unreadable}
	for _, state := range api.States {
		for _, condition := range conditions {
			for _, warnings := range [][]api.Warning{nil, {api.WarningDeclared}} {
				s := api.Service{State: state, Condition: condition, Warnings: warnings}
				severity := SeverityOf(s)
				if SeverityLabels[severity] != StateLabel(s) || s.IsFailing() != (severity >= SeverityFailing) {
					t.Errorf("%s (%s) has the severity %d, which is %q, want %q", state, condition, severity, SeverityLabels[severity], StateLabel(s))
				}
			}
		}
	}
}
