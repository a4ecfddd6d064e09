package check

import (
	"fmt"
	"slices"

	"mailquorum/internal/decision/blame"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// comparePath sets Providers and Warning from the hops, if the route is on one of the paths.
func (r *Result) comparePath(paths []*roster.Path) {
	for _, path := range paths {
		route, found := path.Route(r.Route)
		if !found || len(r.Hops) == 0 {
			continue
		}

		r.Providers = map[string]string{}
		for i, owner := range blame.FindOwners(path, r.Route, r.Hops) {
			switch host := r.Hops[i].By; {
			case owner.Provider == blame.Nobody:
			case owner.IsGuess:
				r.Providers[host] = "probably " + path.Providers[owner.Provider].String()
			default:
				r.Providers[host] = path.Providers[owner.Provider].String()
			}
		}
		r.Warning = gatewayWarning(path, route, findNamed(path, r.Hops))
	}
}

// isOutbound reports whether a route is one on which a domain's mail leaves.
func isOutbound(paths []*roster.Path, route string) bool {
	return slices.ContainsFunc(paths, func(path *roster.Path) bool {
		_, found := path.Route(route)
		return found && path.Direction == roster.Outbound
	})
}

// findNamed returns the providers whose servers the hops name, also those that the route should not cross.
func findNamed(path *roster.Path, hops []probes.Hop) (named roster.ProviderSet) {
	for _, hop := range hops {
		named |= path.Owners(hop.By) | path.Owners(hop.From) // a gateway may add no field of its own
	}
	return named
}

// gatewayWarning returns a warning if mail has crossed the gateway and should not, or the reverse. Else it returns "".
func gatewayWarning(path *roster.Path, route roster.PathRoute, crossed roster.ProviderSet) string {
	gateways := path.OfKind(roster.Gateway)
	if gateways == 0 {
		return ""
	}
	gateway := path.List(gateways)[0]
	hasCrossed := crossed&gateways != 0

	switch {
	case route.Witness && hasCrossed:
		return fmt.Sprintf("this mail should bypass %s, but passes through it. "+
			"An alert may blame the mailbox's provider for the gateway's fault. "+
			"Give bypass an address whose MX is that provider", gateway)
	case route.Witness || hasCrossed:
		return ""
	case path.Direction == roster.Inbound:
		return fmt.Sprintf("no Received header names a server of %s, so its outage may go unseen. "+
			"Check the MX of %s, and that gateway is a well-known name or the domain of its servers", gateway, path.Domain)
	case path.Direction == roster.Outbound:
		return fmt.Sprintf("no Received header names a server of %s. "+
			"If outbound mail does not pass through it, an alert about that mail may still name it", gateway)
	}
	return ""
}
