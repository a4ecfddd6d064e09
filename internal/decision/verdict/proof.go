package verdict

import (
	"slices"
	"time"

	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// The lack of a finding does not show that mail works, since a finding takes many failures. So trouble is over only when
// enough new canaries have arrived in time since the last failure: ten after a stop, and sixteen after a partial loss.
// If one fails before that, it takes 24.
//
// While a third of the mail is lost, ten canaries arrive in a row with a chance of 1 in 58, eight with one of 1 in 25,
// and 24 with one of 1 in 17,000.
const (
	proofOfStop    = 10
	leastProof     = 8 // after a stop where hourlyLimit leaves no room for more, and for each failure at any other time
	proofOfLoss    = 16
	proofOfSetback = 24
)

// If no follow-ups are left, scheduled canaries must do. Those that arrive within quietProof of the end are then enough,
// or within quietEnd of a later failure, but it takes at least one.
const quietProof = 25 * time.Minute

// Proof is the evidence that mail works again. The zero value lacks nothing.
type Proof struct {
	Lacking    int       // how many more new canaries must arrive in time
	Until      time.Time // they are waited for until then; zero until the first has arrived
	HasSetback bool      // they are lacking because a canary has failed since the last stop or loss
}

// Lacks reports whether the proof is incomplete, and is still waited for.
func (p Proof) Lacks(now time.Time) bool {
	return p.Lacking > 0 && (p.Until.IsZero() || now.Before(p.Until))
}

// proof is the state of one scope's Proof.
type proof struct {
	Proof
	ending // the stop or loss of whose end the proof is still lacking, or zero

	setbacks  int  // how many canaries have failed since then
	underWay  int  // how many have no result yet
	isOverdue bool // one has failed so far, but may yet arrive in time

	setback time.Time // when the newest of those that failed was refused or became late

	quietFrom time.Time // becomes Until with the first arrival
}

// ending is the end of a stop or a partial loss.
type ending struct {
	at     time.Time
	since  time.Time // the canaries count that were sent after it
	needed int       // how many prove it

	// hasLost is set if mail of the stop was refused or is still missing. Even a mere loss would then have ended it with
	// an arrival, so needed includes one that proves nothing.
	hasLost bool
}

// listEndings returns those of the scope's blockages, and that of its newest loss, oldest first.
func (s *scope) listEndings() (endings []ending) {
	for _, b := range s.blockages {
		if !b.ended.IsZero() {
			endings = append(endings, s.findEnding(b))
		}
	}
	if !s.lossEnded.IsZero() {
		endings = append(endings, ending{at: s.lossEnded, since: s.lossEnded, needed: proofOfLoss})
	}
	slices.SortFunc(endings, func(a, b ending) int { return a.since.Compare(b.since) })
	return endings
}

// findEnding returns the ending of a blockage that has ended. Canaries count from the first new one that got through.
func (s *scope) findEnding(b *blockage) ending {
	e := ending{at: b.ended, since: b.from, needed: proofOfStop}
	if s.countSparedTurns() > 0 {
		e.needed = leastProof
	}

	for _, c := range s.samplesDuring(b) {
		if c.at.After(b.from) && s.isProving(c) {
			break
		}
		if c.at.After(e.since) && c.kind != pending {
			e.since = c.at
		}
		e.hasLost = e.hasLost || c.isMissing()
	}
	if e.hasLost {
		e.needed++
	}
	return e
}

// isProving reports whether a sample is a canary that has arrived in time. One that a stop has held is not.
func (s *scope) isProving(c *sample) bool {
	isLate, isKnown := s.isFailedOrLate(c)
	wasHeld := c.isExplained && c.hasFailed() || c.HasWaited
	return s.isCounted(c) && c.kind == arrived && isKnown && !isLate && !wasHeld
}

// isMissing reports whether a canary was refused, or is overdue and has not arrived.
func (c *sample) isMissing() bool { return !c.IsScan && (c.kind == refused || c.kind == absent) }

// findProof goes through the canaries in the order in which they were sent. It leaves out the failures that are the
// trouble of one region, route, domain or mailbox.
func (s *scope) findProof() (p proof) {
	endings := s.listEndings()
	if endings == nil && !slices.ContainsFunc(s.samples, (*sample).isMissing) {
		return p
	}

	broken := s.findBroken(endings)
	rounds := s.newRounds()
	passEnding := func() {
		e := endings[0]
		p = proof{Proof: Proof{Lacking: max(p.Lacking, e.needed)}, ending: e, quietFrom: e.at.Add(s.timing.Scale(quietProof))}
		endings = endings[1:]
	}

	for _, c := range s.samples {
		for len(endings) > 0 && endings[0].since.Before(c.at) {
			passEnding()
		}
		if p.Lacking > 0 && !p.Lacks(c.at) {
			p = proof{}
		}

		isExplained := c.isMissing() && c.isExplained && !c.at.Before(p.at)
		isBroken := func(sl slice) bool { return sl.has(c) }
		switch {
		case p.Lacking == 0 && !c.isMissing(), !s.isCounted(c), isExplained:
		case s.isIsolated(c), slices.ContainsFunc(broken, isBroken):
		case c.kind == pending:
			p.underWay++
		case c.isMissing() && rounds.admit(c.Region):
			s.addFailure(&p, c)
		case c.kind == arrived && rounds.admit(c.Region):
			s.addArrival(&p, c)
		}
	}
	for len(endings) > 0 {
		passEnding()
	}
	return p
}

func (s *scope) addFailure(p *proof, c *sample) {
	p.Lacking = min(p.Lacking+leastProof, proofOfSetback)
	if !p.at.IsZero() {
		p.Lacking = proofOfSetback
	}
	if c.at.Before(p.at) { // it still belongs to the stop
		return
	}

	_, isKnown := s.isFailedOrLate(c)
	p.setbacks++
	if p.setback = c.Known; c.kind == absent {
		p.setback = c.at.Add(max(c.Overdue, s.slowOf(c)))
	}
	p.isOverdue = p.isOverdue || !isKnown
	p.HasSetback, p.Until, p.quietFrom = true, time.Time{}, c.at.Add(s.timing.Scale(quietEnd))
}

func (s *scope) addArrival(p *proof, c *sample) {
	if s.isProving(c) {
		p.Lacking--
	}

	switch {
	case c.at.Before(p.at): // the regions whose mail flowed throughout prove nothing about the others
		p.Lacking = max(p.Lacking, 1)
	case p.Lacking == 0:
		*p = proof{}
	default:
		p.Until = p.quietFrom
	}
}

// findBroken returns the regions and routes whose canaries have only failed since the newest ending, while those of most
// regions have arrived. That is their own trouble, which must not keep an alert open.
func (s *scope) findBroken(endings []ending) (broken []slice) {
	if endings == nil {
		return nil
	}

	attributes := []attribute{byRegion, byRoute}
	var failing, working [byRoute + 1]Set
	since := endings[len(endings)-1].since
	for _, c := range s.samples[s.indexAt(since):] {
		for _, a := range attributes {
			switch {
			case !s.isCounted(c), !c.at.After(since):
			case c.kind == arrived:
				working[a] |= 1 << a.of(c)
			case c.isMissing():
				failing[a] |= 1 << a.of(c)
			}
		}
	}
	if !s.quorum.Majority().Agree(working[byRegion]) {
		return nil
	}

	for _, a := range attributes {
		for _, value := range (failing[a] &^ working[a]).Members() {
			broken = append(broken, slice{a, value})
		}
	}
	return broken
}

// selectProof returns the proof that a domain's mail works. whole is the scope of its group, or nil.
func (s *scope) selectProof(whole *scope) Proof {
	proving := s
	if s.sharesProof(whole) {
		proving = whole
	}
	if proving.isProvenBeside {
		return Proof{}
	}

	p := proving.proof.Proof
	p.HasSetback = p.HasSetback && s.proof.HasSetback
	return p
}

// sharesProof reports whether the proof of a domain's group stands for its own, since the reserves could not pay for one
// in each. It does unless the domain has had a stop or a loss that did not follow from the trouble of the group.
func (s *scope) sharesProof(whole *scope) bool {
	b := s.lastBlockage()
	hasOwnTrouble := b != nil && b.from.After(s.own.TriedUntil) || !s.lossEnded.IsZero()
	return whole != nil && !s.isSettingUp && (!hasOwnTrouble || !s.own.Selective.IsZero())
}

// askForProofs asks for the proofs of some directions of one domain or group. Internal mail needs none after a stop that
// it has shared with both others, since their mail takes its path too.
func askForProofs(directions []*scope, doubts *[]Doubt) {
	for _, s := range directions {
		b := s.lastBlockage()
		lacksStop := func(other *scope) bool {
			beside := other.lastBlockage()
			return beside == nil || beside.from.After(b.ended) || !beside.ended.IsZero() && beside.ended.Before(b.from)
		}

		isInternal := len(directions) == 3 && s.model.Path.Direction == roster.Internal
		s.isProvenBeside = isInternal && b != nil && s.proof.at.Equal(b.ended) && !s.proof.HasSetback &&
			!slices.ContainsFunc(directions, lacksStop)
		if !s.isProvenBeside {
			s.followUp(doubts).askForProof()
		}
	}
}

// askForProof asks for the canaries that the proof of a stop's or a loss's end still lacks. If several have failed since,
// the share that may be failing has its own follow-ups.
func (f *followUps) askForProof() {
	s, p := f.scope, f.scope.proof
	sh := s.wholeShare()
	isSampled := func(sh *share) bool { return sh.isWhole && sh.spell.failures > 1 && sh.sum > doubtSum && !sh.isFound }
	isFailing := s.isBlocked() || sh != nil && !sh.isSlight || p.setbacks > 1 && slices.ContainsFunc(s.shares, isSampled)
	unsent := p.Lacking - p.underWay
	if p.at.IsZero() || unsent <= 0 || p.isOverdue || isFailing {
		return
	}

	d := Doubt{Routes: s.routes, Regions: s.voters, Since: instant.Max(p.at, p.setback), Urgency: Suspecting, Asker: -1}
	if s.isMinor() {
		d.Urgency = Sampling
	}
	if p.hasLost { // that mail may only be held
		unsent--
	}
	switch turns, b := s.countSparedTurns(), s.lastBlockage(); {
	case turns == 0, p.HasSetback:
	case unsent <= turns:
		d.Since = p.at.Add(s.timing.Scale(maxTurnWait))
	case b.until.Sub(b.from) < s.model.For: // nobody waits for this proof, so it takes the place of watchForRelapse
		d.MinGap = s.timing.Scale(relapseWatch) / time.Duration(leastProof-turns)
	}
	d.Since = instant.Max(d.Since, p.at.Add(s.findProofDelay()))
	f.addSeries(d)
}

// findProofDelay returns how long the follow-ups of a proof wait after the newest blockage. If that is the third within an
// hour, and the one before was long enough to alert, mail must keep working for twice as long as it last did anyway. It often
// fails again sooner, and a proof after each stop would use up the reserve that shows the next.
func (s *scope) findProofDelay() time.Duration {
	n := len(s.blockages)
	if n < 3 || s.blockages[n-1].from.Sub(s.blockages[n-3].until) >= s.timing.Scale(time.Hour) {
		return 0
	}

	before, newest := s.blockages[n-2], s.blockages[n-1]
	if before.ended.IsZero() || before.until.Sub(before.from) < s.model.For {
		return 0
	}
	lull := newest.from.Sub(before.ended)
	return min(2*lull, s.timing.Scale(quietProof)) - s.timing.Scale(time.Minute) // which the proof itself may take
}
