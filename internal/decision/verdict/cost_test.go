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

// newLongOutage returns so many like domains, and a whole window in which each of three regions has lost a canary every step.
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

// A group's failures must not be gone through again for each of its domains. Allocated bytes stand in for the time.
func TestALongOutageCostsLittleMoreForManyDomains(t *testing.T) {
	allocated := func(domains int) uint64 {
		r, log := newLongOutage(domains)
		judge := NewJudge(r)

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		result := judge.Judge(now, log, []RegionState{{Fresh: true}, {Fresh: true}, {Fresh: true}}, nil)
		runtime.ReadMemStats(&after)

		if v := result.Verdicts[domains-1]; !v.IsBlocked() || v.Down != 3 {
			t.Fatalf("the verdict is %+v", v)
		}
		return after.TotalAlloc - before.TotalAlloc
	}

	if few, many := allocated(10), allocated(100); many > 2*few {
		t.Errorf("the same failures take %d bytes in 10 domains, and %d in 100", few, many)
	}
}
