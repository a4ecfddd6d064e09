package verdict

import (
	"cmp"
	"math"
	"slices"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/instant"
	"mailquorum/probes"
)

// The sequential test is a CUSUM chart (Page 1954). It adds up the log-likelihood ratio of each canary,
// between a service at which faultyShare of the mail fails and one at which healthyShare does.
const (
	healthyShare = 0.01
	faultyShare  = 0.10

	doubtSum = 1.2 // above it, follow-up canaries are sent; twelve good ones after one failure end that
	alarmSum = 9.0 // four failures close together

	minFailures = 7 // of a finding

	glitchLength = time.Minute // failures in a row within this time count as one
)

var (
	failureWeight = math.Log(faultyShare / healthyShare)
	successWeight = math.Log((1 - faultyShare) / (1 - healthyShare))
)

// A spell is over once so many good canaries have come in a row that lullFailures failures were due among them.
// Where canaries are few, quietEnd ends it sooner.
const (
	lullFailures = 6
	minLull      = 6
	maxLull      = 60
	quietEnd     = 2 * time.Hour // without a failure
)

// trial is a sample in the sequential test.
type trial struct {
	*sample
	isBad    bool
	isRepeat bool // it failed within glitchLength of another failure, so the two count as one
}

// spell is a series of trials that begins with a failure. It ends when enough good trials show that the failures were
// chance, or that they have stopped.
type spell struct {
	trials    []trial // from the first failure to the last
	lull      []trial // the good ones since
	failures  int
	sum       float64
	isAlarmed bool
	isOver    bool
}

// recentTrials is how many trials give a spell's present share.
const recentTrials = 80

// share returns the part of the spell's newest trials for which is returns true.
func (sp *spell) share(is func(trial) bool) float64 {
	recent := sp.trials[max(0, len(sp.trials)-recentTrials):]
	return float64(count(recent, is)) / float64(len(recent))
}

func isBad(t trial) bool { return t.isBad }

// leastShare returns the part of the spell's newest trials that fails, less one standard deviation. A young
// spell overstates its share, since it was noticed because its failures came close together.
func (sp *spell) leastShare() float64 {
	n := float64(min(len(sp.trials), recentTrials))
	share := sp.share(isBad)
	return max(share-math.Sqrt(share*(1-share)/n), healthyShare)
}

// hasStopped reports whether so many good trials have come since the last failure that the spell is over.
func (sp *spell) hasStopped(quiet time.Duration) bool {
	lull := len(sp.lull)
	if lull > 1 && sp.lull[lull-1].at.Sub(sp.trials[len(sp.trials)-1].at) >= quiet {
		return true
	}
	return lull >= maxLull || lull >= minLull && float64(lull)*sp.leastShare() >= lullFailures
}

func (sp *spell) listFailures() (failures []*sample) {
	for _, t := range sp.trials {
		if t.isBad {
			failures = append(failures, t.sample)
		}
	}
	return failures
}

// findSpells runs the sequential test. It returns the spells that reached the alarm, and last the one that
// is not over, even if that has not.
func (st *shareTest) findSpells(trials []trial) (spells []*spell) {
	var sp *spell
	var start, end int // of its trials
	for i, t := range trials {
		switch {
		case t.isBad:
			if sp == nil {
				sp = &spell{}
				start = i
			}
			if !t.isRepeat || sp.failures == 0 {
				sp.sum += failureWeight
			}
			end = i + 1
			sp.trials = trials[start:end]
			sp.lull = nil
			sp.failures++
			sp.isAlarmed = sp.isAlarmed || sp.sum >= alarmSum
		case sp == nil:
		case !sp.isAlarmed && sp.sum+successWeight <= 0:
			sp = nil
		default:
			sp.sum += successWeight
			sp.lull = trials[end : i+1]
			if sp.isAlarmed && sp.hasStopped(st.scope.timing.Scale(quietEnd)) {
				sp.isOver = true
				spells = append(spells, sp)
				sp = nil
			}
		}
	}

	if sp != nil {
		spells = append(spells, sp)
	}
	return spells
}

// question is one thing that can be wrong with a part of the mail.
type question struct {
	routes      Set
	isOutsiders bool
	isWhole     bool // it is about the service's delivery, and not about one route

	// answer returns whether the sample is bad, and whether it says anything about the question.
	answer func(c *sample) (isBad, isKnown bool)
}

// shareTest asks one question of a scope's samples.
type shareTest struct {
	scope    *scope
	question question
}

// findShares asks each question of the scope's samples.
func (s *scope) findShares() {
	ask := func(q question) {
		test := shareTest{scope: s, question: q}
		s.shares = append(s.shares, test.run()...)
	}

	ask(question{routes: s.routes, isWhole: true, answer: s.isFailedOrLate})
	ask(question{routes: s.routes, answer: func(c *sample) (bool, bool) {
		return c.Outcome == probes.Junked, c.kind == arrived
	}})

	for route := range s.regions[0].lanes {
		q := question{routes: 1 << route, answer: s.isFailedOrLate}
		if s.routes.Has(route) {
			q.isOutsiders = true
			q.answer = s.isOutsidersFault
		}
		ask(q)
	}
}

// isOutsidersFault answers whether a canary has failed at an outside provider's own servers, or was late because of them.
func (s *scope) isOutsidersFault(c *sample) (isBad, isKnown bool) {
	if c.kind == arrived {
		return c.Excuse == excuse.Outside && c.Latency > s.slowOf(c), true
	}
	return c.kind == outsiders, c.kind == outsiders
}

// minUnreadable is for how long a mailbox must be unreadable before that counts towards a failing share.
const minUnreadable = 2 * time.Minute

// isFailedOrLate answers whether a canary was refused, or has taken longer than its service's Slow.
// A mailbox that is unreadable only briefly says nothing: its canaries show whether mail was late. Nor does a canary
// that was delayed where its region could not watch it. If that counted as good, a region that saw the same delay would
// seem to be the only one in trouble.
func (s *scope) isFailedOrLate(c *sample) (isBad, isKnown bool) {
	if c.IsScan && c.Known.Sub(c.Sent) < s.timing.Scale(minUnreadable) {
		return false, false
	}
	if c.isUnseen && c.Latency > max(c.Overdue, s.slowOf(c)) {
		return false, false
	}
	if c.kind != arrived && c.kind != absent {
		return c.kind == refused, c.kind == refused
	}
	isLate := c.absence() > max(c.Overdue, s.slowOf(c)) || c.Outcome == probes.Lost
	return isLate, isLate || c.kind == arrived
}

// maxPerRound is how often one region counts before a quorum of regions has. So a region that reports
// thousands of canaries, good or bad, weighs little more than its turns.
const maxPerRound = 2

// selectTrials returns the trials of the question, or nil if none is bad.
func (st *shareTest) selectTrials() (trials []trial) {
	s := st.scope
	isAsked := func(c *sample) bool {
		return !c.isExplained && st.question.routes.Has(c.Route) && s.voters.Has(c.Region)
	}
	first := slices.IndexFunc(s.samples, func(c *sample) bool {
		isBad, _ := st.question.answer(c)
		return isBad && isAsked(c)
	})
	if first < 0 {
		return nil
	}

	var round Set
	counts := make([]int, len(s.regions))
	var glitch time.Time                          // when the present one began
	glitches := make([]time.Time, len(s.regions)) // the same among each region's own canaries
	for _, c := range s.samples[first:] {
		isBad, isKnown := st.question.answer(c)
		if !isKnown && isAsked(c) && st.isAwaited(c) {
			break // mail that arrives is known sooner than mail that does not, so what follows would look too good
		}
		if !isKnown || !isAsked(c) || counts[c.Region] >= maxPerRound {
			continue
		}

		counts[c.Region]++
		round |= 1 << c.Region
		if round.Len() >= s.quorum {
			round = 0
			clear(counts)
		}

		t := trial{sample: c, isBad: isBad}
		t.isRepeat = isBad && c.at.Sub(instant.Max(glitch, glitches[c.Region])) < s.timing.Scale(glitchLength)
		if !isBad {
			glitch = time.Time{}
			glitches[c.Region] = time.Time{}
		} else if !t.isRepeat {
			glitch = c.at
			glitches[c.Region] = c.at
		}
		trials = append(trials, t)
	}
	return trials
}

// isAwaited reports whether a canary is overdue, and will soon be known to be late or not.
func (st *shareTest) isAwaited(c *sample) bool {
	s := st.scope
	newest := s.samples[len(s.samples)-1]
	soon := min(s.slowOf(c), s.timing.Deadline) + s.timing.Overdue
	return c.kind == absent && newest.at.Sub(c.at) < soon
}

// share is a spell that has not ended, with the region or route to which it is confined, if any.
type share struct {
	*spell
	evidence
	question
	where slice // zero: all mail of the question

	isFound     bool // else it is only a doubt
	from, until time.Time
	losingSince time.Time
}

// run sets aside the slices on which the question's failures fall, and then judges the rest.
func (st *shareTest) run() []*share {
	s := st.scope
	trials := st.selectTrials()
	if trials == nil {
		return nil
	}

	rest, located := st.isolate(trials)
	var regions Set
	for _, sh := range located {
		if sh.where.attribute == byRegion {
			regions |= 1 << sh.where.value
		}
	}
	if s.isQuorum(regions) { // that is no regional trouble any more
		rest = slices.DeleteFunc(slices.Clone(trials), func(t trial) bool { return !regions.Has(t.Region) })
		located = nil
	}

	spells := st.findSpells(rest)
	if len(spells) == 0 || spells[len(spells)-1].isOver {
		return located
	}

	sh := st.newShare(spells[len(spells)-1], slice{})
	sh.isFound = sh.isFound && s.coversParts(sh.evidence) &&
		(s.isQuorum(regions) || !st.mayBeLocal(sh.spell))
	if sh.isFound && st.question.isWhole {
		sh.losingSince = st.findLoss(sh.trials)
	}
	return append(located, sh)
}

// newShare dates a spell. Unless it is about one region, it is found only if each region of a quorum has
// failures of its own, so that it holds without any minority.
func (st *shareTest) newShare(sp *spell, where slice) *share {
	sh := &share{spell: sp, evidence: newEvidence(sp.listFailures()), question: st.question, where: where}
	failures := sh.evidence.failures
	sh.isFound = sp.isAlarmed && len(failures) >= minFailures

	// The first failure may have been chance, long before the others.
	sh.from = failures[min(1, len(failures)-1)].at
	sh.until = failures[len(failures)-1].at
	if where.attribute != byRegion {
		from, until, isSeen := st.spanOfQuorum(failures)
		sh.isFound = sh.isFound && isSeen
		if isSeen {
			sh.from = instant.Max(sh.from, from)
			sh.until = instant.Max(sh.from, until)
		}
	}
	return sh
}

// spanOfQuorum reports whether each region of a quorum has two of the failures, and from when until when.
func (st *shareTest) spanOfQuorum(failures []*sample) (from, until time.Time, isSeen bool) {
	s := st.scope
	first := make([]time.Time, len(s.regions))
	last := make([]time.Time, len(s.regions))
	var twice Set
	for _, c := range failures {
		if first[c.Region].IsZero() {
			first[c.Region] = c.at
		} else {
			twice |= 1 << c.Region
		}
		last[c.Region] = c.at
	}
	return s.earliestOfQuorum(first), s.latestOfQuorum(last), s.isQuorum(twice)
}

// Mail is being lost if chance explains less than once in 1/lossChance times how much more than lossShare
// is gone, and each region of a quorum has lost regionalLoss by itself.
const (
	lossShare    = 0.125
	lossChance   = 0.0002
	regionalLoss = 0.2
)

// findLoss returns since when the newest trials show that mail is being lost, or zero. It leaves out the
// minority that loses least, so that one region's good news cannot prevent an alert.
func (st *shareTest) findLoss(trials []trial) (since time.Time) {
	s := st.scope
	trials = slices.DeleteFunc(slices.Clone(trials), func(t trial) bool { return t.kind == absent && !t.isLost() })
	for n := 30; n/2 < len(trials); n *= 2 {
		recent := trials[max(0, len(trials)-n):]
		type tally struct{ lost, all int }
		tallies := make([]tally, len(s.regions))
		var lost []*sample
		for _, t := range recent {
			tallies[t.Region].all++
			if t.isLost() {
				tallies[t.Region].lost++
				lost = append(lost, t.sample)
			}
		}

		part := func(t tally) float64 { return float64(t.lost) / float64(max(1, t.all)) }
		slices.SortFunc(tallies, func(a, b tally) int { return cmp.Compare(part(b), part(a)) })
		var sum tally
		for _, t := range tallies[:s.quorum] {
			sum.lost += t.lost
			sum.all += t.all
		}

		from, _, isSeen := st.spanOfQuorum(lost)
		if isSeen && part(tallies[s.quorum-1]) >= regionalLoss && binomialTail(sum.all, sum.lost, lossShare) < lossChance {
			return from
		}
	}
	return time.Time{}
}

// isIsolated reports whether a sample is of a region or route that is known to fail by itself.
func (s *scope) isIsolated(c *sample) bool {
	return slices.ContainsFunc(s.shares, func(sh *share) bool {
		return sh.isWhole && sh.where.attribute != everywhere && sh.where.has(c)
	})
}

// wholeShare returns the share that fails of all the scope's mail, or nil.
func (s *scope) wholeShare() *share {
	for _, sh := range s.shares {
		if sh.isFound && sh.isWhole && sh.where.attribute == everywhere {
			return sh
		}
	}
	return nil
}

// knownShare returns the part of the mail that is known to fail, or 0.
func (s *scope) knownShare() float64 {
	if sh := s.wholeShare(); sh != nil {
		return min(sh.spell.share(func(t trial) bool { return t.isLost() }), 0.5)
	}
	return 0
}

// exportShare returns a share as it is for one service of the scope.
func (s *scope) exportShare(sh *share, service int) Share {
	out := Share{
		Finding:     s.describe(sh.evidence, service),
		Failed:      sh.spell.share(isBad),
		Late:        sh.spell.share(func(t trial) bool { return t.isBad && t.kind == arrived }),
		Lost:        sh.spell.share(func(t trial) bool { return t.isLost() }),
		LosingSince: sh.losingSince,
		IsOutsiders: sh.isOutsiders && sh.common.Outcome != probes.Bounced,
	}
	out.From = sh.from
	out.Until = sh.until

	delays := make([]time.Duration, len(s.regions))
	for _, c := range sh.evidence.failures {
		if c.kind != refused {
			delays[c.Region] = max(delays[c.Region], c.absence())
		}
	}
	slices.Sort(delays)
	out.Delay = delays[len(delays)-min(s.quorum, sh.evidence.regions.Len())]
	return out
}

func count(trials []trial, is func(trial) bool) (n int) {
	for _, t := range trials {
		if is(t) {
			n++
		}
	}
	return n
}
