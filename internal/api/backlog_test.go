package api

import (
	"testing"

	"mailquorum/internal/roster"
)

func TestWhenABacklogIsOver(t *testing.T) {
	for _, c := range []struct {
		accepted, missing int
		want              bool
	}{{0, 0, true}, {1, 1, true}, {2, 2, false}, {66, 2, false}, {67, 2, true}, {1000, 30, true}, {1000, 31, false}} {
		if got := (Backlog{Accepted: c.accepted, Arrived: c.accepted - c.missing}).IsOver(); got != c.want {
			t.Errorf("with %d of %d missing, the backlog is over = %t, want %t", c.missing, c.accepted, got, c.want)
		}
	}
}

func TestARarelyTestedDomainSharesTheBacklog(t *testing.T) {
	in := Incident{Subject: "delivery/acme", State: IncidentClosed}
	in.Backlogs = map[string]Backlog{
		"often-inbound":   {Accepted: 20},
		"once-inbound":    {Accepted: 1},
		"arrived-inbound": {Accepted: 1, Arrived: 1},
		"refused-inbound": {},
	}
	wants := map[string]bool{
		"often-inbound": true, "once-inbound": true, "untested-inbound": true,
		"arrived-inbound": false, "refused-inbound": false, "untested-outbound": false,
	}
	for service := range wants {
		in.Services = append(in.Services, service)
	}

	for service, want := range wants {
		own := in.ForCustomer(map[string]*roster.Path{service: nil})
		if own.HasBacklog() != want || own.Backlog().Accepted != in.Backlogs[service].Accepted {
			t.Errorf("the view of %s has %+v, want only its own count, and a backlog = %t", service, own.Backlog(), want)
		}
	}
}
