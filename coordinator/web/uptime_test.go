package web

import (
	"testing"
	"time"

	"mailquorum/internal/api"
)

// The inbound mail of a new domain has its first turn hours after its internal mail.
func TestADomainsUptimeIsThatOfItsWorstDirectionHoweverNewThatIs(t *testing.T) {
	internal := []api.Day{{State: api.Up, Watched: 2 * time.Hour}}
	inbound := []api.Day{{State: api.Down, Watched: 20 * time.Minute, Down: 5 * time.Minute}}
	outbound := []api.Day{{State: api.Unknown}}

	if got, _ := lowestUptime([][]api.Day{internal, inbound, outbound}, time.Hour); got != "75 %" {
		t.Errorf("uptime = %q, want 75 %%", got)
	}
}
