package verdict

import (
	"cmp"
	"math"
	"slices"
)

// attribute is something in which canaries differ, such as their region. A fault may hit only one of its values.
type attribute uint8

const (
	everywhere attribute = iota
	byRegion
	byRoute // each outside account has a route of its own
	byDomain
	byMailbox
)

// slice selects the canaries that have one value of an attribute, such as those of one region. The zero slice selects
// all.
type slice struct {
	attribute attribute
	value     int
}

// isPart reports whether the attribute is the domain or the mailbox. Each of those is also judged by itself.
func (a attribute) isPart() bool { return a == byDomain || a == byMailbox }

func (a attribute) of(c *sample) int {
	switch a {
	case byRegion:
		return c.Region
	case byRoute:
		return c.Route
	case byDomain:
		return c.Service
	case byMailbox:
		return c.Mailbox
	}
	return 0
}

func (sl slice) has(c *sample) bool { return sl.attribute.of(c) == sl.value }

// attributes returns the attributes that have several values among the tested canaries. With a single region, for
// example, failures cannot be blamed on a region.
func (st *shareTest) attributes() (all []attribute) {
	s := st.scope
	if s.voters.Len() > 1 {
		all = append(all, byRegion)
	}
	if st.question.routes.Len() > 1 {
		all = append(all, byRoute)
	}
	if len(s.services) > 1 {
		all = append(all, byDomain)
	} else if s.parts != nil {
		all = append(all, byMailbox)
	}
	return all
}

// Failures are blamed on one region, route, domain or mailbox if it passes two tests. Its number of failures has a
// chance below localChance, and it fails localRatio times as often as the others. If at least deadShare of its canaries
// fail, deadRatio is enough. That keeps a dead region and a dead outside account from passing for one failing share.
const (
	localRatio = 4
	deadRatio  = 1.5
	deadShare  = 0.85

	localChance   = 0.001
	suspectChance = 0.05 // below this chance, a nearly dead region or route gets more canaries first

	maxIsolated = 8 // the most regions, routes, domains or mailboxes that one test takes out
)

// candidate is a series of failures in one slice, such as one region, which may be that slice's own trouble.
type candidate struct {
	slice
	*spell
	chance float64
}

// isolate finds each region, route, domain or mailbox that fails much more often than the rest, and removes its
// canaries, the clearest case first. It returns the remaining canaries, and a share for each such region or route that
// still fails. It returns no share for a domain or a mailbox, because those are also judged by themselves.
func (st *shareTest) isolate(trials []trial) (rest []trial, located []*share) {
	for range maxIsolated {
		if count(trials, isBad) < int(math.Ceil(alarmSum/failureWeight)) {
			break
		}
		candidates := st.findCandidates(trials)
		if candidates == nil {
			break
		}

		best := slices.MinFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.chance, b.chance) })
		for _, c := range candidates {
			if c.attribute != best.attribute {
				continue
			}
			trials = slices.DeleteFunc(slices.Clone(trials), c.covers)
			if !c.isOver && !c.attribute.isPart() {
				located = append(located, st.newShare(c.spell, c.slice))
			}
		}
	}
	return trials, located
}

// covers reports whether a canary belongs to the candidate's region, route, domain or mailbox, and was sent while that
// failed.
func (c candidate) covers(t trial) bool {
	hasEnded := c.isOver && t.at.After(c.trials[len(c.trials)-1].at)
	return c.has(t.sample) && !t.at.Before(c.trials[0].at) && !hasEnded
}

// findCandidates returns the series of failures that one region, route, domain or mailbox had while the other canaries
// mostly arrived.
func (st *shareTest) findCandidates(trials []trial) (candidates []candidate) {
	for _, a := range st.attributes() {
		var values []int
		byValue := map[int][]trial{}
		for _, t := range trials {
			value := a.of(t.sample)
			if t.isSurplus && a != byRegion {
				continue
			}
			if byValue[value] == nil {
				values = append(values, value)
			}
			byValue[value] = append(byValue[value], t)
		}

		for _, value := range values {
			for _, sp := range st.findSpells(byValue[value]) {
				if !sp.isAlarmed {
					continue
				}

				// Failures are blamed on an outside account only if a quorum of regions sees them. Otherwise one faulty region
				// could have it blamed.
				_, _, isSeen := st.spanOfQuorum(sp.listFailures())
				c := candidate{slice: slice{a, value}, spell: sp}
				c.chance = chanceOfSlice(c.slice, sp, trials)
				if c.chance < localChance && (a != byRoute || isSeen) {
					candidates = append(candidates, c)
				}
			}
		}
	}
	return candidates
}

// chanceOfSlice returns how likely it is that one region, route, domain or mailbox would have so many of the failures,
// if those fell on all canaries alike (Fisher's exact test). It returns 1 unless that one fails much more often than
// the others.
func chanceOfSlice(sl slice, sp *spell, trials []trial) float64 {
	from := sp.trials[0].at // the first failure defines the period, so counting it would bias the test
	until := sp.trials[len(sp.trials)-1].at

	var in, inBad, out, outBad int
	for _, t := range trials {
		bad := 0
		if t.isBad {
			bad = 1
		}

		switch {
		case t.isSurplus, !t.at.After(from), t.at.After(until):
		case sl.has(t.sample):
			in++
			inBad += bad
		default:
			out++
			outBad += bad
		}
	}

	ratio := float64(localRatio)
	if float64(inBad) >= deadShare*float64(in) {
		ratio = deadRatio
	}
	if out == 0 || float64(inBad*out) < ratio*float64(outBad*in) {
		return 1
	}
	return hypergeometricTail(in+out, inBad+outBad, in, inBad)
}

// mayBeLocal reports whether one region, route, domain or mailbox has so many of the failures that they may yet turn
// out to be its own. More canaries must then decide.
func (st *shareTest) mayBeLocal(sp *spell) bool {
	for _, a := range st.attributes() {
		failures := map[int]int{}
		for _, t := range sp.trials {
			if t.isBad {
				failures[a.of(t.sample)]++
			}
		}

		for value, n := range failures {
			others := count(sp.trials, func(t trial) bool { return a.of(t.sample) != value })
			isMost := 5*n >= 4*sp.failures && sp.failures-n < 3 && others > 0 && n < 3*minFailures
			isAllBad := !a.isPart() && sp.failures-n < 2*minFailures && float64(n) >= deadShare*float64(len(sp.trials)-others)
			if isMost || isAllBad && chanceOfSlice(slice{a, value}, sp, sp.trials) < suspectChance {
				return true
			}
		}
	}
	return false
}

// binomialTail returns the chance of at least k hits in n tries that each hit with the probability p.
func binomialTail(n, k int, p float64) (sum float64) {
	for i := k; i <= n; i++ {
		sum += math.Exp(logChoose(n, i) + float64(i)*math.Log(p) + float64(n-i)*math.Log(1-p))
	}
	return sum
}

// hypergeometricTail returns the chance that at least k of n draws are marked, if marked of all items are.
func hypergeometricTail(all, marked, n, k int) (sum float64) {
	for i := k; i <= min(n, marked); i++ {
		sum += math.Exp(logChoose(marked, i) + logChoose(all-marked, n-i) - logChoose(all, n))
	}
	return sum
}

func logChoose(n, k int) float64 {
	logFactorial := func(x int) float64 {
		v, _ := math.Lgamma(float64(x + 1))
		return v
	}
	return logFactorial(n) - logFactorial(k) - logFactorial(n-k)
}
