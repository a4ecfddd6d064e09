package providers

import (
	"slices"
	"strings"
)

// gateways holds, for each well-known gateway, the domains of its exchangers and relays.
var gateways = map[string][]string{
	"barracuda":      {"barracudanetworks.com", "barracuda.com"},
	"cisco":          {"iphmx.com"},
	"cloudflare":     {"mx.cloudflare.net", "mxrecord.io"},
	"hornetsecurity": {"hornetsecurity.com", "antispameurope.com"},
	"mimecast":       {"mimecast.com", "mimecast.co.za", "mimecast-offshore.com"},
	"proofpoint":     {"pphosted.com", "ppe-hosted.com"},
	"reflexion":      {"reflexion.net"},
	"sophos":         {"sophos.com"},
	"symantec":       {"messagelabs.com"},
	"trendmicro":     {"trendmicro.com", "trendmicro.eu"},
}

// GatewayDomains returns the domains of a gateway's servers. A name that the table lacks is its own
// domain, such as gateway.example. A suffix may name a part of a gateway, as in mimecast-uk.
func GatewayDomains(name string) []string {
	company, _, _ := strings.Cut(name, "-")
	if domains, isKnown := gateways[company]; isKnown && !strings.Contains(name, ".") {
		return domains
	}
	return []string{name}
}

// FindGateway returns the name of the well-known gateway to which a host belongs.
func FindGateway(host string) (name string, isKnown bool) {
	host = "." + strings.ToLower(strings.TrimSuffix(host, "."))
	for name, domains := range gateways {
		if slices.ContainsFunc(domains, func(domain string) bool { return strings.HasSuffix(host, "."+domain) }) {
			return name, true
		}
	}
	return "", false
}
