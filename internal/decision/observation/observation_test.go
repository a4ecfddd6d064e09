package observation

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var start = time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }

// A peer that asks for the changes after its revision, however seldom, ends up with the feed's content.
func TestALogFollowsAFeed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var feed Feed
		var revision uint64
		log := NewLog(1)
		want := map[uint64]Observation{}

		t.Repeat(map[string]func(*rapid.T){
			"change": func(t *rapid.T) {
				o := Observation{ID: rapid.Uint64Range(1, 8).Draw(t, "id"), Sent: minute(rapid.IntRange(0, 3).Draw(t, "sent"))}
				feed.Put(o)
				want[o.ID] = o
			},
			"fetch": func(t *rapid.T) {
				for _, e := range feed.After(revision) {
					log.Put(*e.Observation)
				}
				revision = feed.Revision()

				got := log.Of(0)
				isWrong := func(o *Observation) bool { return *o != want[o.ID] }
				if len(got) != len(want) || slices.ContainsFunc(got, isWrong) || !slices.IsSortedFunc(got, compare) {
					t.Fatalf("the log has %d observations, want these in order: %v", len(got), want)
				}
			},
		})
	})
}

func TestPruneSparesEachRegionsNewestCanary(t *testing.T) {
	log := NewLog(1)
	for _, o := range []Observation{
		{ID: 1, Region: 0, Sent: minute(1)},
		{ID: 2, Region: 0, Sent: minute(2)},
		{ID: 3, Region: 1, Sent: minute(3)},
		{ID: 4, Region: 1, Sent: minute(4), Known: minute(5), IsScan: true},
		{ID: 5, Region: 1, Sent: minute(6), Known: minute(20), IsScan: true},
		{ID: 6, Region: 1, Sent: minute(11)},
	} {
		log.Put(o)
	}
	log.Prune(minute(10))

	var kept []uint64
	for _, o := range log.Of(0) {
		kept = append(kept, o.ID)
	}
	if want := []uint64{2, 5, 6}; !slices.Equal(kept, want) {
		t.Errorf("kept %v, want %v", kept, want)
	}
}

func TestAFloodDisplacesOnlyItsOwnRegion(t *testing.T) {
	log := NewLog(1)
	log.Put(Observation{ID: 1, Region: 0, Sent: start})
	for i := range 3 * MaxPerRegion {
		log.Put(Observation{ID: uint64(i), Region: 1, Sent: minute(1 + i)})
	}
	if all := log.Of(0); len(all) != 1+MaxPerRegion || all[0].Region != 0 {
		t.Errorf("%d observations, the first of region %d", len(all), all[0].Region)
	}
}
