package region

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/roster"
	"mailquorum/internal/testing/enum"
	"mailquorum/probes"
)

const manyRoutes = 10

func manyBox(i int) int { return i % 2 }

// many returns a tracker of n open canaries of ten routes and two mailboxes, an
// interval of one second apart.
func many(n int) (*tracker, []probes.ID) {
	f := newTracker(300*time.Second, roster.TrackedFor)
	ids := make([]probes.ID, n)
	for i := range ids {
		ids[i] = probes.NewID()
		route := i % manyRoutes
		f.add(probes.Canary{ID: ids[i], Route: fmt.Sprintf("r%d", route), Service: "mail", Sent: at(i), Accepted: at(i + 1), Outcome: probes.InFlight,
			QueueID: fmt.Sprintf("4F2%d", i)}, manyBox(route))
	}
	return f, ids
}

// BenchmarkTracker measures a tick and an arrival, with few canaries and with a full tracker.
func BenchmarkTracker(b *testing.B) {
	for _, n := range []int{100, maxOpen} {
		b.Run(fmt.Sprintf("tick/%d", n), func(b *testing.B) {
			f, _ := many(n)
			now := at(100) // nothing is due
			b.ReportAllocs()
			for b.Loop() {
				for i := range 2 {
					f.hasOverdue(now, manyBox(i))
					f.resolveOverdue(now, now, time.Time{}, manyBox(i))
				}
				for i := range manyRoutes {
					f.pending(now, track{route: fmt.Sprintf("r%d", i)})
				}
				f.prune(now)
			}
		})
		b.Run(fmt.Sprintf("match/%d", n), func(b *testing.B) {
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			f, ids := many(n)
			runtime.GC()
			runtime.ReadMemStats(&after)
			rand.Shuffle(n, func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
			i := 0
			for b.Loop() {
				if i == n {
					b.StopTimer()
					f, ids = many(n)
					i = 0
					b.StartTimer()
				}
				fl := f.byID[ids[i]]
				f.recordSighting(fl, seen(at(n+1000), uint32(i+1), false))
				f.remove(fl) // as the agent does once it is on disk
				i++
			}
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(n), "B/canary")
		})
	}
}

// Lost canaries wait in the journal, so 100,000 of them cost no memory. Each becomes late when it
// arrives.
func TestTheUnresolvedCostNoMemory(t *testing.T) {
	f, ids := many(100_000)
	lost := f.resolveOverdue(at(200_000), at(200_000), time.Time{}, manyBox(0))
	lost = append(lost, f.resolveOverdue(at(200_000), at(200_000), time.Time{}, manyBox(1))...)
	if len(lost) != len(ids) {
		t.Fatalf("%d lost, want %d", len(lost), len(ids))
	}
	for _, fl := range lost {
		f.remove(fl)
	}
	if n := len(f.byID); n > 0 {
		t.Errorf("%d places are still taken", n)
	}
	for i := range manyRoutes {
		if n, age := f.pending(at(200_000), track{route: fmt.Sprintf("r%d", i)}); n != 0 || age != 0 {
			t.Errorf("route %d: %d pending, the oldest %v", i, n, age)
		}
	}
	again := f.add(lost[0].Canary, lost[0].mailbox) // as found in the journal
	f.recordSighting(again, seen(at(200_001), 1, false))
	want(t, again, probes.Late)
}

// The index gives the same result as a walk over all canaries.
func TestTheIndexIsTheWalk(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := newTracker(300*time.Second, time.Hour)
		var fls []*flight
		clock := 0
		one := func() *flight { return fls[rapid.IntRange(0, len(fls)-1).Draw(t, "which")] }
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			clock += rapid.IntRange(0, 400).Draw(t, "pass")
			now := at(clock)
			switch what := rapid.IntRange(0, 6).Draw(t, "what"); {
			case what < 2 || len(fls) == 0:
				o := rapid.SampledFrom([]probes.Outcome{probes.InFlight, probes.Ambiguous}).Draw(t, "outcome")
				route := rapid.IntRange(0, 3).Draw(t, "route")
				fls = append(fls, f.add(probes.Canary{ID: probes.NewID(), Route: fmt.Sprint(route), Sent: now, Outcome: o}, manyBox(route)))
			case what == 2:
				f.recordSighting(one(), seen(now, uint32(clock), false))
			case what == 3:
				f.resolveOverdue(now, now, time.Time{}, manyBox(clock))
			case what == 4:
				f.prune(now)
			case what == 5:
				if fl := one(); fl.Outcome.Open() {
					f.setAttemptStart(fl, now)
				}
			case what == 6:
				f.setOutcome(one(), now, rapid.SampledFrom(enum.Outcomes()).Draw(t, "resolved"), probes.StageNone)
			}
			for i := range 4 {
				n, oldest, overdue := 0, time.Duration(0), false
				for _, fl := range f.byID {
					if fl.Outcome.Open() && fl.Route == fmt.Sprint(i) {
						n++
						oldest = max(oldest, now.Sub(fl.AttemptStart()))
					}
					overdue = overdue || fl.Outcome.Open() && fl.mailbox == manyBox(i) && now.Sub(fl.AttemptStart()) >= f.deadline
				}
				if gotN, got := f.pending(now, track{route: fmt.Sprint(i)}); gotN != n || got != oldest {
					t.Fatalf("route %d: %d pending, oldest %v; want %d, %v", i, gotN, got, n, oldest)
				}
				if got := f.hasOverdue(now, manyBox(i)); got != overdue {
					t.Fatalf("mailbox %d overdue: %v, want %v", manyBox(i), got, overdue)
				}
			}

		}
	})
}

// With 100,000 canaries in flight to an unreadable mailbox, only the newest cost anything.
func TestTheUndecidedCostBoundedMemory(t *testing.T) {
	const n = 100_000
	f, _ := many(n)
	f.evictOverdue(at(n + 1000))
	if len(f.byID) != maxOpen {
		t.Errorf("%d are tracked", len(f.byID))
	}
	pending := 0
	for i := range manyRoutes {
		k, oldest := f.pending(at(n+1000), track{route: fmt.Sprint("r", i)})
		if pending += k; oldest < (n+990)*time.Second {
			t.Errorf("%s: the oldest is %v old", fmt.Sprint("r", i), oldest)
		}
	}
	if pending != n {
		t.Errorf("%d pending", pending)
	}
	if f.evictOverdue(at(n + 1000)); len(f.byID) != maxOpen {
		t.Errorf("%d more", maxOpen-len(f.byID))
	}
	young, _ := many(maxOpen + 100)
	if young.evictOverdue(at(1)); len(young.byID) != maxOpen+100 {
		t.Errorf("%d evicted that may arrive any moment", maxOpen+100-len(young.byID))
	}
}
