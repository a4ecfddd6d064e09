package notify

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/instant"
)

func TestRanksAreAPermutationAndSpread(t *testing.T) {
	names := []string{"c1", "c2", "c3"}
	firsts := map[string]int{}
	for e := range 300 {
		key := fmt.Sprintf("mailquorum/test/outage/mx/%d", e)
		seen := map[int]bool{}
		for _, n := range names {
			r := CoordinatorRank(key, n, names)
			seen[r] = true
			if r == 0 {
				firsts[n]++
			}
		}
		if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, []int{0, 1, 2}) {
			t.Fatalf("ranks of three coordinators for %s = %v, want [0 1 2]", key, got)
		}
	}
	for _, n := range names {
		if firsts[n] < 60 {
			t.Errorf("%s is first for %d of 300 alerts, want at least 60", n, firsts[n])
		}
	}
	if r := CoordinatorRank("key", "stranger", names); r != -1 {
		t.Errorf("rank of a name that is no coordinator = %d, want -1", r)
	}
}

// Slots of different coordinators never overlap. Each coordinator gets one per cycle.
func TestSlotsDoNotOverlap(t *testing.T) {
	base := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	rapid.Check(t, func(t *rapid.T) {
		of := rapid.IntRange(1, 7).Draw(t, "of")
		slot := time.Duration(rapid.IntRange(20, 60_000).Draw(t, "slot")) * time.Millisecond
		at := base.Add(time.Duration(rapid.IntRange(-1000, 10_000_000).Draw(t, "at")) * time.Millisecond)
		mine := 0
		for rank := range of {
			next := nextSlot(base, at, rank, of, slot)
			earliest := instant.Max(at, base)
			if latest := earliest.Add(slot * time.Duration(of)); next.Before(earliest) || next.After(latest) {
				t.Fatalf("next slot of rank %d at %v = %v, want %v to %v",
					rank, at.Sub(base), next.Sub(base), earliest.Sub(base), latest.Sub(base))
			}
			if again := nextSlot(base, next, rank, of, slot); !again.Equal(next) {
				t.Fatalf("next slot of rank %d during its slot at %v = %v, want the same time",
					rank, next.Sub(base), again.Sub(base))
			}
			if next.Equal(at) {
				mine++
			}
		}
		if mine > 1 {
			t.Fatalf("%d coordinators have their slot at %v, want at most 1", mine, at.Sub(base))
		}
	})
}
