package verdict

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// ballot returns one region's view of the scope's only service. whole is the scope of its group, or nil.
func (s *scope) ballot(now time.Time, region int, whole *scope) Ballot {
	service := s.services[0]
	report := &s.reports[region]
	b := Ballot{Region: s.roster.Regions[region], Fresh: report.Fresh}
	if !report.Fresh {
		b.Vote = vote.Vote{Reason: vote.NoData, Since: report.Heard}
		return b
	}

	b.Changes = report.Changes[service]
	for _, f := range report.Faults {
		if f.CanAffect(service) {
			b.Faults = append(b.Faults, f)
		}
	}

	b.Vote = s.opinion(now, region, service)
	b.Account = s.refusedAccount(region)
	if whole != nil {
		all := whole.opinion(now, region, service)
		hasNoResult := b.Vote.Reason == vote.Starting || b.Vote.Reason == vote.NoData
		switch {
		case all.Opinion == vote.Down && (whole.isBlocked() || !whole.isDomainsOwn(region)):
			b.Vote = all
		case all.Opinion == vote.Up && (hasNoResult || b.Vote.Opinion != vote.Up && s.isCoveredBy(whole, region)):
			b.Vote = vote.Vote{Reason: vote.Starting}
			b.IsVouched = true
		}
	}

	b.FailingSince = s.failingSince(region)

	// Mail that arrives proves more than the controls do, and a refusal needs no clock.
	isProven := report.Abstains == vote.ControlFails && (b.Vote.Opinion == vote.Up || b.IsVouched) && !b.IsFailing()
	isRefusal := report.Abstains == vote.BadClock && b.Vote.Opinion == vote.Down
	if report.Abstains != vote.None && !isProven && !isRefusal {
		b.Vote = vote.Vote{Opinion: vote.Abstain, Reason: report.Abstains, Since: report.AbstainsSince, Arrived: b.Vote.Arrived}
		b.IsVouched = false
	}
	return b
}

// failingSince implements Ballot.FailingSince.
func (s *scope) failingSince(region int) (since time.Time) {
	for _, route := range s.routes.Members() {
		l := s.regions[region].lanes[route]
		c := l.newest()
		if c == nil || !c.kind.isFailure() && (!c.IsExcused || c.kind == arrived) {
			continue
		}

		began := l.since
		if c.IsLook {
			began = c.Sent
		}
		since = earlier(cmp.Or(since, began), began)
	}
	return since
}

// isDomainsOwn reports whether a region's trouble in a group is only that of a few domains.
func (s *scope) isDomainsOwn(region int) bool {
	if sh := s.shareOf(region); sh != nil {
		return !s.coversDomains(sh.evidence)
	}
	r := s.regions[region].openRun()
	return r == nil || !s.coversDomains(newEvidence(r.failures))
}

// isCoveredBy reports whether a region's newest failure in a domain was part of its group's trouble.
func (s *scope) isCoveredBy(whole *scope, region int) bool {
	var newest *sample
	for _, route := range s.routes.Members() {
		if c := s.regions[region].lanes[route].newest(); c != nil && (newest == nil || c.at.After(newest.at)) {
			newest = c
		}
	}
	return newest != nil && newest.isExplained && !s.isBlocked()
}

// shareOf returns the failing share in which a region takes part, or nil. One that is about a single route
// does not count, since mail still arrives on the others.
func (s *scope) shareOf(region int) *share {
	for _, sh := range s.shares {
		if sh.isFound && sh.isWhole && sh.where.attribute != byRoute && sh.evidence.regions.Has(region) {
			return sh
		}
	}
	return nil
}

// opinion returns what a region's own samples say.
func (s *scope) opinion(now time.Time, region, service int) (v vote.Vote) {
	r := &s.regions[region]
	run := r.openRun()
	isRefusedLogin := run != nil && run.hasOnlyLogins() && !s.isBlocked()

	switch sh := s.shareOf(region); {
	case run != nil && run.isComplete && !isRefusedLogin:
		v = s.describeOwn(run.failures, region, service)
		v.Opinion = vote.Down
	case sh != nil:
		v = s.describeOwn(sh.evidence.failures, region, service)
		v.Opinion = vote.Down
	case run != nil && !isRefusedLogin && !s.isSetAside(run.failures[len(run.failures)-1]):
		v = s.describeOwn(run.failures, region, service)
		v.Routes = nil
	default:
		v = s.standingResult(now, region)
	}

	v.Arrived = r.arrived
	v.Usual = medianLatency(r.arrivals[max(0, len(r.arrivals)-usualArrivals):])
	return v
}

// usualArrivals is how many arrivals give vote.Vote.Usual.
const usualArrivals = 15

func medianLatency(arrivals []*sample) time.Duration {
	if len(arrivals) == 0 {
		return 0
	}

	latencies := make([]time.Duration, 0, usualArrivals)
	for _, c := range arrivals {
		latencies = append(latencies, c.Latency)
	}
	slices.Sort(latencies)
	return latencies[(len(latencies)-1)/2]
}

// describeOwn describes a region's part of some failures.
func (s *scope) describeOwn(failures []*sample, region, service int) vote.Vote {
	own := slices.DeleteFunc(slices.Clone(failures), func(c *sample) bool { return c.Region != region })
	f := s.describe(newEvidence(own), service)
	f.Cause.Since = f.First
	f.Cause.Routes = f.Routes
	return f.Cause
}

// standingResult returns the vote of a region that has no failures since its last arrival.
func (s *scope) standingResult(now time.Time, region int) vote.Vote {
	r := &s.regions[region]
	turn := s.model.Interval * time.Duration(s.senders.Len())
	stands := 2*turn + s.timing.Deadline

	v := vote.Vote{Reason: vote.Starting}
	for _, route := range s.routes.Members() {
		l := r.lanes[route]
		switch k := l.kind(); {
		case (k == arrived || k == absent) && now.Sub(r.arrived) <= stands: // other mail may overtake a canary
			return vote.Vote{Opinion: vote.Up}
		case k == ours || k == login:
			v = s.refusedAccount(region)
		case k == outsiders && v.Reason != vote.OwnAccount:
			v = vote.Vote{Reason: vote.OutsideFails, Since: l.since}
		case k != pending && v.Reason == vote.Starting:
			v = vote.Vote{Reason: vote.NoData}
		}
	}
	return v
}

// refusedAccount describes the refusal of one of our accounts in a region that has lasted longest, if any.
func (s *scope) refusedAccount(region int) (v vote.Vote) {
	for _, l := range s.regions[region].lanes {
		if k := l.kind(); k != ours && k != login {
			continue
		}

		c := l.newest()
		found := Describe(c.Observation)
		found.Reason = vote.OwnAccount
		found.Reply = ""
		found.Since = l.since
		found.Stage = c.Stage
		if c.IsLook {
			found.Since = c.Sent
			found.Last = c.Known
			found.Stage = probes.StageRetrieve
		}
		if v.Reason == vote.None || found.Last.Sub(found.Since) > v.Last.Sub(v.Since) {
			v = found
		}
	}
	return v
}

// findUnfit returns the regions and routes whose turns say nothing about the service as a whole.
func (s *scope) findUnfit(ballots []Ballot) (regions, routes Set) {
	regions = s.senders &^ (s.voters & s.heard())
	for i, region := range s.voters.Members() {
		if v := ballots[i].Vote; v.Opinion == vote.Abstain || v.Reason == vote.OwnAccount {
			regions |= 1 << region
		}
	}

	for _, sh := range s.shares {
		switch {
		case !sh.isFound:
		case sh.where.attribute == byRegion && sh.isWhole:
			regions |= 1 << sh.where.value
		case sh.where.attribute == byRoute && sh.isWhole:
			routes |= 1 << sh.where.value
		}
	}

	for _, route := range s.routes.Members() {
		if s.isQuorum(s.regionsWhere(route, kind.isMute)) {
			routes |= 1 << route
		}
	}
	return regions, routes
}

// regionsWhere returns the regions whose state on a route is of some kind.
func (s *scope) regionsWhere(route int, is func(kind) bool) (regions Set) {
	for _, region := range (s.voters & s.heard()).Members() {
		if is(s.regions[region].lanes[route].kind()) {
			regions |= 1 << region
		}
	}
	return regions
}
