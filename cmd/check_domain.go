package cmd

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/net/idna"

	"mailquorum/internal/config"
	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/setup"
)

// domainOf returns what follows the last @ of an address, or all of a text without one.
func domainOf(address string) string { return address[strings.LastIndex(address, "@")+1:] }

// topLevelDomain tells a domain from a mistyped route, such as example.com-inbond.
var topLevelDomain = regexp.MustCompile(`\.([a-z]{2,}|xn--[a-z0-9-]+)$`)

// parseDomain returns the domain that an argument names, in ASCII and lower case, or "". It also takes an address.
func parseDomain(argument string) string {
	domain, err := idna.Lookup.ToASCII(strings.TrimSuffix(domainOf(argument), "."))
	if err != nil || !probes.ValidHost(domain) || !topLevelDomain.MatchString(domain) {
		return ""
	}
	return domain
}

// expandDomains replaces each argument that is a watched domain, and no route, by the routes of that domain
// whose canaries are plain.
func expandDomains(cmd *cobra.Command, n *config.Node, arguments []string) (routes []string) {
	for _, argument := range arguments {
		domain := parseDomain(argument)
		var own []string
		for _, r := range n.Routes {
			watches := func(s *config.Service) bool { return s.Name == r.Service && s.Path != nil && s.Path.Domain == domain }
			if slices.ContainsFunc(n.File.Services, watches) && !r.Variant.IsContent {
				own = append(own, r.Name)
			}
		}

		if own == nil || slices.Contains(routeNames(n), argument) {
			routes = append(routes, argument)
			continue
		}
		cmd.PrintErrf("This host monitors %s, so a test message is sent on each of its routes.\n", domain)
		routes = append(routes, own...)
	}
	return routes
}

// findNewDomain returns the domain that the only argument names if this host does not watch it, and else "".
// n is nil if the file cannot be loaded. Its error then matters only if the file mentions the argument.
func findNewDomain(cmd *cobra.Command, file string, n *config.Node, arguments []string) string {
	if len(arguments) != 1 {
		return ""
	}

	domain := parseDomain(arguments[0])
	if n != nil {
		isWatched := slices.ContainsFunc(n.File.Services, func(s *config.Service) bool {
			return s.Path != nil && s.Path.Domain == domain
		})
		if isWatched || slices.Contains(routeNames(n), arguments[0]) {
			return ""
		}
		return domain
	}

	content, err := config.ReadFile(file)
	if bytes.Contains(content, []byte(domain)) || err != nil && cmd.Flags().Changed("config") {
		return ""
	}
	return domain
}

// validateNames fails for arguments of check that cannot be routes, and are not usable as a domain either.
func validateNames(names []string, lacksFile bool) error {
	const notDomain = "%q is not a domain: expected the part after the @ of its addresses, " +
		"as in `mailquorum check example.com`"
	for _, name := range names {
		switch {
		case parseDomain(name) != "":
		case !roster.ValidName(name):
			return usageErrorf(notDomain, name)
		case lacksFile:
			return usageErrorf(notDomain+". This host has no configuration, so it has no routes to test", name)
		}
	}

	if lacksFile && len(names) > 1 {
		return usageErrorf("check one domain at a time")
	}
	return nil
}

// domainReport is what check finds out about a domain without an account.
type domainReport struct {
	providers.Domain
	Servers []serverReport `json:"servers"`
	Advice  []string       `json:"advice,omitempty"` // about ports, in sentences
	Needs   []string       `json:"needs"`            // what to get before init, in sentences
}

// serverReport says which ports of a server this host can reach.
type serverReport struct {
	Use      serverUse    `json:"use"`
	Provider string       `json:"provider,omitempty"`
	Host     string       `json:"host"`
	Ports    []portReport `json:"ports"` // the usual one first
}

// serverUse is what the monitor would use a server for.
type serverUse string

const (
	useSMTP   serverUse = "smtp"
	useIMAP   serverUse = "imap"
	useGraph  serverUse = "graph"
	useTokens serverUse = "tokens"
	useRelay  serverUse = "relay"
	useMX     serverUse = "mx"
)

type portReport struct {
	Port  string `json:"port"`
	Open  bool   `json:"open"` // it accepts a connection
	Error string `json:"error,omitempty"`

	err error
}

// checkDomain writes what the DNS tells about a domain, which ports this host can reach, and what init needs.
// It blocks for at most 10 s. It does not return an error for a closed port.
func checkDomain(cmd *cobra.Command, name, output string) error {
	domain, err := providers.Survey(cmd.Context(), resolver(), name)
	if err != nil {
		return err
	}

	report := domainReport{Domain: domain, Servers: listServers(domain)}
	tryServers(cmd.Context(), report.Servers)
	if err := context.Cause(cmd.Context()); err != nil {
		return err
	}

	report.Advice = report.adviseOnPorts()
	report.Needs = report.listNeeds()
	return writeOutput(cmd.OutOrStdout(), output, encodeJSON(report), report.write)
}

// listServers returns the servers of the domain's provider, the well-known relays, and the domain's MX server.
// That is tried only on port 25, because it may be a gateway that has no mailboxes.
func listServers(d providers.Domain) (servers []serverReport) {
	add := func(use serverUse, provider, host string, ports ...string) {
		s := serverReport{Use: use, Provider: provider, Host: host}
		for _, port := range ports {
			s.Ports = append(s.Ports, portReport{Port: port})
		}
		servers = append(servers, s)
	}
	addURL := func(use serverUse, address string) {
		if u, err := url.Parse(address); err == nil && u.Host != "" {
			add(use, d.Mailbox, u.Host, "443")
		}
	}

	if p, isKnown := providers.Find(d.Mailbox); isKnown {
		addURL(useGraph, p.Graph)
		addURL(useTokens, cmp.Or(p.OAuth.Authority, p.OAuth.Token))

		smtp, _, _ := net.SplitHostPort(p.SMTP)
		imap, port, _ := net.SplitHostPort(p.IMAP)
		add(useSMTP, p.Name, smtp, p.SMTPPorts...)
		add(useIMAP, p.Name, imap, port)
	}

	for _, relay := range providers.Relays() {
		add(useRelay, relay.Name, relay.SampleHost(), relay.SMTPPorts...)
	}
	add(useMX, cmp.Or(d.Gateway, d.Mailbox), d.MX[0].Host, "25")
	return servers
}

// tryServers tries all ports at once. HTTPS goes through the proxy, as it would for a canary.
func tryServers(ctx context.Context, servers []serverReport) {
	var wg sync.WaitGroup
	for _, s := range servers {
		dial := network.Dialer().Direct
		if s.Use == useGraph || s.Use == useTokens {
			dial = network.Dialer().Tunnel
		}

		for i := range s.Ports {
			wg.Go(func() {
				p := &s.Ports[i]
				p.err = setup.TryPort(ctx, dial, net.JoinHostPort(s.Host, p.Port))
				p.Open = p.err == nil
				if p.err != nil {
					p.Error = probes.Clean(p.err.Error())
				}
			})
		}
	}
	wg.Wait()
}
