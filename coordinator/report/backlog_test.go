package report

import (
	"testing"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/probes"
)

// A message that got a 4xx after DATA is looked for a few minutes longer, and the incident may close meanwhile.
func TestOnlyAcceptedMailMakesABacklog(t *testing.T) {
	for outcome, want := range map[probes.Outcome]int{probes.InFlight: 2, probes.Ambiguous: 0} {
		var b backlogCount
		for minute := range 2 {
			c := downtime.Canary{Sent: time.Date(2026, 5, 16, 11, minute, 0, 0, time.UTC)}
			c.Outcome = outcome
			b.add(c, api.FateAwaited)
		}
		if b.Missing() != want {
			t.Errorf("%v: %d messages are said to be waiting, want %d", outcome, b.Missing(), want)
		}
	}
}
