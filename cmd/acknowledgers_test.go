package cmd

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
)

func TestStatusAndTheListShowWhoHasAnAlert(t *testing.T) {
	all := []api.Incident{{ID: "delivery/globex/1"}, {ID: "delivery/acme/1", AcknowledgedBy: "ann", Timeline: []api.Event{
		{What: api.Alerted, Via: "on-call", At: time.Unix(0, 0)},
		{What: api.Acknowledged, By: "ann", At: time.Unix(100, 0)},
		{What: api.Alerted, Via: "room", At: time.Unix(600, 0)},
	}}}

	var list, status strings.Builder
	writeIncidents(&list, all, time.UTC)
	writeOpenIncidents(&status, api.Status{Incidents: all}, nil)
	for _, got := range []string{list.String(), status.String()} {
		for _, want := range []string{"  ACKNOWLEDGED BY\n", "  -\n", "  ann, before the newest alert to room\n"} {
			if !strings.Contains(got, want) {
				t.Errorf("the output lacks %q:\n%s", want, got)
			}
		}
	}
}
