package config

import (
	"cmp"
	"strings"

	"mailquorum/internal/roster"
)

// Route is one mail path: a region submits a test message with one account, and waits for it in the mailbox of
// another.
type Route struct {
	// From names the account that sends. Required.
	From string `yaml:"from"`

	// To names the account that receives. Required.
	To string `yaml:"to"`

	// Recipient is the address that test messages go to, such as one that redirects to the account. In
	// canary+{tag}@example.com, {tag} becomes the test message's tag. The agent then finds a test message even if a
	// gateway rewrites header and body, but greylisting may delay each one. Default: the address of to.
	Recipient string `yaml:"recipient,omitempty"`

	// Sender is the address that test messages come from. Default: the address of from.
	Sender string `yaml:"sender,omitempty"`

	// ReturnPath is the envelope sender, which receives bounces. With {tag}, the agent can match a bounce that quotes
	// nothing of the test message (VERP). Default: the sender.
	ReturnPath string `yaml:"return_path,omitempty"`

	// MX is a domain. Regions deliver directly to its MX servers, on port 25 and without a
	// login, with TLS if it works. They need an open port 25, reverse DNS, and a place in the
	// sender's SPF record. Default: none, they submit at the server of from.
	MX string `yaml:"mx,omitempty"`

	// DKIMSelector makes the agent sign the test messages for the sender's domain (RFC 6376), for use with mx. The
	// secret ROUTE.dkim is the PEM key, RSA or Ed25519. `mailquorum config check` prints the DNS record. Default: none.
	DKIMSelector string `yaml:"dkim_selector,omitempty"`

	// Provider is the company whose incidents and SLA the route belongs to. Default: the provider of the sending
	// account if that is a relay. Otherwise it is the provider of a domain that uses the receiving or the sending
	// account, or failing that, the provider of the sending account.
	Provider string `yaml:"provider,omitempty"`

	// Regions are the regions that monitor it. Default: all.
	Regions []string `yaml:"regions,omitempty"`

	Audience `yaml:",inline"`

	// Parse sets these.
	Name    string `yaml:"-"`
	Service string `yaml:"-"`

	IsWitness bool         `yaml:"-"` // it is a domain's bypass
	Pace      roster.Route `yaml:"-"` // without its name

	// One of Service.Variants has these too.
	Base    string         `yaml:"-"` // the name of the route whose canaries it varies
	Variant roster.Variant `yaml:"-"`
	Link    string         `yaml:"-"` // in a content canary

	hasOwnAddress bool   // the file names the recipient of its content canaries
	path          string // where its problems are shown
}

func (c expander) expandRoute(name string, r *Route) {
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

func (c expander) checkMessage(at string, r *Route) {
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
		c.errorf(at+".dkim_selector", "%s is not a DNS name: expected a word such as mailquorum", quote(r.DKIMSelector))
	}
}

func (c expander) checkRouteRegions(path string, regions []string) {
	c.checkNoRepeats(path, regions)
	for i, name := range regions {
		g := findNamed(c.document, index(path, i), "region", name, c.f.Regions)
		if g != nil && !g.Jobs.Includes(roster.Agent) {
			c.errorf(index(path, i), "%s only coordinates: it sends no test messages. Remove it here, or change its jobs", name)
		}
	}
}

// checkSubmission checks that a route's fields fit the server at which it submits.
func (c expander) checkSubmission(at string, r *Route, from, to *Account) {
	if r.Recipient != "" && len(to.Logins) > 0 {
		c.errorf(at+".recipient",
			"one address cannot reach the mailboxes of several logins: name an account without logins as to")
	}

	switch {
	case r.MX != "" && !validDomain(r.MX):
		c.errorf(at+".mx", "%s is not a domain: expected one such as example.com, without a port", quote(r.MX))
	case r.MX != "":
		if recipient := cmp.Or(r.Recipient, to.Address); domainOf(recipient) != strings.ToLower(r.MX) {
			c.warnf(at+".mx", "the MX servers of %s may refuse to relay mail to %s", r.MX, recipient)
		}
	case from.Graph != "":
		c.forbid(at, "cannot be used with Microsoft Graph: remove it", "return_path", "dkim_selector")
	}
}

// defaultProvider implements the default of Route.Provider.
func (c expander) defaultProvider(r *Route, from *Account) string {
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
