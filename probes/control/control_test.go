package control

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
	"mailquorum/tests/fake/testnet"
)

func init() { testnet.ReadyDNS() }

// site is a network with servers to check.
type site struct {
	*testing.T
	net *memnet.Network
	ca  *mailsim.CA
	Checker
}

func inSite(t *testing.T, test func(s *site)) {
	synctest.Test(t, func(t *testing.T) {
		ca, err := mailsim.NewCA()
		if err != nil {
			t.Fatal(err)
		}
		s := &site{T: t, net: memnet.NewNetwork(), ca: ca}
		dial := s.net.Dial("agent.test")
		s.Dial = func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, "tcp", address) }
		s.TLS = &tls.Config{RootCAs: ca.CertPool()}
		test(s)
	})
}

func (s *site) listen(address string) net.Listener {
	l, err := s.net.Listen(address)
	if err != nil {
		s.Fatal(err)
	}
	return l
}

// secure is the server's side of TLS for a name.
func (s *site) secure(name string) *tls.Config {
	leaf, err := s.ca.Leaf(name)
	if err != nil {
		s.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{leaf}}
}

// want checks the target and compares; why is a part of the error, empty for none.
func (s *site) want(t Target, answer, why string) {
	s.Helper()
	began := time.Now()
	r := s.Check(s.Context(), t)
	if r.Answer != answer || why == "" != (r.Err == nil) || r.Err != nil && !strings.Contains(r.Err.Error(), why) {
		s.Errorf("%s: %q, %v; want %q, %q", t.Name, r.Answer, r.Err, answer, why)
	}
	if took := time.Since(began); took > Timeout || took != r.Took {
		s.Errorf("%s took %v, and says %v", t.Name, took, r.Took)
	}
}

func TestTLS(t *testing.T) {
	inSite(t, func(s *site) {
		greets := func(c net.Conn) { c.(*tls.Conn).Handshake() }
		defer testnet.Serve(s.listen("smtp.else.test:465"), s.secure("smtp.else.test"), greets)()
		defer testnet.Serve(s.listen("wrong.test:465"), s.secure("other.test"), greets)()
		defer testnet.Serve(s.listen("silent.test:465"), nil, func(c net.Conn) { c.Read(make([]byte, 1)); time.Sleep(time.Minute) })()
		s.want(Target{"good", TLS, "smtp.else.test:465"}, "TLS 1.3 with "+s.net.IP("smtp.else.test").String()+":465", "")
		s.want(Target{"wrong", TLS, "wrong.test:465"}, "", "valid for other.test")
		s.want(Target{"silent", TLS, "silent.test:465"}, "", "no TLS handshake within 10s")
		s.want(Target{"closed", TLS, "smtp.else.test:466"}, "", "refused")
		s.want(Target{"nowhere", TLS, "nowhere.test:465"}, "", "no such host")
		s.net.Cut("agent.test", "smtp.else.test", true)
		s.want(Target{"cut", TLS, "smtp.else.test:465"}, "", "no connection within 15s")
	})
}

// Only 200 and 204 pass: a captive portal redirects, a broken proxy returns 502.
func TestHTTPS(t *testing.T) {
	inSite(t, func(s *site) {
		status := map[string]int{"/204": 204, "/200": 200, "/away": 302, "/gone": 404, "/proxy": 502}
		server := &http.Server{TLSConfig: s.secure("web.test"), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Location", "/204")
			w.WriteHeader(status[r.URL.Path])
		})}
		done := make(chan error)
		l := s.listen("web.test:443")
		go func() { done <- server.ServeTLS(l, "", "") }()
		s.want(Target{"204", HTTPS, "https://web.test/204"}, "204 No Content", "")
		s.want(Target{"200", HTTPS, "https://web.test/200"}, "200 OK", "")
		s.want(Target{"away", HTTPS, "https://web.test/away"}, "302 Found", "expected 200 or 204")
		s.want(Target{"gone", HTTPS, "https://web.test/gone"}, "404 Not Found", "expected 200 or 204")
		s.want(Target{"proxy", HTTPS, "https://web.test/proxy"}, "502 Bad Gateway", "expected 200 or 204")
		server.Close()
		<-done
	})
}

func TestResolvers(t *testing.T) {
	inSite(t, func(s *site) {
		roots := []string{"b.root-servers.net.", "a.root-servers.net."}
		defer testnet.ServeDNS(s.listen("9.9.9.9:53"), map[string][]string{".": roots, "smtp.provider.test": {"192.0.2.1", "192.0.2.2"}})()
		defer testnet.ServeDNS(s.listen("1.1.1.1:53"), map[string][]string{".": roots})()
		defer testnet.ServeDNS(s.listen("10.1.1.1:53"), map[string][]string{".": {"portal.hotel.test."}})()
		targets := []Target{{"nine", DNS, "9.9.9.9:53"}, {"web", HTTPS, "https://web.test/"}, {"one", DNS, "1.1.1.1:53"}}
		s.want(targets[0], "a.root-servers.net. b.root-servers.net.", "")
		s.want(Target{"hotel", DNS, "10.1.1.1:53"}, "portal.hotel.test.", "not root name servers")
		s.want(Target{"none", DNS, "9.9.9.8:53"}, "", "no such host")

		// One resolver knows the name, so a host that cannot resolve it is at fault.
		got := s.Ask(s.Context(), targets, Server{Host: "smtp.provider.test"}.Lookup)
		if len(got) != 2 || got[0].Err != nil || got[0].String() != "nine says 192.0.2.1 192.0.2.2" || got[1].Err == nil || got[1].String() != "one says no such host" {
			t.Errorf("%v", got)
		}
	})
}

func TestAllAreCheckedAtOnce(t *testing.T) {
	inSite(t, func(s *site) {
		targets := make([]Target, 20)
		for i := range targets {
			targets[i] = Target{"cut", TLS, "far.test:465"}
		}
		s.net.IP("far.test")
		s.net.Cut("agent.test", "far.test", true)
		began := time.Now()
		for _, r := range s.All(s.Context(), targets) {
			if r.Err == nil {
				t.Error("passed")
			}
		}
		if took := time.Since(began); took != probes.ConnectTimeout {
			t.Errorf("took %v", took)
		}
	})
}

// A firewall may answer in a server's place.
func TestReachWantsTheServerItself(t *testing.T) {
	inSite(t, func(s *site) {
		p, err := mailsim.StartProvider(mailsim.ProviderConfig{Listen: s.net.Listen, SMTPS: "mail.provider.test:465", Submission: "mail.provider.test:587"})
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		defer testnet.Serve(s.listen("firewall.test:587"), nil, func(c net.Conn) { fmt.Fprint(c, "421 outgoing mail is blocked\r\n") })()

		trusted := &tls.Config{RootCAs: p.RootCAs()}
		for name, c := range map[string]struct {
			server  Server
			address string
			want    bool
		}{
			"TLS":                        {Server{Port: "465", TLS: trusted}, "mail.provider.test", true},
			"TLS, untrusted":             {Server{Port: "465", TLS: &tls.Config{}}, "mail.provider.test", false},
			"STARTTLS":                   {Server{Port: "587", TLS: trusted, Hello: "agent.test"}, "mail.provider.test", true},
			"STARTTLS, untrusted":        {Server{Port: "587", TLS: &tls.Config{}, Hello: "agent.test"}, "mail.provider.test", false},
			"a greeting":                 {Server{Port: "587"}, "mail.provider.test", true},
			"a refusal in its place":     {Server{Port: "587"}, "firewall.test", false},
			"nobody listens on the port": {Server{Port: "25"}, "firewall.test", false},
		} {
			c.server.Host = "mail.provider.test"
			if got := s.Reach(s.Context(), c.server, c.address); got != c.want {
				t.Errorf("%s: reached %v", name, got)
			}
		}
	})
}
