package cmd

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

func TestAnIncidentShowsItsReturn(t *testing.T) {
	at := time.Date(2026, 11, 20, 9, 5, 0, 0, time.UTC)
	in := api.Incident{
		Subject:   "delivery/acme",
		VoteTable: "eu ✗ overdue",
		Timeline:  []api.Event{{At: at, What: api.EventReturned, Epoch: 2, VoteTable: "eu ✗ bounced"}},
	}

	var out strings.Builder
	writeIncident(&out, in)
	for _, want := range []string{"09:05:00Z, as delivery/acme/2", "overdue\n\nwhen it came back:\neu ✗ bounced"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in:\n%s", want, &out)
		}
	}
}

func TestAnIncidentShowsWhoWasResponsible(t *testing.T) {
	decision := api.Attribution{Party: roster.Party{Kind: roster.Gateway, Name: "mimecast"}, Author: "ann"}

	var out strings.Builder
	writeIncident(&out, api.Incident{Subject: "delivery/mimecast", Attribution: &decision})
	if !strings.Contains(out.String(), "ann has named Mimecast as responsible") {
		t.Errorf("it says:\n%s", &out)
	}
}
