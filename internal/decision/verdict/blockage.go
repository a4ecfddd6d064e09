package verdict

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"

	"mailquorum/internal/instant"
)

// blockage is a time in which each region of a quorum has had only failures. runs has the failures of each region.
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

		b.isCurrent = s.isCurrent(b)
		if !b.isCurrent {
			// A quorum may still see an earlier blockage. This one then lies within it, and must not take its place as the
			// newest. Otherwise a single region could hide a stop, by reporting failures and arrivals in turn.
			if earlier := s.lastBlockage(); earlier != nil && earlier.isCurrent {
				continue
			}
			b.ended = s.quorum.Majority().Since(func(region int) time.Time { return s.firstArrival(region, b.until) })
			b.until = instant.Max(b.until, s.findHeldUntil(b))
		}
		s.blockages = append(s.blockages, b)
	}

	for _, b := range s.blockages {
		for _, c := range s.samplesDuring(b) {
			c.isExplained = true
		}
	}
}

// isCurrent reports whether a quorum of a blockage's regions is in contact, and still has only failures.
func (s *scope) isCurrent(b *blockage) bool {
	return s.agree(slices.DeleteFunc(slices.Clone(b.runs), func(r *run) bool { return !r.isOpen || !s.states[r.region].Fresh }))
}

// findHeldUntil returns until when the canaries that a blockage has held show it in a quorum, or zero. In a region whose
// next arrival was such a canary, a further one would have been overdue too, unless it was sent just before the release.
func (s *scope) findHeldUntil(b *blockage) time.Time {
	if b.ended.IsZero() {
		return time.Time{}
	}
	return s.quorum.Until(func(region int) time.Time {
		r := &s.regions[region]
		if i := r.arrivalAfter(b.until); i < len(r.arrivals) && !r.arrivals[i].noticed.IsZero() {
			return instant.Min(r.arrivals[i].Known, b.ended).Add(-r.arrivals[i].noticed.Sub(r.arrivals[i].at))
		}
		return time.Time{}
	})
}

// hasUnconfirmedPart reports whether a group has only a few domains, and one of them has had a single failure. One slow
// message must not make a domain part of another's outage.
func (s *scope) hasUnconfirmedPart(b *blockage) bool {
	if len(s.services) >= MaxTried {
		return false
	}

	counts := map[int]int{}
	for _, c := range b.failures {
		counts[c.Service]++
	}
	return slices.ContainsFunc(s.services, func(service int) bool { return counts[service] < 2 })
}

// agree reports whether these runs of failures come from a quorum of regions. Runs of refused logins count only if the
// regions have different passwords, because one shared password may simply have expired.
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
	return s.quorum.Agree(certain) || s.quorum.Agree(all) && s.spansLogins(all)
}

// findOverlaps returns the periods in which a quorum of regions was failing at the same time. A region is failing from
// the first to the last failure of an unbroken run. While regions only wait for their next canary, a period goes on.
func (s *scope) findOverlaps() (overlaps []*blockage) {
	type edge struct {
		at    time.Time
		isEnd int // 0 or 1, so that a beginning sorts before an end at the same time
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

		switch isAgreed, last := s.agree(active), len(overlaps)-1; {
		case isAgreed && open == nil && last >= 0 && s.isCurrent(overlaps[last]):
			open, overlaps = overlaps[last], overlaps[:last]
			open.runs = append(open.runs, e.run)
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
	backgroundSamples = 40   // how many canaries before a blockage show how much mail was failing anyway
	blockageChance    = 1e-6 // a blockage counts only if those failures explain it with less than this chance
	certainRun        = 6    // this many failures in each region of a quorum are always a blockage
)

// mayBeChance reports whether mail was failing so often before a blockage that its failures may have come in a row by
// chance. If half of the mail is lost, for example, two failures in each of two regions prove nothing. Nor do overdue
// canaries while others keep overtaking late mail.
func (s *scope) mayBeChance(b *blockage) bool {
	counts := make([]int, len(s.regions))
	for _, c := range b.failures {
		counts[c.Region]++
	}
	shortest := s.quorum.Reached(func(region int) int { return counts[region] })
	if shortest >= s.runNeeded(true) {
		return false
	}

	start := s.indexAt(b.failures[0].at)
	background := s.samples[max(0, start-backgroundSamples):start]
	failed := 0
	var timely time.Time // when the first of the later canaries arrived that were not overdue
	for _, c := range slices.Backward(background) {
		if c.kind == arrived && !c.hasFailed() {
			timely = instant.Min(cmp.Or(timely, c.Known), c.Known)
		}
		isOvertaken := b.common.kind == absent && c.hasFailed() && !timely.IsZero() && timely.Before(c.at.Add(c.absence()))
		if !c.isLost() && !isOvertaken || c.IsScan || !s.routes.Has(c.Route) || s.isDuringBlockage(c.at) {
			continue
		}
		if !isDead(background, slice{byRoute, c.Route}) && !isDead(background, slice{byRegion, c.Region}) {
			failed++
		}
	}
	share := float64(failed) / backgroundSamples
	return math.Pow(share, float64(shortest*s.quorum.Size())) > blockageChance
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

// isDuringBlockage reports whether a time lies between the first failure and the end of one of the scope's blockages.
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
	// Include the failures that led up to it. They would otherwise look like a failing share.
	for first > 0 && s.samples[first-1].hasFailed() {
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

// Mail that is still absent after a blockage keeps the incident open for some time.
const (
	backlogWait    = 10 * time.Minute // after the latest arrival of mail that was held
	maxBacklogWait = time.Hour        // after the end of the blockage
)

// exportBlockage converts b to the Blockage of one service. If b has ended, it also works out how long its missing mail
// is worth waiting for.
func (s *scope) exportBlockage(b *blockage, service int) Blockage {
	out := Blockage{Finding: s.describe(b.evidence, service), IsCurrent: b.isCurrent, Ended: b.ended}
	out.From = b.from
	out.Until = b.until
	if b.ended.IsZero() {
		return out
	}

	// The incident stays open only for mail that is missing in most regions. A relay's mail does not count, since
	// it may have bounced without our knowing, and neither does that of a route which loses its mail anyway.
	var waiting Set
	moved := b.ended
	for _, c := range s.samplesDuring(b) {
		if c.kind == arrived {
			moved = instant.Max(moved, c.Known)
		}
		mayHaveBounced := s.roster.Services[c.Service].Routes[c.Route].MaySuppress
		if (c.kind == absent || c.kind == pending) && !mayHaveBounced && !s.isIsolated(c) {
			waiting |= 1 << c.Region
		}
	}
	if s.quorum.Majority().Agree(waiting) {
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
