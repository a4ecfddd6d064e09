package config

import (
	"cmp"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
)

// domainProviders returns a path without routes: the providers that a domain's mail crosses.
func (f *File) domainProviders(name string, d *Domain) roster.Path {
	p := roster.Path{Domain: name}
	add := func(kind roster.ProviderKind, name string, hosts []string) {
		provider := roster.Provider{Kind: kind, Name: name}
		if i := slices.Index(p.Providers, provider); i >= 0 {
			p.Hosts[i] = append(p.Hosts[i], hosts...)
			return
		}
		p.Providers = append(p.Providers, provider)
		p.Hosts = append(p.Hosts, hosts)
	}

	for _, outside := range d.Outside {
		if a := f.Accounts[outside]; a != nil && !a.IsRegions {
			add(roster.Outside, a.Provider, a.hostDomains())
		}
	}
	if slices.ContainsFunc(d.Outside, f.isRegions) {
		add(roster.Monitor, RegionsAccount, f.receiverNames())
	}

	add(roster.DNS, name, nil)
	if d.Gateway != "" {
		add(roster.Gateway, d.Gateway, providers.GatewayDomains(d.Gateway))
	}
	inside := f.Accounts[d.Account]
	add(roster.Mailbox, inside.Provider, inside.hostDomains())
	return p
}

// hostDomains returns the names under which the servers of the account's provider are known.
func (a *Account) hostDomains() []string {
	known, _ := providers.Find(a.Provider)
	domains := slices.Clone(known.Domains)
	for _, server := range []string{a.SendServer(), a.ReadServer()} {
		host := strings.TrimSuffix(hostOf(server), ".")
		registered, _ := publicsuffix.EffectiveTLDPlusOne(host) // fails for an IP address
		domains = append(domains, host, cmp.Or(registered, host))
	}

	slices.Sort(domains)
	return slices.Compact(domains)
}

// pathOf returns the path of a domain's service.
func (f *File) pathOf(providers roster.Path, direction roster.Direction, routes []*Route) *roster.Path {
	p := providers
	p.Direction = direction

	indexOf := func(kind roster.ProviderKind) int {
		return slices.IndexFunc(p.Providers, func(provider roster.Provider) bool { return provider.Kind == kind })
	}
	indexOfOutside := func(account string) int {
		a := f.Accounts[account]
		if a.IsRegions {
			return indexOf(roster.Monitor)
		}
		return slices.Index(p.Providers, roster.Provider{Kind: roster.Outside, Name: a.Provider})
	}
	dns := indexOf(roster.DNS)
	gateway := indexOf(roster.Gateway)
	mailbox := indexOf(roster.Mailbox)

	for _, r := range routes {
		var crosses []int
		switch {
		case r.IsWitness:
			crosses = []int{indexOfOutside(r.From), mailbox}
		case direction == roster.Inbound:
			crosses = []int{indexOfOutside(r.From), dns, gateway, mailbox}
		case direction == roster.Outbound:
			crosses = []int{mailbox, gateway, dns, indexOfOutside(r.To)}
		default:
			crosses = []int{mailbox}
		}

		crosses = slices.DeleteFunc(crosses, func(i int) bool { return i < 0 })
		p.Routes = append(p.Routes, roster.PathRoute{Name: r.Name, Crosses: crosses, Witness: r.IsWitness})
	}
	return &p
}

// Providers returns the names of the providers whose maintenance and SLA concern the service.
func (s *Service) Providers() (names []string) {
	if s.Path == nil {
		return []string{s.Provider}
	}

	for _, provider := range s.Path.List(s.Path.Crossed()) {
		if provider.OwesSLA() && !slices.Contains(names, provider.Name) {
			names = append(names, provider.Name)
		}
	}
	return names
}
