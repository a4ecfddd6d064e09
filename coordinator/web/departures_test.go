package web

import (
	"testing"
	"time"

	"mailquorum/internal/api"
)

func TestAFormerCustomerStaysHidden(t *testing.T) {
	since := time.Date(2026, 5, 18, 12, 0, 0, 0, time.UTC)
	a := audience{domain: "own.test", pastDomains: []string{"gone.test", "own.test"}, knownSince: since}

	for made, want := range map[time.Time]string{
		since:                 "own.test, another domain, help.example, 10.30",
		since.Add(-time.Hour): "own.test, another domain, another domain, 10.30",
	} {
		if got := a.hideOtherDomains(api.Remark{Made: made, Text: "own.test, mx.Gone.test, help.example, 10.30"}); got != want {
			t.Errorf("a text of %v = %q, want %q", made, got, want)
		}
	}
}

func TestTheViewOfAnInferredDomainEndsWithItsMove(t *testing.T) {
	onset := time.Date(2026, 5, 18, 12, 0, 0, 0, time.UTC)
	moved := onset.Add(10 * time.Minute)
	in := api.Incident{
		ID: "delivery/acme/1", Subject: "delivery/acme", State: api.IncidentOpen, Alerts: 1, Onset: onset,
		Services:   []string{"tested"},
		Suspicions: []api.Suspicion{{Service: "tested", From: onset}},
		Departures: map[string]api.Departure{"own": {At: moved, IsMoved: true}},
	}
	in.Inferred = map[string]api.Inference{"own": {From: "tested"}}
	in.Spans = []api.Span{{Service: "tested", From: onset, State: api.Down, Minutes: 30, Down: 30}}

	a := audience{domain: "own", status: api.Status{Services: []api.Service{{Name: "own"}}}}
	own := a.selectIncidents([]api.Incident{in})
	if len(own) != 1 || !own[0].Closed.Equal(moved) || !own[0].IsCutShort() || own[0].Longest().Downtime != 10*time.Minute {
		t.Errorf("incidents = %+v, want one that ends after ten minutes without a recovery", own)
	}
}
