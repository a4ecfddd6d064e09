package wording

import (
	"strings"
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// The timeline names new suspects first, and the alert follows some seconds later. By then other regions may see the fault.
func TestAnUpdateOfTheAlertDoesNotRepeatTheLastLine(t *testing.T) {
	acme := roster.Provider{Kind: roster.Gateway, Name: "acme"}
	first := MailFault{
		MailFlow: MailFlow{Domain: "example.com", Direction: roster.Inbound},
		Level:    api.LevelDegraded,
		IsShare:  true,
		Suspects: []roster.Provider{acme, {Kind: roster.Mailbox, Name: "google"}},
		Regions:  []string{"a", "b", "c"},
	}
	narrowed := first
	narrowed.Suspects = []roster.Provider{acme}
	moved := narrowed
	moved.Regions = []string{"b", "c"}

	last := AlertFacts{Faults: []MailFault{narrowed}}.TimelineLine(api.EventImpact, []MailFault{first}, News{})
	next := AlertFacts{Faults: []MailFault{moved}}.TimelineLine(api.EventNamed, []MailFault{narrowed}, News{})
	if want := "The assessment has been updated. " + last; !strings.HasPrefix(next, want) {
		t.Errorf("got %q, want it to begin with %q", next, want)
	}
}

func TestTheTimelineSaysWhenTheMonitorCanNoLongerTell(t *testing.T) {
	fault := MailFault{MailFlow: MailFlow{Domain: "example.com", Direction: roster.Inbound}, Level: api.LevelOutage}
	before := []MailFault{fault}

	for _, isUntested := range []bool{true, false} {
		fault.IsUntested = isUntested
		fault.IsBlocked = !isUntested
		line := AlertFacts{Faults: []MailFault{fault}}.TimelineLine(api.EventNamed, before, News{})
		if strings.Contains(line, "The monitor cannot tell") != isUntested {
			t.Errorf("untested is %v, and the line is %q", isUntested, line)
		}
	}
}
