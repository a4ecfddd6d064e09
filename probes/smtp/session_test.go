package smtp

import (
	"context"
	"crypto/tls"
	"encoding/base32"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/tests/fake/memnet"
)

// Only a server that offers DSN gets the envelope id, and the request to return only the header in a
// bounce.
func TestTheEnvelopeOfAMessage(t *testing.T) {
	m := testMail
	m.From, m.To, m.ID = "back+x@provider.test", "agent2+y@provider.test", "mq1-x"
	for name, script := range map[string][]string{
		"with DSN": {"S 220 scripted", "C EHLO eu-west.canary.test", "S 250-scripted\\r\\n250 DSN", "C MAIL FROM:<back+x@provider.test> RET=HDRS ENVID=mq1-x",
			"S 250 ok", "C RCPT TO:<agent2+y@provider.test> NOTIFY=FAILURE", "S 250 ok", "message", "S 250 ok"},
		"without": {"S 220 scripted", "C EHLO eu-west.canary.test", "S 250 scripted", "C MAIL FROM:<back+x@provider.test>",
			"S 250 ok", "C RCPT TO:<agent2+y@provider.test>", "S 250 ok", "message", "S 250 ok"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := memnet.NewNetwork()
				cfg := Config{Address: host + ":25", TLS: probes.Plain, From: "agent1@provider.test", To: "agent2@provider.test",
					Hello: "eu-west.canary.test", Dial: n.Dial("agent.test")}
				done, err := serve(n, newCA(t), cfg.Address, append(script, "C RSET", "S 250 ok", "C MAIL FROM:<agent1@provider.test>", "S 250 ok", "C RCPT TO:<agent2@provider.test>", "S 250 ok",
					"message", "S 250 ok", "quit"))
				if err != nil {
					t.Fatal(err)
				}
				k := NewSender(cfg, Keep{})
				for i, m := range []Message{m, testMail} { // the second has nothing of the first
					if _, err := k.Send(t.Context(), m, nil); err != nil {
						t.Errorf("message %d: %v", i, err)
					}
				}
				k.Close()
				if err := <-done; err != nil {
					t.Error(err)
				}
			})
		})
	}
	for _, id := range []string{"a b", "a\r\nb", "<a>", "a+b", "a=b", strings.Repeat("a", 101)} {
		m.ID = id
		if _, err := Send(t.Context(), Config{Address: host + ":25", TLS: probes.Plain, From: "a@b.test", To: "a@b.test"}, m, nil); err == nil || !strings.Contains(err.Error(), "envelope id") {
			t.Errorf("%q: %v", id, err)
		}
	}
}

// A server that refuses large mail is healthy.
func TestTooLarge(t *testing.T) {
	for size, want := range map[int]probes.Outcome{1000: probes.Failed, 100_000: probes.Policy} {
		inBubble(t, func(t *testing.T) {
			n := memnet.NewNetwork()
			cfg := Config{Address: host + ":25", TLS: probes.Plain, From: "agent1@provider.test", To: "agent2@provider.test", Hello: "eu-west.canary.test", Dial: n.Dial("agent.test")}
			done, err := serve(n, newCA(t), cfg.Address, []string{"S 220 scripted", "C EHLO eu-west.canary.test", "S 250 scripted",
				"C MAIL FROM:<agent1@provider.test>", "S 552 5.3.4 message size exceeds fixed limit", "quit"})
			if err != nil {
				t.Fatal(err)
			}
			_, err = Send(t.Context(), cfg, Message{Content: make([]byte, size)}, nil)
			if e := probes.AsError(0, err); e == nil || e.Outcome != want || (e.Hint != "") != (want == probes.Policy) {
				t.Errorf("%d bytes: %+v", size, e)
			}
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
	}
}

// The transcript keeps everything except the secrets and the message.
func TestTheDialogueIsKept(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, ca := memnet.NewNetwork(), newCA(t)
		cfg := Config{Address: host + ":25", TLS: probes.Plain, AllowPlainAuth: true, Username: "agent1", Password: secret.New("secret-agent1"),
			From: "agent1@provider.test", To: "agent2@provider.test", Hello: "eu-west.canary.test", Dial: n.Dial("agent.test"), Timeout: 20 * time.Second}
		done, err := serve(n, ca, cfg.Address, []string{"S 220 scripted", "hello",
			"C AUTH PLAIN AGFnZW50MQBzZWNyZXQtYWdlbnQx", "S 235 welcome agent1, secret-agent1", "envelope", "message",
			"sleep 2s", "S 550 5.6.0 I do not like\\r\\nit", "C QUIT", "S 221 bye"})
		if err != nil {
			t.Fatal(err)
		}
		res, _ := send(t, t.Context(), cfg)
		want := `     0  -  connected to 10.0.0.2 from 10.0.0.1
     0  S  220 scripted
     0  C  EHLO eu-west.canary.test
     0  S  250-scripted
     0  S  250-AUTH PLAIN LOGIN
     0  S  250-SIZE 1000
     0  S  250 8BITMIME
     0  -  logging in as agent1
     0  S  235 welcome agent1, <secret>
     0  C  MAIL FROM:<agent1@provider.test> BODY=8BITMIME SIZE=57
     0  S  250 2.1.0 ok
     0  C  RCPT TO:<agent2@provider.test>
     0  S  250 2.1.5 ok
     0  C  DATA
     0  S  354 go on
     0  -  the message, 57 bytes
  2000  S  550 5.6.0 I do not like
  2000  S  it
  2000  -  failed: data: 550 5.6.0 I do not like
`
		if diff := cmp.Diff(want, res.Dialogue.String()); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		<-done
	})
}

// checkNoSecret looks for the password in everything that can be printed of a
// failure, in clear, base64 and URL form.
func checkNoSecret(t *testing.T, cfg Config, res Result, e *probes.Error) {
	t.Helper()
	pw := cfg.Password.RevealValue()
	if pw == "" {
		return
	}
	printed := fmt.Sprintf("%v %+v %#v %v %s %s %+v %#v", e, *e, e.Reply, e.Err, e.Hint, e.Error(), res, cfg)
	plain := "\x00" + cfg.Username + "\x00" + pw
	for _, form := range []string{pw, base64.StdEncoding.EncodeToString([]byte(pw)), base64.StdEncoding.EncodeToString([]byte(plain)), url.QueryEscape(pw)} {
		if strings.Contains(printed, form) {
			t.Errorf("the secret is printed as %q in %s", form, printed)
		}
	}
	for _, text := range []string{e.Error(), e.Hint, e.Reply.Text} {
		if strings.ContainsAny(text, "\r\n\x00") {
			t.Errorf("unclean text %q", text)
		}
	}
}

// A server that quotes only the MAC of a tag gets it into neither the error nor the transcript.
func TestAQuotedMACIsRedacted(t *testing.T) {
	key, id := probes.NewKey([]byte("seed")), probes.ID{1}
	m := Message{Content: testMail.Content, ID: key.Tag(id), From: key.ReturnTag(id) + "@a.test", To: key.RecipientTag(id) + "@b.test"}
	for _, tag := range []string{m.ID, key.ReturnTag(id), key.RecipientTag(id)} {
		inBubble(t, func(t *testing.T) {
			mac := strings.Split(tag, "-")[2]
			raw, _ := base32.HexEncoding.WithPadding(base32.NoPadding).DecodeString(strings.ToUpper(mac))
			n := memnet.NewNetwork()
			cfg := Config{Address: host + ":25", TLS: probes.Plain, Hello: "eu-west.canary.test", Dial: n.Dial("agent.test")}
			done, err := serve(n, nil, cfg.Address, []string{"greet", "C MAIL FROM:<" + m.From + "> BODY=8BITMIME SIZE=57",
				fmt.Sprintf("S 554 %s %s %x %X", mac, strings.ToUpper(mac), mac, raw), "quit"})
			if err != nil {
				t.Fatal(err)
			}
			res, err := Send(t.Context(), cfg, m, nil)
			const want = "554 <secret> <secret> <secret> <secret>"
			if fmt.Sprint(err) != "envelope: "+want || !strings.Contains(res.Dialogue.String(), "S  "+want) {
				t.Errorf("%v\n%s", err, res.Dialogue)
			}
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
	}
}

func TestTheEndOfTheContextEndsTheDialogue(t *testing.T) {
	boss := errors.New("the agent is stopping")
	for name, c := range map[string]struct {
		script  []string
		outcome probes.Outcome
	}{
		"before the greeting": {[]string{"gone"}, probes.Unknown},
		"in the envelope":     {[]string{"greet", "C MAIL FROM:<agent1@provider.test> BODY=8BITMIME SIZE=57", "gone"}, probes.Unknown},
		"after the message":   {[]string{"greet", "envelope", "message", "gone"}, probes.Ambiguous},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n, ca := memnet.NewNetwork(), newCA(t)
				cfg := Config{Address: host + ":25", TLS: probes.Plain, From: "agent1@provider.test", To: "agent2@provider.test",
					Hello: "eu-west.canary.test", Dial: n.Dial("agent.test")}
				done, err := serve(n, ca, cfg.Address, c.script)
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithCancelCause(t.Context())
				time.AfterFunc(5*time.Second, func() { cancel(boss) })
				began := time.Now()
				_, e := send(t, ctx, cfg)
				if e == nil || e.Outcome != c.outcome || !errors.Is(e, boss) {
					t.Errorf("want %v because %q, got %v", c.outcome, boss, e)
				}
				if took := time.Since(began); took != 5*time.Second {
					t.Errorf("took %v", took)
				}
				if err := <-done; err != nil {
					t.Error("the server:", err)
				}
			})
		})
	}
}

// The caller's deadline counts as a server timeout, as our own does.
func TestTheCallersDeadlineIsATimeOut(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newSite(t)
		s.p.SetSMTPFrozen(true)
		whose := errors.New("the canary's budget is spent")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 3*time.Second, whose)
		defer cancel()
		began := time.Now()
		_, err := send(t, ctx, s.cfg)
		if err == nil || err.Outcome != probes.Failed || !errors.Is(err, whose) || time.Since(began) != 3*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// Stage durations add up to the elapsed time, and the delay of each stage is in that stage.
func TestTimingsAreThoseOfTheStages(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, ca := memnet.NewNetwork(), newCA(t)
		cfg := Config{Address: host + ":587", TLS: probes.STARTTLS, TLSConfig: &tls.Config{RootCAs: ca.CertPool()},
			Username: "agent1", Password: secret.New("secret-agent1"), From: "agent1@provider.test", To: "agent2@provider.test",
			Hello: "eu-west.canary.test", Dial: n.Dial("agent.test")}
		cfg.Resolver = slowly{time.Millisecond, hosts{host: {host}}}
		script := []string{"sleep 2ms", "S 220 scripted", "C EHLO eu-west.canary.test", "S 250-scripted\\r\\n250 STARTTLS",
			"C STARTTLS", "sleep 4ms", "S 220 go", "tls", "hello", "C AUTH PLAIN AGFnZW50MQBzZWNyZXQtYWdlbnQx", "sleep 8ms", "S 235 ok",
			"C MAIL FROM:<agent1@provider.test> BODY=8BITMIME SIZE=57", "sleep 16ms", "S 250 ok", "C RCPT TO:<agent2@provider.test>", "S 250 ok",
			"C DATA", "S 354 go", "dot", "sleep 32ms", "S 250 ok", "quit"}
		done, err := serve(n, ca, cfg.Address, script)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		res, e := send(t, t.Context(), cfg)
		if e != nil {
			t.Fatal(e)
		}
		var sum time.Duration
		for i, x := range res.Timings {
			sum += x.Duration
			if want := time.Millisecond << i; x.Duration != want {
				t.Errorf("%v took %v, want %v", x.Stage, x.Duration, want)
			}
		}
		if res.Accepted.Sub(began) != sum || sum != 63*time.Millisecond {
			t.Errorf("the stages add up to %v, accepted after %v", sum, res.Accepted.Sub(began))
		}
		if err := <-done; err != nil {
			t.Error("the server:", err)
		}
	})
}
