package verdict

import (
	"math"
	"slices"
	"time"
)

// Urgency says how much of its reserve a region may spend on a doubt. Package pace has the amounts.
type Urgency uint8

// The urgencies, from the lowest to the highest.
const (
	Following  Urgency = iota // to follow a share that people know of
	Sampling                  // to measure a share, or the length of a blockage
	Recovering                // to see that a share has stopped failing, or that an account works again
	Suspecting                // to find out whether one failure begins a blockage, who has caused one, or that it is over
	Confirming                // to find out whether several failures are a blockage, and whether that lasts until it pages
)

// Doubt asks for follow-up canaries. They come quickly at first, and more slowly as Since gets older.
type Doubt struct {
	Services []int // indexes into the roster; the canaries vary among them
	Routes   Set   // and among these routes
	Regions  Set   // that take turns to send them

	Since   time.Time     // when the mail last changed; it may be in the future
	MinGap  time.Duration // between two canaries
	Urgency Urgency

	// Asker is the index of the region on whose word alone the doubt rests, or -1. It sends first.
	Asker int
}

func (s *scope) addDoubt(d Doubt) {
	d.Services = s.services
	d.Regions &= s.heard()
	d.MinGap = max(d.MinGap, s.timing.FollowUp)
	if d.Regions != 0 && d.Routes != 0 {
		s.doubts = append(s.doubts, d)
	}
}

// askerOf returns the only region in a set, or -1.
func askerOf(regions Set) int {
	if regions.Len() == 1 {
		return regions.Members()[0]
	}
	return -1
}

// lastBlockage returns the newest blockage, or nil.
func (s *scope) lastBlockage() *blockage {
	if len(s.blockages) == 0 {
		return nil
	}
	return s.blockages[len(s.blockages)-1]
}

func (s *scope) isBlocked() bool { return s.lastBlockage() != nil && s.lastBlockage().ended.IsZero() }

// recoveryCanaries is how many are sent quickly after a blockage, to see that mail stays up.
const recoveryCanaries = 8

// doubtBlockage follows the newest blockage: until it pages, until it ends, and through the recovery.
func (s *scope) doubtBlockage() {
	b := s.lastBlockage()
	if b == nil {
		return
	}

	d := Doubt{Routes: s.routes, Regions: s.voters, Since: b.from, MinGap: s.timing.Sample, Urgency: Sampling, Asker: -1}
	wait := s.roster.Services[b.tried[0]].For
	switch {
	case !b.ended.IsZero():
		if len(s.samples)-s.indexAt(b.ended) >= recoveryCanaries {
			return
		}
		d.Since = b.ended
		d.MinGap = 0
	case b.isCurrent && b.until.Sub(b.from) < wait:
		s.askOnce(b.from.Add(wait), s.routes, Confirming, -1)
	}
	s.addDoubt(d)

	// When mail gets through to one region again, the others look at once. Those few canaries end the
	// incident, so they are sent even if little of the reserve is left.
	for _, r := range b.runs {
		if through := s.firstArrival(r.region, r.last()); b.ended.IsZero() && !through.IsZero() {
			s.askOnce(through, s.routes, Suspecting, r.region)
		}
	}
}

// askOnce has each voter send a canary on one of the routes, unless it has since that time.
func (s *scope) askOnce(since time.Time, routes Set, urgency Urgency, asker int) {
	d := Doubt{Routes: routes, Since: since, Urgency: urgency, Asker: asker}
	for _, region := range s.voters.Members() {
		hasSent := func(route int) bool { return !s.regions[region].lanes[route].sent.Before(since) }
		if !slices.ContainsFunc(routes.Members(), hasSent) {
			d.Regions |= 1 << region
		}
	}
	s.addDoubt(d)
}

// surprise is how unlikely the newest failures must be, at the share that is known to fail, to be followed up.
const surprise = 0.15

// doubtFailures follows up the failures after which no mail has arrived in a quorum of regions. known is
// the share of the mail that is known to fail anyway.
func (s *scope) doubtFailures(known float64) {
	answered := s.latestOfQuorum(s.eachVoter(func(region int) time.Time { return s.regions[region].arrived }))
	d := Doubt{Routes: s.routes, Regions: s.voters, Urgency: Confirming}
	var askers Set
	failures := 0

	for _, region := range (s.voters & s.heard()).Members() {
		r := s.regions[region].openRun()
		if r == nil {
			continue
		}
		for _, c := range r.failures {
			if c.isExplained || c.kind == login || c.at.Before(answered) || s.isSetAside(c) {
				continue
			}
			if failures == 0 || c.noticed.Before(d.Since) {
				d.Since = c.noticed
				d.Asker = region
			}
			askers |= 1 << region
			failures++
		}
	}

	if failures == 0 || math.Pow(known, float64(failures)) > surprise {
		return
	}
	s.isInDoubt = true
	if failures == 1 { // most are chance, and one more canary of that region shows it
		d.Urgency = Suspecting
		d.MinGap = s.timing.Negligible
	}
	if !s.isQuorum(s.heard()) { // nothing can be confirmed
		d.Urgency = Sampling
	}
	if askers.Len() > 1 {
		d.Asker = -1
	}
	s.addDoubt(d)
}

// isSetAside reports whether a sample is of a region or route that is known to fail by itself.
func (s *scope) isSetAside(c *sample) bool {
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

// doubtShares samples each spell: steadily while it is undecided, and quickly once its failures seem to have stopped.
func (s *scope) doubtShares() {
	for _, sh := range s.shares {
		last := sh.evidence.failures[len(sh.evidence.failures)-1]
		d := Doubt{
			Routes:  sh.question.routes,
			Regions: s.voters,
			Since:   later(last.at, last.noticed),
			MinGap:  s.timing.Sample,
			Urgency: Sampling,
			Asker:   askerOf(sh.evidence.regions),
		}

		// The lull is long enough to look into once two failures were due in it, less the one that ended it.
		telling := int(math.Ceil(2/sh.leastShare())) - 1
		if !sh.isAlarmed && sh.sum <= doubtSum {
			continue
		}
		s.isInDoubt = s.isInDoubt || sh.isWhole && sh.where.attribute == everywhere && !sh.isFound

		switch {
		case sh.isAlarmed && len(sh.lull) >= telling:
			d.Since = sh.lull[telling-1].Known
			d.Urgency = Recovering
			d.MinGap = 0
			d.narrow(sh.where)
		case s.isDecided(sh):
			d.Since = sh.from
			d.Urgency = Following
			d.narrow(sh.where)
		}
		s.addDoubt(d)
	}
}

// narrow limits a doubt to a slice.
func (d *Doubt) narrow(sl slice) {
	switch sl.attribute {
	case byRegion:
		d.Regions = 1 << sl.value
	case byRoute:
		d.Routes = 1 << sl.value
	}
}

// isDecided reports whether more canaries would not change what people are told about a share.
func (s *scope) isDecided(sh *share) bool {
	length := sh.until.Sub(sh.from)
	if !sh.isWhole || sh.where.attribute != everywhere {
		return sh.isFound && length >= s.timing.Ticket
	}

	if !sh.losingSince.IsZero() {
		return length >= s.timing.Degraded
	}
	mayBeLosing := sh.spell.share(func(t trial) bool { return t.isLost() }) >= regionalLoss && len(sh.trials) < 4*recentTrials
	return sh.isFound && length >= s.timing.Degraded && !mayBeLosing
}

// doubtMuteRoutes retries the routes on which a region cannot tell. It also has each region try each route
// once, because the others may be mute as well. A mailbox that cannot be read is retried by its reader.
func (s *scope) doubtMuteRoutes() {
	for route := range s.regions[0].lanes {
		var mute Set
		var since, accountSince time.Time
		for _, region := range s.senders.Members() {
			l := s.regions[region].lanes[route]
			isProving := !s.voters.Has(region) && l.kind() != arrived
			if l.canary == nil || l.look != nil || !l.kind().isMute() && !isProving {
				continue
			}

			mute |= 1 << region
			if since.IsZero() || l.since.Before(since) {
				since = l.since
			}
			if l.kind() != unknown && s.voters.Has(region) && (accountSince.IsZero() || l.since.Before(accountSince)) {
				accountSince = l.since
			}
		}

		if mute != 0 {
			gap := s.timing.Retry / time.Duration(mute.Len())
			s.addDoubt(Doubt{Routes: 1 << route, Regions: mute, Since: since, MinGap: gap, Urgency: Recovering, Asker: askerOf(mute)})
		}
		for _, other := range s.routes.Members() {
			if !accountSince.IsZero() && s.routes.Has(route) {
				s.askOnce(accountSince, 1<<other, Recovering, askerOf(mute))
			}
		}
	}
}
