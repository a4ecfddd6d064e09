package roster

import (
	"cmp"
	"slices"
	"strings"

	"mailquorum/internal/providers"
)

// Direction says which of a domain's mail a service watches.
type Direction string

// The directions.
const (
	Inbound  Direction = "inbound"  // from outside accounts
	Outbound Direction = "outbound" // to them
	Internal Direction = "internal" // from the domain's account to itself
)

// ProviderKind is the part that a provider plays in a domain's mail.
type ProviderKind string

// The kinds of provider, in the order in which inbound mail meets them.
const (
	Outside ProviderKind = "outside" // a provider at which we only have an account, or a relay
	Monitor ProviderKind = "monitor" // our own hosts, which receive outbound canaries
	DNS     ProviderKind = "dns"     // the domain's records
	Gateway ProviderKind = "gateway"
	Mailbox ProviderKind = "mailbox" // the provider of the domain's mailboxes

	// Settings stands for those of the test mailbox. It is in no Path: an incident adds it to the suspects of a refused
	// login.
	Settings ProviderKind = "settings"

	// Tenant stands for the domain's owner, as a customer of the mailbox provider. It is in no Path either: an incident
	// adds it to the suspects if that provider blocks the whole tenant.
	Tenant ProviderKind = "tenant"
)

// OwnTenant is the only provider of the kind Tenant.
var OwnTenant = Provider{Kind: Tenant, Name: "tenant"}

// MailboxSettings is the only provider of the kind Settings.
var MailboxSettings = Provider{Kind: Settings, Name: "settings"}

// Provider is somebody whom one can call about a fault.
type Provider struct {
	Kind ProviderKind `json:"kind"`
	Name string       `json:"name"` // of the company; for DNS, the domain
}

// String names the provider in a sentence: "Mimecast", "mailbox.org", "the DNS of example.com".
func (p Provider) String() string {
	switch {
	case p.Kind == DNS:
		return "the DNS of " + p.Name
	case p.Kind == Monitor:
		return "the monitor's own hosts"
	case p.Kind == Settings:
		return "the test mailbox's own settings"
	case p.Kind == Tenant:
		return "the tenant itself"
	}
	return providers.Title(p.Name)
}

// Compare orders providers by kind, as inbound mail meets them, and then by name.
func (p Provider) Compare(other Provider) int {
	kinds := []ProviderKind{Outside, Monitor, DNS, Gateway, Mailbox, Settings, Tenant}
	byKind := cmp.Compare(slices.Index(kinds, p.Kind), slices.Index(kinds, other.Kind))
	return cmp.Or(byKind, cmp.Compare(p.Name, other.Name))
}

// OwesSLA reports whether the provider is one that the domain's owner pays for mail.
func (p Provider) OwesSLA() bool { return p.Kind == Gateway || p.Kind == Mailbox }

// IsOurOwnEnd reports whether the provider only serves the monitor, to send or to receive its canaries.
func (p Provider) IsOurOwnEnd() bool {
	return p.Kind == Outside || p.Kind == Monitor || p.Kind == Settings
}

// Handle is the word by which people name the provider in a command: "mimecast", "dns:example.com", "monitor",
// "settings" or "tenant".
func (p Provider) Handle() string {
	switch p.Kind {
	case DNS:
		return "dns:" + p.Name
	case Monitor:
		return "monitor"
	}
	return p.Name
}

// MaxOutside is how many outside accounts a domain may have. Its providers then fit into a ProviderSet.
const MaxOutside = 5

// ProviderSet is a set of a path's providers: bit i stands for Path.Providers[i].
type ProviderSet uint8

// Has reports whether the set has the provider with that index.
func (s ProviderSet) Has(i int) bool { return s>>i&1 == 1 }

// Path is the way that a service's mail takes.
type Path struct {
	Domain    string    `json:"domain"`
	Direction Direction `json:"direction"`

	// Providers are the same for all services of the domain, sorted by kind. Hosts has, for each, the
	// domains under which its servers are known. One without a dot matches any label of a host.
	Providers []Provider `json:"providers"`
	Hosts     [][]string `json:"hosts"`

	Routes []PathRoute `json:"routes"`

	// HasControl is set if our own hosts receive the domain's outbound mail, and an outside account can mail them too.
	// A region then reports absent mail only once such a control canary has shown that its own end works.
	HasControl bool `json:"has_control,omitempty"`
}

// PathRoute is the way of one route.
type PathRoute struct {
	Name    string `json:"name"`
	Crosses []int  `json:"crosses"` // indexes into Path.Providers, from the sender to the receiver

	// Witness is set if it leads past the gateway. It helps to name a provider, and has no part in the vote.
	Witness bool `json:"witness,omitempty"`
}

// Route returns the route of that name. It returns false if p is nil.
func (p *Path) Route(name string) (PathRoute, bool) {
	if p != nil {
		if i := slices.IndexFunc(p.Routes, func(r PathRoute) bool { return r.Name == name }); i >= 0 {
			return p.Routes[i], true
		}
	}
	return PathRoute{}, false
}

// OwnEnd returns the provider at the end of a route that is the monitor's and not the domain's: the sender of
// inbound mail, or the receiver of outbound mail. It returns none for internal mail, and if p is nil.
func (p *Path) OwnEnd(route int) ProviderSet {
	if p == nil || p.Direction == Internal || route >= len(p.Routes) {
		return 0
	}

	crosses := p.Routes[route].Crosses
	if p.Direction == Inbound {
		return 1 << crosses[0]
	}
	return 1 << crosses[len(crosses)-1]
}

// EndsAtMonitor reports whether the regions themselves receive the mail of a route. p may be nil.
func (p *Path) EndsAtMonitor(route int) bool { return p.OwnEnd(route)&p.OfKind(Monitor) != 0 }

// HasKnownReceiver reports whether some of the path's mail ends at the regions themselves or at a well-known provider,
// and not at a server whose limits nobody knows. p may be nil.
func (p *Path) HasKnownReceiver() bool {
	return p != nil && slices.ContainsFunc(p.Routes, func(r PathRoute) bool {
		receiver := p.Providers[r.Crosses[len(r.Crosses)-1]]
		return receiver.Kind == Monitor || providers.IsKnownName(receiver.Name)
	})
}

// Companies returns the providers without the domain's DNS. Domains with the same companies have the same
// provider at each index.
func (p *Path) Companies() []Provider { return p.List(^p.OfKind(DNS)) }

// List returns the providers of a set, in the order of Providers. It returns nil if p is nil.
func (p *Path) List(s ProviderSet) (providers []Provider) {
	if p == nil {
		return nil
	}
	for i, provider := range p.Providers {
		if s.Has(i) {
			providers = append(providers, provider)
		}
	}
	return providers
}

// SetOf reverses List. It skips providers that the path lacks.
func (p *Path) SetOf(providers ...Provider) (s ProviderSet) {
	return p.Select(func(provider Provider) bool { return slices.Contains(providers, provider) })
}

// MaySuspect reports whether a provider can be a suspect for the path's mail. It returns false if p is nil.
func (p *Path) MaySuspect(provider Provider) bool {
	return p != nil && (provider == MailboxSettings || provider == OwnTenant || slices.Contains(p.Providers, provider))
}

// OfKind returns the providers of a kind.
func (p *Path) OfKind(kind ProviderKind) ProviderSet {
	return p.Select(func(provider Provider) bool { return provider.Kind == kind })
}

// Select returns the providers that isWanted accepts. It returns none if p is nil.
func (p *Path) Select(isWanted func(Provider) bool) (s ProviderSet) {
	if p == nil {
		return 0
	}
	for i, provider := range p.Providers {
		if isWanted(provider) {
			s |= 1 << i
		}
	}
	return s
}

// Crossed returns the providers that the service's mail crosses.
func (p *Path) Crossed() (s ProviderSet) {
	for _, r := range p.Routes {
		for _, i := range r.Crosses {
			s |= 1 << i
		}
	}
	return s
}

// Owners returns the providers that may run a host: those with the longest match in Hosts. It returns
// none for an unknown host. It knows the inner names that well-known companies write in Received fields.
func (p *Path) Owners(host string) (owners ProviderSet) {
	host = "." + providers.PublicName(host)
	longest := 0
	for i, domains := range p.Hosts {
		for _, domain := range domains {
			isLabel := !strings.Contains(domain, ".") && strings.Contains(host, "."+domain+".")
			isMatch := isLabel || strings.HasSuffix(host, "."+domain)
			switch {
			case domain == "": // a relay has no server for reading
			case !isMatch || len(domain) < longest:
			case len(domain) > longest:
				longest = len(domain)
				owners = 1 << i
			default:
				owners |= 1 << i
			}
		}
	}
	return owners
}

// MailProviders returns the domain's gateway, if it has one, and its mailbox provider. It returns nil if p is nil.
func (p *Path) MailProviders() []Provider {
	if p == nil {
		return nil
	}
	return p.List(p.Select(Provider.OwesSLA))
}
