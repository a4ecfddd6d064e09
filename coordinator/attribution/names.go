package attribution

import (
	"iter"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"mailquorum/internal/blame"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// learnGatewayNames adds to the paths, which are by service, the domain of a gateway whose servers are not known by
// name. All incoming mail passes the gateway, so if just one unknown domain has stamped all of it, that is the gateway's.
// Outgoing mail cannot show this: it may pass a service that adds signatures instead.
func learnGatewayNames(mail iter.Seq[Mail], paths map[string]*roster.Path) {
	common := map[roster.Party][]string{}
	for m := range mail {
		path := paths[m.Service]
		if path == nil || path.Direction != roster.Inbound {
			continue
		}

		gateway, domains := guessGatewayDomains(path, m)
		if before, ok := common[gateway]; ok {
			domains = slices.DeleteFunc(domains, func(d string) bool { return !slices.Contains(before, d) })
		}
		common[gateway] = domains
	}

	for service, path := range paths {
		learned := *path
		learned.Hosts = slices.Clone(path.Hosts)
		for i, party := range path.Parties {
			if len(common[party]) == 1 {
				learned.Hosts[i] = slices.Concat(path.Hosts[i], common[party])
			}
		}
		paths[service] = &learned
	}
}

// guessGatewayDomains returns the domains of the unknown servers between a mail's sender and its receiver, and the
// gateway that some of them must belong to. Both are zero if the mail shows a known server of the gateway, or none.
func guessGatewayDomains(path *roster.Path, m Mail) (gateway roster.Party, domains []string) {
	for i, owner := range blame.FindOwners(path, m.Route, m.Hops) {
		if !owner.IsGuess || isInnerName(m.Hops[i].By) {
			continue
		}

		domain, err := publicsuffix.EffectiveTLDPlusOne(strings.ToLower(m.Hops[i].By))
		if gateway = path.Parties[owner.Party]; err == nil && !slices.Contains(domains, domain) {
			domains = append(domains, domain)
		}
	}
	return gateway, domains
}

// isInnerName reports whether a server is named as only its own company would: "localhost", "slot01",
// "phl-compute-01.internal", or by an IPv6 address, as Google's inner servers are.
func isInnerName(host string) bool {
	return probes.HasInnerSuffix(host) || !strings.Contains(host, ".")
}
