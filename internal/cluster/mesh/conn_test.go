package mesh

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/probes/outbound"
	"mailquorum/tests/fake/proxytest"
)

// A stranger has a key that is in no roster but its own.
func TestStrangerIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 10*time.Millisecond)
		defer c.stop()
		a, b := c.start("a"), c.start("b")
		c.within(3*time.Second, "two members", func() bool { return a.Stats().Links == 1 && b.Stats().Links == 1 })
		c.keys["c"] = testKey("another")
		c.peers = slices.Clone(c.peers)
		c.peers[2].Key = c.keys["c"].Public().(ed25519.PublicKey)
		stranger := c.start("c")
		delete(c.nodes, "c")
		defer stranger.Close()
		stranger.say("believe me")
		a.say("a secret")
		time.Sleep(30 * time.Second)
		for _, n := range c.nodes {
			if s := n.Stats(); s.Strangers == 0 || s.Members != 2 || n.has("believe me") {
				t.Errorf("%s: %+v", n.name, s)
			}
		}
		if s := stranger.Stats(); s.Members != 1 || s.Links != 0 || stranger.has("a secret") {
			t.Errorf("the stranger got in: %+v", s)
		}
		if why := a.LinkStates()[1].Why; why != "it has another key than the roster says" {
			t.Errorf("a says of the stranger: %q", why)
		}
		if why := stranger.LinkStates()[0].Why; why != "it does not accept this node's key" {
			t.Errorf("the stranger says of a: %q", why)
		}
	})
}

func TestHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, time.Millisecond)
		a := c.start("a")
		defer c.stop()
		cert := func(key ed25519.PrivateKey) tls.Certificate {
			out, err := certificate(key)
			if err != nil {
				t.Fatal(err)
			}
			return out
		}
		b, other := cert(c.keys["b"]), cert(testKey("other"))
		for _, try := range []struct {
			what    string
			cert    []tls.Certificate
			version uint16
			ok      bool
		}{
			{"a peer", []tls.Certificate{b}, tls.VersionTLS13, true},
			{"an unknown key", []tls.Certificate{other}, tls.VersionTLS13, false},
			{"a peer's certificate without its key", []tls.Certificate{{Certificate: b.Certificate, PrivateKey: other.PrivateKey}}, tls.VersionTLS13, false},
			{"a's own key", []tls.Certificate{cert(c.keys["a"])}, tls.VersionTLS13, false},
			{"no certificate", nil, tls.VersionTLS13, false},
			{"TLS 1.2", []tls.Certificate{b}, tls.VersionTLS12, false},
		} {
			raw, err := c.net.dial("x", nil)(context.Background(), "tcp", "a:7946")
			if err != nil {
				t.Fatal(err)
			}
			before := a.Stats().Strangers
			conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, MaxVersion: try.version, Certificates: try.cert})
			_, err = io.ReadFull(conn, make([]byte, 1))
			raw.Close()
			time.Sleep(time.Second)
			if strangers := a.Stats().Strangers - before; (err == nil) != try.ok || (strangers == 0) != try.ok {
				t.Errorf("%s: %v, %d strangers counted", try.what, err, strangers)
			}
		}
	})
}

func TestWrongConfiguration(t *testing.T) {
	for what, spoil := range map[string]func(*Config){
		"not among the peers":                func(c *Config) { c.Name = "z" },
		`the roster has another key for "a"`: func(c *Config) { c.Key = testKey("other") },
	} {
		c := newCluster(t, 2, 0)
		cfg := c.config("a", &node{}, c.net.listen("a:7946"))
		spoil(&cfg)
		if m, err := Start(cfg); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("want %q, got %v", what, err)
			if m != nil {
				m.Close()
			}
		}
	}
}

// During a key change, a node may use either key, and no other node may. The old key is refused once
// the roster has only the new one.
func TestANodeChangesItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 10*time.Millisecond)
		defer c.stop()
		next := testKey("next")
		c.peers[2].Next = next.Public().(ed25519.PublicKey)
		for _, name := range []string{"a", "b", "c"} {
			c.start(name)
		}
		joined := func() bool { return c.nodes["a"].Stats().Links == 2 && c.nodes["c"].Stats().Links == 2 }
		c.within(3*time.Second, "with the old key", joined)
		if err := c.nodes["c"].Close(); err != nil {
			t.Error(err)
		}
		old := c.keys["c"]
		c.keys["c"] = next
		c.start("c")
		c.within(10*time.Second, "with the new key", joined)
		for _, name := range []string{"a", "b", "c"} {
			if err := c.nodes[name].Close(); err != nil {
				t.Error(err)
			}
		}

		c.peers[2].Key, c.peers[2].Next = c.peers[2].Next, nil
		c.start("a")
		thief := append([]Peer{}, c.peers...)
		thief[2].Key = old.Public().(ed25519.PublicKey)
		c.peers, c.keys["c"] = thief, old
		c.start("c")
		time.Sleep(20 * time.Second)
		if s := c.nodes["a"].Stats(); s.Links != 0 || s.Strangers == 0 {
			t.Errorf("the old key still opens the door: %+v", s)
		}
	})
}

// Real time and real sockets: IPv4, a host name, IPv6.
func TestRealTCP(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		c := newCluster(t, 3, 0)
		listeners := map[string]net.Listener{}
		for i := range c.peers {
			l, err := net.Listen("tcp", address)
			if err != nil {
				t.Logf("%s: %v", address, err)
				break
			}
			listeners[c.peers[i].Name] = l
			c.peers[i].Address = l.Addr().String()
			if i == 1 && address == "127.0.0.1:0" { // a host name
				_, port, _ := net.SplitHostPort(l.Addr().String())
				c.peers[i].Address = net.JoinHostPort("localhost", port)
			}
		}
		if len(listeners) < 3 {
			continue // this machine has no such protocol
		}
		for _, p := range c.peers {
			n := &node{name: p.Name, have: map[string]bool{}}
			cfg := c.config(p.Name, n, listeners[p.Name])
			cfg.Dial = outbound.Dialer{}.Direct
			m, err := Start(cfg)
			if err != nil {
				t.Fatal(err)
			}
			n.Mesh, c.nodes[p.Name] = m, n
		}
		c.within(2*time.Minute, "three members everywhere", func() bool { return c.whole(3) })
		c.nodes["a"].say("hello")
		c.within(2*time.Minute, "hello everywhere", func() bool { return c.all("hello") })
		var closing sync.WaitGroup
		for _, n := range c.nodes {
			closing.Go(func() {
				if err := n.Close(); err != nil {
					t.Error(err)
				}
				if err := n.Close(); err != nil {
					t.Error("twice:", err)
				}
			})
		}
		closing.Wait()
	}
}

// An agent that can only leave through an HTTP proxy is a member like any other.
func TestThroughProxy(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	const address = "coordinator.example:7946" // proxies are never asked for loopback addresses
	proxy := proxytest.Start(t, port.Addr().String())

	dial := outbound.Dialer{}.Tunnel
	for scheme, want := range map[string]string{"http": "407 Proxy Authentication Required", "socks5": "not an http:// URL"} {
		t.Setenv("HTTPS_PROXY", strings.Replace(proxy.URL, "http://us:p%40ss", scheme+"://us:marker", 1))
		if _, err := dial(t.Context(), "tcp", address); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "marker") {
			t.Errorf("want %q, got %v", want, err)
		}
	}
	t.Setenv("HTTPS_PROXY", proxy.URL)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := dial(ctx, "tcp", address); err == nil {
		t.Error("it dials after its context has ended")
	}

	c := newCluster(t, 2, 0)
	c.peers[0].Address, c.peers[1].Address = address, ""
	c.tune = func(cfg *Config) { cfg.Dial = dial }
	for i, l := range []net.Listener{port, nil} {
		n := &node{name: c.peers[i].Name, have: map[string]bool{}}
		m, err := Start(c.config(n.name, n, l))
		if err != nil {
			t.Fatal(err)
		}
		defer m.close(0)
		n.Mesh, c.nodes[n.name] = m, n
	}
	c.within(2*time.Minute, "two members", func() bool { return c.nodes["a"].Stats().Members == 2 })
	c.nodes["b"].say("hello")
	c.within(2*time.Minute, "hello", func() bool { return c.nodes["a"].has("hello") })
	if asked := slices.Compact(proxy.Asked()); !slices.Equal(asked, []string{address}) {
		t.Errorf("the proxy was asked for %v", asked)
	}
}
