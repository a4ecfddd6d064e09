// Package providers is the table of well-known mail providers. docs/providers has the sources.
package providers

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"
)

// Provider holds the facts about a mail provider.
type Provider struct {
	Name       string
	Domains    []string // of its addresses, its servers, and the mail exchangers of its customers
	IMAP, SMTP string   // host:port
	Graph      string   // the address of Microsoft Graph
	Sent       string   // the IMAP folder in which it saves submitted mail
	Advice     string   // shown before the question for the password

	Methods []Method // the ways to log in, best first; none: only a password
	Guide   string   // its page in docs/providers
	Limits  []Limit  // the first that matches counts; none: unknown
}

// Method is a way to log in at a provider.
type Method struct{ Name, Description string }

// Limit is how many messages an account may submit in a day.
type Limit struct {
	Server  string   // the host at which it submits
	Domains []string // of the accounts that it applies to; none: all
	PerDay  int
}

var table = []Provider{
	{
		Name: "google", Domains: []string{"gmail.com", "googlemail.com", "google.com"},
		IMAP: "imap.gmail.com:993", SMTP: "smtp.gmail.com:465", Sent: "[Gmail]/Sent Mail",
		Advice: "Google needs an app password: https://myaccount.google.com/apppasswords",
		Guide:  "google-workspace.md",
		Methods: []Method{
			{"browser", "sign in once: the token opens this mailbox only"},
			{"password", "an app password: the quickest, if your administrator allows it"},
			{"key", "a service account: nobody signs in, but its key opens every mailbox of the domain"},
		},
		Limits: []Limit{
			{Server: "smtp.gmail.com", Domains: []string{"gmail.com", "googlemail.com"}, PerDay: 500},
			{Server: "smtp.gmail.com", PerDay: 2000},
			{Server: "smtp-relay.gmail.com", PerDay: 10000},
		},
	},
	{
		Name: "microsoft", Domains: []string{"outlook.com", "hotmail.com", "onmicrosoft.com", "mx.microsoft", "office365.com", "graph.microsoft.com"},
		IMAP: "outlook.office365.com:993", SMTP: "smtp.office365.com:587", Graph: "https://graph.microsoft.com", Sent: "Sent Items",
		Guide: "microsoft-365.md",
		Methods: []Method{
			{"key", "Graph with a certificate: needs neither SMTP AUTH nor IMAP, and nobody signs in"},
			{"secret", "Graph with a client secret, which lasts at most two years"},
			{"browser", "Graph after a sign-in, which a policy or a password reset can end"},
		},
		Limits: []Limit{{Server: "smtp.office365.com", PerDay: 10000}, {Server: "graph.microsoft.com", PerDay: 10000}},
	},
	{
		Name: "fastmail", Domains: []string{"fastmail.com", "messagingengine.com"},
		IMAP: "imap.fastmail.com:993", SMTP: "smtp.fastmail.com:465",
		Advice: "Fastmail needs an app password: Settings, Privacy & Security",
	},
	{
		Name: "icloud", Domains: []string{"icloud.com", "me.com"},
		IMAP: "imap.mail.me.com:993", SMTP: "smtp.mail.me.com:587",
		Advice: "iCloud needs an app-specific password",
	},
	{
		Name: "yahoo", Domains: []string{"yahoo.com"},
		IMAP: "imap.mail.yahoo.com:993", SMTP: "smtp.mail.yahoo.com:465",
		Advice: "Yahoo needs an app password",
	},
	{Name: "mailbox.org", Domains: []string{"mailbox.org"}, IMAP: "imap.mailbox.org:993", SMTP: "smtp.mailbox.org:465"},
	{Name: "posteo", Domains: []string{"posteo.de", "posteo.net"}, IMAP: "posteo.de:993", SMTP: "posteo.de:465"},
	{Name: "migadu", Domains: []string{"migadu.com"}, IMAP: "imap.migadu.com:993", SMTP: "smtp.migadu.com:465"},
}

// All returns the table. The caller must not change it.
func All() []Provider { return table }

// Names lists the providers for a message.
func Names() string {
	var names []string
	for _, p := range table {
		names = append(names, p.Name)
	}
	return strings.Join(names, ", ")
}

// Find returns the provider with this name, or to which this host or domain belongs.
func Find(host string) (Provider, bool) {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	isParent := func(domain string) bool { return strings.HasSuffix("."+host, "."+domain) }

	for _, p := range table {
		if host == p.Name || slices.ContainsFunc(p.Domains, isParent) {
			return p, true
		}
	}
	return Provider{}, false
}

// Detect returns the provider of a mail domain, by its name or its first mail exchanger. It returns the
// zero value for an unknown one, such as one behind a well-known gateway. It blocks for at most 5 s.
func Detect(ctx context.Context, domain string, lookupMX func(context.Context, string) ([]*net.MX, error)) (p Provider, isBehindGateway bool) {
	p, found := Find(domain)
	if found || domain == "" {
		return p, false
	}

	host, _ := FindExchanger(ctx, domain, lookupMX) // "" belongs to nobody
	p, _ = Find(host)
	_, isBehindGateway = FindGateway(host)
	return p, isBehindGateway
}

// FindExchanger returns the preferred mail exchanger of a domain. It fails if there is none, and blocks
// for at most 5 s.
func FindExchanger(ctx context.Context, domain string, lookupMX func(context.Context, string) ([]*net.MX, error)) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	exchangers, err := lookupMX(ctx, domain)
	if len(exchangers) == 0 || exchangers[0].Host == "." { // RFC 7505
		return "", cmp.Or(err, errors.New("the domain takes no mail"))
	}
	return strings.ToLower(strings.TrimSuffix(exchangers[0].Host, ".")), nil
}

// DailyLimit returns how many messages a day an account may submit at a host, or 0 if that is unknown.
func DailyLimit(host, username string) int {
	p, _ := Find(host)
	_, domain, _ := strings.Cut(strings.ToLower(username), "@")

	for _, l := range p.Limits {
		if l.Server == host && (l.Domains == nil || slices.Contains(l.Domains, domain)) {
			return l.PerDay
		}
	}
	return 0
}
