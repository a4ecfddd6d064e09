package incident

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/wording"
)

// This test names what a new kind of ticket still lacks. CONTRIBUTING.md has the steps.
func TestEveryKindIsComplete(t *testing.T) {
	source, err := os.ReadFile("../../internal/api/level.go")
	if err != nil {
		t.Fatal(err)
	}
	constants := regexp.MustCompile(`(\w+) +SubjectKind = "(.+?)"`).FindAllStringSubmatch(string(source), -1)
	if len(constants) < len(Kinds()) {
		t.Errorf("internal/api/level.go declares %d kinds, want a constant for each of the %d in %q",
			len(constants), len(Kinds()), Kinds())
	}
	for _, c := range constants {
		if !IsKind(api.SubjectKind(c[2])) {
			t.Errorf("api.%s has no row in episodeKinds, want one in coordinator/incident/kinds.go", c[1])
		}
	}

	if missing := findMissingWords("example"); len(missing) != 3 {
		t.Errorf("an unknown kind lacks only %q, want all three texts", missing)
	}
	for _, kind := range episodeKinds {
		if findKind(kind.name) != kind {
			t.Errorf("the kind %q has two rows in episodeKinds, want one", kind.name)
		}
		for field, isSet := range map[string]bool{
			"name":      kind.name != "",
			"condition": kind.condition != nil,
			"holdDown":  kind.holdDown != nil,
			"regions":   kind.regions != nil,
			"text":      kind.text != nil,
		} {
			if !isSet {
				t.Errorf("the kind %q lacks %q, want it set in episodeKinds, in coordinator/incident/kinds.go",
					kind.name, field)
			}
		}
		for _, field := range findMissingWords(kind.name) {
			t.Errorf("the kind %q lacks %q, want it set in wordsByKind, in internal/wording/ticket_kinds.go",
				kind.name, field)
		}
	}
}

// findMissingWords returns the texts for which a kind gets only the general words of an unknown kind.
func findMissingWords(kind api.SubjectKind) (fields []string) {
	in := api.Incident{Subject: api.NewSubject(kind, "acme"), Level: kind.Level(), State: api.IncidentOpen, Services: []string{"a"}}
	status := api.Status{Services: []api.Service{{Name: "a", State: api.Up}}, Incidents: []api.Incident{in}}

	for field, text := range map[string]string{
		"title":   wording.Title(in),
		"warning": wording.DomainState(status.Domains()[0]),
		"over":    wording.TroubleOver(kind, wording.MailFlows{{Domain: "a"}}).Summary,
	} {
		if strings.Contains(text, "ticket of the kind") {
			fields = append(fields, field)
		}
	}
	return fields
}

func TestARowIsEnoughForATicketWithItsOwnText(t *testing.T) {
	known := episodeKinds
	t.Cleanup(func() { episodeKinds = known })
	episodeKinds = append(slices.Clone(known), &episodeKind{
		name: "example",
		condition: func(m *Machine, _ *verdict.Verdict) condition {
			holds := m.now.Before(minute(20))
			notes := []string{"first"}
			if !m.now.Before(minute(10)) {
				notes = append(notes, "second")
			}
			return condition{holds: holds, isOver: !holds, wait: m.timing.Ticket, notes: notes}
		},
		holdDown: shortHoldDown,
		regions:  (*verdict.Verdict).DownRegions,
		text: func(*situation, wording.TicketFacts, survey) wording.Notification {
			return wording.Notification{Summary: "This is an example."}
		},
	})

	s := newStage(t)
	s.runUntil(5)
	s.expectLastLine("This is an example.")

	s.restart()
	s.runUntil(10)
	s.expectLastLine("This is an example.")

	s.runUntil(30)
	s.expectLastLine(`the ticket of the kind "example" is resolved.`)
	s.expect("5 example/acme/1 opened", "10 example/acme/1 joined", "21 example/acme/1 closed")
	if got := s.machine.Counters().Episodes["example"]; got != 1 {
		t.Errorf("tickets of the new kind in the incident counters = %d, want 1", got)
	}
}

func TestOnlyKnownKindsClaimSomethingAboutAProvider(t *testing.T) {
	for kind, want := range map[api.SubjectKind]bool{
		api.SubjectDelivery: true,
		api.SubjectRegional: true,
		api.SubjectBlind:    false,
		"unknown":           false,
	} {
		if got := TraitsOf(kind).NamesProvider; got != want {
			t.Errorf("the kind %q names the provider: %t, want %t", kind, got, want)
		}
	}
	if IsKind("unknown") {
		t.Error("an unknown kind is taken for a kind of incident")
	}
}
