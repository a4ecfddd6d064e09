package terms

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/roster"
)

// changedConfiguration returns about 100 domains after some changes. Each has added a domain and removed another, which
// alters the maintenance window, and has given all services other times, reserves and digests.
func changedConfiguration(changes int) Configuration {
	ro := &roster.Roster{Version: uint64(changes), Regions: []roster.Region{{Name: "eu"}}}
	window := Window{From: monthStart, Until: monthStart.Add(time.Hour)}
	pace := time.Minute + time.Duration(changes)*time.Second

	for domain := changes; domain < changes+100; domain++ {
		for _, direction := range []string{"inbound", "outbound", "internal"} {
			s := inboundThrough(outsider, acme)
			s.Name = fmt.Sprintf("customer%d.example.com-%s", domain, direction)
			s.Interval, s.ContentInterval, s.For, s.Slow = pace, 2*pace, 3*pace, 4*pace
			s.Digest = fmt.Sprint(changes)
			s.Routes = []roster.Route{
				{Name: s.Name + "-relay", Reserves: []roster.Reserve{{Name: "relay", Size: changes}}},
				{Name: s.Name + "-bypass", Interval: 5 * pace},
			}
			ro.Services = append(ro.Services, s)
			window.Services = append(window.Services, s.Name)
		}
	}
	return Configuration{From: monthStart.Add(time.Duration(changes) * time.Hour), Roster: ro, Windows: []Window{window}}
}

func liveBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // the second empties the caches of encoding/json
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestAThousandChangesAddLessThan20MB(t *testing.T) {
	changes := 1000
	if testing.Short() {
		changes = 100
	}

	var pool Pool
	log := Log{pool.Add(changedConfiguration(0))}
	before := liveBytes()
	for i := range changes {
		terms, err := pool.Decode(encode(changedConfiguration(i + 1)))
		if err != nil {
			t.Fatal(err)
		}
		log = append(log, terms)
	}

	each := (liveBytes() - before) / changes
	t.Logf("each change adds %d bytes", each)
	if each > 20_000 {
		t.Errorf("each change of the configuration adds %d bytes of memory, want at most 20,000", each)
	}

	old := changedConfiguration(7)
	then := log.At(old.From)
	if !then.IsSame(pool.Add(old)) {
		t.Error("the saved terms of change 7 differ from those of its configuration, want them the same")
	}
	if then.IsSame(log[8]) {
		t.Error("the saved terms of changes 7 and 8 are the same, want them different")
	}
	for i := range old.Roster.Services {
		old.Roster.Services[i].Digest = ""
		old.Roster.Services[i].Routes[0].Reserves = nil
	}
	if diff := cmp.Diff(old.Roster.Services, log.At(old.From).roster.expand().Services); diff != "" {
		t.Errorf("services of change 7, read after all later changes (-want +got):\n%s", diff)
	}
}
