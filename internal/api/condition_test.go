package api

import (
	"testing"

	"mailquorum/internal/decision/verdict"
)

// Users' queries and alert rules have these values, as the label condition of mailquorum_service_state.
func TestTheConditionsKeepTheirValues(t *testing.T) {
	for want, services := range map[string][]Service{
		"working":        {{State: Up}, {State: Regional}, {State: Recovering, Condition: verdict.Stuck}},
		"unknown":        {{State: Suspected}, {State: Unknown}, {State: NotConfirmed}, {State: Blind}},
		"delayed":        {{State: Degraded, Condition: verdict.Delayed}},
		"partly failing": {{State: Down, Condition: verdict.PartlyFailing}},
		"stuck":          {{State: Down, Condition: verdict.Stuck}},
		"refused":        {{State: Down, Condition: verdict.Refused}},
		"cannot be read": {{State: Down, Condition: verdict.Unreadable}},
	} {
		for _, s := range services {
			if got := s.OverallCondition(); string(got) != want {
				t.Errorf("the state %s with %q has the condition %q, want %q", s.State, s.Condition, got, want)
			}
		}
	}
}
