package sla

import (
	"cmp"
	"slices"
	"time"
)

// A rule speaks of single minutes, but a year of 500 domains has two thousand million of them in its accounts. So the
// rule is applied to pieces, whose minutes it cannot tell apart.

// indexes is the minutes [begin, end) of a month.
type indexes struct{ begin, end int }

func (i indexes) len() int { return i.end - i.begin }

// piece is minutes with one state, of which all or none are maintenance. It lies within one period of the rule, or is
// whole periods.
type piece struct {
	indexes
	state         State
	isMaintenance bool
	isDown        bool // its period is
	isCounted     bool // that downtime has lasted long enough
}

// findMaintenance returns the announced minutes among the first n, earliest first, up to the rule's allowance.
func findMaintenance(r Rule, from time.Time, n int, announced []Span) (taken []indexes) {
	var windows []indexes
	for _, s := range announced {
		windows = append(windows, indexes{firstMinute(from, s.From, n), firstMinute(from, s.To, n)})
	}
	slices.SortFunc(windows, func(a, b indexes) int { return cmp.Compare(a.begin, b.begin) })

	allowance, end := r.minutes(r.Maintenance), 0
	for _, w := range windows {
		w.begin = max(w.begin, end)
		w.end = min(w.end, w.begin+allowance)
		if w.len() > 0 {
			taken = append(taken, w)
			allowance, end = allowance-w.len(), w.end
		}
	}
	return taken
}

// cutPieces cuts the minutes wherever something changes, and at both ends of the period in which it does.
func cutPieces(minutes Minutes, maintenance []indexes, period int) (pieces []piece) {
	var cuts []int
	cutAround := func(i int) { cuts = append(cuts, i-i%period, i, i-i%period+period) }
	end := 0
	for _, s := range minutes {
		end += s.N
		cutAround(end)
	}
	for _, w := range maintenance {
		cutAround(w.begin)
		cutAround(w.end)
	}
	slices.Sort(cuts)

	begin, end := 0, 0
	for _, s := range minutes {
		for end += s.N; begin < end; cuts = cuts[1:] {
			if cuts[0] == begin {
				continue
			}
			if len(maintenance) > 0 && maintenance[0].end <= begin {
				maintenance = maintenance[1:]
			}

			isMaintenance := len(maintenance) > 0 && maintenance[0].begin <= begin
			pieces = append(pieces, piece{indexes: indexes{begin, cuts[0]}, state: s.State, isMaintenance: isMaintenance})
			begin = cuts[0]
		}
	}
	return pieces
}

// applyGranularity makes each period of some minutes down as a whole, or not at all.
func applyGranularity(pieces []piece, period int) {
	first, down := 0, 0
	for i, p := range pieces {
		if p.state == Down && !p.isMaintenance {
			down += p.len()
		}
		if p.end%period != 0 && i+1 < len(pieces) {
			continue
		}

		for k := first; k <= i; k++ {
			pieces[k].isDown = 2*down > p.end-pieces[first].begin && !pieces[k].isMaintenance
		}
		first, down = i+1, 0
	}
}

// dropShortRuns counts only the runs of at least n minutes. Maintenance does not interrupt a run.
func dropShortRuns(pieces []piece, n int) {
	for first := 0; first < len(pieces); first++ {
		end, down := first, 0
		for ; end < len(pieces) && (pieces[end].isDown || pieces[end].isMaintenance); end++ {
			if pieces[end].isDown {
				down += pieces[end].len()
			}
		}

		for ; first < end; first++ {
			pieces[first].isCounted = pieces[first].isDown && down >= n
		}
	}
}
