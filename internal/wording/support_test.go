package wording

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// A provider that is told "refused since 11:00" looks for refusals in the minutes in which mail was only held.
func TestASupportCaseGivesNoLaterSymptomTheFirstStart(t *testing.T) {
	onset := time.Date(2026, 5, 16, 11, 0, 0, 0, time.UTC)
	for want, mail := range map[string]api.Mail{
		"mail stuck since":   {Sent: 30, Missing: 30},
		"mail refused since": {Sent: 30, Failed: 30},
		"mail down since":    {Sent: 30, Missing: 10, Failed: 20},
	} {
		in := api.Incident{State: api.IncidentOpen, Level: api.LevelOutage, Onset: onset, Services: []string{"inbound"}}
		in.Mail, in.MailByService = mail, map[string]api.Mail{"inbound": mail}
		in.Spans = []api.Span{{Service: "inbound", State: api.Down, From: onset}}

		text := SupportCase(api.Report{Incident: in, Now: onset.Add(time.Hour)}, []api.Lookup{{Service: "inbound"}})
		if subject, _, _ := strings.Cut(text, "\n"); !strings.Contains(subject, want) {
			t.Errorf("got %q, want %q", subject, want)
		}
	}
}
