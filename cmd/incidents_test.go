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
	for _, want := range []string{"09:05:00Z, as delivery/acme/2", "overdue\n\nwhen it returned:\neu ✗ bounced"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in:\n%s", want, &out)
		}
	}
}

func TestInternalMailIsNotTheGateways(t *testing.T) {
	path := &roster.Path{
		Direction: roster.Internal,
		Parties:   []roster.Party{{Kind: roster.Gateway, Name: "acme"}, {Kind: roster.Mailbox, Name: "tenant"}},
		Routes:    []roster.PathRoute{{Crosses: []int{1}}},
	}
	if got := providerOf(api.Service{Provider: "acme", Path: path}); got != "tenant" {
		t.Errorf("its provider is %s", got)
	}
}
