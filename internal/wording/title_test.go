package wording

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// init gives the service and its provider one name.
func TestTitleDoesNotRepeatAName(t *testing.T) {
	in := api.Incident{Subject: "delivery/acme", Provider: "acme", Services: []string{"acme"}, Level: "outage"}
	if got := Title(in); strings.Count(got, "acme") != 1 {
		t.Error(got)
	}
}

// Incoming email is down at the gateway. Outgoing email is degraded, and that may also be the mailbox provider's fault.
func TestTitleAndReportNameTheSameSuspects(t *testing.T) {
	now := time.Date(2026, 11, 22, 10, 0, 0, 0, time.UTC)
	both := []roster.Provider{{Kind: roster.Gateway, Name: "mimecast"}, {Kind: roster.Mailbox, Name: "google"}}

	for _, c := range []struct {
		name         string
		state        api.IncidentState
		level        api.Level
		downUntil    time.Time
		namesMailbox bool
	}{
		{"during the outage", api.IncidentOpen, api.LevelOutage, time.Time{}, false},
		{"only degraded now", api.IncidentOpen, api.LevelDegraded, now, true},
		{"recovering", api.IncidentRecovering, api.LevelOutage, now, false},
	} {
		in := api.Incident{
			Subject:    "delivery/mimecast",
			State:      c.state,
			Level:      c.level,
			Services:   []string{"a.test-inbound", "a.test-outbound"},
			Suspects:   both,
			Suspicions: []api.Suspicion{{Service: "a.test-inbound", From: now.Add(-time.Hour), To: c.downUntil, Suspects: both[:1]}},
		}

		cause := strings.Join(IncidentCause(api.Report{Incident: in, Now: now}, time.Time.String), " ")
		for _, text := range []string{Title(in), cause} {
			if !strings.Contains(text, "Mimecast") || strings.Contains(text, "Google") != c.namesMailbox {
				t.Errorf("%s: %s", c.name, text)
			}
		}
	}
}
