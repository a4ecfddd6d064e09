package config

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Service is one direction of a domain's mail, or a single route. It is down when mail gets through on
// none of its routes.
type Service struct {
	Name     string
	Provider string   // its services share their incidents
	Regions  []string // that watch it; none: all
	Routes   []*Route
	Interval time.Duration // between its scheduled canaries, within the daily limits
	Path     *roster.Path  // nil unless it is a domain's
	Audience               // with the defaults filled in, and with the provider's maintenance

	// A domain's inbound service may have these: see roster.Service.
	Mailboxes       []string
	ContentInterval time.Duration
	Variants        []*Route // one for each of its routes and each roster.Variant but the plain one
}

// Audience says who cares about a domain or a route, and when.
type Audience struct {
	// Title is the name by which its users know it, which the public status page shows. Default: its name.
	Title string `yaml:"title,omitempty"`

	// Users says who is affected when it fails, such as "Everyone in the London office". The public status page shows
	// this text. Default: "Users of" and its title.
	Users string `yaml:"users,omitempty"`

	// Alerts override the top-level alerts. Default: the top-level setting, for each field that is left out.
	Alerts Alerts `yaml:"alerts,omitempty"`

	// Maintenance lists its planned windows. Default: none.
	Maintenance []Window `yaml:"maintenance,omitempty"`
}

// Alerts route incidents to destinations. An incident reaches each destination once, however many
// of its services are routed there.
type Alerts struct {
	// Page names the destinations for alerts, which wake somebody. An alert is sent when mail is down, or when the
	// monitor cannot test it. With [], nobody gets them. Default: none, but if the file has no page anywhere, alerts go
	// to the destinations for tickets, with a ticket's severity.
	Page []string `yaml:"page,omitempty"`

	// Ticket names the destinations for tickets, which can wait until the morning: slow mail, problems in a minority of
	// regions, problems with the monitor's own accounts and hosts, and the start of a silence. A destination that is
	// not listed here gets only alerts. Default: none.
	Ticket []string `yaml:"ticket,omitempty"`

	// For is how long test messages must show that mail is blocked before an alert is sent. Interruptions within 30
	// minutes add up. Shorter interruptions are recorded, but send no alert. With 0s, the alert is sent as soon as the
	// regions agree. Default: 2m.
	For *time.Duration `yaml:"for,omitempty"`

	// Slow is the delivery delay that opens a ticket once it has lasted ten minutes. With 0s, any unusual delay opens a
	// ticket immediately. Default: 1m.
	Slow *time.Duration `yaml:"slow,omitempty"`

	// Repeat is how often an alert is repeated while its mail still fails, at least 5m. A chat room gets a reminder.
	// PagerDuty, and a webhook with merges_by_key, get the alert again, which wakes somebody only if it was closed there.
	// With 0s, chat rooms get no reminders, and those pagers get the alert each hour. A silence pauses both, and an
	// acknowledgement ends them. Default: 1h.
	Repeat *time.Duration `yaml:"repeat,omitempty"`
}

// The default and the minimum of Alerts.Repeat.
const (
	defaultRepeat = time.Hour
	minRepeat     = 5 * time.Minute
)

func (c checker) checkDefaultAlerts() {
	c.checkAlerts("alerts", c.f.Alerts)
	c.f.Alerts.For = cmp.Or(c.f.Alerts.For, new(roster.DefaultFor))
	c.f.Alerts.Slow = cmp.Or(c.f.Alerts.Slow, new(roster.DefaultSlow))
	c.f.Alerts.Repeat = cmp.Or(c.f.Alerts.Repeat, new(defaultRepeat))

	names := sortedNames(c.f.Destinations)
	listsOnlyTickets := c.f.AlertsAreTickets() && c.f.hasAlerts(func(a Alerts) bool { return len(a.Ticket) > 0 })
	switch {
	case c.has("alerts.page") || c.has("alerts.ticket"):
	case len(names) == 1 && (c.f.Destinations[names[0]].Type == Mail || listsOnlyTickets):
		c.f.Alerts.Ticket = names
	case len(names) == 1:
		c.f.Alerts.Page = names
	case len(names) > 1 && !c.hasFailed("alerts") && !c.has("alerts"):
		c.errorf("destinations", "alerts is missing: add a line such as `alerts: {page: [%s], ticket: [%s]}`",
			names[0], names[1])
	}
}

// AlertsAreTickets reports whether the file has no page anywhere, not even an empty one. Alerts then go to the
// destinations for tickets, with a ticket's severity, so that a trial is not silent and wakes nobody.
func (f *File) AlertsAreTickets() bool {
	return !f.hasAlerts(func(a Alerts) bool { return a.Page != nil })
}

// hasAlerts reports whether the top-level alerts match, or those of any domain or route.
func (f *File) hasAlerts(matches func(Alerts) bool) bool {
	for _, d := range f.Domains {
		if matches(d.Alerts) {
			return true
		}
	}
	for _, r := range f.Routes {
		if matches(r.Alerts) {
			return true
		}
	}
	return matches(f.Alerts)
}

// AlertDestinations returns the names of the destinations that get a service's alerts.
func (f *File) AlertDestinations(s *Service) []string {
	if f.AlertsAreTickets() {
		return s.Alerts.Ticket
	}
	return s.Alerts.Page
}

// AlertsNeedMonitoredMailbox reports whether a service's alerts can leave only as mail from the mailbox that it
// monitors, or from that of another domain at the same provider.
func (f *File) AlertsNeedMonitoredMailbox(s *Service) bool {
	names := f.AlertDestinations(s)
	if len(names) == 0 || slices.ContainsFunc(names, f.worksWithoutMail) {
		return false
	}

	own := s.Routes[0].From
	if s.Path != nil {
		own = f.Domains[s.Path.Domain].Account
	}
	isMonitored := map[string]bool{own: true}
	for _, d := range f.Domains {
		if f.Accounts[d.Account].Provider == f.Accounts[own].Provider {
			isMonitored[d.Account] = true
		}
	}

	isOtherWay := func(r *Route) bool { return r.MX == "" && !isMonitored[r.From] }
	return !slices.ContainsFunc(f.Services, func(other *Service) bool {
		return slices.ContainsFunc(other.Routes, isOtherWay)
	})
}

func (f *File) worksWithoutMail(destination string) bool {
	return f.Destinations[destination].Type != Mail
}

func (c checker) checkAlerts(at string, a Alerts) {
	for path, names := range map[string][]string{at + ".page": a.Page, at + ".ticket": a.Ticket} {
		c.checkNoRepeats(path, names)
		for i, name := range names {
			findNamed(c.document, index(path, i), "destination", name, c.f.Destinations)
		}
	}
	if a.Repeat != nil && *a.Repeat != 0 && *a.Repeat < minRepeat {
		c.errorf(at+".repeat", "expected at least 5m, or 0s for no reminders")
	}
}

// expander turns the domains and routes of a file into its services. The accounts, regions and destinations that they
// name have been checked before.
type expander struct{ checker }

func (c expander) checkAudience(at string, a *Audience) {
	c.checkAlerts(at+".alerts", a.Alerts)
	c.checkWindows(at+".maintenance", a.Maintenance)
}

// expandServices turns the domains and routes into services.
func (c expander) expandServices() {
	f := c.f
	if len(f.Domains)+len(f.Routes) == 0 && !c.hasFailed("routes") {
		c.errorf("domains", "there is nothing to monitor: add a line such as `domains: {example.com: {account: NAME}}`")
	}

	for _, name := range sortedNames(f.Domains) {
		c.expandDomain(name, f.Domains[name])
	}
	for _, name := range sortedNames(f.Routes) {
		c.expandRoute(name, f.Routes[name])
	}

	if len(f.Services) > roster.MaxServices {
		c.errorf("domains",
			"these make %d services, but a monitor can cover %d, or %d domains with outside accounts: "+
				"move some to a second monitor",
			len(f.Services), roster.MaxServices, roster.MaxServices/3)
	}
	c.checkDistinctNames()
}

// checkDistinctNames checks that no route has the name of one that a domain gives.
func (c expander) checkDistinctNames() {
	services := map[string]bool{}
	routes := map[string]bool{}
	for _, s := range c.f.Services {
		for _, r := range slices.Concat(s.Routes, s.Variants) {
			if routes[r.Name] || services[s.Name] {
				c.errorf(r.path, "the name %s is already used by a service of a domain: choose another", r.Name)
			}
			routes[r.Name] = true
		}
		services[s.Name] = true
	}
}

// The abilities that a route demands of an account.
const (
	mustSend = 1 << iota
	mustRead
	mustSendOrRead
)

// findAccount returns the account that a field names. It returns nil after an error.
func (c expander) findAccount(path, name string, abilities int) *Account {
	a := findNamed(c.document, path, "account", name, c.f.Accounts)
	if a == nil {
		return nil
	}
	if a.IsRegions {
		c.errorf(path, "%s can only be named under the outside accounts of a domain: name an account here", name)
		return nil
	}

	at := entry("accounts", name)
	isMissing := func(field, server string) bool {
		return server == "" && !c.hasFailed(at+"."+field) && !c.hasFailed(at+".username")
	}
	lacksSMTP := abilities&mustSend != 0 && isMissing("smtp", a.SendServer())
	lacksIMAP := abilities&mustRead != 0 && isMissing("imap", a.ReadServer())
	lacksBoth := abilities&mustSendOrRead != 0 && isMissing("smtp", a.SendServer()) && isMissing("imap", a.ReadServer())
	lacksServer := lacksSMTP || lacksIMAP || lacksBoth

	switch known, _ := providers.Find(a.Provider); {
	case lacksServer && !a.namesServer() && known.HostPattern != "":
		c.errorf(at, "smtp is missing: %s has a server in each of its regions, such as email-smtp.eu-west-1.amazonaws.com",
			known.Title)
	case lacksServer && !a.namesServer():
		c.errorf(at, "the servers of %s are not known: add smtp and imap, or a provider out of %s", name, providers.Names())
	case lacksSMTP:
		c.errorf(at+".smtp", "smtp is missing: add the server at which %s sends test messages", name)
	case lacksIMAP:
		c.errorf(at+".imap", "imap is missing: add the server at which %s receives test messages", name)
	}
	return a
}

// addService fills in a service's defaults and adds it. Its problems are shown at path.
func (c expander) addService(path string, s *Service) {
	for _, r := range s.Routes {
		r.Service = s.Name
		r.path = path
		r.Pace.MaySuppress = r.MX == "" && c.f.Accounts[r.From].IsRelay() && !r.IsWitness &&
			!strings.Contains(r.Recipient, probes.TagMark)
	}

	if s.Alerts.Page == nil {
		s.Alerts.Page = c.f.Alerts.Page
	}
	if s.Alerts.Ticket == nil {
		s.Alerts.Ticket = c.f.Alerts.Ticket
	}
	s.Alerts.For = cmp.Or(s.Alerts.For, c.f.Alerts.For)
	s.Alerts.Slow = cmp.Or(s.Alerts.Slow, c.f.Alerts.Slow)
	s.Alerts.Repeat = cmp.Or(s.Alerts.Repeat, c.f.Alerts.Repeat)

	c.f.Services = append(c.f.Services, s)
}

// RosterService returns a service as the roster lists it.
func (f *File) RosterService(s *Service) roster.Service {
	var routes []any
	for _, r := range s.Routes {
		routes = append(routes, r.Name, f.routeDigest(r))
	}
	for _, address := range s.Mailboxes {
		routes = append(routes, address)
	}

	return roster.Service{
		Name:            s.Name,
		Provider:        s.Provider,
		Regions:         s.Regions,
		Interval:        s.Interval,
		Routes:          s.paces(),
		Mailboxes:       s.Mailboxes,
		ContentInterval: s.ContentInterval,
		Path:            s.Path,
		For:             *s.Alerts.For,
		Slow:            *s.Alerts.Slow,
		Digest:          digest(routes...),
		Credentials:     f.credentialDomains(s),
	}
}

// routeDigest identifies the path that a route's mail takes. It leaves out the regions' own logins,
// and settings that only concern how an agent talks to the same servers.
func (f *File) routeDigest(r *Route) string {
	from := f.Accounts[r.From]
	to := f.Accounts[r.To]
	return digest(from.SendServer(), cmp.Or(r.Sender, from.Address), to.ReadServer(), to.Address, r.Recipient, r.MX)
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
