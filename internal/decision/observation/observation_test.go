package observation

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

var start = time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }

// A peer that asks a feed for the changes after the revision that it has, however seldom, ends up with all of
// the feed's observations in its log.
func TestALogFollowsAFeed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var feed Feed
		var revision uint64
		log := NewLog(1)
		want := map[uint64]*Observation{}

		t.Repeat(map[string]func(*rapid.T){
			"change": func(t *rapid.T) {
				o := Observation{ID: rapid.Uint64Range(1, 8).Draw(t, "id"), Sent: minute(rapid.IntRange(0, 3).Draw(t, "sent"))}
				feed.Put(o)
				want[o.ID] = &o
			},
			"fetch": func(t *rapid.T) {
				for _, e := range feed.After(revision) {
					log.Put(*e.Observation)
				}
				revision = feed.Revision()

				if diff := cmp.Diff(slices.SortedFunc(maps.Values(want), compare), log.Of(0)); diff != "" {
					t.Fatalf("the log after fetching up to revision %d (-want +got):\n%s", revision, diff)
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
		t.Errorf("IDs left after pruning at minute 10 = %v, want %v", kept, want)
	}
}

func TestAFloodDisplacesOnlyItsOwnRegion(t *testing.T) {
	log := NewLog(1)
	log.Put(Observation{ID: 1, Region: 0, Sent: start})
	for i := range 3 * MaxPerRegion {
		log.Put(Observation{ID: uint64(i), Region: 1, Sent: minute(1 + i)})
	}
	all := log.Of(0)
	if got, want := len(all), 1+MaxPerRegion; got != want {
		t.Fatalf("observations after one from region 0 and a flood from region 1 = %d, want %d", got, want)
	}
	if got := all[0].Region; got != 0 {
		t.Errorf("region of the oldest observation after a flood from region 1 = %d, want 0", got)
	}
}

// Inbound mail comes from an outside account, so its SPF says nothing of the watched domain.
func TestOnlyOutboundMailShowsThatTheDomainFailsSPF(t *testing.T) {
	spf := probes.Reply{Code: 550, Enhanced: "5.7.23", Text: "SPF validation failed"}
	unknown := probes.Reply{Code: 550, Enhanced: "5.1.1", Text: "User unknown"}
	for _, c := range []struct {
		path  *roster.Path
		reply probes.Reply
		want  bool
	}{
		{&roster.Path{Direction: roster.Outbound}, spf, true},
		{&roster.Path{Direction: roster.Outbound}, unknown, false},
		{&roster.Path{Direction: roster.Inbound}, spf, false},
		{nil, spf, false},
	} {
		if got := IsUnauthenticated(c.path, c.reply); got != c.want {
			t.Errorf("%q on the path %+v: got %v, want %v", c.reply, c.path, got, c.want)
		}
	}
}
