package chat

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
)

func TestCardShowsTheState(t *testing.T) {
	for name, x := range map[string]struct {
		event notify.Event
		want  string
	}{
		"trigger": {
			notify.Event{Action: store.Trigger, Severity: notify.Critical},
			`"Attention","size":"Medium","text":"acme: critical"`,
		},
		"update": {
			notify.Event{Action: store.Trigger, Severity: notify.Warning, Earlier: []notify.Event{{}}},
			`"Warning","size":"Medium","text":"acme: update, warning"`,
		},
		"resolve": {
			notify.Event{Action: store.Resolve, Severity: notify.Critical},
			`"Good","size":"Medium","text":"acme: resolved"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			x.event.Source = "acme"
			b, err := json.Marshal(buildCard(x.event))
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(string(b), x.want) {
				t.Errorf("card = %s, want %s in it", b, x.want)
			}
		})
	}
}

func TestLongCardsAreCut(t *testing.T) {
	long := strings.Repeat("<", 5000) // six bytes each in JSON
	b, err := json.Marshal(buildCard(notify.Event{Title: long, Summary: long, Body: slices.Repeat([]string{long}, 100)}))
	if err != nil {
		t.Fatal(err)
	}
	if len(b) > 24_000 {
		t.Errorf("the card of a long event has %d bytes, want at most 24,000, which leaves room for links", len(b))
	}
}
