package verdict

import (
	"slices"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// A direction that has never worked is being set up, and its trouble is not an outage. Each region marks the canaries
// that it sends meanwhile. Their failures never count towards a blockage or a failing share, neither of the domain nor
// of its group. If the whole group has an outage, the domain is assumed to have it too.

// discountSetup keeps a failure from counting against its service, if the canary was sent before that had ever worked.
//
// A region suspects its own port 25 until the first outbound canary has reached it. That would hide a wrong setup, so
// the port counts as the cause only if the region has found a fault there.
func (j *Judge) discountSetup(c *sample) {
	isPortFault := func(f vote.Fault) bool { return f.Part == vote.PartPort }
	switch {
	case !c.IsSetup:
	case c.kind == login:
		c.kind = ours
	case c.kind.isFailure(), c.kind == closed && !slices.ContainsFunc(j.states[c.Region].Faults, isPortFault):
		c.kind = unproven
	}
}

// maxAllowance is the longest that slow mail may be absent before it counts as blocked or lost.
const maxAllowance = time.Hour

// allowForSlowMail gives canaries more time if all known mail of their service has taken more than half the deadline,
// as behind a gateway that greylists every message. If the fastest took eight minutes, a canary may take 24 before it
// counts as blocked or lost. It still counts as late. Otherwise such a new domain would turn into an outage as soon as
// its setup ends.
func (j *Judge) allowForSlowMail(now time.Time, s *roster.Service, samples []*sample) {
	const fewest = 3
	arrivals, allowance := 0, j.timing.Scale(maxAllowance)
	for _, c := range samples {
		if c.kind != arrived || c.IsContent || c.Route >= s.TurnRoutes() {
			continue
		}
		if c.Latency <= j.timing.Deadline/2 {
			return
		}
		arrivals++
		allowance = min(allowance, 3*c.Latency)
	}

	for _, c := range samples {
		if arrivals >= fewest && !c.IsContent && c.Route < s.TurnRoutes() {
			c.allowance = allowance
			if c.Outcome == probes.Lost {
				c.overstay = now.Sub(c.Sent)
			}
		}
	}
}

// followSetup collects the failures of a domain whose mail has never worked, and asks for a few more canaries. working
// is the scope of the group's domains that have worked, or nil.
func (s *scope) followSetup(working *scope, doubts *[]Doubt) {
	// Failures during an outage of the working domains say nothing about the new domain's setup.
	var since time.Time
	if working != nil && working.lastBlockage() != nil {
		if working.isBlocked() {
			return
		}
		since = working.lastBlockage().ended
	}

	failures := slices.DeleteFunc(slices.Clone(s.samples), func(c *sample) bool { return !s.showsSetupTrouble(c) })
	if len(failures) == 0 || s.failsAtOwnEnds() {
		return
	}

	// The first failure may be the first sign of an outage of the whole group, which only the working domains can show.
	if first := failures[0]; working != nil && !working.hasSentSince(first.Region, working.routes, first.at) {
		working.followUp(doubts).addDoubt(Doubt{
			Routes: working.routes, Regions: 1 << first.Region, Since: first.at, Urgency: Recovering, Asker: first.Region,
		})
	}

	s.followUp(doubts).addDoubt(Doubt{
		Routes:  s.routes,
		Regions: s.voters,
		Since:   instant.Max(since, failures[0].at),
		MinGap:  s.timing.Retry,
		Urgency: Following,
		Asker:   -1,
	})

	failures = slices.DeleteFunc(failures, func(c *sample) bool { return c.at.Before(since) })
	if len(failures) > 1 { // a single failure may be chance
		s.setupFailures = failures
	}
}

// showsSetupTrouble reports whether a canary of a domain that has never worked has failed or was late, or has no result
// for a reason that its region does not know.
func (s *scope) showsSetupTrouble(c *sample) bool {
	isOver := c.IsScan && c.Latency > 0
	isTrouble := c.kind == unproven || c.kind == arrived || c.kind == unknown && !excuse.DoubtsRegion(c.Observation)
	return isTrouble && !isOver && s.voters.Has(c.Region) && s.routes.Has(c.Route)
}

// failsAtOwnEnds reports whether our own account, relay or port stops the mail on all routes. That has its own ticket.
func (s *scope) failsAtOwnEnds() bool {
	return !slices.ContainsFunc(s.routes.Members(), func(route int) bool {
		return !s.quorum.Agree(s.regionsWhere(route, kind.isOwnEnd))
	})
}

// askAfterSetup asks for a new canary from each region whose newest result is still a failure from before the domain
// first worked. Its next turn may be hours away.
func (s *scope) askAfterSetup(doubts *[]Doubt) {
	var arrived time.Time
	for _, r := range s.regions {
		if n := len(r.arrivals); n > 0 {
			arrived = instant.Max(arrived, r.arrivals[n-1].Known)
		}
	}

	for _, route := range s.routes.Members() {
		d := Doubt{Routes: 1 << route, Since: arrived, Urgency: Recovering, Asker: -1}
		for _, region := range s.voters.Members() {
			if l := s.regions[region].lanes[route]; l.scan == nil && l.kind() == unproven && l.sent.Equal(l.canary.at) {
				d.Regions |= 1 << region
			}
		}
		if !arrived.IsZero() {
			s.followUp(doubts).addDoubt(d)
		}
	}
}

// describeSetup returns the trouble of a domain that has never worked, or nil if it has had fewer than two failures.
func (s *scope) describeSetup(service int) *Finding {
	if s.setupFailures == nil {
		return nil
	}

	e := newEvidence(s.setupFailures)
	f := s.describe(e, service)
	f.From = f.First
	f.Until = e.failures[len(e.failures)-1].at
	if e.common.Outcome == probes.Unknown {
		f.Cause = vote.Vote{Reason: vote.NoData, Error: e.common.Reason()}
	}
	return &f
}
