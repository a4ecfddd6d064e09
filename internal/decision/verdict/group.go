package verdict

import (
	"slices"
	"time"

	"mailquorum/internal/roster"
)

// group holds what the services of a roster.Roster.Groups entry have in common.
type group struct {
	model      *roster.Service // the first of them
	members    []int
	allRegions []roster.Region // of the roster
	senders    Set             // the regions that send canaries
	voters     Set             // those of them that have a vote
	quorum     int
	routes     Set // those that take turns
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

// isQuorum reports whether the regions are enough to decide. They must be in two failure domains, if
// the voters are.
func (g *group) isQuorum(regions Set) bool {
	regions &= g.voters
	return regions.Len() >= g.quorum && (g.spansNetworks(regions) || !g.spansNetworks(g.voters))
}

func (g *group) spansNetworks(regions Set) bool {
	return differ(regions, func(i int) string { return g.allRegions[i].FailureDomain() })
}

// spansLogins reports whether some of the regions share no login, so that one expired password cannot
// explain why all are refused.
func (g *group) spansLogins(regions Set) bool {
	return differ(regions, func(i int) string { return g.model.Credentials[g.allRegions[i].Name] })
}

func differ(regions Set, value func(region int) string) bool {
	members := regions.Members()
	return slices.ContainsFunc(members, func(i int) bool { return value(i) != value(members[0]) })
}

// earliestOfQuorum returns the time by which a quorum of the regions had its time, or zero.
func (g *group) earliestOfQuorum(times []time.Time) time.Time {
	times = slices.DeleteFunc(times, time.Time.IsZero)
	if len(times) < g.quorum {
		return time.Time{}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[g.quorum-1]
}

// latestOfQuorum returns the latest time that a quorum of the regions has reached, or zero.
func (g *group) latestOfQuorum(times []time.Time) time.Time {
	if len(times) < g.quorum {
		return time.Time{}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[len(times)-g.quorum]
}

// eachVoter returns one time for each voter.
func (g *group) eachVoter(timeOf func(region int) time.Time) (times []time.Time) {
	for _, region := range g.voters.Members() {
		times = append(times, timeOf(region))
	}
	return times
}
