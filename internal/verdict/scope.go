package verdict

import (
	"slices"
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
	isInDoubt bool // see Verdict.IsInDoubt
}

// maxTried is in how many domains of a group trouble must show before it is taken for that of all.
const maxTried = 5

// heard returns the senders that this node hears.
func (s *scope) heard() (regions Set) {
	for _, i := range s.senders.Members() {
		if s.reports[i].Fresh {
			regions |= 1 << i
		}
	}
	return regions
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
