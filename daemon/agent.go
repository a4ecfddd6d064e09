package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"mailquorum/agent"
	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/internal/telemetry"
	"mailquorum/internal/wait"
	"mailquorum/probes"
	"mailquorum/probes/oauth"
	"mailquorum/probes/outbound"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
	"mailquorum/setup"
)

// addAgent adds the agent's job to a node.
func (p *process) addAgent(ctx context.Context, a *assembly) error {
	n := a.plan.node
	if err := p.openJournal(a.log); err != nil {
		return err
	}
	a.Journal = p.journal
	a.databases = append(a.databases, p.journal.Writable)

	traces, flush, err := telemetry.StartTracing(ctx, n.Name, n.Name, p.Version, a.log)
	if err != nil {
		return err
	}
	a.cleanups = append(a.cleanups, flush)

	prober := Prober{Network: p.Network, Host: &p.Host, Log: a.Node.Log}
	routes, mailboxes, err := prober.Build(n, func(r config.NodeRoute) bool { return a.plan.isCurrent(r.Service) })
	if err != nil {
		return err
	}

	var portAddress string
	for i, m := range mailboxes {
		mailboxes[i].LastCheck = p.Host.LastCheck
		if m.Protocol == probes.Receiver {
			portAddress = m.Address
			mailboxes[i].Listen = p.port.listen
		}
	}

	a.mailboxes = mailboxes
	a.Agent, err = agent.New(agent.Config{
		Node:       a.Node,
		Journal:    p.journal,
		Routes:     routes,
		Mailboxes:  mailboxes,
		IsPortKept: p.port.keepAt(portAddress),
		Tracer:     traces,
		Resolver:   p.Network.Resolver,
		Controls:   n.Controls,
		ControlTLS: &tls.Config{RootCAs: p.Network.RootCAs},
		Dial:       p.Network.Dial,
		Pause:      p.Hooks.Pause,

		MailedCustomers: n.File.CountMailedCustomers(),
	})
	if err != nil {
		return err
	}
	a.mux.Handle("/debug/", a.Agent.Handler())

	for _, account := range n.Accounts {
		if !account.NotAfter.IsZero() {
			expiry := a.Node.Metrics.Gauge("mailquorum_credential_expiry_timestamp_seconds", account.Name, n.Name)
			expiry.Set(float64(account.NotAfter.Unix()))
		}
	}
	a.background = append(a.background, func(ctx context.Context) { logExpiries(ctx, n, a.log) })
	return nil
}

// Prober converts a region's routes and accounts for the agent, and for a check.
type Prober struct {
	Network Network
	Log     *slog.Logger

	// Host keeps the newest refresh tokens. Before a host is set up, TokenStore does. Both may be nil.
	Host       *setup.Host
	TokenStore func(secretName string) oauth.Store
}

// Build returns the routes that isWanted selects, and the mailboxes that they need.
func (p Prober) Build(n *config.Node, isWanted func(config.NodeRoute) bool) ([]agent.Route, []reader.Config, error) {
	wanted := slices.DeleteFunc(slices.Clone(n.Routes), func(r config.NodeRoute) bool { return !isWanted(r) })

	var mailboxes []reader.Config
	tokens := map[string]oauth.TokenSource{}
	for _, name := range slices.Sorted(maps.Keys(n.Accounts)) {
		a := n.Accounts[name]
		sends := slices.ContainsFunc(wanted, func(r config.NodeRoute) bool { return r.From == name })
		isRead := slices.ContainsFunc(wanted, func(r config.NodeRoute) bool {
			return r.To == name || slices.Contains(r.Bounces, name)
		})
		if !sends && !isRead {
			continue
		}

		if a.OAuth != nil && a.LogsIn {
			holder := a.TokenAccount()
			if tokens[holder] == nil {
				source, err := p.tokenSource(n.Accounts[holder])
				if err != nil {
					return nil, nil, fmt.Errorf("account %s: %w", holder, err)
				}
				tokens[holder] = source
			}
			tokens[name] = tokens[holder]
		}
		if isRead {
			mailboxes = append(mailboxes, p.Mailbox(n, a, tokens[name]))
		}
	}

	var routes []agent.Route
	for _, r := range wanted {
		from := n.Accounts[r.From]
		protocol, account := from.SendProtocol(), r.From
		if r.MX != "" {
			protocol, account = probes.SMTPAndIMAP, ""
		}

		routes = append(routes, agent.Route{
			Protocol:   protocol,
			Name:       r.Name,
			Service:    r.Service,
			Account:    account,
			Base:       r.Base,
			Variant:    r.Variant,
			Link:       r.Link,
			To:         r.Recipient,
			Mailbox:    r.To,
			Bounces:    r.Bounces,
			ReturnPath: r.ReturnPath,
			Reuse:      from.Reuse && r.MX == "",
			Submit:     p.submission(n, r, tokens[r.From]),
		})
	}
	return routes, mailboxes, nil
}

func (p Prober) tlsConfig(a *config.NodeAccount) *tls.Config {
	c := a.TLS.Clone()
	c.RootCAs = cmp.Or(c.RootCAs, p.Network.RootCAs)
	return c
}

func password(a *config.NodeAccount) secret.Secret {
	if a.OAuth != nil {
		return secret.Secret{}
	}
	return a.Secret
}

// submission converts the sending side of a route.
func (p Prober) submission(n *config.Node, r config.NodeRoute, tokens oauth.TokenSource) smtp.Config {
	from := n.Accounts[r.From]
	_, domain, _ := strings.Cut(r.Sender, "@")
	c := smtp.Config{
		From:      r.Sender,
		To:        r.Recipient,
		Hello:     cmp.Or(from.Hello, qualifiedHostname(), domain),
		TLSConfig: p.tlsConfig(from),
		Dial:      p.Network.Dial,
		Resolver:  p.Network.Resolver,
		Timeout:   min(smtp.DefaultTimeout, n.File.Timing.Upkeep*9/10),
	}
	if r.DKIMKey != nil {
		c.DKIM = &smtp.DKIM{Domain: domain, Selector: r.DKIMSelector, Key: r.DKIMKey}
	}

	if r.MX != "" { // anybody can name a domain, so it gets nothing of the account's login
		c.Domain = r.MX
		c.TLS = probes.Opportunistic
		c.TLSConfig = &tls.Config{RootCAs: c.TLSConfig.RootCAs}
		return c
	}

	c.Address = from.SendServer()
	c.TLS = probes.TLSMode(from.SMTPTLS)
	c.AllowPlainAuth = from.SMTPTLS == config.Plain // package config allows that only on loopback
	c.Username = from.Username
	c.Password = password(from)
	c.Tokens = tokens
	c.Mechanism = from.Mechanism
	return c
}

// qualifiedHostname returns this host's name if it has a dot and is fit for EHLO, else "".
func qualifiedHostname() string {
	if name, err := os.Hostname(); err == nil && strings.Contains(name, ".") && probes.ValidHello(name) {
		return name
	}
	return ""
}

// Mailbox converts the reading side of an account.
func (p Prober) Mailbox(n *config.Node, a *config.NodeAccount, tokens oauth.TokenSource) reader.Config {
	const usualPatience = 30 * time.Second // shorter only with the times of a test
	c := reader.Config{
		Name:      a.Name,
		Protocol:  a.ReadProtocol(),
		Address:   a.ReadServer(),
		TLS:       probes.TLSMode(a.IMAPTLS),
		TLSConfig: p.tlsConfig(a),
		Dial:      p.Network.Dial,
		Log:       p.Log,

		Username:  a.Username,
		Password:  password(a),
		Tokens:    tokens,
		Mechanism: a.Mechanism,

		Junk:       a.Junk,
		Sent:       a.Sent,
		AuthservID: a.AuthservID,
		Keep:       a.Keep,
		Shared:     a.IsShared,

		Watchdog: min(usualPatience, n.File.Timing.Deadline),

		// A failure supports a vote for two intervals. With a longer pause the vote would flap.
		Backoff: min(usualPatience, n.File.Timing.Deadline/2, n.File.Timing.Upkeep),
	}

	if a.IsRegions {
		c.Address = a.Receiver.Listen
		c.Host = a.Receiver.Name
		c.Listen = p.Network.listen
		c.Shared = false
		return c
	}

	c.Folder = a.Folders[0]
	c.Folders = a.Folders[1:]
	return c
}

// OAuthConfig converts an account that has oauth.
func (p Prober) OAuthConfig(a *config.NodeAccount) oauth.Config {
	dialer := outbound.Dialer{
		Dial:          p.Network.Dial,
		TLS:           &tls.Config{RootCAs: p.tlsConfig(a).RootCAs},
		AnswerTimeout: oauth.AnswerTimeout,
	}
	o := a.OAuth
	c := oauth.Config{
		Endpoint:  o.Endpoint,
		ClientID:  o.ClientID,
		Subject:   a.Username,
		Scopes:    o.Scopes,
		BasicAuth: o.BasicAuth,
		Client:    dialer.Client(),
	}

	switch o.Method {
	case config.WithKey:
		c.Key = a.Signer
		c.Endpoint = cmp.Or(o.Endpoint, a.Signer.Endpoint)
	case config.WithSecret:
		c.ClientSecret = a.Secret
	case config.WithBrowser:
		c.ClientSecret = a.ClientSecret
		c.RefreshToken = a.Secret
	}
	return c
}

// tokenSource returns an account's token source.
func (p Prober) tokenSource(a *config.NodeAccount) (*oauth.Source, error) {
	c := p.OAuthConfig(a)
	switch {
	case p.Host != nil:
		c.Store = setup.TokenFile{Host: *p.Host, Name: a.SecretName, Configured: c.RefreshToken, Log: p.Log}
	case p.TokenStore != nil:
		c.Store = p.TokenStore(a.SecretName)
	}
	return oauth.New(c)
}

// logExpiries warns once a day of each credential that expires soon, until ctx ends. The warnings of
// the configuration cover the first day.
func logExpiries(ctx context.Context, n *config.Node, log *slog.Logger) {
	for wait.For(ctx, 24*time.Hour) {
		for _, a := range n.Accounts {
			if text := a.ExpiryWarning(); text != "" {
				log.Warn(text, "account", a.Name)
			}
		}
	}
}
