package cmd

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

func TestAnIncidentShowsWhoWasResponsible(t *testing.T) {
	decision := api.Attribution{Provider: roster.Provider{Kind: roster.Gateway, Name: "mimecast"}, Author: "ann"}

	var out strings.Builder
	writeIncident(&out, api.Incident{Subject: "delivery/mimecast", Attribution: &decision}, time.UTC)
	if !strings.Contains(out.String(), "ann has named Mimecast as responsible") {
		t.Errorf("it says:\n%s", &out)
	}
}
