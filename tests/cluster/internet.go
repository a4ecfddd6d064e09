package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

// The tenant's domains. Each of its users has an address in each of them.
const (
	Domain       = "example.test" // its MX is the gateway
	SecondDomain = "shop.test"    // likewise
	TenantDomain = "tenant.test"  // its MX is the tenant, past the gateway, like onmicrosoft.com
)

// Password is the first password of every mail user.
const Password = "demo-password"

// Internet is the mail systems of five companies, which relay mail to each other:
//
//	Outside1 (outside-1.test) ─┐               ┌─ mx1.gateway.test ─┐
//	                           ├── MX by DNS ──┤                    ├── Tenant (example.test)
//	Outside2 (outside-2.test) ─┘               └─ mx2.gateway.test ─┘
//
// Relay (relay.test) is a sending service with a suppression list. The gateway is also the tenant's smart host. Mail
// within one provider stays there. The users canary and spare log in at mail.outside-1.test, mail.outside-2.test,
// mail.relay.test and mail.tenant.test. Some faults:
//
//	n.Gateway.Set(mailsim.Hold, mailsim.In)
//	n.Gateway[0].SetDown(true)
//	n.Outside1.Set(mailsim.RcptReply("554 5.7.1 listed"), n.Gateway.IPs()...)
//	n.Tenant.SetIMAPDown(true)
//	n.DNS.SetMX(Domain)
//	n.Heal()
type Internet struct {
	Network *memnet.Network
	CA      *mailsim.CA // of all servers
	DNS     *DNS

	Tenant, Outside1, Outside2, Relay *Server
	Gateway                           Gateway

	servers []*Server
	closed  sync.Map // the hosts whose port 25 drops all packets
}

// Server is one host of a mail company.
type Server struct {
	*mailsim.Provider
	network *memnet.Network
}

// SetDown makes the host's packets vanish, or ends that.
func (s *Server) SetDown(down bool) { s.network.Isolate(s.Hostname(), down) }

// Gateway is the gateway's two MX hosts. Its methods are those of a Server, for both.
type Gateway [2]*Server

// Set sets the mode of both hosts.
func (g Gateway) Set(mode mailsim.Mode, selectors ...string) {
	for _, s := range g {
		s.Set(mode, selectors...)
	}
}

// Release ends their modes, and delivers the mail that they hold.
func (g Gateway) Release(selectors ...string) {
	for _, s := range g {
		s.Release(selectors...)
	}
}

// SetDown makes their packets vanish, or ends that.
func (g Gateway) SetDown(down bool) {
	for _, s := range g {
		s.SetDown(down)
	}
}

// Drain has each server work off its queue. See mailsim.Provider.Drain.
func (g Gateway) Drain(schedule mailsim.Schedule) {
	for _, s := range g {
		s.Drain(schedule)
	}
}

// Undelivered returns the Message-IDs of the mail that its servers hold, or have thrown away.
func (g Gateway) Undelivered() (ids []string) {
	for _, s := range g {
		ids = append(ids, s.Undelivered()...)
	}
	return ids
}

// Queue returns the number of messages in their queues.
func (g Gateway) Queue() int { return g[0].Queue() + g[1].Queue() }

// IPs returns their addresses. As selectors, these match the mail that comes from the gateway.
func (g Gateway) IPs() (ips []string) {
	for _, s := range g {
		ips = append(ips, s.network.IP(s.Hostname()).String())
	}
	return ips
}

const (
	tenantHost    = "mail.tenant.test"
	gatewayDomain = "gateway.test"
)

var gatewayHosts = []string{"mx1.gateway.test", "mx2.gateway.test"}

// healthyMX returns the MX records of all domains.
func healthyMX() map[string][]string {
	records := map[string][]string{
		Domain: gatewayHosts, SecondDomain: gatewayHosts, gatewayDomain: gatewayHosts, TenantDomain: {tenantHost},
		"outside-1.test": {"mail.outside-1.test"}, "outside-2.test": {"mail.outside-2.test"},
		"relay.test": {"mail.relay.test"},
	}
	for _, domain := range customerDomains() {
		records[domain] = gatewayHosts
	}
	return records
}

// StartInternet starts all servers on a new network. Each delays healthy mail by transit. Close ends them.
func StartInternet(transit time.Duration) (*Internet, error) {
	ca, err := mailsim.NewCA()
	if err != nil {
		return nil, err
	}

	network := memnet.NewNetwork()
	n := &Internet{Network: network, CA: ca, DNS: &DNS{network: network, mx: healthyMX()}}

	var errs []error
	start := func(host string, relay mailsim.Relay, domains ...string) *Server {
		s, err := n.startServer(host, relay, domains, transit)
		errs = append(errs, err)
		return s
	}
	n.Outside1 = start("mail.outside-1.test", mailsim.Relay{}, "outside-1.test")
	n.Outside2 = start("mail.outside-2.test", mailsim.Relay{}, "outside-2.test")
	n.Relay = start("mail.relay.test", mailsim.Relay{Suppresses: true}, "relay.test")

	domains := append([]string{Domain, SecondDomain, TenantDomain}, customerDomains()...)
	n.Tenant = start(tenantHost, mailsim.Relay{SmartHost: gatewayDomain}, domains...)
	for i, host := range gatewayHosts {
		relay := mailsim.Relay{Backend: tenantHost, Clients: []string{network.IP(tenantHost).String()}}
		n.Gateway[i] = start(host, relay, domains...)
	}

	if err := errors.Join(errs...); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Internet) startServer(
	host string, relay mailsim.Relay, domains []string, transit time.Duration,
) (*Server, error) {
	relay.Dial = n.dialThroughFirewall(host)
	relay.LookupMX = n.DNS.findExchangers
	cfg := mailsim.ProviderConfig{
		Listen:  n.Network.Listen,
		Host:    host,
		Domain:  domains[0],
		Aliases: domains[1:],
		Relay:   &relay,
		MX:      host + ":25",
		CA:      n.CA,
	}
	if relay.Backend == "" {
		cfg.SMTPS = host + ":465"
		cfg.IMAPS = host + ":993"
		cfg.Users = []mailsim.User{{Name: "canary", Password: Password}, {Name: "spare", Password: Password}}
	}
	for i := 1; i <= MaxCustomers && host == tenantHost; i++ {
		cfg.Users = append(cfg.Users, mailsim.User{Name: Customer(i), Password: Password})
	}

	p, err := mailsim.StartProvider(cfg)
	if err != nil {
		return nil, fmt.Errorf("starting %s: %w", host, err)
	}
	p.Set(mailsim.Delay(transit))

	s := &Server{p, n.Network}
	n.servers = append(n.servers, s)
	return s, nil
}

// SetPortClosed makes a firewall drop the packets to a host's port 25, or ends that.
func (n *Internet) SetPortClosed(host string, isClosed bool) { n.closed.Store(host, isClosed) }

func (n *Internet) dialThroughFirewall(from string) func(context.Context, string, string) (net.Conn, error) {
	dial := n.Network.Dial(from)
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if isClosed, _ := n.closed.Load(strings.TrimSuffix(address, ":25")); isClosed == true {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return dial(ctx, network, address)
	}
}

// Heal ends the faults of modes, ports, hosts and the DNS, and releases held mail. Deferred mail waits for
// its retry, or for Flush.
func (n *Internet) Heal() error {
	n.DNS.Reset()
	n.closed.Clear()

	var errs []error
	for _, s := range n.servers {
		s.SetDown(false)
		s.Set(mailsim.Normal)
		errs = append(errs, s.SetSMTPDown(false), s.SetIMAPDown(false))
	}
	for _, s := range n.servers {
		s.Release()
	}
	return errors.Join(errs...)
}

// Flush makes all servers retry their deferred mail at once.
func (n *Internet) Flush() {
	for _, s := range n.servers {
		s.Flush()
	}
}

// Close stops all servers.
func (n *Internet) Close() error {
	var errs []error
	for _, s := range n.servers {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}

// DNS answers the mail servers and the monitor's hosts, without caches. Every host name has an address,
// at which nobody may listen. It implements smtp.Resolver, and is safe for concurrent use.
type DNS struct {
	network *memnet.Network

	mu sync.Mutex
	mx map[string][]string // by domain
}

// SetMX replaces a domain's MX records. Without any, mail goes to its web host, which refuses connections.
func (d *DNS) SetMX(domain string, hosts ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mx[domain] = hosts
}

// Expire removes a domain.
func (d *DNS) Expire(domain string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.mx, domain)
}

// Reset restores the first records.
func (d *DNS) Reset() {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.Copy(d.mx, healthyMX())
}

// findExchangers returns a domain's MX hosts in random order, because they have one preference.
func (d *DNS) findExchangers(domain string) (hosts []string, exists bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	hosts, exists = d.mx[domain]
	exists = exists || strings.HasSuffix(domain, ".monitor.test") // it has an address, and needs no MX record
	hosts = slices.Clone(hosts)
	rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	return hosts, exists
}

func notFound(name string) error {
	return &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

// LookupMX is that of net.Resolver. It fails in the same way for a domain without records and an expired one.
func (d *DNS) LookupMX(_ context.Context, domain string) (records []*net.MX, err error) {
	hosts, _ := d.findExchangers(strings.TrimSuffix(domain, "."))
	if len(hosts) == 0 {
		return nil, notFound(domain)
	}

	for _, host := range hosts {
		records = append(records, &net.MX{Host: host + ".", Pref: 10})
	}
	return records, nil
}

// LookupHost is that of net.Resolver. It fails only for an expired domain.
func (d *DNS) LookupHost(_ context.Context, host string) ([]string, error) {
	host = strings.TrimSuffix(host, ".")
	if _, exists := d.findExchangers(host); !exists && healthyMX()[host] != nil {
		return nil, notFound(host)
	}
	return []string{d.network.IP(host).String()}, nil
}
