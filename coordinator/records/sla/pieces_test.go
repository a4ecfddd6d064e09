package sla

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func TestPiecesGiveTheAccountOfSingleMinutes(t *testing.T) {
	from := time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)
	rapid.Check(t, func(t *rapid.T) {
		drawTime := func(least, most int) time.Duration {
			return time.Duration(rapid.IntRange(least, most).Draw(t, "minutes")) * time.Minute
		}

		var minutes Minutes
		var single []State
		for range rapid.IntRange(0, 20).Draw(t, "stretches") {
			state := rapid.SampledFrom([]State{Down, Up, Down, Unknown, Degraded, Losing, SharedLosing, Shared}).Draw(t, "state")
			n := rapid.IntRange(0, 40).Draw(t, "length")
			minutes, single = append(minutes, Stretch{state, n}), append(single, slices.Repeat([]State{state}, n)...)
		}
		var announced []Span
		for range rapid.IntRange(0, 4).Draw(t, "windows") {
			at := from.Add(drawTime(-50, 250))
			announced = append(announced, Span{at, at.Add(drawTime(0, 60))})
		}

		r := Rule{Shortest: drawTime(0, 20), Maintenance: drawTime(0, 90)}
		for r.Granularity = 0; r.Granularity <= 12*time.Minute; r.Granularity += time.Minute {
			if diff := cmp.Diff(computeByMinute(r, from, single, announced), ComputeAccount(r, from, minutes, announced)); diff != "" {
				t.Fatalf("account with periods of %v (-by minute +by piece):\n%s", r.Granularity, diff)
			}
		}
	})
}

// join returns single minutes as stretches.
func join(single []State) (minutes Minutes) {
	for i, s := range single {
		if i == 0 || s != single[i-1] {
			minutes = append(minutes, Stretch{State: s})
		}
		minutes[len(minutes)-1].N++
	}
	return minutes
}

// computeByMinute is ComputeAccount, one minute at a time.
func computeByMinute(r Rule, from time.Time, minutes []State, announced []Span) Account {
	maintenance := maintenanceMinutes(r, from, len(minutes), announced)
	down := make([]bool, len(minutes))
	for i, s := range minutes {
		down[i] = s == Down && !maintenance[i]
	}
	roundToPeriods(down, maintenance, max(1, r.minutes(r.Granularity)))
	counted := keepLongRuns(down, maintenance, r.minutes(r.Shortest))

	a := Account{Minutes: len(minutes)}
	last := ClassUp
	for i, s := range minutes {
		c := ClassUnknown
		switch {
		case maintenance[i]:
			c = ClassMaintenance
			a.Maintenance++
		case counted[i]:
			c = ClassDown
			a.Down++
		case s == Down || down[i]:
			c = ClassBrief
			a.Brief++
		case s == Shared:
			c = ClassShared
			a.Shared++
		case s == Losing:
			c = ClassDegraded
			a.Down++
		case s == SharedLosing:
			c = ClassDegraded
			a.Shared++
		case s == Up:
			c = ClassUp
			a.Up++
		case s == Degraded:
			c = ClassDegraded
			a.Degraded++
		default:
			a.Unknown++
		}

		if c != last {
			a.beginRun(from.Add(time.Duration(i)*time.Minute), last, c)
		}
		last = c
	}

	a.beginRun(from.Add(time.Duration(len(minutes))*time.Minute), last, ClassUp)
	return a
}

// maintenanceMinutes marks the minutes of announced maintenance, earliest first, up to the
// rule's allowance.
func maintenanceMinutes(r Rule, from time.Time, n int, announced []Span) []bool {
	out := make([]bool, n)
	for _, s := range announced {
		for i, end := firstMinute(from, s.From, n), firstMinute(from, s.To, n); i < end; i++ {
			out[i] = true
		}
	}

	allowance := r.minutes(r.Maintenance)
	for i := range out {
		if out[i] {
			out[i] = allowance > 0
			allowance--
		}
	}
	return out
}

// roundToPeriods makes each period of n minutes down as a whole, or not at all.
func roundToPeriods(down, maintenance []bool, n int) {
	for i := 0; i < len(down); i += n {
		period := down[i:min(i+n, len(down))]
		sum := 0
		for _, d := range period {
			if d {
				sum++
			}
		}

		for k := range period {
			period[k] = 2*sum > len(period) && !maintenance[i+k]
		}
	}
}

// keepLongRuns keeps the runs of at least n minutes. Maintenance does not interrupt a run.
func keepLongRuns(down, maintenance []bool, n int) []bool {
	out := make([]bool, len(down))
	for i := 0; i < len(down); {
		if !down[i] {
			i++
			continue
		}

		end := i
		sum := 0
		for ; end < len(down) && (down[end] || maintenance[end]); end++ {
			if down[end] {
				sum++
			}
		}

		if sum >= n {
			copy(out[i:end], down[i:end])
		}
		i = end
	}
	return out
}
