package wording

import (
	"slices"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// This file words the trouble of a region that the others outvote. Readers must see at a glance that it is no outage,
// and which host to look at.

// outvotedHeadline takes domains whose worst service has the state api.Regional. who names them.
func outvotedHeadline(st api.Status, domains []api.Domain, who string) (headline, detail string) {
	var regions []string
	for _, s := range api.SortByUrgency(domains) {
		for _, g := range s.Regions {
			if sight := s.SightOf(g); s.State == api.Regional && (sight == api.SightDown || sight == api.SightSlow) {
				regions = appendNew(regions, g.Name)
			}
		}
	}
	slices.Sort(regions)

	return "Mail is working, but test messages fail from " + nameRegions(regions),
		"The other regions see mail work for " + who + ", so this is not an outage, and nobody is woken. " +
			"Check the network of " + nameHosts(st, regions) + "."
}

// Outvoted words the ticket about such regions for its page. It says that mail works only while the status shows that.
func Outvoted(st api.Status, in api.Incident) (headline, detail string) {
	regions := OutvotedRegions(in)
	isInDoubt := func(s api.Service) bool {
		return s.IsAffectedBy(in) && !slices.Contains([]api.State{api.Up, api.Regional, api.Recovering}, s.State)
	}

	switch {
	case !in.Closed.IsZero():
		return "Test messages failed only from " + nameRegions(regions), OutvotedCourse(in)
	case slices.ContainsFunc(st.Services, isInDoubt):
		return "Test messages fail from " + nameRegions(regions),
			"This ticket is about " + nameHosts(st, regions) + ". The status page says how the mail itself is doing."
	}
	return "Mail is working, but test messages fail from " + nameRegions(regions),
		"The other regions see mail work, so this is not an outage, and nobody is woken."
}

// OutvotedCourse says what such a ticket means, at any time.
func OutvotedCourse(in api.Incident) string {
	return "This is not an outage: the other regions saw mail work, and outvoted " + nameRegions(OutvotedRegions(in)) +
		". No downtime is counted for it, and nobody needs to resend mail because of it."
}

// OutvotedHosts names the hosts to look at: "the monitor's host ap-south".
func OutvotedHosts(st api.Status, in api.Incident) string { return nameHosts(st, OutvotedRegions(in)) }

// OutvotedRegions returns the regions that the ticket is about. Another may have missed a test message meanwhile.
func OutvotedRegions(in api.Incident) []string {
	if len(in.DownRegions) > 0 {
		return in.DownRegions
	}
	return in.RegionsHit()
}

func nameRegions(regions []string) string {
	if len(regions) == 0 {
		return "some regions"
	}
	return And(regions)
}

func nameHosts(st api.Status, regions []string) string {
	var hosts []string
	for _, region := range regions {
		isAgent := func(n api.Node) bool { return n.Region == region && roster.Role(n.Role).Includes(roster.Agent) }
		if i := slices.IndexFunc(st.Nodes, isAgent); i >= 0 {
			region = st.Nodes[i].Name
		}
		hosts = append(hosts, region)
	}
	return paragraphOf("the monitor's", byNumber(len(hosts), "host", "hosts"), And(hosts))
}
