package verdict

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/reach"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// scope is a set of canaries that are judged together: those of a whole group of domains, of one domain, or of one test
// mailbox. The same rules judge all three. Content canaries have scopes of their own.
type scope struct {
	*monitor
	*group
	timing    *roster.Timing
	services  []int // indexes into the roster
	mailboxes Set   // allMailboxes, or the one mailbox that the scope is about
	isContent bool
	samples   []*sample // its canaries and failed scans, including those of its parts, oldest first
	parts     []*scope  // the smaller scopes in it: a group's domains, or a domain's mailboxes

	// tested is when the newest canary was sent that has a result or may still get one, and resultDue is when that result
	// should be known. They also count the canaries that failed in the trouble of the whole group.
	tested, resultDue time.Time
	latest            Latest // the newest good and bad news; not set for a mailbox
	own               Own    // set only in a domain that is part of a group

	regions   []regionResults // each region's results, by its index in the roster
	blockages []*blockage
	shares    []*share
	lossEnded time.Time // when the newest share was over in which more than lossShare was lost, or zero
	proof     proof
	waiting   Set  // the regions that have enough mail under way
	isInDoubt bool // some canaries have failed, and follow-ups have not cleared that up yet

	isProvenBeside bool // the other directions supply its proof: see askForProofs
	mayBeRestart   bool // see Verdict.MayBeRestart

	isSettingUp   bool      // the scope is a single domain whose mail has never worked
	setupFailures []*sample // the failures of such a domain, once there are two
}

const allMailboxes = ^Set(0)

// service returns the first of the scope's services.
func (s *scope) service() *roster.Service { return &s.roster.Services[s.services[0]] }

// isMinor reports whether the scope has only content canaries, or only one of several mailboxes. A blockage of such a
// scope opens a ticket, and wakes nobody.
func (s *scope) isMinor() bool { return s.isContent || s.mailboxes != allMailboxes }

// slowOf returns the delay from which a sample counts as failed although it arrives.
func (s *scope) slowOf(c *sample) time.Duration {
	return s.roster.Services[c.Service].SlowOf(c.Variant, *s.timing)
}

// MaxTried is the number of domains or mailboxes in which mail must fail before all the others are assumed to fail too.
const MaxTried = reach.Widespread

// heard returns the regions that send the scope's canaries, and are in contact with this node.
func (s *scope) heard() (regions Set) {
	for _, i := range s.senders.Members() {
		if s.states[i].Fresh {
			regions |= 1 << i
		}
	}
	return regions
}

// evidence is the failures behind a blockage or a failing share, with the regions, routes and mailboxes that had them.
type evidence struct {
	failures  []*sample // in the order of their times
	common    *sample   // the newest failure with the reason that most regions have seen
	regions   Set
	routes    Set
	mailboxes Set
	tried     []int // the first few services that had failures

	regionsByMode [failureModes]Set
	firstByMode   [failureModes]time.Time
}

func newEvidence(failures []*sample) evidence {
	e := evidence{failures: failures, common: commonFailure(failures)}
	for _, c := range failures {
		e.regions |= 1 << c.Region
		mode := c.failureMode()
		e.regionsByMode[mode] |= 1 << c.Region
		e.firstByMode[mode] = cmp.Or(e.firstByMode[mode], c.at)
		e.routes |= 1 << c.Route
		e.mailboxes |= 1 << c.Mailbox
		if len(e.tried) < MaxTried && !slices.Contains(e.tried, c.Service) {
			e.tried = append(e.tried, c.Service)
		}
	}
	return e
}

// countParts returns in how many of the scope's domains or mailboxes the failures lie, up to MaxTried.
func (s *scope) countParts(e evidence) int {
	if len(s.services) > 1 {
		return len(e.tried)
	}
	return min(e.mailboxes.Len(), MaxTried)
}

// coversParts reports whether the failures are in enough domains or mailboxes to be about the whole scope.
func (s *scope) coversParts(e evidence) bool { return s.countParts(e) >= min(len(s.parts), MaxTried) }

// lacksQuorum reports whether a failure may be a region's own trouble, because fewer than a quorum have failed at the
// same step. It then says nothing about that server, and counts as mail that has not arrived.
func (s *scope) lacksQuorum(c *sample, e evidence) bool {
	return c.mayBeLocal() && !s.quorum.Agree(e.regionsByMode[c.failureMode()])
}

// describe converts some failures to a Finding about one service of the scope. The caller sets From and Until.
func (s *scope) describe(e evidence, service int) Finding {
	f := Finding{First: e.failures[0].at, Cause: Describe(e.common.Observation)}
	f.Cause.BlocksTenant = s.blocksTenant(e.common)
	f.Cause.IsUnauthenticated = observation.IsUnauthenticated(s.model.Path, e.common.Reply)
	mode := e.common.failureMode()
	if s.quorum.Agree(e.regions) && s.lacksQuorum(e.common, e) { // a finding about one region keeps that region's error
		mode = notArrived
		f.Cause = vote.Vote{Reason: vote.Overdue, Stage: probes.StageTransit, Last: f.Cause.Last}
	}
	f.Cause.Since = e.firstByMode[mode]

	for _, region := range e.regions.Members() {
		name := s.roster.Regions[region].Name
		f.Regions = append(f.Regions, name)
		if !e.regionsByMode[mode].Has(region) {
			f.Differing = append(f.Differing, name)
		}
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

// findAllBlockages finds the blockages of the whole scope. It then searches each of its domains or mailboxes, without
// the failures that those blockages explain.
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
	share                float64 // the fraction of the mail that is known to fail
	isInDoubt, isBlocked bool
	isInconclusive       bool // a larger scope already retries the routes that give no result
}

// findAllShares finds the failing shares of the scope and asks for its follow-ups, and then does the same for each of
// its domains or mailboxes. A failure counts only once: if a mailbox is blocked, its failures make no share of the
// domain, and if a share of the whole group fails, it makes no share of each domain.
func (s *scope) findAllShares(up above, doubts *[]Doubt) {
	s.findShares()
	isShared := func(sh *share) bool { return s.countParts(sh.evidence) >= min(len(s.parts), 3) }
	s.shares = slices.DeleteFunc(s.shares, func(sh *share) bool {
		return !isShared(sh) && (len(s.services) > 1 || sh.isWhole)
	})

	s.proof, s.waiting = s.findProof(), s.findWaiting()

	// While the whole scope is in doubt, its domains or mailboxes ask for no follow-ups of their own. The canaries then go
	// to others than the one that failed, which shows how far the trouble reaches.
	f := s.followUp(doubts)
	up.share = max(up.share, s.knownShare())
	if !up.isInDoubt && !up.isBlocked && !(s.isMinor() && s.isBlocked()) {
		f.doubtFailures(up.share)
		f.doubtShares()
	}
	if !up.isBlocked {
		f.doubtBlockage()
	}
	if !up.isBlocked && s.isMinor() {
		f.askForProof()
	}
	if !up.isInconclusive && !s.isContent && (len(s.services) == 1 || s.isInconclusiveForAll()) {
		f.doubtInconclusiveRoutes()
		f.doubtOvertakenRefusals()
		up.isInconclusive = true
	}

	for _, sh := range s.shares {
		isExplaining := s.parts != nil && isShared(sh) && (sh.isFound || !sh.isWhole || len(s.parts) > MaxTried)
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
