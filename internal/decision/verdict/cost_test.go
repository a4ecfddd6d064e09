package verdict

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// newLongOutage returns a roster of that many like domains, and a log in which each of three regions has lost a
// canary every step, for a whole window.
func newLongOutage(domains int) (*roster.Roster, *observation.Log) {
	var names []string
	for i := range domains {
		names = append(names, fmt.Sprintf("d%d.test", i))
	}

	r := wiretest.NewRoster(names, "a", "b", "c")
	for i := range r.Services {
		r.Services[i].Provider = "acme"
		r.Services[i].Path = &roster.Path{
			Domain:    names[i],
			Direction: roster.Internal,
			Providers: []roster.Provider{{Kind: roster.Mailbox, Name: "acme"}},
			Routes:    []roster.PathRoute{{Crosses: []int{0}}},
		}
	}

	log := observation.NewLog(domains)
	for turn := range int(r.Timing.WithDefaults().Window / step) {
		sent := now.Add(-time.Minute - time.Duration(turn)*step)
		for region := range r.Regions {
			log.Put(observation.Observation{
				ID: uint64(turn), Region: region, Service: turn % domains,
				Sent: sent, Known: now, Overdue: 30 * time.Second, Outcome: probes.Lost,
			})
		}
	}
	return r, log
}

// The judge must not go through a group's failures again for each of its domains. The test measures allocated bytes
// in place of time.
func TestALongOutageCostsLittleMoreForManyDomains(t *testing.T) {
	allocated := func(domains int) uint64 {
		r, log := newLongOutage(domains)
		judge := NewJudge(r)

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		result := judge.Judge(now, log, []RegionState{{Fresh: true}, {Fresh: true}, {Fresh: true}}, nil)
		runtime.ReadMemStats(&after)

		v := result.Verdicts[domains-1]
		if !v.IsBlocked() {
			t.Fatalf("the last of %d domains that lose all mail is not blocked, want it blocked: %+v", domains, v)
		}
		if v.Down != 3 {
			t.Fatalf("regions that vote down on the last of %d domains = %d, want 3", domains, v.Down)
		}
		return after.TotalAlloc - before.TotalAlloc
	}

	if few, many := allocated(10), allocated(100); many > 2*few {
		t.Errorf("judging the same failures allocates %d bytes for 100 domains, want at most twice the %d for 10",
			many, few)
	}
}
