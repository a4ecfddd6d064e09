package verdict

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"

	"mailquorum/internal/instant"
)

// blockage is a time in which each region of a quorum has had only failures. The failures of one region are a run.
type blockage struct {
	evidence
	runs        []*run
	from, until time.Time
	isCurrent   bool
	ended       time.Time
}

// findBlockages finds the scope's blockages, and marks the samples that they explain.
func (s *scope) findBlockages() {
	for _, b := range s.findOverlaps() {
		var failures []*sample
		for _, r := range b.runs {
			failures = append(failures, r.failures...)
		}
		sortSamples(failures)
		b.evidence = newEvidence(failures)
		if !s.coversParts(b.evidence) || s.hasUnconfirmedPart(b) || s.mayBeChance(b) {
			continue
		}

		// The other regions send their follow-ups only once the first failure has shown, so the quorum forms late. Move
		// the start back by the time that a failure takes to show, but no further. One region alone then cannot make
		// the blockage much longer.
		confirming := failures[slices.IndexFunc(failures, func(c *sample) bool { return !c.at.Before(b.from) })]
		b.from = instant.Max(failures[0].at, b.from.Add(-confirming.noticed.Sub(confirming.at)))

		b.isCurrent = s.agree(slices.DeleteFunc(slices.Clone(b.runs), func(r *run) bool {
			return !r.isOpen || !s.states[r.region].Fresh
		}))
		if !b.isCurrent {
			b.ended = s.earliestOfQuorum(s.eachVoter(func(region int) time.Time { return s.firstArrival(region, b.until) }))
		}
		s.blockages = append(s.blockages, b)
	}

	for _, b := range s.blockages {
		for _, c := range s.samplesDuring(b) {
			c.isExplained = true
		}
	}
}

// hasUnconfirmedPart reports whether a group has only a few domains, and one of them has had a single failure. One slow
// message must not make a domain part of another's outage.
func (s *scope) hasUnconfirmedPart(b *blockage) bool {
	if len(s.services) >= maxTried {
		return false
	}

	counts := map[int]int{}
	for _, c := range b.failures {
		counts[c.Service]++
	}
	return slices.ContainsFunc(s.services, func(service int) bool { return counts[service] < 2 })
}

// agree reports whether the runs are those of a quorum. Refused logins count only if the regions do not
// all share one, because passwords expire.
func (s *scope) agree(runs []*run) bool {
	var all, certain Set
	for _, r := range runs {
		if r == nil {
			continue
		}
		all |= 1 << r.region
		if !r.hasOnlyLogins() {
			certain |= 1 << r.region
		}
	}
	return s.isQuorum(certain) || s.isQuorum(all) && s.spansLogins(all)
}

// findOverlaps returns the times that lie between the first and the last failure of a quorum's runs.
func (s *scope) findOverlaps() (overlaps []*blockage) {
	type edge struct {
		at    time.Time
		isEnd int // so that beginnings sort first
		*run
	}
	var edges []edge
	for _, region := range s.voters.Members() {
		for _, r := range s.regions[region].runs {
			if r.isComplete {
				edges = append(edges, edge{r.first(), 0, r}, edge{r.last(), 1, r})
			}
		}
	}
	slices.SortStableFunc(edges, func(a, b edge) int { return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.isEnd, b.isEnd)) })

	var open *blockage
	var active []*run
	for _, e := range edges {
		if e.isEnd == 1 {
			active = slices.DeleteFunc(active, func(r *run) bool { return r == e.run })
		} else {
			active = append(active, e.run)
		}

		switch isAgreed := s.agree(active); {
		case isAgreed && open == nil:
			open = &blockage{from: e.at, runs: slices.Clone(active)}
		case isAgreed && e.isEnd == 0:
			open.runs = append(open.runs, e.run)
		case !isAgreed && open != nil:
			open.until = e.at
			overlaps = append(overlaps, open)
			open = nil
		}
	}
	return overlaps
}

// While a share of the mail fails, some failures come in a row by chance.
const (
	backgroundSamples = 40   // before a blockage, which give that share
	blockageChance    = 1e-6 // a blockage must be less likely than this to come from it
	certainRun        = 6    // so many failures in each region of a quorum are a blockage in any case
)

// mayBeChance reports whether the failures before a blockage are frequent enough to explain it.
func (s *scope) mayBeChance(b *blockage) bool {
	counts := make([]int, len(s.regions))
	for _, c := range b.failures {
		counts[c.Region]++
	}
	slices.Sort(counts)
	shortest := counts[len(counts)-s.quorum]
	if shortest >= max(certainRun, 2*certainRun/s.quorum) {
		return false
	}

	start := s.indexAt(b.failures[0].at)
	background := s.samples[max(0, start-backgroundSamples):start]
	failed := 0
	for _, c := range background {
		if !c.isLost() || c.IsScan || !s.routes.Has(c.Route) || s.isDuringBlockage(c.at) {
			continue
		}
		if !isDead(background, slice{byRoute, c.Route}) && !isDead(background, slice{byRegion, c.Region}) {
			failed++
		}
	}
	share := float64(failed) / backgroundSamples
	return math.Pow(share, float64(shortest*s.quorum)) > blockageChance
}

// isDead reports whether the newest canaries of one region or route have all failed. That region or route is then down
// by itself, and its failures do not show that a share of all mail fails.
func isDead(samples []*sample, sl slice) bool {
	failed := 0
	for _, c := range slices.Backward(samples) {
		if sl.has(c) && c.kind == arrived {
			break
		}
		if sl.has(c) {
			failed++
		}
	}
	return failed >= certainRun
}

func (s *scope) isDuringBlockage(t time.Time) bool {
	return slices.ContainsFunc(s.blockages, func(b *blockage) bool {
		return !t.Before(b.failures[0].at) && (b.ended.IsZero() || t.Before(b.ended))
	})
}

// indexAt returns the index of the first sample that is not before t.
func (s *scope) indexAt(t time.Time) int {
	return sort.Search(len(s.samples), func(i int) bool { return !s.samples[i].at.Before(t) })
}

// samplesDuring returns the samples of a blockage's time, with the mail that was under way when it began.
func (s *scope) samplesDuring(b *blockage) []*sample {
	first := s.indexAt(b.from.Add(-s.timing.Overdue))
	for first > 0 && s.samples[first-1].hasFailed() { // the failures that led up to it would otherwise look like a failing share
		first--
	}

	during := s.samples[first:]
	if b.ended.IsZero() {
		return during
	}
	return during[:sort.Search(len(during), func(i int) bool { return !during[i].at.Before(b.ended) })]
}

// firstArrival returns when a region first saw a canary arrive after t, or zero.
func (s *scope) firstArrival(region int, t time.Time) time.Time {
	r := &s.regions[region]
	if i := r.arrivalAfter(t); i < len(r.arrivals) {
		return r.arrivals[i].Known
	}
	return time.Time{}
}

// hasLeaked reports whether, during a blockage, a region's mail has arrived and then failed again. That happens when
// most of the mail fails, but not all. The arrivals that end such a blockage may be luck too. Overdue mail counts
// before its deadline, since that is all that shows of a refusal if nobody reads the relay's bounces.
func (s *scope) hasLeaked(b *blockage) bool {
	return slices.ContainsFunc(s.samplesDuring(b), func(c *sample) bool {
		through := s.firstArrival(c.Region, b.from)
		hasFailed := c.kind == refused || c.kind == absent
		return hasFailed && s.routes.Has(c.Route) && !through.IsZero() && !c.at.Before(through)
	})
}

// Mail that is still absent after a blockage keeps the incident open for some time.
const (
	backlogWait    = 10 * time.Minute // after the last of the held mail has come
	maxBacklogWait = time.Hour        // after the end of the blockage
)

// exportBlockage returns a blockage as it is for one service of the scope.
func (s *scope) exportBlockage(b *blockage, service int) Blockage {
	out := Blockage{Finding: s.describe(b.evidence, service), IsCurrent: b.isCurrent, Ended: b.ended}
	out.From = b.from
	out.Until = b.until
	if b.ended.IsZero() {
		return out
	}

	var waiting Set // only mail that a quorum still waits for keeps the incident open, and a relay's may have bounced unseen
	moved := b.ended
	for _, c := range s.samplesDuring(b) {
		if c.kind == arrived {
			moved = instant.Max(moved, c.Known)
		}
		mayHaveBounced := s.roster.Services[c.Service].Routes[c.Route].MaySuppress
		if (c.kind == absent || c.kind == pending) && !mayHaveBounced {
			waiting |= 1 << c.Region
		}
	}
	if (waiting & s.voters).Len() >= s.quorum {
		out.Backlog = instant.Min(moved.Add(s.timing.Scale(backlogWait)), b.ended.Add(s.timing.Scale(maxBacklogWait)))
	}
	return out
}

// lastBlockage returns the newest blockage, or nil.
func (s *scope) lastBlockage() *blockage {
	if len(s.blockages) == 0 {
		return nil
	}
	return s.blockages[len(s.blockages)-1]
}

func (s *scope) isBlocked() bool { return s.lastBlockage() != nil && s.lastBlockage().ended.IsZero() }
