// Package reach finds out which domains of a group a provider's trouble reaches. The group supplies the quorum, and a
// domain's own canaries say whether it is hit. The verdict and the measurement of downtime both ask here, so that the
// status page and the reports follow the same rule. The package is pure.
//
// A trouble is selective if it stays with some domains and spares others, as when a provider repairs one server after
// the other. Only then does a single canary speak for its domain. It does not if a share of everybody's mail is lost,
// or if an outage comes and goes.
//
// A sign test tells the two kinds apart. A canary counts for a selective trouble if it fares like the last one of its
// own domain, although its region has just seen the opposite at another. It counts against if it fails in a domain
// that had worked. If failures fall on all domains alike, the first happens no more often than the second.
package reach

import (
	"slices"
	"time"

	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/roster"
)

// Widespread is the number of domains or mailboxes in which mail must fail before the trouble is that of their group.
const Widespread = 5

const (
	// A trouble begins when onsetDomains have begun to fail within onsetWindow. A region must have seen as many fail
	// to be part of its quorum.
	onsetDomains = 3
	onsetWindow  = 10 * time.Minute

	minScore       = 5 // chance gives this score to less than one trouble in 30
	relapsePenalty = 3 // what a canary that counts against takes from the score

	// A steady loss begins a new trouble every few minutes, and one of those would reach minScore by chance. So each
	// other trouble that begins within rivalWindow asks for minScore again, up to maxRivals times.
	rivalWindow = time.Hour
	maxRivals   = 2
)

// Fate is what became of a canary.
type Fate uint8

// The fates. All but Timely are failures.
const (
	Timely  Fate = iota // it arrived before it was overdue
	Late                // it is overdue, or took longer than alerts.slow
	Stopped             // it was refused, or had not arrived by its deadline
)

// Result is one canary of a voting region.
type Result struct {
	Service string
	Region  int // an index into the roster
	Fate    Fate
	Sent    time.Time
	Arrived time.Time // zero if it has not
}

// Selective is a trouble of only some domains of a group, which a quorum has seen.
type Selective struct {
	// From is its first failure, and Until the newest failure of a domain that had had no timely arrival since.
	From, Until time.Time

	Replaced time.Time         // when the group's next trouble of any kind began, or zero
	Courses  map[string]Course // by service; one without a result since From has none
}

// FindSelective returns the selective troubles of one group, oldest first. results must be in the order of sending.
func FindSelective(results []Result, rule quorum.Rule, timing roster.Timing) (troubles []Selective) {
	window := timing.Scale(onsetWindow)
	all := splitAtOnsets(results, window)
	for i, during := range all {
		t := Selective{From: during[0].Sent}
		rivals := 0
		for j, other := range all {
			if j != i && other[0].Sent.Sub(t.From).Abs() < timing.Scale(rivalWindow) {
				rivals++
			}
		}

		last, witnesses := findFailures(during)
		score, scorers := runSignTest(during[:last+1])
		if score < minScore*(1+min(rivals, maxRivals)) || !rule.Agree(witnesses&scorers) {
			continue
		}

		t.Until = during[last].Sent
		if i+1 < len(all) {
			t.Replaced = all[i+1][0].Sent
		}
		t.followDomains(during, window)
		troubles = append(troubles, t)
	}
	return troubles
}

// splitAtOnsets returns the results from the beginning of each trouble to that of the next. A domain that has not
// worked since one trouble began cannot begin another, because it may have been failing all along.
func splitAtOnsets(results []Result, window time.Duration) (troubles [][]Result) {
	works := map[string]bool{}
	for _, r := range results {
		works[r.Service] = true
	}

	var onsets []int
	for i, r := range results {
		if r.Fate != Timely && works[r.Service] && isOnset(results[i:], works, window) {
			onsets = append(onsets, i)
			clear(works)
		}
		works[r.Service] = r.Fate == Timely
	}

	for _, onset := range slices.Backward(onsets) {
		troubles = append(troubles, results[onset:])
		results = results[:onset]
	}
	slices.Reverse(troubles)
	return troubles
}

// isOnset reports whether the first result, a failure, is soon followed by those of further domains that were working.
// They must come before its own domain works again, or it was only chance.
func isOnset(results []Result, works map[string]bool, window time.Duration) bool {
	first := results[0]
	failing := map[string]bool{}
	for _, r := range results {
		if r.Sent.Sub(first.Sent) > window || r.Service == first.Service && r.Fate == Timely {
			break
		}
		if r.Fate != Timely && works[r.Service] {
			failing[r.Service] = true
		}
	}
	return len(failing) >= onsetDomains
}

// findFailures looks at each domain's failures before its first timely arrival. It returns the index of the last, and
// the regions that have had such failures in several domains. It returns no regions unless they are widespread.
func findFailures(results []Result) (last int, witnesses roster.Set) {
	hasWorked := map[string]bool{}
	seenBy := map[string]roster.Set{} // by service
	domains := map[int]int{}          // by region
	for i, r := range results {
		if r.Fate == Timely || hasWorked[r.Service] {
			hasWorked[r.Service] = true
			continue
		}

		last = i
		if !seenBy[r.Service].Has(r.Region) {
			seenBy[r.Service] |= 1 << r.Region
			domains[r.Region]++
		}
	}

	for region, n := range domains {
		if n >= onsetDomains && len(seenBy) >= Widespread {
			witnesses |= 1 << region
		}
	}
	return last, witnesses
}

// runSignTest returns the score for a selective trouble, and the regions whose canaries have added to it.
func runSignTest(results []Result) (score int, scorers roster.Set) {
	fails := func(i int) bool { return results[i].Fate != Timely }
	ofDomain, ofRegion := map[string]int{}, map[int]int{} // the index of the newest result
	for i, r := range results {
		own, isRepeat := ofDomain[r.Service]
		other := ofRegion[r.Region]
		switch {
		case !isRepeat:
		case fails(i) && !fails(own):
			score -= relapsePenalty
		case fails(i) == fails(own) && other > own && fails(i) != fails(other):
			score++
			scorers |= 1 << r.Region
		}
		ofDomain[r.Service], ofRegion[r.Region] = i, i
	}
	return score, scorers
}
