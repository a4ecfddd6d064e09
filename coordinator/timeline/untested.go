package timeline

import (
	"slices"
	"sort"
)

// An arrival stands for two turns of its route and region, which is many minutes where several take turns. This
// file keeps it from vouching for a time in which the monitor could not test.

// period is a time [from, to) in Unix milliseconds.
type period struct{ from, to int64 }

// missedTurns is how many canaries of a service in a row may lack a result, as when one of three regions is
// away, or the hosts restart. They leave no gap.
const missedTurns = 2

// markUntested finds the times in which no lane had a result for longer than missedTurns explains. The last
// result before such a time stands for one interval.
func (b *builder) markUntested() {
	slices.Sort(b.due)
	var reach int64 // all before it is done
	for _, due := range b.due {
		if due < reach {
			continue
		}

		last, next := b.findResultsAround(min(due, b.to))
		reach = next
		interval := b.eraAt(last).Service.Interval.Milliseconds()
		gap := period{last + interval, next}
		isLong := interval > 0 && next-last > (missedTurns+1)*interval+interval/2
		if isLong && !b.isUntested(gap.from) {
			b.untested = append(b.untested, gap)
			b.changes = append(b.changes, change{at: gap.from, lane: noLane}, change{at: gap.to, lane: noLane})
		}
	}
}

// findResultsAround returns when the last canary with a result was sent up to t, and when the next one was, or else b.to.
func (b *builder) findResultsAround(t int64) (last, next int64) {
	hasResult := func(r Run) bool { return stateOf(r.Outcome, b.eraAt(r.First).Service.Path) != Unknown }
	next = b.to
	for _, l := range b.Lanes {
		later := sort.Search(len(l.Runs), func(i int) bool { return l.Runs[i].First > t })
		if i := slices.IndexFunc(l.Runs[later:], hasResult); i >= 0 {
			next = min(next, l.Runs[later+i].First)
		}

		for _, r := range slices.Backward(l.Runs[:later]) {
			if !hasResult(r) {
				continue
			}

			sent := r.Last
			if gap := max(1, r.gap()); t < r.Last {
				sent = t - (t-r.First)%gap
				next = min(next, sent+gap)
			}
			last = max(last, sent)
			break
		}
	}
	return last, next
}

func (b *builder) isUntested(t int64) bool {
	i := sort.Search(len(b.untested), func(i int) bool { return b.untested[i].to > t })
	return i < len(b.untested) && b.untested[i].from <= t
}

// nextBlindness returns when, after t, an incident next says that the monitor could not test, or else b.to.
func (b *builder) nextBlindness(t int64) int64 {
	next := b.to
	for _, at := range b.blindAt {
		if at > t {
			next = min(next, at)
		}
	}
	return next
}
