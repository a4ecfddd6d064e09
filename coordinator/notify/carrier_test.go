package notify

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

func TestACarrierGetsOnlyWhatItMayRead(t *testing.T) {
	own := NewAudience([]string{"own"})
	for name, c := range map[string]struct {
		change  func(*Event)
		carrier *Audience
		want    string
	}{
		"an outside account":     {func(*Event) {}, nil, "secret is stuck"},
		"another's mailbox":      {func(*Event) {}, own, "has raised an alert that mail is failing"},
		"the only one's mailbox": {func(e *Event) { e.Services = []string{"own"} }, own, "own is stuck"},
		"an earlier version was about another": {func(e *Event) {
			e.Earlier, e.Services = []Event{*e}, []string{"own"}
		}, own, "has raised an alert"},
		"a ticket about the monitor": {func(e *Event) {
			e.Services, e.Class, e.IsForOperator = []string{"own"}, "clock", true
		}, own, `a ticket of the kind \"clock\"`},
		"a resolve":                {func(e *Event) { e.Action = store.Resolve }, own, "has closed an alert"},
		"a team for two customers": {func(e *Event) { e.Audience = NewAudience(e.Services) }, own, "has raised an alert"},
	} {
		alert := api.AlertID{Cluster: "c", Subject: api.NewSubject(api.SubjectDelivery, "secret"), Epoch: 1}
		e := NewEvent(time.Now(), alert, "outage", "acme", wording.Notification{Summary: "secret is stuck", Details: []string{"secret"}})
		e.Action, e.Services = store.Trigger, []string{"own", "secret"}
		e.Details, e.Links = map[string]any{"runbook": "secret"}, []Link{{Href: "secret"}}
		e.reword = func(*Audience) Event { return Event{Alert: alert, Summary: "own is stuck"} }
		c.change(&e)

		got, _ := json.Marshal(e.ForCarrier(c.carrier))
		if !strings.Contains(string(got), c.want) || c.carrier != nil && strings.Contains(string(got), "secret") {
			t.Errorf("%s: want %q and nothing of another in %s", name, c.want, got)
		}
	}
}
