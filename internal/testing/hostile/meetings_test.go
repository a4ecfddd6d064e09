package hostile_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/imap"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
	"mailquorum/tests/fake/testnet"
)

const (
	host     = "mail.hostile.test"
	password = "planted-marker-4711"

	budget    = 20 * time.Second // of a submission, and of the answer to one command
	tolerance = budget / 10
)

// meeting lets a probe meet a peer in virtual time. The bubble ends only when all of
// its goroutines have.
type meeting func(t *testing.T)

// earshot records the bytes that a client sends.
type earshot struct {
	net.Conn
	mu    *sync.Mutex
	heard *bytes.Buffer
}

func (e earshot) Read(b []byte) (int, error) {
	n, err := e.Conn.Read(b)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.heard.Len() < 1<<20 {
		e.heard.Write(b[:n])
	}
	return n, err
}

// scene serves s and runs the client. It checks that the client sent no secret if TLS was required but
// not established.
func scene(t *testing.T, s server, act func(t *testing.T, n *memnet.Network, trust *tls.Config)) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.NewNetwork()
		l, err := n.Listen(host + ":1")
		if err != nil {
			t.Fatal(err)
		}
		ca, err := mailsim.NewCA()
		if err != nil {
			t.Fatal(err)
		}
		var secured *tls.Config
		if s.cert != nil {
			leaf, err := s.cert(ca)
			if err != nil {
				t.Fatal(err)
			}
			secured = &tls.Config{Certificates: []tls.Certificate{leaf}}
		}
		var mu sync.Mutex
		var heard bytes.Buffer
		stop := testnet.Serve(l, secured, func(c net.Conn) { s.serve(earshot{c, &mu, &heard}) })
		act(t, n, &tls.Config{RootCAs: ca.CertPool()})
		stop()
		if said := strings.ToUpper(heard.String()); s.mode != "plain" && (strings.Contains(said, "AUTH") || strings.Contains(said, "LOGIN")) {
			t.Errorf("a login in clear: %q", said)
		}
	})
}

// submits submits a canary to the server.
func submits(s server, want probes.Outcome) meeting {
	return func(t *testing.T) {
		scene(t, s, func(t *testing.T, n *memnet.Network, trust *tls.Config) {
			began := time.Now()
			_, err := smtp.Send(context.Background(), smtp.Config{Address: host + ":1", TLS: probes.TLSMode(s.mode), TLSConfig: trust,
				Username: "u", Password: secret.New(password), AllowPlainAuth: s.mode == "plain", From: "a@hostile.test", To: "b@hostile.test",
				Dial: n.Dial("agent.test"), Timeout: budget}, smtp.Message{Content: []byte("Subject: x\r\n\r\nx\r\n")}, nil)
			if took := time.Since(began); took > budget+tolerance {
				t.Errorf("took %v", took)
			}
			e := probes.AsError(probes.StageNone, err)
			if e == nil || e.Outcome != want || strings.Contains(e.Error(), password) {
				t.Errorf("%v, want %v", e, want)
				return
			}
			t.Logf("%v after %v: %v: %v", e.Outcome, time.Since(began), e.Stage, e)
		})
	}
}

// reads watches a mailbox on the server.
func reads(s server, want probes.Outcome) meeting {
	return func(t *testing.T) {
		scene(t, s, func(t *testing.T, n *memnet.Network, trust *tls.Config) {
			failed := make(chan *probes.Error, 1)
			box := imap.New(reader.Config{Name: "box", Address: host + ":1", TLS: probes.TLSMode(s.mode), TLSConfig: trust,
				Username: "u", Password: secret.New(password), Dial: n.Dial("agent.test"), Watchdog: budget},
				reader.Handler{Failed: func(err *probes.Error) {
					select {
					case failed <- err:
					default:
					}
				}})
			ctx, stop := context.WithCancel(context.Background())
			done := make(chan error)
			began := time.Now()
			go func() { done <- box.Run(ctx) }()
			box.Expect(time.Minute)
			select {
			case e := <-failed:
				if e.Outcome != want || strings.Contains(e.Error(), password) {
					t.Errorf("%v: %v, want %v", e.Outcome, e, want)
				}
				t.Logf("%v after %v: %v", e.Outcome, time.Since(began), e)
			case <-time.After(10 * time.Minute):
				t.Error("nothing was noticed")
			}
			stop()
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
	}
}

// findsBehind reads a mailbox that holds these mails and then a canary. The canary must be found and
// deleted, and the others must stay. Each mail is parsed as an agent would parse it.
func findsBehind(mails ...string) meeting {
	return func(t *testing.T) {
		key := probes.NewKey([]byte("ours"))
		canary := message.Message{Canary: probes.Canary{ID: probes.ID{1}}, Tag: key.Tag(probes.ID{1}), From: "a@x.test", To: "b@x.test", Cluster: "c", Region: "r", Date: time.Unix(0, 0)}
		var deleted []string
		scene(t, holds(append(mails[:len(mails):len(mails)], string(canary.Bytes())), &deleted), func(t *testing.T, n *memnet.Network, _ *tls.Config) {
			scanned := make(chan struct{}, 1)
			box := imap.New(reader.Config{Name: "box", Address: host + ":1", TLS: probes.Plain, Username: "u", Password: secret.New(password), Dial: n.Dial("agent.test")},
				reader.Handler{
					Failed: func(err *probes.Error) { t.Error(err) },
					Seen: func(mails []reader.Sighting) []bool {
						own := make([]bool, len(mails))
						for i, m := range mails {
							message.ParseHeader(m.Header).Hops()
							message.ParseHeader(m.Header).AuthResults("")
							for _, tag := range m.Tags {
								_, own[i] = key.Verify(tag)
							}
						}
						return own
					},
					Scanned: func(_, _ time.Time) { scanned <- struct{}{} },
				})
			ctx, stop := context.WithCancel(context.Background())
			done := make(chan error)
			go func() { done <- box.Run(ctx) }()
			select {
			case <-scanned:
			case <-time.After(budget):
				t.Error("not read to its end")
			}
			stop()
			<-done
		})
		if want := fmt.Sprint(len(mails) + 1); !slices.Equal(deleted, []string{want}) {
			t.Errorf("deleted: %v, want %s", deleted, want)
		}
	}
}
