package verdict

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/probes"
)

// regionView derives one region's vote from its own canaries in a scope.
type regionView struct {
	scope  *scope
	region int // index into the roster
}

func (s *scope) viewOf(region int) *regionView { return &regionView{scope: s, region: region} }

// ballot returns the region's view of a scope that has a single service. whole is the scope of its group, or nil.
func (rv *regionView) ballot(now time.Time, whole *scope) Ballot {
	s := rv.scope
	service := s.services[0]
	state := &s.states[rv.region]
	b := Ballot{Region: s.roster.Regions[rv.region], Fresh: state.Fresh}
	if !state.Fresh {
		b.Vote = vote.Vote{Reason: vote.NoData, Since: state.Heard}
		return b
	}

	b.Changes = state.Changes[service]
	for _, f := range state.Faults {
		if f.CanAffect(service) {
			b.Faults = append(b.Faults, f)
		}
	}

	b.Vote = rv.opinion(now, service)
	b.Account = rv.refusedAccount()
	if whole != nil {
		all := whole.viewOf(rv.region).opinion(now, service)
		hasNoResult := b.Vote.Reason == vote.Starting || b.Vote.Reason == vote.NoData
		switch {
		case !s.own.Works.IsZero() && (&Ballot{Vote: all}).canTell():
			// The domain's mail has arrived since this region last failed there.
			isOutdated := b.Vote.Opinion != vote.Up && b.canTell() && b.Vote.Last.Before(s.own.Works)
			if hasNoResult || isOutdated {
				b.Vote = vote.Vote{Reason: vote.Starting}
				b.IsVouched = true
			}
		case all.Opinion == vote.Down && (whole.isBlocked() || !whole.viewOf(rv.region).isDomainsOwn()):
			b.Vote = all
		case all.Opinion == vote.Up && (hasNoResult || b.Vote.Opinion != vote.Up && rv.isCoveredByGroup()):
			b.Vote = vote.Vote{Reason: vote.Starting}
			b.IsVouched = true
		}
	}

	rv.addNewestFailures(&b)

	// A region that distrusts its own host abstains, with three exceptions. The first is that its mail arrives, which
	// shows that its network works although its control probes fail. The second is that its clock is wrong and it sees a
	// refusal, which a clock cannot cause.
	isProven := state.Abstains == vote.ControlFails && (b.Vote.Opinion == vote.Up || b.IsVouched) && !b.IsFailing()
	isRefusal := state.Abstains == vote.BadClock && b.Vote.Opinion == vote.Down

	// The third is that it only fails to reach one server. Those failures have been set aside already, and its other
	// results still count.
	isElsewhere := state.Abstains.IsPathFault() &&
		(b.Vote.Opinion == vote.Down || b.Vote.Arrived.After(state.AbstainsSince))
	if state.Abstains != vote.None && !isProven && !isRefusal && !isElsewhere {
		b.Vote = vote.Vote{Opinion: vote.Abstain, Reason: state.Abstains, Since: state.AbstainsSince, Arrived: b.Vote.Arrived}
		b.IsVouched = false
	}

	b.IsWaiting = b.Vote.Reason == vote.Starting && rv.awaitsFirstTurn(now)
	return b
}

// awaitsFirstTurn reports whether the region has sent no canary yet, and none is overdue by its schedule.
func (rv *regionView) awaitsFirstTurn(now time.Time) bool {
	s := rv.scope
	hasSent := func(route int) bool { return !s.regions[rv.region].lanes[route].sent.IsZero() }
	return !slices.ContainsFunc(s.routes.Members(), hasSent) && now.Sub(s.states[rv.region].FreshSince) <= s.maxResultGap()
}

// maxResultGap returns the longest time for which a healthy region can be without a new result. That is two of its
// turns, since it may restart just at one of them, and the deadline.
func (s *scope) maxResultGap() time.Duration {
	turn := s.model.Interval * time.Duration(s.senders.Len())
	return 2*turn + s.timing.Deadline
}

// addNewestFailures sets a ballot's FailingSince, Obstacle and Refused, by the region's newest result on each route.
func (rv *regionView) addNewestFailures(b *Ballot) {
	for _, route := range rv.scope.routes.Members() {
		l := rv.scope.regions[rv.region].lanes[route]
		c := l.newest()
		if l.kind() == unknown && c.Reason() != "" {
			b.Obstacle = c.Observation
		}
		if k := l.kind(); (k == refused || k == absent || k == outsiders) && !c.IsScan && c.Reply != (probes.Reply{}) {
			b.Refused = c.Observation
		}
		if c != nil && (c.kind.isFailure() || c.kind != arrived && excuse.DoubtsRegion(c.Observation)) {
			b.FailingSince = instant.Min(cmp.Or(b.FailingSince, l.began()), l.began())
		}
	}
}

// isDomainsOwn reports whether the region's failures are in too few of a group's domains to be about the whole group.
func (rv *regionView) isDomainsOwn() bool {
	s := rv.scope
	if sh := rv.ownShare(); sh != nil {
		return !s.coversParts(sh.evidence)
	}
	r := s.regions[rv.region].openRun()
	return r == nil || !s.coversParts(newEvidence(r.failures))
}

// isCoveredByGroup reports whether the region's newest failure in a domain was part of the trouble of the whole group.
func (rv *regionView) isCoveredByGroup() bool {
	s := rv.scope
	var newest *sample
	for _, route := range s.routes.Members() {
		if c := s.regions[rv.region].lanes[route].newest(); c != nil && (newest == nil || c.at.After(newest.at)) {
			newest = c
		}
	}
	return newest != nil && newest.isExplained && !s.isBlocked()
}

// ownShare returns the failing share to which the region has contributed failures, or nil. A share that is confined to
// one route does not count, since mail still arrives on the others.
func (rv *regionView) ownShare() *share {
	for _, sh := range rv.scope.shares {
		if sh.isFound && sh.isWhole && sh.where.attribute != byRoute && sh.evidence.regions.Has(rv.region) {
			return sh
		}
	}
	return nil
}

// opinion returns the region's vote, judging only by its own canaries.
func (rv *regionView) opinion(now time.Time, service int) (v vote.Vote) {
	s := rv.scope
	r := &s.regions[rv.region]
	run := r.openRun()
	isRefusedLogin := run != nil && run.hasOnlyLogins() && !s.isBlocked()

	switch sh := rv.ownShare(); {
	case run != nil && run.isComplete && !isRefusedLogin:
		v = rv.describeOwn(run.failures, service)
		v.Opinion = vote.Down
	case sh != nil && !rv.failsAtOwnEnd():
		v = rv.describeOwn(sh.evidence.failures, service)
		v.Opinion = vote.Down
	case run != nil && !isRefusedLogin && !s.isIsolated(run.failures[len(run.failures)-1]):
		v = rv.describeOwn(run.failures, service)
		v.Routes = nil
	default:
		v = rv.standingResult(now)
	}

	v.Arrived = r.arrived
	v.Usual = usualLatency(r.arrivals)
	return v
}

// failsAtOwnEnd reports whether the region's newest result on each route is trouble with our own account, relay or
// port. It then cannot tell whether a share of the mail still fails.
func (rv *regionView) failsAtOwnEnd() bool {
	return !slices.ContainsFunc(rv.scope.routes.Members(), func(route int) bool {
		k := rv.scope.regions[rv.region].lanes[route].kind()
		return !k.isOwnEnd() && k != login
	})
}

// A region's usual delivery time is the median of between fewestUsual and mostUsual arrivals.
const (
	fewestUsual = 4
	mostUsual   = 15
)

// usualLatency returns the median of the newest arrivals that were not overdue, or 0 if there are too few.
func usualLatency(arrivals []*sample) time.Duration {
	latencies := make([]time.Duration, 0, mostUsual)
	for _, c := range slices.Backward(arrivals) {
		if len(latencies) == mostUsual {
			break
		}
		if c.Latency <= c.Overdue {
			latencies = append(latencies, c.Latency)
		}
	}
	if len(latencies) < fewestUsual {
		return 0
	}

	slices.Sort(latencies)
	return latencies[(len(latencies)-1)/2]
}

// describeOwn returns the reason, the reply and the routes of the region's own failures, as a vote. The failures are
// the same for each domain of a group, and are thousands in a long outage, so it goes through them only once.
func (rv *regionView) describeOwn(failures []*sample, service int) vote.Vote {
	r := &rv.scope.regions[rv.region]
	if r.own == nil {
		own := slices.DeleteFunc(slices.Clone(failures), func(c *sample) bool { return c.Region != rv.region })
		r.own = new(newEvidence(own))
	}

	f := rv.scope.describe(*r.own, service)
	f.Cause.Routes = f.Routes
	return f.Cause
}

// standingResult returns the vote of a region that has no unbroken run of failures at present. An arrival counts as
// good news for two of the region's turns plus the deadline. After that the region has no opinion.
func (rv *regionView) standingResult(now time.Time) vote.Vote {
	s := rv.scope
	r := &s.regions[rv.region]
	stands := s.maxResultGap()

	v := vote.Vote{Reason: vote.Starting}
	for _, route := range s.routes.Members() {
		l := r.lanes[route]
		switch k := l.kind(); {
		case (k == arrived || k == absent) && now.Sub(r.goodNewsSince()) <= stands+l.newest().allowance:
			// Other mail may overtake a canary.
			return vote.Vote{Opinion: vote.Up}
		case k == outsiders && rv.isOnlySlow(l, now):
			return vote.Vote{Opinion: vote.Up}
		case k == ours || k == login:
			v = rv.refusedAccount()
			v.Routes = nil // a refused account does not mean that a route is down
		case k == outsiders && v.Reason != vote.OwnAccount:
			v = vote.Vote{Reason: vote.OutsideFails, Since: l.began()}
		case k == closed && v.Reason != vote.OwnAccount:
			v = vote.Vote{Reason: vote.CannotReceive, Since: l.began()}
		case k == unproven && v.Reason != vote.OwnAccount:
			v = Describe(l.newest().Observation)
			v.Since = l.began()
		case k != pending && v.Reason == vote.Starting:
			v = vote.Vote{Reason: vote.NoData}
		}
	}
	return v
}

// goodNewsSince returns when the newest canary was sent that has arrived. A late one counts from its arrival, or else
// each result of a long delay would have expired before it came.
func (r *regionResults) goodNewsSince() time.Time {
	if len(r.arrivals) > 0 {
		if last := r.arrivals[len(r.arrivals)-1]; last.Latency > last.Overdue {
			return instant.Max(r.arrived, last.at.Add(last.Latency))
		}
	}
	return r.arrived
}

// isOnlySlow reports whether the relay or outside account of a route delays mail, but still delivers it within the
// deadline. Its mail then still shows that the domain works.
func (rv *regionView) isOnlySlow(l lane, now time.Time) bool {
	s := rv.scope
	arrivals := s.regions[rv.region].arrivals
	if len(arrivals) == 0 || l.scan != nil || !l.canary.Outcome.Open() {
		return false
	}

	last := arrivals[len(arrivals)-1]
	wasSlow := last.Latency > last.Overdue && last.Latency < s.timing.Deadline
	return wasSlow && now.Sub(l.since) < s.timing.Deadline
}

// refusedAccount describes the refusal of one of the monitor's accounts in the region. If there are several, it takes
// the one that has lasted longest. If there is none, it returns the zero vote.
func (rv *regionView) refusedAccount() (v vote.Vote) {
	for _, l := range rv.scope.regions[rv.region].lanes {
		if k := l.kind(); k != ours && k != login {
			continue
		}

		c := l.newest()
		found := Describe(c.Observation)
		found.Reason = vote.OwnAccount
		found.Reply = ""
		found.AccountReply = c.Reply
		found.Remote = c.Remote
		if c.isHeldBack() && l.tried != nil && l.tried.Outcome == probes.AuthFailed {
			found.AccountReply = l.tried.Reply
			found.Code, found.Enhanced = l.tried.Reply.Code, l.tried.Reply.Enhanced
		}
		found.Routes = []string{rv.scope.roster.Services[c.Service].Routes[c.Route].Name}
		found.Since = l.since
		found.Stage = c.Stage
		if c.IsScan {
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

// findUnfit returns the regions and routes that fail by themselves or give no results. Their scheduled canaries say
// nothing about the service as a whole.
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
		if s.quorum.Agree(s.regionsWhere(route, kind.isInconclusive)) {
			routes |= 1 << route
		}
	}
	return regions, routes
}

// findNewestTest returns when the newest canary was sent that has a result or may still get one. If it has none yet,
// resultDue is when it will be overdue.
func (s *scope) findNewestTest() (sent, resultDue time.Time) {
	for _, c := range slices.Backward(s.samples) {
		switch {
		case c.kind == unknown || !s.routes.Has(c.Route):
		case c.kind == pending:
			return c.at, c.at.Add(c.Overdue)
		default:
			return c.at, time.Time{}
		}
	}
	return sent, resultDue
}

// regionsWhere returns the voting regions that are in contact, and whose newest result on a route meets a condition.
func (s *scope) regionsWhere(route int, is func(kind) bool) (regions Set) {
	for _, region := range (s.voters & s.heard()).Members() {
		if is(s.regions[region].lanes[route].kind()) {
			regions |= 1 << region
		}
	}
	return regions
}
