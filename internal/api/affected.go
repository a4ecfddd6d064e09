package api

import (
	"slices"
	"strings"

	"mailquorum/internal/roster"
)

// SplitServiceName returns the domain and the direction that a service's name shows: "example.com-inbound". Any other
// name is returned as it is, with no direction.
func SplitServiceName(service string) (domain string, direction roster.Direction) {
	for _, d := range []roster.Direction{roster.Inbound, roster.Outbound, roster.Internal} {
		if domain, ok := strings.CutSuffix(service, "-"+string(d)); ok {
			return domain, d
		}
	}
	return service, ""
}

// DomainOfService returns the domain and the direction of one of the incident's services. For a single route, it
// returns its name and no direction.
func (in Incident) DomainOfService(service string) (domain string, direction roster.Direction) {
	domain, direction = SplitServiceName(service)
	switch known := in.DomainNames[service]; known {
	case "":
		return domain, direction
	case service:
		return service, ""
	default:
		return known, direction
	}
}

// AffectedDomains returns, sorted, the domains in which test messages have shown the incident, and how many it affects.
// That number is higher if it was inferred for domains that were waiting for their turn. A single route counts as a
// domain.
//
// It takes several domains to infer anything, so a copy of the incident with only one domain's services affects only
// that.
func (in Incident) AffectedDomains() (confirmed []string, affected int) {
	for _, service := range in.Services {
		domain, _ := in.DomainOfService(service)
		confirmed = append(confirmed, domain)
	}
	slices.Sort(confirmed)
	confirmed = slices.Compact(confirmed)

	if len(confirmed) < 2 {
		return confirmed, len(confirmed)
	}
	return confirmed, max(len(confirmed), in.DomainCount)
}
