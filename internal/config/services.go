package config

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Service is a set of routes that the regions vote on together. It is down in a region when all
// its routes are.
type Service struct {
	Name     string
	Provider string   // its services share their incidents
	Regions  []string // that watch it; none: all
	Routes   []*Route
	Path     *roster.Path // nil unless it is a domain's
	Audience              // with the defaults filled in, and with the provider's maintenance
}

// expandServices turns the domains and routes into services.
func (c checker) expandServices() {
	f := c.f
	if len(f.Domains)+len(f.Routes) == 0 && !c.hasFailed("routes") {
		c.errorf("domains", "there is nothing to watch: add a line such as `domains: {example.com: {account: NAME}}`")
	}

	for _, name := range sortedNames(f.Domains) {
		c.expandDomain(name, f.Domains[name])
	}
	for _, name := range sortedNames(f.Routes) {
		c.expandRoute(name, f.Routes[name])
	}

	regions := len(f.Voters(&Service{}))
	if limit := roster.ServiceLimit(regions); len(f.Services) > limit {
		c.errorf("domains",
			"these make %d services, but a monitor of %s can watch %d, or %d domains with outside accounts: move some to a second monitor",
			len(f.Services), plural(regions, "region"), limit, limit/3)
	}
	c.checkDistinctNames()
}

// checkDistinctNames checks that no route has the name of one that a domain gives.
func (c checker) checkDistinctNames() {
	services := map[string]bool{}
	routes := map[string]bool{}
	for _, s := range c.f.Services {
		for _, r := range s.Routes {
			if routes[r.Name] || services[s.Name] {
				c.errorf(r.path, "a domain gives the name %s already: choose another", r.Name)
			}
			routes[r.Name] = true
		}
		services[s.Name] = true
	}
}

func (c checker) expandDomain(name string, d *Domain) {
	at := entry("domains", name)
	if !validDomain(name) || name != strings.ToLower(name) {
		c.errorf(at, "%s is not a domain: want its name in the DNS, in lower case", quote(name))
	}
	if d.Gateway != "" {
		c.checkName(at+".gateway", d.Gateway)
	}
	c.checkInterval(at+".interval", d.Interval)
	c.checkAudience(at, &d.Audience)
	c.checkOutside(at+".outside", name, d)

	inside := c.findAccount(at+".account", d.Account, mustSend|mustRead)
	if inside == nil {
		return
	}
	c.checkDomainAddress(at, name, d, inside)

	var sender string
	if d.Address != "" {
		sender = untaggedAddress(d.Address)
	}

	var inbound, outbound []*Route
	for _, outside := range d.Outside {
		inbound = append(inbound, &Route{
			Name:      derivedName(name, "from-"+outside),
			From:      outside,
			To:        d.Account,
			Recipient: d.Address,
		})
		outbound = append(outbound, &Route{
			Name:   derivedName(name, "to-"+outside),
			From:   d.Account,
			To:     outside,
			Sender: sender,
		})
	}
	if c.checkBypass(at+".bypass", name, d, inside) {
		inbound = append(inbound, &Route{
			Name:      derivedName(name, "bypass"),
			From:      d.Outside[0],
			To:        d.Account,
			Recipient: d.Bypass,
			IsWitness: true,
		})
	}
	internal := &Route{
		Name:      derivedName(name, "internal"),
		From:      d.Account,
		To:        d.Account,
		Sender:    sender,
		Recipient: d.Address,
	}

	parties := c.f.domainParties(name, d)
	add := func(direction roster.Direction, titlePrefix string, routes ...*Route) {
		s := &Service{
			Name:     derivedName(name, string(direction)),
			Provider: cmp.Or(d.Gateway, inside.Provider),
			Routes:   routes,
			Path:     c.f.pathOf(parties, direction, routes),
			Audience: d.Audience,
		}
		s.Title = titlePrefix + cmp.Or(d.Title, name)
		c.addService(at, s)
	}

	if len(d.Outside) > 0 {
		add(roster.Inbound, "Mail to ", inbound...)
		add(roster.Outbound, "Mail from ", outbound...)
	}
	add(roster.Internal, "Mail within ", internal)
}

func validDomain(name string) bool { return probes.ValidHost(name) && net.ParseIP(name) == nil }

// derivedName returns DOMAIN-SUFFIX. If that is too long, a digest replaces the end of the domain.
func derivedName(domain, suffix string) string {
	if room := roster.MaxName - len(suffix) - 1; len(domain) > room {
		mark := "-" + digest(domain)[:6]
		domain = domain[:max(1, room-len(mark))] + mark
	}
	return domain + "-" + suffix
}

func (c checker) checkOutside(path, domain string, d *Domain) {
	c.checkLength(path, len(d.Outside), roster.MaxOutside)
	c.checkNoRepeats(path, d.Outside)
	for i, name := range d.Outside {
		a := c.findAccount(index(path, i), name, mustSend|mustRead)
		if a == nil {
			continue
		}
		if name == d.Account || domainOf(a.Address) == domain {
			c.errorf(index(path, i), "%s is an account of %s: want an account at another provider", name, domain)
		}
	}
}

// checkBypass reports whether the domain has a valid way past its gateway.
func (c checker) checkBypass(path, domain string, d *Domain, inside *Account) bool {
	switch {
	case d.Bypass == "":
		return false
	case d.Gateway == "" || len(d.Outside) == 0:
		c.errorf(path, "bypass needs a gateway, and an account under outside")
	case domainOf(d.Bypass) == domain:
		c.errorf(path, "mail to %s crosses the gateway: want the account's address in another domain, such as one at onmicrosoft.com", domain)
	default:
		c.checkMailAddress(path, d.Bypass)
	}
	return !c.hasFailed(path)
}

// checkDomainAddress checks that the domain's canaries go to an address in it.
func (c checker) checkDomainAddress(at, domain string, d *Domain, inside *Account) {
	if d.Address != "" {
		c.checkTaggedAddress(at+".address", d.Address)
		if domainOf(d.Address) != domain {
			c.errorf(at+".address", "want an address at %s", domain)
		} else if len(inside.Logins) > 0 {
			c.errorf(at+".address", "one alias cannot reach the mailboxes of several logins: give %s an account of its own", domain)
		}
		return
	}

	for _, region := range append(sortedNames(inside.Logins), "") {
		if address := inside.loginOf(region).Address; address != "" && domainOf(address) != domain {
			c.errorf(at+".account", "%s is not an address at %s: name an account of that domain, or add its alias there as the field address",
				address, domain)
		}
	}
}

// The abilities that a route demands of an account.
const (
	mustSend = 1 << iota
	mustRead
)

// findAccount returns the account that a field names. It returns nil after an error.
func (c checker) findAccount(path, name string, abilities int) *Account {
	a := findNamed(c.document, path, "account", name, c.f.Accounts)
	if a == nil {
		return nil
	}

	at := entry("accounts", name)
	isMissing := func(field, server string) bool {
		return server == "" && !c.hasFailed(at+"."+field) && !c.hasFailed(at+".username")
	}
	lacksSMTP := abilities&mustSend != 0 && isMissing("smtp", a.SendServer())
	lacksIMAP := abilities&mustRead != 0 && isMissing("imap", a.ReadServer())
	lacksServer := lacksSMTP || lacksIMAP

	switch {
	case lacksServer && a.SMTP+a.IMAP == "":
		c.errorf(at, "the servers of %s are not known: add smtp and imap, or a provider out of %s", name, providers.Names())
	case lacksSMTP:
		c.errorf(at+".smtp", "smtp is missing: add the server at which %s sends canaries", name)
	case lacksIMAP:
		c.errorf(at+".imap", "imap is missing: add the server at which %s receives canaries", name)
	}
	return a
}

func (c checker) expandRoute(name string, r *Route) {
	at := entry("routes", name)
	r.Name = name
	c.checkName(at, name)
	c.checkAudience(at, &r.Audience)
	c.checkMessage(at, r)
	c.checkRouteRegions(at+".regions", r.Regions)
	if r.Provider != "" {
		c.checkName(at+".provider", r.Provider)
	}

	abilities := mustSend
	if r.MX != "" {
		abilities = 0
	}
	from := c.findAccount(at+".from", r.From, abilities)
	to := c.findAccount(at+".to", r.To, mustRead)
	if from == nil || to == nil {
		return
	}
	c.checkSubmission(at, r, from, to)

	c.addService(at, &Service{
		Name:     name,
		Provider: cmp.Or(r.Provider, c.defaultProvider(r, from)),
		Regions:  r.Regions,
		Routes:   []*Route{r},
		Audience: r.Audience,
	})
}

func (c checker) checkMessage(at string, r *Route) {
	if r.Recipient != "" {
		c.checkTaggedAddress(at+".recipient", r.Recipient)
	}
	if r.Sender != "" {
		c.checkMailAddress(at+".sender", r.Sender)
	}
	if r.ReturnPath != "" {
		c.checkTaggedAddress(at+".return_path", r.ReturnPath)
	}
	if r.DKIMSelector != "" && !validHost(r.DKIMSelector) {
		c.errorf(at+".dkim_selector", "%s is not a DNS name: want a word such as canary", quote(r.DKIMSelector))
	}
	if r.Size > probes.MaxMessageSize {
		c.errorf(at+".size", "want at most %d bytes", probes.MaxMessageSize)
	}
}

func (c checker) checkRouteRegions(path string, regions []string) {
	c.checkNoRepeats(path, regions)
	for i, name := range regions {
		g := findNamed(c.document, index(path, i), "region", name, c.f.Regions)
		if g != nil && !g.Jobs.Includes(roster.Agent) {
			c.errorf(index(path, i), "%s only coordinates: it sends no canaries. Remove it here, or change its jobs", name)
		}
	}
}

// checkSubmission checks that a route's fields fit the server at which it submits.
func (c checker) checkSubmission(at string, r *Route, from, to *Account) {
	checkChoice(c.document, at+".family", &r.Family, "", "ipv4", "ipv6")
	if r.Recipient != "" && len(to.Logins) > 0 {
		c.errorf(at+".recipient", "one address cannot reach the mailboxes of several logins: name an account without logins as to")
	}

	ip := net.ParseIP(hostOf(from.SendServer()))
	switch {
	case r.MX != "" && !validDomain(r.MX):
		c.errorf(at+".mx", "%s is not a domain: want one such as example.com, without a port", quote(r.MX))
	case r.MX != "":
		if recipient := cmp.Or(r.Recipient, to.Address); domainOf(recipient) != strings.ToLower(r.MX) {
			c.warnf(at+".mx", "the mail exchangers of %s may refuse to relay mail to %s", r.MX, recipient)
		}
	case ip != nil && r.Family != "" && (ip.To4() != nil) != (r.Family == "ipv4"):
		c.errorf(at+".family", "the server of %s has no %s address: remove family, or name the server by its host name",
			r.From, r.Family)
	case from.Graph != "":
		c.forbid(at, "cannot be used with Microsoft Graph: remove it", "return_path", "dkim_selector")
	}
}

// defaultProvider implements the default of Route.Provider.
func (c checker) defaultProvider(r *Route, from *Account) string {
	if isRelay := r.MX == "" && from.ReadServer() == ""; isRelay {
		return from.Provider
	}

	for _, account := range []string{r.To, r.From} {
		for _, name := range sortedNames(c.f.Domains) {
			if d := c.f.Domains[name]; d.Account == account {
				return cmp.Or(d.Gateway, c.f.Accounts[account].Provider)
			}
		}
	}
	return from.Provider
}

// addService fills in a service's defaults and adds it. Its problems are shown at path.
func (c checker) addService(path string, s *Service) {
	for _, r := range s.Routes {
		r.Service = s.Name
		r.path = path
	}

	if s.Alerts.Page == nil {
		s.Alerts.Page = c.f.Alerts.Page
	}
	if s.Alerts.Ticket == nil {
		s.Alerts.Ticket = c.f.Alerts.Ticket
	}
	s.Alerts.For = cmp.Or(s.Alerts.For, c.f.Alerts.For)
	s.Alerts.Slow = cmp.Or(s.Alerts.Slow, c.f.Alerts.Slow)

	c.f.Services = append(c.f.Services, s)
}

// RosterService returns a service as the roster lists it.
func (f *File) RosterService(s *Service) roster.Service {
	var routes []any
	for _, r := range s.Routes {
		routes = append(routes, r.Name, f.RouteDigest(r))
	}

	return roster.Service{
		Name:        s.Name,
		Provider:    s.Provider,
		Regions:     s.Regions,
		Combine:     roster.All,
		Path:        s.Path,
		For:         *s.Alerts.For,
		Slow:        *s.Alerts.Slow,
		Digest:      digest(routes...),
		Credentials: f.credentialDomains(s),
		Paces:       s.paces(),
	}
}

// RouteDigest identifies the path that a route's mail takes. It leaves out the regions' own logins,
// and settings that only concern how an agent talks to the same servers.
func (f *File) RouteDigest(r *Route) string {
	from := f.Accounts[r.From]
	to := f.Accounts[r.To]
	return digest(from.SendServer(), cmp.Or(r.Sender, from.Address), to.ReadServer(), to.Address,
		r.Recipient, r.MX, r.Family, r.Size, r.Attachment)
}

// credentialDomains groups the regions that share a login on the service's routes, directly or through
// a third region. It returns nil if they all do.
func (f *File) credentialDomains(s *Service) map[string]string {
	regions := f.Voters(s)
	domains := map[string]string{}
	for i, region := range regions {
		domains[region] = region
		for _, earlier := range regions[:i] {
			if f.shareLogin(s, earlier, region) {
				replaceValues(domains, domains[region], domains[earlier])
			}
		}
	}

	if !slices.ContainsFunc(regions, func(region string) bool { return domains[region] != domains[regions[0]] }) {
		return nil
	}
	return domains
}

func replaceValues(m map[string]string, from, to string) {
	for key, value := range m {
		if value == from {
			m[key] = to
		}
	}
}

func (f *File) shareLogin(s *Service, a, b string) bool {
	isShared := func(account string) bool {
		username := f.Accounts[account].loginOf(a).Username
		return username != "" && username == f.Accounts[account].loginOf(b).Username
	}
	return slices.ContainsFunc(s.Routes, func(r *Route) bool {
		sharesSender := r.MX == "" && isShared(r.From)
		return sharesSender || isShared(r.To)
	})
}
