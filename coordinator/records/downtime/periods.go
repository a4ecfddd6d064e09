package downtime

import (
	"cmp"
	"slices"
	"sort"

	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/roster"
)

// period is the time [from, to) in Unix milliseconds.
type period struct{ from, to int64 }

// periods is a set of times. Its periods are sorted, and neither overlap nor touch.
type periods []period

// edge is the beginning or the end of a period in one of several sets.
type edge struct {
	at   int64
	set  int32 // the index of that set
	step int32 // 1 at a beginning, and -1 at an end
}

// listEdges returns the edges of some sets, oldest first.
func listEdges(sets []periods) (edges []edge) {
	for i, set := range sets {
		for _, p := range set {
			edges = append(edges, edge{p.from, int32(i), 1}, edge{p.to, int32(i), -1})
		}
	}
	slices.SortFunc(edges, func(a, b edge) int { return cmp.Compare(a.at, b.at) })
	return edges
}

// covered returns the times that lie in at least n of the sets.
func covered(n int, sets ...periods) (out periods) {
	edges := listEdges(sets)
	depth := 0
	for i, e := range edges {
		depth += int(e.step)
		if depth >= n && i+1 < len(edges) {
			out.add(e.at, edges[i+1].at)
		}
	}
	return out
}

// agreed takes the times at which each voter saw something, in the order of the rule's Names. It returns the times at
// which a quorum did.
func agreed(rule quorum.Rule, byVoter []periods) (out periods) {
	voters := rule.Voters().Members()
	edges := listEdges(byVoter)
	var seeing roster.Set
	for i, e := range edges {
		seeing ^= 1 << voters[e.set]
		if rule.Agree(seeing) { // never at the last edge, where all periods have ended
			out.add(e.at, edges[i+1].at)
		}
	}
	return out
}

func union(sets ...periods) periods { return covered(1, sets...) }

// add adds a period that begins no earlier than those before. It ignores an empty one.
func (all *periods) add(from, to int64) {
	last := len(*all) - 1
	switch {
	case to <= from:
	case last >= 0 && from <= (*all)[last].to:
		(*all)[last].to = max((*all)[last].to, to)
	default:
		*all = append(*all, period{from, to})
	}
}

// within returns the times that also lie in the other set.
func (all periods) within(other periods) periods { return covered(2, all, other) }

// without returns the times that do not lie in the other set.
func (all periods) without(other periods) periods {
	if len(all) == 0 {
		return nil
	}

	var rest periods
	from := all[0].from
	for _, p := range other {
		rest.add(from, p.from)
		from = p.to
	}
	rest.add(from, all[len(all)-1].to)
	return all.within(rest)
}

// keep returns the periods that isWanted accepts.
func (all periods) keep(isWanted func(period) bool) periods {
	return slices.DeleteFunc(slices.Clone(all), func(p period) bool { return !isWanted(p) })
}

func (all periods) contains(t int64) bool {
	i := sort.Search(len(all), func(i int) bool { return all[i].to > t })
	return i < len(all) && all[i].from <= t
}

func (all periods) overlaps(p period) bool {
	i := sort.Search(len(all), func(i int) bool { return all[i].to > p.from })
	return i < len(all) && all[i].from < p.to
}
