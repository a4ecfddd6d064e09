package outbound

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
	"mailquorum/tests/fake/proxytest"
	"mailquorum/tests/fake/testnet"
)

// resolverOf returns a resolver that knows only these names.
func resolverOf(t *testing.T, names map[string][]string) *net.Resolver {
	network := memnet.NewNetwork()
	t.Cleanup(testnet.ServeDNS(must(network.Listen("dns:53")), names))

	dial := network.Dial("host")
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx, "tcp", "dns:53") }}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func get(d Dialer, address string) error {
	answer, err := d.Client().Get(address)
	if err == nil {
		answer.Body.Close()
	}
	return err
}

// serve starts a web server for some names on loopback. It returns its address, and the trust in it.
func serve(t *testing.T, names ...string) (string, *tls.Config) {
	ca := must(mailsim.NewCA())
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{Certificates: []tls.Certificate{must(ca.Leaf(names...))}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), &tls.Config{RootCAs: ca.CertPool()}
}

func TestInnerAddressesAreNotPublic(t *testing.T) {
	guard := Guard{Public: true}
	for _, a := range []string{
		"127.0.0.1", "127.1.2.3", "0.0.0.0", "0.1.2.3", "10.0.0.1", "10.255.255.255", "100.64.0.1", "100.127.255.254", "169.254.169.254", "169.254.0.1",
		"172.16.0.1", "172.31.255.255", "192.168.0.1", "192.168.255.255", "192.0.0.1", "192.0.2.1", "192.88.99.1", "198.18.0.1", "198.19.255.255",
		"198.51.100.1", "203.0.113.1", "224.0.0.1", "239.255.255.255", "240.0.0.1", "255.255.255.255",
		"::", "::1", "::ffff:127.0.0.1", "::ffff:169.254.169.254", "::ffff:10.0.0.1", "::127.0.0.1", "64:ff9b::7f00:1", "64:ff9b::a9fe:a9fe", "64:ff9b:1::1",
		"100::1", "2001::1", "2001:db8::1", "2002:7f00:1::1", "3fff::1", "5f00::1", "fc00::1", "fd00:ec2::254", "fe80::1", "fe80::1%eth0", "fec0::1", "ff02::1", "4000::1",
	} {
		if guard.allows(net.JoinHostPort(a, "443")) {
			t.Errorf("%s is allowed", a)
		}
	}
	for _, a := range []string{"8.8.8.8", "93.184.216.34", "2606:4700::1111", "2a00:1450:4001:80b::200e"} {
		if !guard.allows(net.JoinHostPort(a, "443")) {
			t.Errorf("%s is public", a)
		}
	}
}

// No spelling of an inner host gets a connection, neither directly nor through the proxy.
func TestTheGuardJudgesTheResolvedAddress(t *testing.T) {
	server, trust := serve(t, "inner.test")
	_, port, _ := net.SplitHostPort(server)
	proxy := proxytest.Start(t, server)
	d := Dialer{TLS: trust, Guard: &Guard{Public: true}, resolver: resolverOf(t, map[string][]string{"inner.test": {"127.0.0.1"}})}

	for _, address := range []string{proxy.URL, ""} {
		t.Setenv("HTTPS_PROXY", address)
		for _, host := range []string{"inner.test", "inner.test.", "localhost", "intranet", "127.1", "0x7f000001", "0x7f.0x1", "2130706433", "017700000001", "127.0.0.1",
			"127.0.0.1.", "[::1]", "[::ffff:7f00:1]", "[0:0:0:0:0:ffff:7f00:0001]", "0.0.0.0"} {
			err := get(d, "https://"+host+":"+port)
			if !errors.Is(err, ErrForbidden) && !errors.As(err, new(*net.DNSError)) || len(proxy.Asked()) > 0 {
				t.Fatalf("%s with the proxy %q: %v", host, address, err)
			}
		}
	}
}

func TestOnlyTheAllowedOneOfManyIsDialled(t *testing.T) {
	server, trust := serve(t, "hook.test")
	_, port, _ := net.SplitHostPort(server)
	d := Dialer{TLS: trust, Guard: &Guard{Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}},
		resolver: resolverOf(t, map[string][]string{"hook.test": {"127.0.0.2", "127.0.0.1"}})}
	t.Setenv("HTTPS_PROXY", "http://127.0.0.1:1") // not for a server in the own network

	if err := get(d, "https://hook.test:"+port); err != nil {
		t.Error(err)
	}
	if err := get(d, "https://hook.test:1"); err == nil || errors.Is(err, ErrForbidden) {
		t.Errorf("a server that is down must not look forbidden: %v", err)
	}
}

func TestHTTPSUsesTheProxy(t *testing.T) {
	server, trust := serve(t, "hook.test")
	proxy := proxytest.Start(t, server)
	d := Dialer{TLS: trust, Guard: &Guard{Public: true}, resolver: resolverOf(t, nil)} // no outside name resolves

	if err := get(d, "https://hook.test/"); err != nil || len(proxy.Asked()) != 1 {
		t.Fatal(err, proxy.Asked())
	}

	for address, want := range map[string]string{
		strings.Replace(proxy.URL, "p%40ss", "marker", 1): "wants a login",
		"http://us:marker@127.0.0.1:1":                    "check HTTPS_PROXY",
	} {
		t.Setenv("HTTPS_PROXY", address)
		err := get(d, "https://hook.test/")
		if !strings.Contains(probes.HintOfConnectError(err), want) || strings.Contains(err.Error(), "marker") {
			t.Errorf("want %q: %v", want, err)
		}
	}

	t.Setenv("HTTP_PROXY", proxy.URL)
	t.Setenv("NO_PROXY", ".near.test")
	for _, address := range []string{"http://hook.test/", "https://hook.near.test/"} {
		if err := get(d, address); !errors.As(err, new(*net.DNSError)) {
			t.Errorf("%s must not use the proxy: %v", address, err)
		}
	}
}

func TestAMalformedProxyIsNotIgnored(t *testing.T) {
	for setting, isValid := range map[string]bool{"": true, "proxy.test:3128": true, "http://ann:marker#%W@proxy.test": false, "http://ann:1#marker@proxy.test": false} {
		t.Setenv("HTTPS_PROXY", setting)
		if _, err := (Dialer{}).findProxy("example.com:443"); (err == nil) != isValid || err != nil && strings.Contains(err.Error(), "marker") {
			t.Errorf("%q: %v", setting, err)
		}
	}
}

func TestRetryAfterIsSecondsOrADate(t *testing.T) {
	now := time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)
	for value, want := range map[string]time.Duration{
		"90": 90 * time.Second, "Tue, 05 Jan 2027 12:02:00 GMT": 2 * time.Minute, "4000000000": 24 * time.Hour,
		"": 0, "-5": 0, "soon": 0, "Tue, 05 Jan 2027 11:00:00 GMT": 0,
	} {
		if got := RetryAfter(http.Header{"Retry-After": {value}}, now); got != want {
			t.Errorf("%q asks for %v, want %v", value, got, want)
		}
	}
}
