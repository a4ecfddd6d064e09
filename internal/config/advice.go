package config

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/duration"
	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// adviser reads a file that has passed all checks. It only warns, and changes nothing.
type adviser struct {
	*document
	f *File
}

// wordsForNoGateway are valid names, by which people mean that a domain has no gateway.
var wordsForNoGateway = []string{"no", "false", "off", "disabled", "direct"}

// warnUnwiseSettings warns of what is valid, but probably not meant.
func (c adviser) warnUnwiseSettings() {
	c.warnAboutTiming()
	c.warnAboutLimits()
	c.warnAboutAlerts()
	c.warnAboutAccounts()
	c.warnAboutControls()
	c.warnOfUnheardSilences()
	c.warnOfPlainLogin()
	c.warnOfSharedMailboxes()
	c.warnOfSeveralGateways()

	c.warnOpenListener("http.listen", c.f.HTTP.Listen)
	for name, g := range c.f.Regions {
		c.warnOpenListener(entry("regions", name)+".listen", g.Listen)
	}

	c.warnWeakQuorum("regions", c.f.Voters(&Service{}))
	for name, r := range c.f.Routes {
		if len(r.Regions) > 0 {
			c.warnWeakQuorum(entry("routes", name)+".regions", r.Regions)
		}
	}

	for name, d := range c.f.Domains {
		if slices.Contains(wordsForNoGateway, d.Gateway) {
			c.warnf(entry("domains", name)+".gateway", "`gateway: %s` is read as the name of a company, "+
				"which alerts would tell you to call: if %s has no gateway, remove the setting", d.Gateway, name)
		} else if d.Gateway != "" && len(d.Outside) == 0 {
			c.warnf(entry("domains", name)+".gateway",
				"no test message passes through %s, because mail from a mailbox to itself stays at the provider: "+
					"add an account under outside", d.Gateway)
		}
		c.warnAboutOutside(entry("domains", name)+".outside", d)
	}
}

func (c adviser) warnAboutOutside(at string, d *Domain) {
	hasSender := false
	for i, name := range d.Outside {
		a := c.f.Accounts[name]
		hasSender = hasSender || a.CanSend()
		if _, isKnown := providers.Find(a.Provider); isKnown && a.Provider == c.f.Accounts[d.Account].Provider {
			c.warnf(index(at, i), "%s is at the domain's own provider, so its mail may never leave %s: use another company",
				name, providers.Title(a.Provider))
		}
	}

	if !hasSender && slices.ContainsFunc(d.Outside, c.f.isRegions) {
		c.warnf(at, "without an outside account that sends, inbound mail is not monitored, "+
			"and a closed port 25 in most regions raises the same alert as an outage: add a relay")
	}
}

// warnOfSharedMailboxes warns of each outside mailbox on which the domains of several providers depend. The text counts
// the domains, so that it is news to `domain add` each time that one joins them.
func (c adviser) warnOfSharedMailboxes() {
	domainsOf := map[string][]string{} // by the name of their only outside account
	for name, d := range c.f.Domains {
		if len(d.Outside) == 1 && !c.f.isRegions(d.Outside[0]) && c.f.Accounts[d.Outside[0]].CanReceive() {
			domainsOf[d.Outside[0]] = append(domainsOf[d.Outside[0]], name)
		}
	}

	for account, domains := range domainsOf {
		companies := map[string]bool{}
		for _, name := range domains {
			d := c.f.Domains[name]
			companies[cmp.Or(d.Gateway, c.f.Accounts[d.Account].Provider)] = true
		}
		if len(companies) > 1 {
			c.warnf(entry("accounts", account), "%s is the only outside account of %d domains at %d providers. "+
				"If it stops passing mail on, that looks like an outage at each: add a second outside account at another company",
				account, len(domains), len(companies))
		}
	}
}

// warnOfSeveralGateways warns once of each mailbox provider whose outage would wake a team more than once. Incidents
// are kept by gateway, and the domains without one have their own.
func (c adviser) warnOfSeveralGateways() {
	type audience struct{ provider, destination string }
	first := map[audience]*Service{}
	warned := map[string]bool{} // by provider
	for _, s := range c.f.Services {
		if s.Path == nil {
			continue
		}

		provider := c.f.Accounts[c.f.Domains[s.Path.Domain].Account].Provider
		for _, destination := range s.Alerts.Page {
			a := audience{provider, destination}
			first[a] = cmp.Or(first[a], s)
			if first[a].Provider != s.Provider && !warned[provider] {
				warned[provider] = true
				c.warnf(entry("domains", s.Path.Domain), "%s has the mailboxes of domains that do not share a gateway. "+
					"If it fails, %s gets an alert for each gateway: group them there if that is too many",
					providers.Title(provider), destination)
			}
		}
	}
}

func (c adviser) warnOpenListener(at, address string) {
	if host, port := splitAddress(address); c.has(at) && isUnspecifiedHost(host) {
		c.warnf(at, "%s exposes the status page, the metrics and /debug on all interfaces: "+
			"use 127.0.0.1:%d, with login_listen or metrics_listen",
			quote(address), port)
	}
}

// warnOfPlainLogin warns of each address at which people would log in without TLS. Only a host knows whether
// its own port has TLS: see setup.Host.WarnOfLogin.
func (c adviser) warnOfPlainLogin() {
	if c.f.HTTP.LoginListen == "" {
		return
	}

	links := map[string]string{"http.url": c.f.HTTP.URL}
	for name, g := range c.f.Regions {
		if g.Jobs != roster.Agent {
			links[entry("regions", name)+".url"] = g.URL
		}
	}
	for at, link := range links {
		if u, err := url.Parse(link); err == nil && u.Scheme == "http" && !isLoopbackHost(u.Hostname()) {
			c.warnf(at, "the login has no TLS at this address, so passwords cross the network in clear text: "+
				"use https://, with tls_server_config in web.yml or behind a proxy")
		}
	}
}

// warnOfUnheardSilences warns once of the services that alert, but have no destination for tickets.
func (c adviser) warnOfUnheardSilences() {
	var unheard []*Service
	for _, s := range c.f.Services {
		if len(s.Alerts.Page) > 0 && len(s.Alerts.Ticket) == 0 {
			unheard = append(unheard, s)
		}
	}
	if len(unheard) == 0 {
		return
	}

	names := unheard[0].Name
	if len(unheard) > 1 {
		names += " or for " + wording.Count(len(unheard)-1, "other service")
	}
	c.warnf(unheard[0].Routes[0].path,
		"nobody would be told if the alerts for %s were silenced: list a destination under alerts.ticket", names)
}

func (c adviser) warnAboutTiming() {
	t := c.f.Timing
	if t.Interval > time.Hour {
		c.warnf("interval", "the interval is %s: a shorter outage may go unnoticed", duration.FormatSetting(t.Interval))
	}
	if t.Deadline < time.Minute {
		c.warnf("deadline", "a deadline below 1m is for tests: mail that is only a little late then counts as missing")
	}
}

func (c adviser) warnAboutAlerts() {
	if len(c.f.Destinations) == 0 {
		c.warnf("destinations",
			"no destination is configured: incidents are recorded and shown, but nobody is alerted, or told of a silence")
		return
	}

	var used []string
	for _, s := range c.f.Services {
		used = slices.Concat(used, s.Alerts.Page, s.Alerts.Ticket)
		switch {
		case len(c.f.AlertDestinations(s)) == 0:
			c.warnf(s.Routes[0].path, "nobody is alerted when this fails: list a destination under alerts.page")
		case c.f.AlertsNeedMonitoredMailbox(s):
			c.warnf(s.Routes[0].path, "%s", MonitoredMailboxWarning)
		case len(s.Alerts.Page) > 0 && !slices.ContainsFunc(s.Alerts.Page, c.f.worksWithoutMail):
			c.warnf(s.Routes[0].path,
				"its alerts are sent only by mail, which may not work during an outage: list another destination under alerts.page")
		}
		if *s.Alerts.For > time.Hour {
			c.warnf(s.Routes[0].path, "its alert is sent only after %s: shorten alerts.for",
				duration.FormatSetting(*s.Alerts.For))
		}
	}

	for _, d := range c.f.Destinations {
		used = append(used, d.Fallback)
	}

	for name, d := range c.f.Destinations {
		at := entry("destinations", name)
		if !slices.Contains(used, name) {
			c.warnf(at, "nothing is sent to %s: name it under alerts", name)
		}
		if d.Type == Mail {
			c.warnAboutMail(at, d)
		}
	}
}

func (c adviser) warnAboutMail(at string, d *Destination) {
	if domain := domainOf(d.To); c.f.Domains[domain] != nil {
		c.warnf(at+".to", "%s", WatchedAddressWarning(domain))
	}

	hasBothJobs := func(region string) bool { return c.f.Region(region).Jobs == roster.Both }
	if !slices.ContainsFunc(c.f.RegionNames(""), hasBothJobs) {
		c.warnf(at, "no region can send this mail: give one both jobs, agent and coordinator")
	}
}

// MonitoredMailboxWarning says what is wrong if File.AlertsNeedMonitoredMailbox, and what to do.
const MonitoredMailboxWarning = "alerts can be sent only through the monitored mailbox, " +
	"so an outage can stop its own alert: add a relay, or a destination that does not use mail, such as a chat room"

// WatchedAddressWarning says why alerts and tickets should not go to an address in a watched domain.
func WatchedAddressWarning(domain string) string {
	return fmt.Sprintf("an alert or a ticket about the mail of %s may not reach an address there: "+
		"prefer one at another provider", domain)
}

// maxIdle is how long a sender keeps an idle connection.
const maxIdle = 4 * time.Minute

// UsedAccounts returns the names of the accounts that send or receive test messages, or their bounces.
func (f *File) UsedAccounts() map[string]bool {
	used := map[string]bool{}
	for _, s := range f.Services {
		for _, r := range s.Routes {
			for _, name := range append(f.bounceAccounts(r, ""), r.From, r.To) {
				used[name] = true
			}
		}
		for _, r := range s.Variants {
			used[r.To] = true
		}
	}
	return used
}

func (c adviser) warnAboutAccounts() {
	slowest := map[string]time.Duration{} // of the routes on which each account sends
	for _, s := range c.f.Services {
		for _, r := range s.Routes {
			slowest[r.From] = max(slowest[r.From], c.f.intervalOf(s, r)*time.Duration(len(c.f.Voters(s))))
			c.warnMicrosoftTraps(s, r)
		}
	}

	used := c.f.UsedAccounts()
	for name, a := range c.f.Accounts {
		at := entry("accounts", name)
		if !used[name] {
			c.warnf(at, "no domain or route uses the account %s", name)
		}
		if a.Reuse && slowest[name] > maxIdle {
			c.warnf(at+".reuse", "reuse has no effect: idle connections close after %s, before the next test message",
				duration.FormatSetting(maxIdle))
		}
		if p, _ := providers.Find(hostOf(a.IMAP)); p.NeedsOAuth && a.OAuth == nil {
			c.warnf(at, "the IMAP server of %s refuses passwords: add oauth, as in /usr/share/doc/mailquorum/providers/%s",
				p.Name, p.Guide)
		}

		if !a.usesTLS() {
			for _, field := range c.present(at, "ca_file", "server_name", "client_cert") {
				c.warnf(join(at, field), "%s has no effect on servers without TLS: remove it", field)
			}
		}
	}
}

// warnMicrosoftTraps warns of routes that Microsoft 365 refuses: see docs/providers/microsoft-365.md.
func (c adviser) warnMicrosoftTraps(s *Service, r *Route) {
	sender := cmp.Or(r.Sender, c.f.Accounts[r.From].Address)
	from := domainOf(sender)
	to := domainOf(cmp.Or(r.Recipient, c.f.Accounts[r.To].Address))
	perDay := int(roster.Day / c.f.intervalOf(s, r))

	switch {
	case c.f.usesMicrosoftMX(r) && domainOf(cmp.Or(r.ReturnPath, sender)) == to:
		c.warnf(r.path, "if Direct Send is off, Microsoft 365 refuses a sender of its own "+
			"domain %s without a login (550 5.7.68): send from another domain", to)
	case strings.HasSuffix(from, ".onmicrosoft.com") && from != to && perDay > 100:
		c.warnf(r.path, "senders at onmicrosoft.com reach 100 outside recipients a day. "+
			"If %s is outside the tenant, test messages bounce after %d minutes (550 5.7.236): "+
			"send from a domain of your own", to, 100*24*60/perDay)
	}
}

func (f *File) usesMicrosoftMX(r *Route) bool {
	if r.MX == "" {
		return false
	}
	return strings.HasSuffix(r.MX, ".onmicrosoft.com") || f.Accounts[r.To].Provider == providers.Microsoft.Name
}

func (c adviser) warnAboutControls() {
	for _, name := range c.f.Voters(&Service{}) {
		at := "controls"
		if c.f.Region(name).Controls != nil {
			at = entry("regions", name) + ".controls"
		}
		if n := len(c.f.controlsOf(name)); n < 3 {
			c.warnf(at, "%s: use at least three, in three networks, to distinguish a region's own faults from a provider's. "+
				"For example: controls: [dns://1.1.1.1, dns://9.9.9.9, dns://208.67.222.222]", wording.Count(n, "control"))
		}
	}
}

func (f *File) controlsOf(region string) []string {
	if own := f.Region(region).Controls; own != nil {
		return own
	}
	return f.Controls
}

// warnWeakQuorum warns if there are too few voters, or too many in one network.
func (c adviser) warnWeakQuorum(at string, voters []string) {
	var regions []roster.Region
	for _, name := range voters {
		regions = append(regions, roster.Region{Name: name, Domain: c.f.Region(name).Network})
	}
	rule := quorum.Among(regions)

	n := len(voters)
	switch {
	case n == 1:
		c.warnf(at, "one region decides alone. "+
			"A local fault can cause a false alert, and nothing is monitored while the region is down. Use 3 or 5 in production")
	case n == 2:
		c.warnf(at, "with 2 regions, both must agree. While one is down or cannot test, "+
			"an outage raises only an unconfirmed alert, after ten minutes. Use 3 or 5 in production")
	case n%2 == 0:
		c.warnf(at, "with %d regions the quorum is %d. Only %d may go silent, the same as with %d regions",
			n, rule.Size(), n-rule.Size(), n-1)
	}

	networks := rule.Networks()
	for _, network := range sortedNames(networks) {
		switch k := networks[network].Len(); {
		case k > 1 && k == n:
			c.warnf(at, "all %d regions are in one network, %s, so a fault there looks like an outage", n, network)
		case k > 1 && !rule.Agree(rule.Voters()&^networks[network]):
			c.warnf(at, "%d of %d regions are in the network %s. If it fails, the rest cannot confirm an outage, "+
				"which takes %d regions in two networks", k, n, network, rule.Size())
		}
	}
}
