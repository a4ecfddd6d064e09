package scenario

import (
	"fmt"
	"slices"
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// addDomain adds the services of a domain whose gateway stands in front of another company's mailboxes.
// It has two outside accounts, and a route past the gateway.
func (p *parser) addDomain(domain, gateway, mailboxes string) {
	const outside1, outside2, dns, viaGateway, tenant = 0, 1, 2, 3, 4
	parties := []roster.Party{
		{Kind: roster.Outside, Name: "outside-1"}, {Kind: roster.Outside, Name: "outside-2"},
		{Kind: roster.DNS, Name: domain}, {Kind: roster.Gateway, Name: gateway}, {Kind: roster.Mailbox, Name: mailboxes},
	}
	var hosts [][]string
	for _, party := range parties {
		hosts = append(hosts, []string{hostOf(party)})
	}

	add := func(direction roster.Direction, routes ...roster.PathRoute) {
		path := &roster.Path{Domain: domain, Direction: direction, Parties: parties, Hosts: hosts, Routes: routes}
		s := roster.Service{Name: domain + "-" + string(direction), Provider: gateway, Combine: roster.All, Path: path, Credentials: p.credentials}
		p.s.Roster.Services = append(p.s.Roster.Services, s)

		var names []string
		for _, r := range routes {
			names = append(names, r.Name)
		}
		p.s.Routes = append(p.s.Routes, names)
	}
	add(roster.Inbound,
		roster.PathRoute{Name: "from-outside-1", Crosses: []int{outside1, dns, viaGateway, tenant}},
		roster.PathRoute{Name: "from-outside-2", Crosses: []int{outside2, dns, viaGateway, tenant}},
		roster.PathRoute{Name: "bypass", Crosses: []int{outside1, tenant}, Witness: true})
	add(roster.Outbound,
		roster.PathRoute{Name: "to-outside-1", Crosses: []int{tenant, viaGateway, dns, outside1}},
		roster.PathRoute{Name: "to-outside-2", Crosses: []int{tenant, viaGateway, dns, outside2}})
	add(roster.Internal, roster.PathRoute{Name: "internal", Crosses: []int{tenant}})
}

// hostOf returns the name of a party's only server.
func hostOf(party roster.Party) string { return "mx." + party.Name + ".example" }

// isWitness reports whether a route leads past the gateway.
func (s *Scenario) isWitness(service, place int) bool {
	way, _ := s.Roster.Services[service].Path.Route(s.Routes[service][place])
	return way.Witness
}

// gatewayTargets returns a region's routes that cross a gateway.
func (s *Scenario) gatewayTargets(region int) (targets []target) {
	for i, service := range s.Roster.Services {
		for place, name := range s.Routes[i] {
			if way, _ := service.Path.Route(name); slices.ContainsFunc(way.Crosses, service.Path.OfKind(roster.Gateway).Has) {
				targets = append(targets, target{region, i, place})
			}
		}
	}
	return targets
}

// lookUpMX records the MX records of an inbound service's domain. They never change.
func (g *region) lookUpMX(service int) {
	if path := g.w.s.Roster.Services[service].Path; path != nil {
		gateway := path.List(path.OfKind(roster.Gateway))[0]
		g.logic.Facts(service).RecordMX(g.w.now, []evidence.Exchanger{{Host: hostOf(gateway)}})
	}
}

// makeHops returns the Received fields of a canary that has arrived: one for each provider. All its
// time is spent at the hop before the last.
func makeHops(path *roster.Path, c probes.Canary, serial uint64) (hops []probes.Hop) {
	way, _ := path.Route(c.Route)
	for _, i := range slices.DeleteFunc(slices.Clone(way.Crosses), path.OfKind(roster.DNS).Has) {
		id := fmt.Sprintf("%X", firstQueueID+uint64(len(hops))<<32+serial)
		hops = append(hops, probes.Hop{By: hostOf(path.Parties[i]), ID: id, At: c.Sent.Truncate(time.Second)})
	}

	if last := len(hops) - 1; last > 0 {
		hops[last].At = c.Seen.Truncate(time.Second)
		hops[last].Delay = hops[last].At.Sub(hops[0].At)
	}
	return hops
}
