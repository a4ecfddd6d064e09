package coordinator

import (
	"testing"
	"time"

	"mailquorum/coordinator/history"
	"mailquorum/coordinator/sla"
	"mailquorum/coordinator/store"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

var (
	monthStart = time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC)
	acme       = roster.Party{Kind: roster.Gateway, Name: "acme"}
	outsider   = roster.Party{Kind: roster.Outside, Name: "free"}
)

// evaluateTenMinutes returns the account of a service each of whose routes has one outcome for ten minutes.
func evaluateTenMinutes(t *testing.T, s roster.Service, incidents []api.Incident, outcomes ...probes.Outcome) api.SLA {
	t.Helper()
	var p history.Period
	for minute := range 10 {
		for route, o := range outcomes {
			sent := monthStart.Add(time.Duration(minute) * time.Minute)
			p.Canaries = append(p.Canaries, sla.Canary{Region: "eu", Route: string(rune('a' + route)), Sent: sent, Outcome: o})
		}
	}

	rule, _ := sla.FindPreset("mimecast")
	a, err := ServiceMonth{
		Service: s, Year: 2026, Month: 2, Now: monthStart.Add(10 * time.Minute), Quorum: 1, Carry: 2 * time.Minute,
		Rules: map[string]sla.Rule{acme.Name: rule}, Incidents: incidents,
		Read:        func(_, _ time.Time) (history.Period, error) { return p, nil },
		Maintenance: func(string) []sla.Span { return nil },
	}.Evaluate()
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestAnOutsideProviderCostsNoMinute(t *testing.T) {
	s := roster.Service{Name: "in", Combine: roster.All, Path: &roster.Path{Direction: roster.Inbound, Parties: []roster.Party{outsider, acme}}}
	ticket := []api.Incident{{Subject: api.NewSubject(api.SubjectRoute, "acme"), Services: []string{"in"}, Onset: monthStart, Suspects: []roster.Party{outsider}}}

	if a := evaluateTenMinutes(t, s, nil, probes.Late, probes.Delivered); a.Up != 10 {
		t.Errorf("one of two delivers late: %d minutes are up", a.Up)
	}
	if a := evaluateTenMinutes(t, s, nil, probes.Failed); a.Unknown != 10 {
		t.Errorf("the only one accepts no mail: %d minutes are unknown", a.Unknown)
	}
	if a := evaluateTenMinutes(t, s, ticket, probes.Lost); a.Unknown != 10 {
		t.Errorf("the only one loses mail, and a ticket names it: %d minutes are unknown", a.Unknown)
	}
	if a := evaluateTenMinutes(t, s, nil, probes.Lost); a.Down != 10 || a.Charges[0].Shared != 10 || a.Charges[0].Due != "" {
		t.Errorf("mail is lost, and nobody is named: %+v", a)
	}
}

// The incidents of a domain belong to its gateway, whoever is at fault.
func TestTheGatewayOfARemovedDomainPaysNotForOthers(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	c.cfg.Store.Note(store.Change{State: &store.ServiceState{Service: "gone"}})
	tenant := roster.Party{Kind: roster.Mailbox, Name: "tenant"}
	incidents := []api.Incident{{
		Provider: acme.Name, Services: []string{"gone"},
		Downtime: []api.Downtime{{Service: "gone", From: monthStart, Suspects: []roster.Party{tenant}}},
	}}

	a := evaluateTenMinutes(t, c.removedServices(incidents)[0], incidents, probes.Lost)
	if a.Due != "" || len(a.Charges) != 1 || a.Charges[0].Provider != tenant.Name || a.Charges[0].Down != 10 {
		t.Errorf("%+v", a)
	}
}
