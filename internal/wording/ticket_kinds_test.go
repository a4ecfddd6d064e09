package wording

import (
	"strings"
	"testing"

	"mailquorum/internal/api"
)

func TestAnUnknownKindBorrowsNoSentence(t *testing.T) {
	in := api.Incident{Subject: "example/acme", Level: "example", State: api.IncidentOpen, Services: []string{"a"}}
	status := api.Status{Services: []api.Service{{Name: "a", State: api.Up}}, Incidents: []api.Incident{in}}

	for _, text := range []string{Title(in), DomainState(status.Domains()[0]), TroubleOver("example", MailFlows{{Domain: "a"}}).Summary} {
		if !strings.Contains(text, `ticket of the kind "example"`) {
			t.Errorf("%q does not name the kind", text)
		}
	}
}
