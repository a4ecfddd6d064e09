package wording

import (
	"testing"

	"mailquorum/internal/api"
)

func TestTheSummaryOfALane(t *testing.T) {
	trouble := api.Mail{Sent: 16, OnTime: 9, Missing: 3, Failed: 2, Delayed: 1, Unknown: 1}
	for want, got := range map[string]string{
		"no result in this time":                   SummarizeLane(api.Mail{}, false),
		"all 9 on time":                            SummarizeLane(api.Mail{Sent: 9, OnTime: 9}, false),
		"9 on time, 2 not counted":                 SummarizeLane(api.Mail{Sent: 9, OnTime: 9, SetAside: 2}, false),
		"3 of 15 not arrived, 2 refused, 1 late":   SummarizeLane(trouble, false),
		"arrivals cannot be seen now":              SummarizeLane(api.Mail{Sent: 9, OnTime: 9}, true),
		"1 of 1 late; arrivals cannot be seen now": SummarizeLane(api.Mail{Sent: 1, Delayed: 1}, true),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTheSummaryOfALongPeriodNamesItsWorstSlot(t *testing.T) {
	lane := api.GroupTraffic{Domains: 8}
	for _, next := range []struct {
		state   api.State
		domains int
		want    string
	}{
		{api.Unknown, 8, "not monitored"},
		{api.Up, 8, "no outage was seen"},
		{api.Degraded, 5, "at worst degraded for 5 of 8"},
		{api.Down, 3, "at worst an outage for 3 of 8"},
		{api.Down, 1, "at worst an outage for 3 of 8"},
		{api.Down, 8, "at worst an outage"},
	} {
		lane.States = append(lane.States, api.SlotState{State: next.state, Domains: next.domains})
		if got := SummarizeStates(lane); got != next.want {
			t.Errorf("with a further slot of %d %s: got %q, want %q", next.domains, next.state, got, next.want)
		}
	}
}

func TestTheLabelOfAGroupPassesOverDomainsWithoutAResult(t *testing.T) {
	for want, services := range map[string][]api.Service{
		"working":                       {{State: api.Recovering}, {State: api.Up}},
		"working where tested":          {{State: api.Unknown}, {State: api.Up}},
		"unknown (checking for 1 of 2)": {{State: api.Suspected}, {State: api.Up}},
	} {
		if _, got := GroupLabel(services); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
