package config

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/typed"
	"mailquorum/probes"
)

// Domain is a mail domain. Mail from its account to itself is monitored as the service DOMAIN-internal. An outside
// account that sends adds the service DOMAIN-inbound, and one that receives adds DOMAIN-outbound.
type Domain struct {
	// Account names its account in that domain. Required.
	Account string `yaml:"account"`

	// Mailboxes names up to 15 additional accounts in that domain, which take turns with the first to receive the
	// inbound test messages. If the domain's account has oauth with a key or a secret, an entry can be a plain address,
	// such as that of a shared mailbox, which the same application reads. The mailboxes are only a sample, because you
	// cannot choose which server hosts a mailbox. If mail to one of them is stuck, you get a ticket. If mail to a
	// second one is stuck too, you get an alert. Default: none.
	Mailboxes []string `yaml:"mailboxes,omitempty"`

	// Outside names up to 5 accounts at other providers, which exchange test messages with it. One may only send, as a
	// relay does, or only receive. The word regions stands for the monitor's own hosts, which then receive on port 25.
	// A direction is down when it fails for all of them, so two senders give a more reliable result than one. Default:
	// none, so the MX and a gateway are not monitored.
	Outside []string `yaml:"outside,omitempty"`

	// Gateway names the company that filters its mail, such as mimecast. Domains behind the same gateway share their
	// incidents, and so do domains without a gateway at the same provider. Default: none, the domain has no
	// gateway. You can also write the word none.
	Gateway string `yaml:"gateway,omitempty"`

	// Bypass is an address at which outside mail reaches the account without passing through the gateway, such as
	// canary@example.onmicrosoft.com. The first outside sender also sends test messages there, which show whether the
	// gateway or the mailbox provider is holding mail. Allow direct delivery for this address only. A region with its
	// own login uses that login's name at the same domain. Default: none, so an alert about held mail cannot say which
	// of the two providers is holding it.
	Bypass string `yaml:"bypass,omitempty"`

	// Address is an alias of the account in this domain, if one account serves several. The provider must let
	// the account send from it, or else the domain's outbound mail is unknown. It may
	// hold {tag}, like a route's recipient. Default: the account's address.
	Address string `yaml:"address,omitempty"`

	// Interval is the time between the test messages of each of its directions, at least 1s. Daily limits can make it
	// longer. Default: the top-level setting.
	Interval time.Duration `yaml:"interval,omitempty"`

	// Content configures its test messages with a link and an attachment. Default: the top-level setting, for each
	// field that is left out.
	Content Content `yaml:"content,omitempty"`

	Audience `yaml:",inline"`
}

func (c expander) expandDomain(name string, d *Domain) {
	at := entry("domains", name)
	if !validDomain(name) {
		c.errorf(at, "%s is not a domain: expected its name in the DNS, such as example.com", quote(name))
	}
	c.checkGateway(at, d)
	c.checkInterval(at+".interval", d.Interval)
	c.checkAudience(at, &d.Audience)
	c.checkOutside(at+".outside", name, d)

	inside := c.findAccount(at+".account", d.Account, mustSend|mustRead)
	if inside == nil {
		return
	}
	c.checkDomainAddress(at, name, d, inside)
	mailboxes := c.checkMailboxes(at+".mailboxes", name, d)
	c.checkContent(at+".content", name, d.Content)

	var sender string
	if d.Address != "" {
		sender = untaggedAddress(d.Address)
	}

	var inbound, outbound []*Route
	for _, outside := range d.Outside {
		a := cmp.Or(c.f.Accounts[outside], &Account{})
		if a.CanSend() {
			inbound = append(inbound, &Route{
				Name:      derivedName(name, "from-"+outside),
				From:      outside,
				To:        d.Account,
				Recipient: d.Address,
			})
		}
		if a.CanReceive() {
			outbound = append(outbound, &Route{
				Name:   derivedName(name, "to-"+outside),
				From:   d.Account,
				To:     outside,
				Sender: sender,
			})
		}
	}
	if c.checkBypass(at+".bypass", name, d, len(inbound) > 0) {
		inbound = append(inbound, &Route{
			Name:      derivedName(name, "bypass"),
			From:      inbound[0].From,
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

	providers := c.f.domainProviders(name, d)
	providers.HasControl = len(inbound) > 0 && slices.ContainsFunc(d.Outside, c.f.isRegions)
	add := func(direction roster.Direction, titlePrefix string, routes ...*Route) *Service {
		s := &Service{
			Name:     derivedName(name, string(direction)),
			Provider: cmp.Or(d.Gateway, inside.Provider),
			Regions:  c.f.regionsWatching(d, direction),
			Routes:   routes,
			Path:     c.f.pathOf(providers, direction, routes),
			Audience: d.Audience,
		}
		s.Title = titlePrefix + cmp.Or(d.Title, name)
		c.addService(at, s)
		return s
	}

	if len(inbound) > 0 {
		c.addVariants(add(roster.Inbound, "Mail to ", inbound...), name, d, mailboxes)
	} else if len(d.Mailboxes) > 0 {
		c.errorf(at+".mailboxes", "only inbound test messages go to these mailboxes: add an account under outside that sends")
	}
	if len(outbound) > 0 {
		add(roster.Outbound, "Mail from ", outbound...)
	}
	add(roster.Internal, "Mail within ", internal)
}

// NoGateway as Domain.Gateway means the same as leaving the field out.
const NoGateway = "none"

// checkGateway checks the name of a domain's gateway, and empties it if it says that there is none.
func (c expander) checkGateway(domain string, d *Domain) {
	at := domain + ".gateway"
	isOn, isBool := typed.Bool(d.Gateway)
	isUnquoted := slices.Contains(c.unquoted, at)

	switch {
	case d.Gateway == "":
	case d.Gateway == NoGateway, isBool && isUnquoted && !isOn:
		c.allowUnquoted(at)
		if d.Bypass != "" {
			c.warnf(domain+".bypass", "the domain has no gateway to go past, so this is not used: remove it")
		}
		d.Gateway, d.Bypass = "", ""
	case isUnquoted:
		c.errorf(at, "expected the name of the company, such as mimecast, or none")
	default:
		c.checkName(at, d.Gateway)
	}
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

func (c expander) checkOutside(path, domain string, d *Domain) {
	c.checkLength(path, len(d.Outside), roster.MaxOutside)
	c.checkNoRepeats(path, d.Outside)
	for i, name := range d.Outside {
		if c.f.isRegions(name) {
			continue
		}

		a := c.findAccount(index(path, i), name, mustSendOrRead)
		if a == nil {
			continue
		}
		if name == d.Account || domainOf(a.Address) == domain {
			c.errorf(index(path, i), "%s is an account of %s: expected an account at another provider", name, domain)
		}
	}
}

// checkBypass reports whether the domain has a valid way past its gateway.
func (c expander) checkBypass(path, domain string, d *Domain, hasSender bool) bool {
	switch {
	case d.Bypass == "":
		return false
	case d.Gateway == "" || !hasSender:
		c.errorf(path, "bypass needs a gateway, and an account under outside that sends")
	case domainOf(d.Bypass) == domain:
		c.errorf(path, "mail to %s crosses the gateway: "+
			"expected the account's address in another domain, such as one at onmicrosoft.com", domain)
	default:
		c.checkMailAddress(path, d.Bypass)
	}
	return !c.hasFailed(path)
}

// checkDomainAddress checks that the domain's canaries go to an address in it.
func (c expander) checkDomainAddress(at, domain string, d *Domain, inside *Account) {
	if d.Address != "" {
		c.checkTaggedAddress(at+".address", d.Address)
		if domainOf(d.Address) != domain {
			c.errorf(at+".address", "expected an address at %s", domain)
		} else if len(inside.Logins) > 0 {
			c.errorf(at+".address",
				"one alias cannot reach the mailboxes of several logins: give %s an account of its own", domain)
		}
		return
	}

	for _, region := range append(sortedNames(inside.Logins), "") {
		if address := inside.loginOf(region).Address; address != "" && domainOf(address) != domain {
			c.errorf(at+".account",
				"%s is not an address at %s: name an account of that domain, or add its alias there as the field address",
				address, domain)
		}
	}
}

// DomainNames returns the names of the domains in the order of the file.
func (f *File) DomainNames() []string { return sortByPosition(f.doc, "domains", f.Domains) }

// AccountNames returns the names of the accounts in the order of the file.
func (f *File) AccountNames() []string { return sortByPosition(f.doc, "accounts", f.Accounts) }

func sortByPosition[T any](d *document, path string, sections map[string]T) []string {
	return slices.SortedFunc(maps.Keys(sections), func(a, b string) int {
		p, q := d.find(entry(path, a)), d.find(entry(path, b))
		return cmp.Or(p.line-q.line, p.column-q.column, strings.Compare(a, b))
	})
}
