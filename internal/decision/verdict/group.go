package verdict

import (
	"slices"

	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/roster"
)

// group holds what is the same for one direction of mail in all domains that share a path: the regions and the routes.
type group struct {
	model      *roster.Service // the first of the services, whose routes and settings stand for all
	members    []int           // all of the services, as indexes into the roster
	allRegions []roster.Region // all regions of the roster
	senders    Set             // the regions that send canaries
	voters     Set             // those of them that have a vote
	quorum     quorum.Rule
	routes     Set // the routes that share the schedule, so not those past the gateway
}

func newGroup(r *roster.Roster, members []int) *group {
	g := &group{model: &r.Services[members[0]], members: members, allRegions: r.Regions}
	for _, region := range r.Senders(*g.model) {
		g.senders |= 1 << region
	}
	g.quorum = quorum.For(r, g.model.Name)
	g.voters = g.quorum.Voters()
	g.routes = 1<<g.model.TurnRoutes() - 1
	return g
}

// spansLogins reports whether the regions use at least two different logins, so that one expired password cannot
// explain why all of them are refused.
func (g *group) spansLogins(regions Set) bool {
	login := func(region int) string { return g.model.Credentials[g.allRegions[region].Name] }
	members := regions.Members()
	return slices.ContainsFunc(members, func(region int) bool { return login(region) != login(members[0]) })
}
