package verdict

import (
	"slices"
	"time"

	"mailquorum/internal/roster"
)

// group holds what is the same for one direction of mail in all domains that share a path: the regions and the routes.
type group struct {
	model      *roster.Service // the first of the services, whose routes and settings stand for all
	members    []int           // all of the services, as indexes into the roster
	allRegions []roster.Region // all regions of the roster
	senders    Set             // the regions that send canaries
	voters     Set             // those of them that have a vote
	quorum     int
	routes     Set // the routes that share the schedule, so not those past the gateway
}

func newGroup(r *roster.Roster, members []int) *group {
	g := &group{model: &r.Services[members[0]], members: members, allRegions: r.Regions}
	for _, region := range r.Senders(*g.model) {
		g.senders |= 1 << region
		if !r.IsJoining(r.Regions[region].Name) {
			g.voters |= 1 << region
		}
	}
	g.quorum = roster.QuorumSize(g.voters.Len())
	g.routes = 1<<g.model.TurnRoutes() - 1
	return g
}

// isQuorum reports whether these regions are enough to decide. They must be a majority of the voting regions. They must
// also be in at least two networks, unless all voting regions share one.
func (g *group) isQuorum(regions Set) bool {
	regions &= g.voters
	return regions.Len() >= g.quorum && (g.spansNetworks(regions) || !g.spansNetworks(g.voters))
}

func (g *group) spansNetworks(regions Set) bool {
	return differ(regions, func(i int) string { return g.allRegions[i].FailureDomain() })
}

// spansLogins reports whether the regions use at least two different logins, so that one expired password cannot
// explain why all of them are refused.
func (g *group) spansLogins(regions Set) bool {
	return differ(regions, func(i int) string { return g.model.Credentials[g.allRegions[i].Name] })
}

func differ(regions Set, value func(region int) string) bool {
	members := regions.Members()
	return slices.ContainsFunc(members, func(i int) bool { return value(i) != value(members[0]) })
}

// earliestOfQuorum takes a time for each region, and returns the earliest time that is not before those of a quorum.
// With three regions, that is the second earliest. It ignores zero times, and returns zero if too few are left.
func (g *group) earliestOfQuorum(times []time.Time) time.Time {
	times = slices.DeleteFunc(times, time.Time.IsZero)
	if len(times) < g.quorum {
		return time.Time{}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[g.quorum-1]
}

// latestOfQuorum takes a time for each region, and returns the latest time that is not after those of a quorum. With
// three regions, that is the second latest. It returns zero if there are too few.
func (g *group) latestOfQuorum(times []time.Time) time.Time {
	if len(times) < g.quorum {
		return time.Time{}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[len(times)-g.quorum]
}

// eachVoter returns the result of timeOf for each voting region.
func (g *group) eachVoter(timeOf func(region int) time.Time) (times []time.Time) {
	for _, region := range g.voters.Members() {
		times = append(times, timeOf(region))
	}
	return times
}
