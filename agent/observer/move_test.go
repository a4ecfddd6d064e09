package observer

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// At each start, the service has the next of the providers. A canary and a scan fail after each start.
func TestTheVerdictGetsNoResultsOfAFormerProvider(t *testing.T) {
	for providers, want := range map[string]int{
		"acme acme":          4,
		"acme zenith":        2,
		"acme zenith zenith": 4,
		"acme zenith acme":   2,
	} {
		now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
		var o *Observer
		var saved Saved
		var journal []probes.Canary
		for _, provider := range strings.Fields(providers) {
			service := roster.Service{Name: "mail", Provider: provider, Routes: []roster.Route{{Name: "in"}}}
			o = New(&roster.Roster{Regions: []roster.Region{{Name: "eu"}}, Services: []roster.Service{service}}, 0, []Route{{}})
			o.Restore(now, saved, "")

			journal = append(journal, probes.Canary{ID: probes.NewID(), Sent: now, Resolved: now, Outcome: probes.Bounced})
			for _, c := range journal {
				o.RecordCanary(now, Route{}, c, false)
			}
			o.RecordFailedScan(now, Route{}, &probes.Error{Outcome: probes.AuthFailed, Stage: probes.StageRetrieve})
			saved = o.Save(now)
			now = now.Add(10 * time.Minute)
		}
		if got := len(o.Feed().After(0)); got != want {
			t.Errorf("observations after %q = %d, want %d", providers, got, want)
		}
	}
}
