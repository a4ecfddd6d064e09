package incident

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// changeTexts returns a sentence for each change that a quorum has seen on the paths of these services' domains, such
// as a new MX record.
func changeTexts(w *situation, services []string) (texts []string) {
	for _, service := range w.siblingsOf(services) {
		for _, c := range w.verdict(service).Changes() {
			texts = append(texts, describeChange(w, service, c))
		}
	}
	return texts
}

func describeChange(w *situation, service string, c vote.Change) string {
	path := cmp.Or(w.service(service).Path, &roster.Path{})
	leadsToMailbox := func(records string) bool {
		return slices.ContainsFunc(strings.Fields(records), func(word string) bool {
			return path.Owners(strings.TrimSuffix(word, ","))&path.OfKind(roster.Mailbox) != 0
		})
	}

	var bypassed []roster.Provider
	if c.Kind == vote.ChangedMX && leadsToMailbox(c.New) && !leadsToMailbox(c.Old) {
		bypassed = path.List(path.OfKind(roster.Gateway))
	}
	return wording.PathChange(c, path.Domain, bypassed)
}

// addsChangedDNS reports whether a service's new suspects add the domain's DNS, after its MX records have changed.
func (o *outage) addsChangedDNS(x *member, named []roster.Provider) bool {
	isAddedDNS := func(p roster.Provider) bool { return p.Kind == roster.DNS && !slices.Contains(x.Suspects, p) }
	isOfMX := func(c vote.Change) bool { return c.Kind == vote.ChangedMX }
	return slices.ContainsFunc(named, isAddedDNS) && slices.ContainsFunc(o.verdict(x.Service).Changes(), isOfMX)
}

// routeProviders returns the outside provider of a route, and the provider next to it on the path. It returns
// false if the route has no outside end.
func routeProviders(path *roster.Path, route string) (outside, next roster.Provider, ok bool) {
	way, _ := path.Route(route)
	hops := slices.DeleteFunc(slices.Clone(way.Crosses), path.OfKind(roster.DNS).Has)
	if len(hops) < 2 {
		return outside, next, false
	}
	if path.Direction == roster.Outbound {
		slices.Reverse(hops)
	}
	return path.Providers[hops[0]], path.Providers[hops[1]], true
}

// routeSuspects returns the suspects for the routes that fail by themselves: each route's outside provider, and the
// provider next to it. It leaves out the second if the trouble is at the outside provider's own servers. Mail in junk
// has passed all providers, and suspects nobody.
func routeSuspects(w *situation, v *verdict.Verdict) (providers []roster.Provider) {
	for _, sh := range v.ByRoute {
		for _, route := range sh.Routes {
			outside, next, ok := routeProviders(w.service(v.Service).Path, route)
			if !ok || sh.Cause.Reason == vote.Junked {
				continue
			}
			providers = append(providers, outside)
			if !sh.IsOutsiders {
				providers = append(providers, next)
			}
		}
	}
	slices.SortFunc(providers, roster.Provider.Compare)
	return slices.Compact(providers)
}

// recentChange is the age up to which a change of the path is worth a ticket.
const recentChange = time.Hour

// recentChanges returns a sentence for each change of the path that is worth a ticket: those of the last hour, and an
// MX server that gets no mail any more.
func recentChanges(w *situation, v *verdict.Verdict) (texts []string) {
	for _, c := range v.Changes() {
		if w.now.Sub(c.At) < w.timing.Scale(recentChange) || c.Kind == vote.IdleExchanger {
			texts = append(texts, describeChange(w, v.Service, c))
		}
	}
	return texts
}
