package api

import "testing"

func TestAnIncidentIsUnevenIfItsDomainsWereDownForDifferentTimes(t *testing.T) {
	for name, c := range map[string]struct {
		minutes map[string]int // by service
		want    bool
	}{
		"repaired together":            {map[string]int{"a.test-inbound": 30, "b.test-inbound": 25}, false},
		"one repaired earlier":         {map[string]int{"a.test-inbound": 30, "b.test-inbound": 24}, true},
		"two directions of one domain": {map[string]int{"a.test-inbound": 30, "a.test-outbound": 10}, false},
	} {
		var in Incident
		for service, minutes := range c.minutes {
			in.Services = append(in.Services, service)
			in.Spans = append(in.Spans, Span{Service: service, State: Down, Down: minutes})
		}
		if got := in.WasUneven(); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
