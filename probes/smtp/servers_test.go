package smtp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/foxcpp/go-mockdns"

	"mailquorum/probes"
	"mailquorum/tests/fake/memnet"
)

// hosts resolves names to addresses of an in-memory network.
type hosts map[string][]string

func (h hosts) LookupHost(_ context.Context, host string) ([]string, error) {
	if a, ok := h[host]; ok {
		return a, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

func (h hosts) LookupMX(_ context.Context, name string) ([]*net.MX, error) {
	return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

// slowly takes its time before each answer.
type slowly struct {
	time.Duration
	Resolver
}

func (s slowly) LookupHost(ctx context.Context, host string) ([]string, error) {
	time.Sleep(s.Duration)
	return s.Resolver.LookupHost(ctx, host)
}

// mxSite is a network with mail exchangers that greet with their names, and the
// zones that name them.
type mxSite struct {
	net   *memnet.Network
	zones map[string]mockdns.Zone
	cfg   Config
	done  map[string]<-chan error
}

const mailFrom = "C MAIL FROM:<agent1@provider.test> BODY=8BITMIME SIZE=57"

var takesIt = []string{"greet", "envelope", "message", "S 250 ok", "quit"}

func newMXSite(t *testing.T) *mxSite {
	t.Helper()
	s := &mxSite{net: memnet.NewNetwork(), zones: map[string]mockdns.Zone{}, done: map[string]<-chan error{}}
	s.cfg = Config{Domain: "provider.test", TLS: probes.Plain, From: "agent1@provider.test", To: "agent2@provider.test", Hello: "eu-west.canary.test",
		Resolver: &mockdns.Resolver{Zones: s.zones}, Dial: s.net.Dial("agent.test"), Timeout: 20 * time.Second}
	return s
}

// exchanger is a mail exchanger that plays a script; without one nothing listens.
func (s *mxSite) exchanger(t *testing.T, name string, script []string) {
	t.Helper()
	s.zones[name+"."] = mockdns.Zone{A: []string{s.net.IP(name).String()}}
	if script == nil {
		return
	}
	done, err := serve(s.net, newCA(t), name+":25", script)
	if err != nil {
		t.Fatal(err)
	}
	s.done[name] = done
}

// two gives the domain two exchangers, a.test and b.test.
func (s *mxSite) two(t *testing.T, first, second []string) {
	t.Helper()
	s.exchanger(t, "a.test", first)
	s.exchanger(t, "b.test", second)
	s.mx(net.MX{Host: "a.test.", Pref: 10}, net.MX{Host: "b.test.", Pref: 20})
}

func (s *mxSite) mx(records ...net.MX) { s.zones["provider.test."] = mockdns.Zone{MX: records} }

func TestMailExchangersInOrderOfPreference(t *testing.T) {
	for name, c := range map[string]struct {
		do     func(*testing.T, *mxSite)
		server string // the server that accepts it; empty: none
		failed string // then: the outcome, unless it is failed, stage and a part of the error
	}{
		"one": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "a.test", takesIt)
			s.mx(net.MX{Host: "a.test.", Pref: 10})
		}, "a.test", ""},
		"the lower number first": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "a.test", nil)
			s.exchanger(t, "b.test", takesIt)
			s.mx(net.MX{Host: "a.test.", Pref: 20}, net.MX{Host: "b.test.", Pref: 10})
		}, "b.test", ""},
		"the first is down": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "a.test", nil)
			s.exchanger(t, "b.test", takesIt)
			s.mx(net.MX{Host: "a.test.", Pref: 10}, net.MX{Host: "b.test.", Pref: 20})
		}, "b.test", ""},
		"the first does not answer": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "a.test", nil)
			s.net.Cut("agent.test", "a.test", true)
			s.exchanger(t, "b.test", takesIt)
			s.mx(net.MX{Host: "a.test.", Pref: 10}, net.MX{Host: "b.test.", Pref: 20})
		}, "b.test", ""},
		"the first never greets": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "a.test", []string{"gone"})
			s.exchanger(t, "b.test", takesIt)
			s.mx(net.MX{Host: "a.test.", Pref: 10}, net.MX{Host: "b.test.", Pref: 20})
		}, "b.test", ""},
		"the first is busy": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "a.test", []string{"S 421 4.3.2 busy"})
			s.exchanger(t, "b.test", takesIt)
			s.mx(net.MX{Host: "a.test.", Pref: 10}, net.MX{Host: "b.test.", Pref: 20})
		}, "b.test", ""},
		"the first refuses the recipient": {func(t *testing.T, s *mxSite) { // and that is an answer
			s.exchanger(t, "a.test", []string{"greet", "C MAIL FROM:<agent1@provider.test> BODY=8BITMIME SIZE=57", "S 550 5.1.1 no", "quit"})
			s.exchanger(t, "b.test", nil)
			s.mx(net.MX{Host: "a.test.", Pref: 10}, net.MX{Host: "b.test.", Pref: 20})
		}, "", "envelope 550 5.1.1 no"},
		"the first hangs up at EHLO": {func(t *testing.T, s *mxSite) {
			s.two(t, []string{"S 220 hi", "C EHLO eu-west.canary.test", "close"}, takesIt)
		}, "b.test", ""},
		"the first shuts down at EHLO": {func(t *testing.T, s *mxSite) {
			s.two(t, []string{"S 220 hi", "C EHLO eu-west.canary.test", "S 421 4.3.2 shutting down", "quit"}, takesIt)
		}, "b.test", ""},
		"the first hangs in the envelope": {func(t *testing.T, s *mxSite) {
			s.two(t, []string{"greet", mailFrom, "gone"}, takesIt)
		}, "b.test", ""},
		"the first has no queue": {func(t *testing.T, s *mxSite) {
			s.two(t, []string{"greet", mailFrom, "S 451 4.3.0 queue is down", "quit"}, takesIt)
		}, "b.test", ""},
		"the first has no disk": {func(t *testing.T, s *mxSite) {
			s.two(t, []string{"greet", mailFrom, "S 250 ok", "C RCPT TO:<agent2@provider.test>", "S 452 4.3.1 disk full", "quit"}, takesIt)
		}, "b.test", ""},
		"the first wants no message now": {func(t *testing.T, s *mxSite) {
			s.two(t, []string{"greet", "envelope", "C DATA", "S 451 4.3.0 later", "quit"}, takesIt)
		}, "b.test", ""},
		"the first fails after the message": {func(t *testing.T, s *mxSite) { // it may have it
			s.two(t, []string{"greet", "envelope", "message", "S 451 4.3.0 later", "quit"}, nil)
		}, "", "ambiguous data 451 4.3.0 later"},
		"the first greylists": {func(t *testing.T, s *mxSite) { // and is asked again later
			s.two(t, []string{"greet", mailFrom, "S 450 4.7.1 greylisted", "quit"}, nil)
		}, "", "throttled envelope 450 4.7.1 greylisted"},
		"the first limits us, the second is down": {func(t *testing.T, s *mxSite) { // no outage
			s.two(t, []string{"greet", mailFrom, "S 421 4.7.0 too many connections", "quit"}, nil)
		}, "", "throttled envelope 421 4.7.0 too many connections"},
		"the first fails, the second limits us": {func(t *testing.T, s *mxSite) { // like every sender that falls back to it now
			s.two(t, []string{"greet", mailFrom, "S 451 4.3.0 queue is down", "quit"}, []string{"S 421 4.7.0 too many connections", "quit"})
		}, "", "envelope 451 4.3.0 queue is down"},
		"the first is down, the second limits us": {func(t *testing.T, s *mxSite) { // likewise
			s.two(t, nil, []string{"greet", mailFrom, "S 421 4.7.0 too many connections", "quit"})
		}, "", "connect"},
		"the first is down, the second greylists": {func(t *testing.T, s *mxSite) { // which may end
			s.two(t, nil, []string{"greet", mailFrom, "S 450 4.7.1 greylisted", "quit"})
		}, "", "throttled envelope 450 4.7.1 greylisted"},
		"one address is down, the other limits us": {func(t *testing.T, s *mxSite) { // the server is there
			s.exchanger(t, "a.test", []string{"greet", mailFrom, "S 421 4.7.0 too many connections", "quit"})
			s.zones["a.test."] = mockdns.Zone{A: []string{s.net.IP("dead.test").String(), s.net.IP("a.test").String()}}
			s.mx(net.MX{Host: "a.test.", Pref: 10})
		}, "", "throttled envelope 421 4.7.0 too many connections"},
		"several addresses": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "a.test", takesIt)
			s.zones["a.test."] = mockdns.Zone{A: []string{s.net.IP("dead.test").String(), s.net.IP("a.test").String()}}
			s.mx(net.MX{Host: "a.test.", Pref: 10})
		}, "a.test", ""},
		"the first has no address": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "b.test", takesIt)
			s.mx(net.MX{Host: "nowhere.test.", Pref: 10}, net.MX{Host: "b.test.", Pref: 20})
		}, "b.test", ""},
		"the first has no name": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "b.test", takesIt)
			s.mx(net.MX{Host: "not a host.", Pref: 10}, net.MX{Host: ".", Pref: 15}, net.MX{Host: "b.test.", Pref: 20})
		}, "b.test", ""},
		"none: the domain itself": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "provider.test", takesIt)
		}, "provider.test", ""},
		"null MX": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "provider.test", nil)
			s.mx(net.MX{Host: ".", Pref: 0})
		}, "", "resolve the domain takes no mail"},
		"no such domain": {func(*testing.T, *mxSite) {}, "", "resolve"},
		"the resolver is broken": {func(t *testing.T, s *mxSite) {
			s.zones["provider.test."] = mockdns.Zone{Err: &net.DNSError{Err: "server misbehaving", Name: "provider.test", IsTemporary: true}}
		}, "", "resolve"},
		"all down": {func(t *testing.T, s *mxSite) {
			s.exchanger(t, "a.test", nil)
			s.exchanger(t, "b.test", nil)
			s.mx(net.MX{Host: "a.test.", Pref: 10}, net.MX{Host: "b.test.", Pref: 20})
		}, "", "connect"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s := newMXSite(t)
				c.do(t, s)
				res, err := send(t, t.Context(), s.cfg)
				switch {
				case c.server != "" && err != nil:
					t.Errorf("%v\n%s", err, res.Dialogue)
				case c.server != "" && res.Server != s.net.IP(c.server).String():
					t.Errorf("taken by %s", res.Server)
				case c.server == "":
					if err == nil {
						t.Fatal("taken")
					}
					got := err.Stage.String() + " " + strings.TrimPrefix(err.Error(), err.Stage.String()+": ")
					if err.Outcome != probes.Failed {
						got = err.Outcome.String() + " " + got
					}
					if !strings.HasPrefix(got, c.failed) {
						t.Errorf("want %q, got %v", c.failed, err)
					}
				}
				for host, done := range s.done {
					if err := <-done; err != nil {
						t.Errorf("%s: %v", host, err)
					}
				}
				if err == nil && (len(res.Timings) != 4 || res.Timings[0].Stage != probes.StageResolve) {
					t.Errorf("timings %v", res.Timings)
				}
			})
		})
	}
}

// Endless greylisting is an account problem, unless it comes from a backup while the preferred server
// fails.
func TestGreylistingByASubstitute(t *testing.T) {
	greylists := []string{"greet", mailFrom, "S 450 4.7.1 greylisted", "quit"}
	for name, c := range map[string]struct {
		first, second []string
		want          string
	}{
		"down":     {nil, greylists, "failed connect"},
		"no queue": {[]string{"greet", mailFrom, "S 451 4.3.0 queue is down", "quit"}, greylists, "failed envelope"},
		"limits":   {[]string{"greet", mailFrom, "S 421 4.7.0 too many connections", "quit"}, greylists, "throttled envelope"},
		"well":     {greylists, nil, "throttled envelope"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s := newMXSite(t)
				s.two(t, c.first, c.second)
				res, e := send(t, t.Context(), s.cfg)
				if !probes.IsGreylisted(e) {
					t.Errorf("not greylisted: %v", e)
				}
				if told := strings.HasPrefix(e.Hint, "a.test, which is preferred, failed ("); told != strings.HasPrefix(c.want, "failed") {
					t.Errorf("hint %q", e.Hint)
				}
				res, err := ResultAfterGreylisting(res, e)
				e = probes.AsError(probes.StageNone, err)
				if got := e.Outcome.String() + " " + e.Stage.String(); got != c.want || res.Reply != e.Reply || !strings.Contains(res.Dialogue.String(), "greylisted") {
					t.Errorf("%s, want %s; %+v", got, c.want, res)
				}
				for host, done := range s.done {
					if err := <-done; err != nil {
						t.Errorf("%s: %v", host, err)
					}
				}
			})
		})
	}
}

// The transcript has the dialogues with both servers.
func TestTheTranscriptHasBothDialogues(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newMXSite(t)
		s.two(t, []string{"greet", mailFrom, "S 451 4.3.0 queue is down", "quit"}, takesIt)
		res, err := send(t, t.Context(), s.cfg)
		if err != nil {
			t.Error(err)
		}
		text := res.Dialogue.String()
		for _, want := range []string{"connected to " + s.net.IP("a.test").String(), "451 4.3.0 queue is down", "connected to " + s.net.IP("b.test").String(), "250 ok"} {
			_, after, ok := strings.Cut(text, want)
			if !ok {
				t.Errorf("no %q, or in another order:\n%s", want, res.Dialogue)
			}
			text = after
		}
		for host, done := range s.done {
			if err := <-done; err != nil {
				t.Errorf("%s: %v", host, err)
			}
		}
	})
}

// If an exchanger's certificate is invalid, the sender tries the next one.
func TestTheNextExchangerHasAGoodCertificate(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, ca := newMXSite(t), newCA(t)
		s.cfg.TLS, s.cfg.TLSConfig = probes.STARTTLS, &tls.Config{RootCAs: ca.CertPool()}
		s.two(t, nil, nil)
		var ends []<-chan error
		for at, script := range map[string][]string{"a.test": {"tls other.test"}, "b.test": {"tls b.test", "hello", "envelope", "message", "S 250 ok", "quit"}} {
			done, err := serve(s.net, ca, at+":25", append([]string{"S 220 scripted", "C EHLO eu-west.canary.test", "S 250-scripted\\r\\n250 STARTTLS",
				"C STARTTLS", "S 220 go ahead"}, script...))
			if err != nil {
				t.Fatal(err)
			}
			ends = append(ends, done)
		}
		if res, err := send(t, t.Context(), s.cfg); err != nil || res.Server != s.net.IP("b.test").String() || !res.TLS.Verified {
			t.Errorf("%v\n%s", err, res.Dialogue)
		}
		for _, done := range ends {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	})
}

// The certificate must bear the exchanger's name, not the domain's.
func TestAnExchangersCertificateBearsItsName(t *testing.T) {
	for name, ok := range map[string]bool{"mx.provider.test": true, "provider.test": false} {
		inBubble(t, func(t *testing.T) {
			s := newMXSite(t)
			ca := newCA(t)
			s.cfg.TLS, s.cfg.TLSConfig = probes.STARTTLS, &tls.Config{RootCAs: ca.CertPool()}
			s.exchanger(t, "mx.provider.test", nil)
			s.mx(net.MX{Host: "mx.provider.test.", Pref: 10})
			done, err := serve(s.net, ca, "mx.provider.test:25", []string{"S 220 scripted", "C EHLO eu-west.canary.test", "S 250-scripted\\r\\n250 STARTTLS",
				"C STARTTLS", "S 220 go ahead", "tls " + name, "hello", "envelope", "message", "S 250 ok", "quit"})
			if err != nil {
				t.Fatal(err)
			}
			_, e := send(t, t.Context(), s.cfg)
			if ok != (e == nil) || !ok && e.Stage != probes.StageTLS {
				t.Errorf("a certificate for %s: %v", name, e)
			}
			<-done
		})
	}
}

func TestDomainAndAddressExcludeEachOther(t *testing.T) {
	for want, c := range map[string]Config{
		"domain: cannot be combined with address": {Domain: "a.test", Address: "b.test:25", TLS: probes.Plain},
		"is not a domain":                         {Domain: "a b", TLS: probes.Plain},
		"no implicit TLS":                         {Domain: "a.test", TLS: probes.Implicit},
		"do not accept a login":                   {Domain: "a.test", TLS: probes.STARTTLS, Username: "u"},
	} {
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

// A client certificate is shown where the server asks for one.
func TestClientCertificate(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, ca := memnet.NewNetwork(), newCA(t)
		cert, err := ca.Leaf(host)
		own, err2 := ca.Leaf("agent.test")
		l, err3 := n.Listen(host + ":465")
		if err := errors.Join(err, err2, err3); err != nil {
			t.Fatal(err)
		}
		seen := make(chan string, 1)
		go func() {
			defer l.Close()
			conn, _ := l.Accept()
			tc := tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert})
			defer tc.Close()
			if tc.Handshake() == nil {
				seen <- tc.ConnectionState().PeerCertificates[0].Subject.CommonName
			}
			close(seen)
		}()
		cfg := Config{Address: host + ":465", TLS: probes.Implicit, TLSConfig: &tls.Config{RootCAs: ca.CertPool(), Certificates: []tls.Certificate{own}},
			From: "agent1@provider.test", To: "agent2@provider.test", Dial: n.Dial("agent.test")}
		send(t, t.Context(), cfg)
		if got := <-seen; got != "agent.test" {
			t.Errorf("the server saw %q", got)
		}
	})
}

// IPv4 and IPv6 are told apart: the result names the address.
func TestFamilies(t *testing.T) {
	const six = "fd00::25"
	for name, c := range map[string]struct {
		only    string // addresses that the exchanger has: "4", "6" or "46"
		without string // unreachable from this machine
		want    string // the family that is used; else the beginning of the error
	}{
		"as the resolver says":               {"46", "", "4"},
		"IPv6":                               {"6", "", "6"},
		"the other, where there is no way":   {"46", "4", "6"},
		"the first refuses, the other is no": {"refuses46", "6", "failed connect: dial tcp 10.0.0.2:25: connect: connection refused"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s := newMXSite(t)
				four := s.net.IP("a.test").String()
				var zone mockdns.Zone
				if strings.Contains(c.only, "4") {
					zone.A = []string{four}
				}
				if strings.Contains(c.only, "6") {
					zone.AAAA = []string{six}
				}
				s.zones["a.test."] = zone
				s.mx(net.MX{Host: "a.test.", Pref: 10})
				dial := s.cfg.Dial
				s.cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
					host, _, _ := net.SplitHostPort(address)
					if c.without == "4" && FamilyOf(host) == IPv4 || c.without == "6" && FamilyOf(host) == IPv6 {
						return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ENETUNREACH)}
					}
					return dial(ctx, network, address)
				}
				address := map[string]string{"4": four, "6": six}[c.want]
				var done <-chan error
				if address != "" {
					var err error
					if done, err = serve(s.net, newCA(t), net.JoinHostPort(map[string]string{"4": "a.test", "6": six}[c.want], "25"), takesIt); err != nil {
						t.Fatal(err)
					}
				}
				res, err := send(t, t.Context(), s.cfg)
				switch {
				case address == "":
					if got := err.Outcome.String() + " " + err.Error(); !strings.HasPrefix(got, c.want) {
						t.Error(got)
					}
				case err != nil || res.Server != address || res.Egress == "":
					t.Errorf("%v: taken by %q", err, res.Server)
				default:
					if err := <-done; err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
	if FamilyOf("::ffff:10.0.0.1") != IPv4 {
		t.Error("a mapped address is IPv4")
	}
}

// A host's own IPv6 drops packets, and the server has more addresses of each family than are tried
// (github.com/OpenSMTPD/OpenSMTPD/issues/624). The wait would count as the provider's latency.
func TestADeadFamilyCostsLittleTime(t *testing.T) {
	for name, c := range map[string]struct {
		first, second string // the addresses in the resolver's order; the first kind is silent
		refusing      int    // addresses of the second kind at which nothing listens
		within        time.Duration
	}{
		"IPv6":                       {"fd00::%d", "10.9.0.%d", 0, fallbackDelay},
		"IPv4":                       {"10.9.0.%d", "fd00::%d", 0, fallbackDelay},
		"and one server is refusing": {"fd00::%d", "10.9.0.%d", 1, minServerTime + fallbackDelay},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s := newMXSite(t)
				var silent, others []string
				for i := range 12 {
					silent = append(silent, s.net.IP(fmt.Sprintf(c.first, i+1)).String())
					others = append(others, s.net.IP(fmt.Sprintf(c.second, i+1)).String())
					s.net.Isolate(silent[i], true)
				}
				s.cfg.Resolver = hosts{"provider.test": append(silent, others...)}
				done, err := serve(s.net, newCA(t), net.JoinHostPort(others[c.refusing], "25"), takesIt)
				if err != nil {
					t.Fatal(err)
				}

				began := time.Now()
				res, failed := send(t, t.Context(), s.cfg)
				if took := time.Since(began); failed != nil || took > c.within || res.Server != others[c.refusing] {
					t.Fatalf("%v after %v at %s", failed, took, res.Server)
				}
				if err := <-done; err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// Three lookups in a row would take longer than the time-out, and so would one lookup and the dialogue together.
func TestLookupsTakeNoTimeFromTheDialogue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMXSite(t)
		s.exchanger(t, "a.test", takesIt)
		s.mx(net.MX{Host: "a.test.", Pref: 10}, net.MX{Host: "b.test.", Pref: 20}, net.MX{Host: "c.test.", Pref: 30})
		s.net.Delay("agent.test", "a.test", time.Second)
		s.cfg.Resolver = slowly{11 * time.Second, s.cfg.Resolver}

		res, err := Send(t.Context(), s.cfg, testMail, nil)
		if err != nil || res.Timings[0].Duration != 11*time.Second {
			t.Errorf("Send = %v with the timings %v, want success after 11 s of lookups", err, res.Timings)
		}
		<-s.done["a.test"]
	})
}

// With an equal share of the time-out, none of the three addresses would get enough.
func TestASubmissionServerWithSeveralAddressesMayGreetLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMXSite(t)
		s.exchanger(t, "a.test", append([]string{"sleep 15s"}, takesIt...))
		s.cfg.Domain, s.cfg.Address, s.cfg.Timeout = "", "smtp.test:25", DefaultTimeout
		s.cfg.Resolver = hosts{"smtp.test": {s.net.IP("a.test").String(), "10.9.9.1", "10.9.9.2"}}

		if _, err := Send(t.Context(), s.cfg, testMail, nil); err != nil {
			t.Errorf("Send = %v, want success", err)
		}
		<-s.done["a.test"]
	})
}
