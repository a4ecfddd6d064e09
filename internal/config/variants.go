package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/duration"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/message"
)

// Content configures the inbound test messages that look like business mail, with HTML, a link and a small PDF.
// They reveal a filter that blocks legitimate mail. If only these messages fail, you get a ticket, and no downtime
// is recorded.
type Content struct {
	// Enabled is false if a filter is meant to stop such mail. Default: the top-level setting, or else true.
	Enabled *bool `yaml:"enabled,omitempty"`

	// Link is the https:// URL in them. A gateway may visit it. Default: the top-level setting, or else the domain's
	// own web site.
	Link string `yaml:"link,omitempty"`

	// Interval is the time between two of them, at least 1s. They take at most a twentieth of a sender's daily limit,
	// which can make it longer. Default: the top-level setting, or else 29m.
	Interval time.Duration `yaml:"interval,omitempty"`

	// Recipient is an alias of the domain's account that no allow rule names. It can be set only for a domain.
	// Default: the account's address with +content before the @. A relay uses the plain address, and sends
	// from its own with -content before the @ instead. With an alias, it sends from its usual address.
	Recipient string `yaml:"recipient,omitempty"`
}

const (
	defaultContentInterval = 29 * time.Minute
	contentDetail          = "content" // added to the local part of an address
)

// checkContent checks the content settings of a domain, or of the file if domain is "".
func (c checker) checkContent(at, domain string, content Content) {
	c.checkInterval(at+".interval", content.Interval)
	if err := message.ValidateLink(content.Link); content.Link != "" && err != nil {
		c.errorf(at+".link", "%v", err)
	}

	switch {
	case content.Recipient == "":
	case domain == "":
		c.errorf(at+".recipient", "each domain needs an alias of its own: move this line under the domain")
	case domainOf(content.Recipient) != domain:
		c.errorf(at+".recipient", "expected an alias of the domain's account at %s", domain)
	default:
		c.checkMailAddress(at+".recipient", content.Recipient)
	}
}

// addVariants gives a domain's inbound service its further mailboxes and its content canaries. mailboxes is the
// result of checkMailboxes.
func (c expander) addVariants(s *Service, domain string, d *Domain, mailboxes []string) {
	if len(d.Mailboxes) > 0 {
		s.Mailboxes = []string{untaggedAddress(cmp.Or(d.Address, c.f.Accounts[d.Account].Address))}
	}
	for _, name := range mailboxes {
		s.Mailboxes = append(s.Mailboxes, c.f.account(name).Address)
	}

	if *cmp.Or(d.Content.Enabled, c.f.Content.Enabled, new(true)) {
		s.ContentInterval = cmp.Or(d.Content.Interval, c.f.Content.Interval, defaultContentInterval)
	}

	for _, r := range slices.DeleteFunc(slices.Clone(s.Routes), func(r *Route) bool { return r.IsWitness }) {
		for i, name := range mailboxes {
			v := r.variant(mailboxRouteName(domain, r.From, name), roster.Variant{Mailbox: i + 1})
			v.To = name
			v.Recipient = ""
			s.Variants = append(s.Variants, v)
		}

		if s.ContentInterval > 0 {
			v := r.variant(derivedName(domain, "content-from-"+r.From), roster.Variant{IsContent: true})
			v.Link = cmp.Or(d.Content.Link, c.f.Content.Link, "https://"+domain+"/")
			v.Recipient = cmp.Or(d.Content.Recipient, v.Recipient)
			v.hasOwnAddress = d.Content.Recipient != ""
			s.Variants = append(s.Variants, v)
		}
	}
}

func (r Route) variant(name string, v roster.Variant) *Route {
	r.Base = r.Name
	r.Name = name
	r.Variant = v
	return &r
}

// avoidAllowRules gives a content route a sender or a recipient that an allow rule for the plain canaries does not
// name. A relay may send as any address of its domain, and would suppress a recipient that the domain refuses.
//
// The relay gets another local part and not a plus address. Rspamd ignores a plus suffix, so when it greylists a PDF,
// it would defer the plain canaries too.
func (r *NodeRoute) avoidAllowRules(from *NodeAccount) {
	switch {
	case !r.Variant.IsContent, r.hasOwnAddress:
	case from.IsRelay():
		r.Sender = contentSender(r.Sender)
	case !strings.Contains(r.Recipient, probes.TagMark):
		r.Recipient = probes.WithPlus(r.Recipient, contentDetail)
	}
}

// contentSender returns the address from which a relay with some usual address sends content canaries.
func contentSender(usual string) string {
	local, domain, _ := strings.Cut(usual, "@")
	local, _, _ = strings.Cut(local, "+")
	return local + "-" + contentDetail + "@" + domain
}

// describeVariants returns what to add to the sentence about a service's speed.
func (s *Service) describeVariants() (text string) {
	if n := len(s.Mailboxes); n > 0 {
		text += fmt.Sprintf("; each of its %d mailboxes gets one every %s",
			n, duration.FormatSetting(s.Interval*time.Duration(n)))
	}
	if s.ContentInterval > 0 {
		text += "; one with a link and an attachment every " + duration.FormatSetting(s.ContentInterval)
	}
	return text
}
