package wording

import (
	"strings"
	"testing"
	"time"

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

func TestItIsTooEarlyOnlyBeforeTheFirstArrival(t *testing.T) {
	const unknown = "It is unknown whether mail works for a"
	up := api.Service{Name: "b", State: api.Up, HasWorked: true}
	route := api.Service{Name: "a", State: api.Unknown, Flow: api.Flow{LastArrival: time.Now()}}
	fresh := api.Service{Name: "a", State: api.Unknown}
	for name, c := range map[string]struct {
		services []api.Service
		want     string
	}{
		"a new monitor":      {[]api.Service{fresh}, "Too early to say"},
		"a new domain":       {[]api.Service{fresh, up}, "There is no result yet for a"},
		"an old domain":      {[]api.Service{{Name: "a", State: api.Unknown, HasWorked: true}, up}, unknown},
		"a new and an old":   {[]api.Service{fresh, {Name: "b", State: api.Unknown, HasWorked: true}}, unknown + " and b"},
		"a single old route": {[]api.Service{route}, unknown},
	} {
		st := api.Status{Services: c.services}
		if got, _ := StatusHeadline(st, st.Domains()); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
