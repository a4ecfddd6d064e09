package smtp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

// keptSite is a sender to a provider, with a count of its connections.
type keptSite struct {
	*site
	sender *Sender
	dials  atomic.Int32
}

func newKeptSite(t *testing.T, keep Keep) *keptSite {
	t.Helper()
	k := &keptSite{site: newSite(t)}
	dial := k.cfg.Dial
	k.cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		k.dials.Add(1)
		return dial(ctx, network, address)
	}
	k.sender = NewSender(k.site.cfg, keep)
	t.Cleanup(func() { k.sender.Close() })
	return k
}

// send submits one message, and checks whether it went over a kept connection.
func (k *keptSite) send(t *testing.T, reused bool) (Result, *probes.Error) {
	t.Helper()
	var told []probes.Timing
	res, err := k.sender.Send(t.Context(), testMail, func(x probes.Timing) { told = append(told, x) })
	checkResult(t, k.site.cfg, res, err, told)
	if res.Reused != reused {
		t.Errorf("reused: %v, want %v (%v)\n%s", res.Reused, reused, err, res.Dialogue)
	}
	if err == nil && reused && (len(res.Timings) != 2 || !res.TLS.Verified || res.Server == "") {
		t.Errorf("over a kept connection: %+v", res)
	}
	if err == nil {
		return res, nil
	}
	return res, err.(*probes.Error)
}

func (k *keptSite) arrived(t *testing.T, want int) {
	t.Helper()
	time.Sleep(time.Second)
	if n, _ := k.p.Count("agent2", "INBOX"); n != want {
		t.Errorf("%d mails arrived, want %d", n, want)
	}
}

func TestAConnectionIsKept(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		k := newKeptSite(t, Keep{})
		for i := range 10 {
			if _, err := k.send(t, i > 0); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		k.arrived(t, 10)
		if n := k.dials.Load(); n != 1 {
			t.Errorf("%d connections", n)
		}
	})
}

func TestAKeptConnectionIsNotKeptForEver(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		k := newKeptSite(t, Keep{Idle: time.Minute, Messages: 3})
		for i := range 7 {
			k.send(t, i%3 != 0)
		}
		time.Sleep(61 * time.Second)
		k.send(t, false)
		if n := k.dials.Load(); n != 4 {
			t.Errorf("%d connections", n)
		}
		k.arrived(t, 8)
	})
}

// A rejected message leaves nothing behind for the next one, and a session with
// several rejections is not used again.
func TestRejectionsOnAKeptConnection(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		k := newKeptSite(t, Keep{})
		k.send(t, false)
		for range maxRefusals {
			k.p.Set(mailsim.Reject)
			if _, err := k.send(t, true); err == nil || err.Outcome != probes.Policy || err.Stage != probes.StageEnvelope {
				t.Errorf("want a rejection, got %v", err)
			}
			k.p.Set(mailsim.Normal)
		}
		if _, err := k.send(t, false); err != nil {
			t.Error(err)
		}
		k.p.Set(mailsim.RejectData)
		k.send(t, true)
		k.p.Set(mailsim.Normal)
		if _, err := k.send(t, true); err != nil {
			t.Error(err)
		}
		k.arrived(t, 3)
	})
}

// A kept connection that died while idle does not count as a failure.
func TestADeadKeptConnectionIsReplaced(t *testing.T) {
	for name, die := range map[string]func(*keptSite){
		"the server hung up": func(k *keptSite) { k.p.SetSMTPDown(true); k.p.SetSMTPDown(false) },
		"a NAT forgot it": func(k *keptSite) { // longer than the sender's liveness check waits
			k.net.Cut("agent.test", host, true)
			time.AfterFunc(4*time.Second, func() { k.net.Cut("agent.test", host, false) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				k := newKeptSite(t, Keep{})
				k.site.cfg.Timeout, k.sender.cfg.Timeout = 12*time.Second, 12*time.Second
				k.send(t, false)
				time.Sleep(time.Minute)
				die(k)
				if _, err := k.send(t, false); err != nil {
					t.Error(err)
				}
				k.arrived(t, 2)
			})
		})
	}
}

// A server's goodbye to an idle client is not the reply to the next message.
func TestA421InTheIdleTimeIsNoAnswer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, ca := memnet.NewNetwork(), newCA(t)
		cfg := Config{Address: host + ":25", TLS: probes.Plain, From: "agent1@provider.test", To: "agent2@provider.test",
			Hello: "eu-west.canary.test", Dial: n.Dial("agent.test")}
		done, err := serve(n, ca, cfg.Address, []string{"greet", "envelope", "message", "S 250 ok", "sleep 1m", "S 421 4.4.2 idle for too long"})
		if err != nil {
			t.Fatal(err)
		}
		k := NewSender(cfg, Keep{})
		if _, err := k.Send(t.Context(), testMail, nil); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
		done, err = serve(n, ca, cfg.Address, []string{"greet", "envelope", "message", "S 250 ok", "C RSET", "S 250 ok", "envelope", "message", "S 250 ok", "quit"})
		if err != nil {
			t.Fatal(err)
		}
		for i := range 2 {
			if res, err := k.Send(t.Context(), testMail, nil); err != nil || res.Reused != (i == 1) {
				t.Errorf("%d: %v, reused %v", i, err, res.Reused)
			}
		}
		k.Close()
		if err := <-done; err != nil {
			t.Error("the server:", err)
		}
	})
}

// A hang-up after an accepted mail is not a refusal.
func TestHangingUpAfterAMailIsNoAnswer(t *testing.T) {
	for name, parting := range map[string][]string{"without a word": nil, "with 421": {"S 421 4.7.0 enough for one connection"}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := memnet.NewNetwork()
				l, err := n.Listen(host + ":25")
				if err != nil {
					t.Fatal(err)
				}
				k := NewSender(Config{Address: host + ":25", TLS: probes.Plain, From: "agent1@provider.test", To: "agent2@provider.test",
					Hello: "eu-west.canary.test", Dial: n.Dial("agent.test")}, Keep{})
				for range 2 {
					go func() {
						if conn, err := l.Accept(); err == nil {
							playOn(conn, nil, append([]string{"greet", "envelope", "message", "S 250 ok"}, parting...))
						}
					}()
					if res, err := k.Send(t.Context(), testMail, nil); err != nil || res.Reused {
						t.Errorf("%v, reused %v", err, res.Reused)
					}
				}
				k.Close()
				l.Close()
			})
		})
	}
}

// A failure on a connection that was alive a moment ago is a failure.
func TestAFailureOnAKeptConnectionCounts(t *testing.T) {
	for name, c := range map[string]struct {
		mode    mailsim.Mode
		outcome probes.Outcome
	}{
		"slow":  {mailsim.RcptDelay(time.Hour), probes.Failed},
		"cut":   {mailsim.CutAfterData, probes.Ambiguous},
		"defer": {mailsim.DeferData, probes.Ambiguous},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				k := newKeptSite(t, Keep{})
				k.send(t, false)
				k.p.Set(c.mode)
				if _, err := k.send(t, true); err == nil || err.Outcome != c.outcome {
					t.Errorf("want %v, got %v", c.outcome, err)
				}
				k.p.Set(mailsim.Normal)
				if _, err := k.send(t, c.mode == mailsim.DeferData); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// If a server starts to fail on a kept connection, the sender tries the next server, as on a new
// connection.
func TestAKeptServerThatFailsMakesRoom(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newMXSite(t)
		s.two(t, []string{"greet", "envelope", "message", "S 250 ok", "C RSET", "S 250 ok", mailFrom, "S 451 4.3.0 queue is down", "quit"}, takesIt)
		k := NewSender(s.cfg, Keep{})
		for _, server := range []string{"a.test", "b.test"} {
			res, err := k.Send(t.Context(), testMail, nil)
			if err != nil || res.Server != s.net.IP(server).String() {
				t.Errorf("%v, taken by %s, want %s", err, res.Server, server)
			}
		}
		k.Close()
		for host, done := range s.done {
			if err := <-done; err != nil {
				t.Errorf("%s: %v", host, err)
			}
		}
	})
}

func TestSendersWaitForEachOther(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		k := newKeptSite(t, Keep{})
		k.p.Set(mailsim.RcptDelay(time.Second))
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				if _, err := k.sender.Send(t.Context(), testMail, nil); err != nil {
					t.Error(err)
				}
			})
		}
		boss := errors.New("no time")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 500*time.Millisecond, boss)
		defer cancel()
		time.Sleep(100 * time.Millisecond)
		if _, err := k.sender.Send(ctx, testMail, nil); !errors.Is(err, boss) || err.(*probes.Error).Outcome != probes.Unknown {
			t.Errorf("who does not wait: %v", err)
		}
		all.Wait()
		if n := k.dials.Load(); n != 1 {
			t.Errorf("%d connections", n)
		}
		k.sender.Close()
		if _, err := k.sender.Send(t.Context(), testMail, nil); err == nil || err.(*probes.Error).Outcome != probes.Unknown {
			t.Errorf("after Close: %v", err)
		}
	})
}

func TestACancelledMessageEndsTheConnection(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		k := newKeptSite(t, Keep{})
		k.send(t, false)
		k.p.Set(mailsim.RcptDelay(time.Minute))
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := k.sender.Send(ctx, testMail, nil); err == nil || err.(*probes.Error).Outcome != probes.Unknown {
			t.Errorf("cancelled: %v", err)
		}
		k.p.Set(mailsim.Normal)
		if _, err := k.send(t, false); err != nil {
			t.Error(err)
		}
	})
}

// An exchanger's weak TLS does not stop mail servers, so the canary is sent and the weakness is
// reported. Signs of an attack do stop it.
func TestOpportunisticTLS(t *testing.T) {
	offer := []string{"S 220 scripted", "C EHLO eu-west.canary.test", "S 250-scripted\\r\\n250 STARTTLS", "C STARTTLS"}
	under := func(name string) []string {
		return append(offer[:4:4], "S 220 go ahead", "tls "+name, "hello", "envelope", "message", "S 250 ok", "quit")
	}
	for name, c := range map[string]struct {
		first, then []string // dialogues
		missing     string   // why it went in clear
		fails       string   // outcome and error
	}{
		"TLS":                     {first: under("mx.provider.test")},
		"no STARTTLS":             {first: []string{"S 220 scripted", "C EHLO eu-west.canary.test", "S 250 scripted", "gone"}, then: takesIt, missing: "tls: the server offers no STARTTLS"},
		"STARTTLS out of order":   {first: append(offer[:4:4], "S 454 4.7.0 TLS not available", "quit"), then: takesIt, missing: "tls: 454 4.7.0 TLS not available"},
		"another's certificate":   {first: under("other.test")[:6], then: takesIt, missing: "tls: tls: failed to verify certificate"},
		"injected":                {first: append(offer[:4:4], "S 220 go ahead\\r\\n250 injected", "gone"), fails: "failed tls: the server's reply to STARTTLS was followed by more bytes"},
		"refused in clear, later": {first: []string{"S 220 scripted", "C EHLO eu-west.canary.test", "S 250 scripted", "gone"}, then: []string{"S 421 4.3.2 busy"}, fails: "failed connect: 421 4.3.2 busy"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s, ca := newMXSite(t), newCA(t)
				s.cfg.TLS, s.cfg.TLSConfig = probes.Opportunistic, &tls.Config{RootCAs: ca.CertPool()}
				s.exchanger(t, "mx.provider.test", nil)
				s.mx(net.MX{Host: "mx.provider.test.", Pref: 10})
				l, err := s.net.Listen("mx.provider.test:25")
				if err != nil {
					t.Fatal(err)
				}
				done := make(chan error, 2)
				go func() {
					defer close(done)
					for _, script := range [][]string{c.first, c.then} {
						if script == nil {
							continue
						}
						conn, err := l.Accept()
						if err == nil {
							err = playOn(conn, ca, script)
						}
						done <- err
					}
				}()
				res, err := Send(t.Context(), s.cfg, testMail, nil)
				e := probes.AsError(probes.StageNone, err)
				l.Close()
				for err := range done {
					if err != nil {
						t.Error(err)
					}
				}
				if c.fails != "" {
					if got := fmt.Sprint(e.Outcome, " ", e); !strings.HasPrefix(got, c.fails) {
						t.Error(got)
					}
					return
				}
				if e != nil || !strings.HasPrefix(res.TLS.Missing, c.missing) || (res.TLS.Missing == "") != (c.missing == "") || res.TLS.Verified != (c.missing == "") {
					t.Errorf("%v: %+v", e, res.TLS)
				}
				if strings.Contains(c.missing, "certificate") && res.TLS.NotAfter.IsZero() {
					t.Error("nothing is known of the certificate")
				}
			})
		})
	}
	cfg := Config{Address: "mail.test:25", TLS: probes.Opportunistic, From: "a@b.test", To: "a@b.test"}
	if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "opportunistic is for") {
		t.Error(err)
	}
}

// BenchmarkSubmission compares the cost of a connection per message with a kept one, over loopback,
// with the server's part of the CPU in it.
func BenchmarkSubmission(b *testing.B) {
	p, err := mailsim.StartProvider(mailsim.ProviderConfig{SMTPS: "127.0.0.1:0", Users: []mailsim.User{{Name: "agent1", Password: "x"}}})
	if err != nil {
		b.Fatal(err)
	}
	defer p.Close()
	p.Set(mailsim.Drop)
	cfg := Config{Address: p.Addr("smtps"), TLS: probes.Implicit, TLSConfig: &tls.Config{RootCAs: p.RootCAs()}, Username: "agent1", Password: secret.New("x"),
		From: "agent1@provider.test", To: "agent1@provider.test"}
	kept := NewSender(cfg, Keep{})
	defer kept.Close()
	for name, send := range map[string]func() error{
		"one connection each": func() error { _, err := Send(b.Context(), cfg, testMail, nil); return err },
		"kept connection":     func() error { _, err := kept.Send(b.Context(), testMail, nil); return err },
	} {
		b.Run(name, func(b *testing.B) {
			before := cpu(b)
			for b.Loop() {
				if err := send(); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(cpu(b)-before)/float64(b.N)/1e6, "cpu-ms/op")
		})
	}
}

// cpu returns this process's CPU time.
func cpu(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
