//go:build !race

package cluster

import (
	"cmp"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
	"mailquorum/tests/fake/testnet"
)

// dnsFile is File with resolvers as its controls, as init writes it.
var dnsFile = edited(File, `"tls://control-1.test", "tls://control-2.test", "tls://control-3.test"`,
	"dns://192.0.2.91, dns://192.0.2.92, dns://192.0.2.93")

// surroundings are what one host has to itself, and their faults. They are safe for concurrent use.
type surroundings struct {
	world      *World
	staleEnded []time.Time // when its stale IMAP sessions began to work again; only the tale uses it

	mu     sync.Mutex
	faults localFaults
}

// localFaults are the faults of one host. The zero value has none.
type localFaults struct {
	wrongAddress   func(host string) string // the host whose address the resolver gives instead, or ""
	wrongMX        bool                     // the resolver says that all mail goes to parked.test
	isResolverDead bool                     // for the names of mail servers
	lookupTime     time.Duration            // likewise

	interceptor  string        // the host that answers in place of each mail server, with its own certificate
	closedPorts  []string      // packets to them vanish
	readingPause time.Duration // before each answer of an IMAP server
	pausedUntil  time.Time     // the agent and its mail connections stand still
}

func (s *surroundings) set(f localFaults) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = f
}

func (s *surroundings) get() localFaults {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.faults
}

// resolve returns the host that the resolver takes a name for.
func (s *surroundings) resolve(host string) string {
	if lie := s.get().wrongAddress; lie != nil && net.ParseIP(host) == nil {
		if other := lie(strings.TrimSuffix(host, ".")); other != "" {
			return other
		}
	}
	return host
}

func (s *surroundings) LookupHost(ctx context.Context, host string) ([]string, error) {
	if net.ParseIP(host) != nil {
		return []string{host}, nil
	}
	select {
	case <-time.After(s.get().lookupTime):
	case <-ctx.Done():
		return nil, lookupTimeout(ctx, host)
	}
	if s.get().isResolverDead && parkAll(host) != "" {
		return nil, &net.DNSError{Err: "server misbehaving", Name: host, IsTemporary: true}
	}
	return s.world.DNS.LookupHost(ctx, s.resolve(host))
}

func (s *surroundings) LookupMX(ctx context.Context, domain string) ([]*net.MX, error) {
	if s.get().wrongMX {
		return []*net.MX{{Host: "parked.test.", Pref: 10}}, nil
	}
	return s.world.DNS.LookupMX(ctx, domain)
}

func (s *surroundings) adjust(o *daemon.Options) {
	dial := o.Network.Dial
	o.Hooks.Pause = s.pause
	o.Network.Resolver = s
	o.Network.Dial = func(ctx context.Context, _, address string) (net.Conn, error) {
		host, port, _ := net.SplitHostPort(address)
		if port != "465" && port != "993" {
			return dial(ctx, "tcp", address) // the resolvers speak TCP too
		}

		if _, err := s.LookupHost(ctx, host); err != nil {
			return nil, err
		}
		if err := s.awaitOpen(ctx, port); err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
		}
		conn, err := dial(ctx, "tcp", net.JoinHostPort(cmp.Or(s.get().interceptor, s.resolve(host)), port))
		if err != nil {
			return nil, err
		}
		return &mailConn{Conn: conn, surroundings: s, port: port}, nil
	}
}

func (s *surroundings) pause() { time.Sleep(time.Until(s.get().pausedUntil)) }

func (s *surroundings) isClosed(port string) bool { return slices.Contains(s.get().closedPorts, port) }

// awaitOpen waits until packets to a port get through.
func (s *surroundings) awaitOpen(ctx context.Context, port string) error {
	for s.pause(); s.isClosed(port) && ctx.Err() == nil; {
		time.Sleep(time.Second)
	}
	return ctx.Err()
}

// mailConn is a connection to a mail server that suffers from its host's faults.
type mailConn struct {
	net.Conn
	*surroundings
	port  string
	reads int
}

func (c *mailConn) Read(b []byte) (int, error) {
	began := time.Now()
	n, err := c.Conn.Read(b)
	wasWaiting := time.Since(began) == 0 // it came during the last pause, and TCP would have passed it on with the rest
	c.pause()
	if c.reads++; c.port == "993" && c.reads > 3 && err == nil && !wasWaiting { // after the handshake
		time.Sleep(c.get().readingPause)
	}
	if c.port == "993" && c.isClosed(c.port) && err == nil { // a submission that is under way may finish
		return c.Read(b)
	}
	return n, err
}

func (c *mailConn) Write(b []byte) (int, error) {
	c.pause()
	return c.Conn.Write(b)
}

// parkAll is a resolver that sends the names of all servers to a web host, except those of the monitor itself.
func parkAll(host string) string {
	if strings.HasSuffix(host, ".monitor.test") || strings.HasSuffix(host, ".pager.test") || host == "chat.test" {
		return ""
	}
	return "parked.test"
}

// localWorld is a cluster whose hosts can have faults of their own.
type localWorld struct {
	*bubble
	around map[string]*surroundings // by region
}

// inLocalWorld runs a tale on a cluster of dnsFile, or of a file like it. prepare may be nil.
func inLocalWorld(t *testing.T, file string, prepare, tale func(w *localWorld)) {
	skipIfShort(t)
	inWorld(t, file, func(b *bubble) {
		w := &localWorld{bubble: b, around: map[string]*surroundings{}}
		for _, region := range []string{"eu-west", "us-east", "ap-south"} {
			w.around[region] = &surroundings{world: b.World}
		}
		b.opt.Adjust = func(region string, o *daemon.Options) { w.around[region].adjust(o) }

		records := map[string][]string{".": {"a.root-servers.net."}, Domain: {"10 mx1.gateway.test.", "10 mx2.gateway.test."}}
		for _, host := range []string{"a.root-servers.net", tenantHost, "mail.outside-1.test", "mail.outside-2.test"} {
			records[host] = []string{b.Network.IP(host).String()}
		}
		for _, control := range []string{"192.0.2.91", "192.0.2.92", "192.0.2.93"} {
			l, err := b.Network.Listen(control + ":53")
			b.must(err)
			defer testnet.ServeDNS(l, records)()
		}
		b.Network.IP("parked.test")

		if prepare != nil {
			prepare(w)
		}
		b.startCluster()
		tale(w)
	})
}

func (w *localWorld) setFaults(f localFaults, regions ...string) {
	for _, region := range regions {
		w.around[region].set(f)
	}
}

// wantNoBlame fails the test if a provider has had an incident or downtime, or if mail counts as lost.
func (w *localWorld) wantNoBlame() {
	w.Helper()
	for region, c := range w.Coordinators() {
		for _, in := range c.Incidents() {
			switch in.Subject.Kind() {
			case api.SubjectDelivery, api.SubjectRoute, api.SubjectRegional, api.SubjectChange:
				w.Errorf("the trouble is ours, but %s has the incident %s: %s", region, in.ID, wording.Title(in))
			}
		}
	}

	accounts, err := w.coordinator("eu-west").SLA(thisMonth(), "")
	w.must(err)
	for _, a := range accounts {
		if a.Down > 0 {
			w.Errorf("%s is charged %d minutes, want none", a.Service, a.Down)
		}
	}
}

// wantBlindAlert waits for the alert that the monitor is blind, which must have the text.
func (w *localWorld) wantBlindAlert(text string) {
	w.Helper()
	w.within(30*time.Minute, "the blind alert", func() bool { return len(w.Pager.Incidents()) > 0 })
	time.Sleep(15 * time.Second) // a chat room's turns go by the clock, so it may get the alert after the pager
	if alert := w.Pager.Incidents()[0]; !strings.Contains(alert.Key, "/blind/") || !w.Room.has(text) {
		w.Errorf("alerted %s: %s\nwant it blind, and %q in\n%s", alert.Key, alert.Summary, text, strings.Join(w.Room.Messages(), "\n"))
	}
}

func TestAResolverThatLiesBlamesNobody(t *testing.T) {
	onlyTenant := func(host string) string { return map[string]string{tenantHost: "parked.test"}[host] }
	for name, faults := range map[string]localFaults{
		"about all names": {wrongAddress: parkAll, wrongMX: true},
		"about one name":  {wrongAddress: onlyTenant},
	} {
		t.Run(name, func(t *testing.T) {
			inLocalWorld(t, dnsFile, nil, func(w *localWorld) {
				w.setFaults(faults, "us-east", "ap-south")
				w.wantBlindAlert("check /etc/resolv.conf")

				w.setFaults(localFaults{}, "us-east", "ap-south")
				w.awaitResolve()
				w.wantNoBlame()
			})
		})
	}
}

// The regions reach the tenant at an inner address, and the controls give a public one that keeps working.
func TestSplitDNSHidesNoOutage(t *testing.T) {
	const inner = "inner.tenant.test"
	var stop func()
	prepare := func(w *localWorld) {
		stop = w.forward(inner, tenantHost, "465")
		w.Cleanup(w.forward(inner, tenantHost, "993"))
		split := localFaults{wrongAddress: func(host string) string { return map[string]string{tenantHost: inner}[host] }}
		w.setFaults(split, "eu-west", "us-east", "ap-south")
	}

	inLocalWorld(t, dnsFile, prepare, func(w *localWorld) {
		stop()
		if alert := w.awaitAlert(w.Pager, 1); !strings.Contains(alert.Key, "/delivery/") {
			t.Errorf("alerted %s: %s", alert.Key, alert.Summary)
		}
	})
}

// forward passes the connections to a port of one host on to another.
func (w *localWorld) forward(from, to, port string) (stop func()) {
	l, err := w.Network.Listen(net.JoinHostPort(from, port))
	w.must(err)
	return testnet.Serve(l, nil, func(client net.Conn) {
		server, err := w.Network.Dial(from)(context.Background(), "tcp", net.JoinHostPort(to, port))
		if err != nil {
			return
		}
		defer server.Close()
		go func() {
			io.Copy(client, server)
			client.Close()
		}()
		io.Copy(server, client)
	})
}

// With one outside account, two silent companies look like closed ports. Here one was silent long before.
func TestADeadOutsideProviderHidesNoOutage(t *testing.T) {
	inLocalWorld(t, edited(dnsFile, "[outside-1, outside-2]", "[outside-1]"), nil, func(w *localWorld) {
		w.must(w.Outside1.SetSMTPDown(true))
		time.Sleep(9 * time.Minute)
		w.closeSMTP()
		w.within(20*time.Minute, "the outage", w.state(api.Down, Internal))
	})
}
