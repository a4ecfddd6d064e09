package verdict

import (
	"slices"
	"time"

	"mailquorum/internal/roster"
)

// scope is the mail about which a question is asked: that of a whole group of services which differ only in their
// domain, that of one service, or that of one of its mailboxes. The same rules judge all three, and they judge the
// content canaries apart from the plain ones.
type scope struct {
	*monitor
	*group
	timing    *roster.Timing
	services  []int // indexes into the roster
	mailboxes Set   // allMailboxes, or one
	isContent bool
	samples   []*sample // of all its parts, in the order of their times
	parts     []*scope  // the domains of a group, or the several mailboxes of a domain

	// See Verdict.Tested. A domain has these from all its samples, also those that its group's trouble explains.
	tested, resultDue time.Time
	latest            Latest // only of a group, or of a domain that has no part in one

	regions   []regionResults // by index in the roster; set by findRuns
	blockages []*blockage
	shares    []*share
	isInDoubt bool // see Verdict.IsInDoubt

	isSettingUp   bool      // it is one domain's, and has never worked
	setupFailures []*sample // see Verdict.SetupTrouble
}

const allMailboxes = ^Set(0)

// service returns the first of the scope's services.
func (s *scope) service() *roster.Service { return &s.roster.Services[s.services[0]] }

// isMinor reports whether a blockage of the scope alone is a ticket, and not an alert.
func (s *scope) isMinor() bool { return s.isContent || s.mailboxes != allMailboxes }

// slowOf returns the delay from which a sample counts as failed although it arrives.
func (s *scope) slowOf(c *sample) time.Duration {
	return s.roster.Services[c.Service].SlowOf(c.Variant, *s.timing)
}

// maxTried is in how many parts of a scope trouble must show before it is taken for that of all.
const maxTried = 5

// heard returns the senders that this node hears.
func (s *scope) heard() (regions Set) {
	for _, i := range s.senders.Members() {
		if s.states[i].Fresh {
			regions |= 1 << i
		}
	}
	return regions
}

// evidence is the failures behind a finding.
type evidence struct {
	failures  []*sample // in the order of their times
	common    *sample   // the one that shows the cause: see commonFailure
	regions   Set
	routes    Set
	mailboxes Set
	tried     []int // the first few services in which they showed
}

func newEvidence(failures []*sample) evidence {
	e := evidence{failures: failures, common: commonFailure(failures)}
	for _, c := range failures {
		e.regions |= 1 << c.Region
		e.routes |= 1 << c.Route
		e.mailboxes |= 1 << c.Mailbox
		if len(e.tried) < maxTried && !slices.Contains(e.tried, c.Service) {
			e.tried = append(e.tried, c.Service)
		}
	}
	return e
}

// countParts returns in how many of the scope's parts the failures are, or maxTried if they are in more.
func (s *scope) countParts(e evidence) int {
	if len(s.services) > 1 {
		return len(e.tried)
	}
	return min(e.mailboxes.Len(), maxTried)
}

// coversParts reports whether the failures are in enough domains or mailboxes to be about the whole scope.
func (s *scope) coversParts(e evidence) bool { return s.countParts(e) >= min(len(s.parts), maxTried) }

// describe returns a finding on one service of the scope, without its times.
func (s *scope) describe(e evidence, service int) Finding {
	f := Finding{First: e.failures[0].at, Cause: Describe(e.common.Observation)}
	f.Cause.BlocksTenant = s.blocksTenant(e.common)
	for _, region := range e.regions.Members() {
		f.Regions = append(f.Regions, s.roster.Regions[region].Name)
	}
	for _, route := range e.routes.Members() {
		if routes := s.roster.Services[service].Routes; route < len(routes) {
			f.Routes = append(f.Routes, routes[route].Name)
		}
	}

	if len(s.services) > 1 {
		for _, tried := range e.tried {
			f.Tried = append(f.Tried, s.roster.Services[tried].Name)
		}
	}
	return f
}

// findAllBlockages finds the blockages of the scope, and then those of its parts in what is left.
func (s *scope) findAllBlockages() {
	s.findRuns()
	s.findBlockages()

	isExplained := func(c *sample) bool { return c.isExplained && c.kind != arrived }
	for _, part := range s.parts {
		part.samples = slices.DeleteFunc(part.samples, isExplained)
		part.findAllBlockages()
	}

	// If one of a domain's mailboxes is known to be blocked, leave its failures out. They would keep the whole domain
	// in doubt.
	isStuck := func(c *sample) bool { return isExplained(c) && s.parts[c.Mailbox].isBlocked() }
	if len(s.services) == 1 && !s.isBlocked() && slices.ContainsFunc(s.parts, (*scope).isBlocked) {
		s.samples = slices.DeleteFunc(s.samples, isStuck)
		s.findRuns()
	}
}

// above is what a scope inherits from the larger ones that contain it: a domain from its group, a mailbox from its
// domain.
type above struct {
	share                float64 // that is known to fail
	isInDoubt, isBlocked bool
	isInconclusive       bool // a larger scope already retries the routes that give no result
}

// findAllShares finds the shares and the doubts of the scope, and then those of its parts. What a part's own blockage
// explains is left out of the scope's shares, and what those explain is left out of the parts'.
func (s *scope) findAllShares(up above, doubts *[]Doubt) {
	s.findShares()
	isShared := func(sh *share) bool { return s.countParts(sh.evidence) >= min(len(s.parts), 3) }
	s.shares = slices.DeleteFunc(s.shares, func(sh *share) bool { return !isShared(sh) && (len(s.services) > 1 || sh.isWhole) })

	// While the whole scope is in doubt, its parts ask for no follow-ups of their own. The canaries then go to other
	// parts than the one that failed, which shows how far the trouble reaches.
	f := s.followUp(doubts)
	up.share = max(up.share, s.knownShare())
	if !up.isInDoubt && !up.isBlocked && !(s.isMinor() && s.isBlocked()) {
		f.doubtFailures(up.share)
		f.doubtShares()
	}
	if !up.isBlocked {
		f.doubtBlockage()
	}
	if !up.isInconclusive && !s.isContent && (len(s.services) == 1 || s.isInconclusiveForAll()) {
		f.doubtInconclusiveRoutes()
		f.doubtOvertakenRefusals()
		up.isInconclusive = true
	}

	for _, sh := range s.shares {
		isExplaining := s.parts != nil && isShared(sh) && (sh.isFound || !sh.isWhole || len(s.parts) > maxTried)
		for _, c := range sh.evidence.failures {
			c.isExplained = c.isExplained || isExplaining
		}
	}

	up.isInDoubt = up.isInDoubt || s.isInDoubt
	up.isBlocked = up.isBlocked || s.isBlocked()
	for _, part := range s.parts {
		part.findAllShares(up, doubts)
	}
}
