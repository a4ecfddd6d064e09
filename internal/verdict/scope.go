package verdict

import (
	"slices"
	"time"

	"mailquorum/internal/roster"
)

// scope is the mail about which a question is asked: that of one service, or that of a whole group of
// services which differ only in their domain. The same rules judge both.
type scope struct {
	*Judge
	*group
	services []int     // indexes into the roster
	samples  []*sample // of all its services, in the order of their times

	regions   []regionState // by index in the roster; set by findRuns
	blockages []*blockage
	shares    []*share
	doubts    []Doubt
	isInDoubt bool // see Verdict.IsInDoubt
}

// group holds what the services of a roster.Roster.Groups entry have in common.
type group struct {
	model   *roster.Service // the first of them
	members []int
	senders Set // the regions that send canaries
	voters  Set // those of them that have a vote
	quorum  int
	routes  Set // those that take turns
}

// maxTried is in how many domains of a group trouble must show before it is taken for that of all.
const maxTried = 5

// isQuorum reports whether the regions are enough to decide. They must be in two failure domains, if
// the voters are.
func (s *scope) isQuorum(regions Set) bool {
	regions &= s.voters
	return regions.Len() >= s.quorum && (s.spansNetworks(regions) || !s.spansNetworks(s.voters))
}

func (s *scope) spansNetworks(regions Set) bool {
	return differ(regions, func(i int) string { return s.roster.Regions[i].FailureDomain() })
}

// spansLogins reports whether some of the regions share no login, so that one expired password cannot
// explain why all are refused.
func (s *scope) spansLogins(regions Set) bool {
	return differ(regions, func(i int) string { return s.model.Credentials[s.roster.Regions[i].Name] })
}

func differ(regions Set, value func(region int) string) bool {
	members := regions.Members()
	return slices.ContainsFunc(members, func(i int) bool { return value(i) != value(members[0]) })
}

// heard returns the senders that this node hears.
func (s *scope) heard() (regions Set) {
	for _, i := range s.senders.Members() {
		if s.reports[i].Fresh {
			regions |= 1 << i
		}
	}
	return regions
}

// earliestOfQuorum returns the time by which a quorum of the regions had its time, or zero.
func (s *scope) earliestOfQuorum(times []time.Time) time.Time {
	times = slices.DeleteFunc(times, time.Time.IsZero)
	if len(times) < s.quorum {
		return time.Time{}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[s.quorum-1]
}

// latestOfQuorum returns the latest time that a quorum of the regions has reached, or zero.
func (s *scope) latestOfQuorum(times []time.Time) time.Time {
	if len(times) < s.quorum {
		return time.Time{}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[len(times)-s.quorum]
}

// eachVoter returns one time for each voter.
func (s *scope) eachVoter(timeOf func(region int) time.Time) (times []time.Time) {
	for _, region := range s.voters.Members() {
		times = append(times, timeOf(region))
	}
	return times
}

// evidence is the failures behind a finding.
type evidence struct {
	failures []*sample // in the order of their times
	regions  Set
	routes   Set
	tried    []int // the first few services in which they showed
}

func newEvidence(failures []*sample) evidence {
	e := evidence{failures: failures}
	for _, c := range failures {
		e.regions |= 1 << c.Region
		e.routes |= 1 << c.Route
		if len(e.tried) < maxTried && !slices.Contains(e.tried, c.Service) {
			e.tried = append(e.tried, c.Service)
		}
	}
	return e
}

// coversDomains reports whether the failures are in enough domains to be about the whole scope.
func (s *scope) coversDomains(e evidence) bool { return len(e.tried) >= min(len(s.services), maxTried) }

// describe returns a finding on one service of the scope, without its times.
func (s *scope) describe(e evidence, service int) Finding {
	f := Finding{First: e.failures[0].at, Cause: Describe(commonFailure(e.failures).Observation)}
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

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
