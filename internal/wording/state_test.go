package wording

import (
	"strings"
	"testing"

	"mailquorum/internal/api"
)

func TestASetupThatFailsIsNotWaitingForAResult(t *testing.T) {
	inbound := api.Service{Name: "new.test-inbound", State: api.Unknown, Warnings: []api.Warning{api.Warning(api.LevelSetup)}}
	d := api.Domain{Name: "new.test", Services: []api.Service{inbound}}

	if headline, _ := StatusHeadline(api.Status{}, []api.Domain{d}); headline != "The setup of new.test does not work yet" {
		t.Error(headline)
	}
	if state := DomainState(d); strings.Contains(state, "no result") || !strings.Contains(state, "being set up") {
		t.Error(state)
	}
}
