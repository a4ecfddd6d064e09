package imap

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/reader"
	"mailquorum/tests/fake/mailsim"
)

// Three agents share a mailbox with people, who have 1,000 mails in it and get more. The agents lose their connections
// now and then. Each must see all of its canaries once, and delete no mail of the people or of another agent.
func TestAgentsShareAMailbox(t *testing.T) {
	inWorld(t, func(w *world) {
		people := 1_000 // many batches; TestRestartFindsOldMail has the large mailbox
		for i := range people {
			w.put("INBOX", foreign(i))
		}
		var mu sync.Mutex
		keys := []probes.Key{probes.NewKey([]byte("a")), probes.NewKey([]byte("b")), probes.NewKey([]byte("c"))}
		seen := make([]map[probes.ID]int, len(keys))
		resets := 0
		ctx, stop := context.WithCancel(context.Background())
		var running sync.WaitGroup
		boxes := make([]*Mailbox, len(keys))
		for i, k := range keys {
			seen[i] = map[probes.ID]int{}
			boxes[i] = New(w.config(), reader.Handler{
				Seen: eachSeen(func(s reader.Sighting) bool {
					mu.Lock()
					defer mu.Unlock()
					for _, tag := range s.Tags {
						if id, ok := k.Verify(tag); ok {
							seen[i][id]++
							return true
						}
					}
					return false
				}),
				Reset: func(why string) { mu.Lock(); defer mu.Unlock(); resets++; t.Log(time.Now(), i, why) },
			})
			running.Go(func() { boxes[i].Run(ctx) })
		}
		synctest.Wait()
		const rounds = 40
		for n := range rounds {
			for i, k := range keys {
				boxes[i].Expect(20 * time.Second)
				w.put([]string{"INBOX", "INBOX", "Junk"}[n%3], canary(k, byte(n)))
				w.after(time.Duration(n) * 10 * time.Millisecond)
			}
			w.put("INBOX", foreign(people))
			people++
			if n%7 == 3 {
				w.p.CutIMAP()
			}
			w.after(15 * time.Second)
		}
		w.after(10 * time.Minute)
		stop()
		running.Wait()
		for i := range keys {
			if len(seen[i]) != rounds {
				t.Errorf("agent %d saw %d of %d canaries", i, len(seen[i]), rounds)
			}
			for id, times := range seen[i] {
				if times != 1 {
					t.Errorf("agent %d saw canary %d %d times", i, id[0], times)
				}
			}
		}
		if in, junk := w.count("INBOX"), w.count("Junk"); in != people || junk != 0 || resets != 0 {
			t.Errorf("%d and %d messages left, want the people's %d; %d resets", in, junk, people, resets)
		}
	})
}

// Mail that came and went before it could be seen is noticed by the identifiers that it used up. Some
// servers report them only in STATUS; others leave some out all the time.
func TestMailComesAndGoes(t *testing.T) {
	for name, c := range map[string]struct {
		status bool // only STATUS reports UIDNEXT
		arrive int  // mails that stay, each of which uses up two identifiers
		want   bool
	}{"in SELECT": {false, 0, true}, "in STATUS": {true, 0, true}, "identifiers are left out": {false, 1, false}} {
		t.Run(name, func(t *testing.T) {
			var next, there atomic.Int64
			next.Store(1)
			inScript(t, func(s *script) {
				s.serve(func(tag, name, line string) bool {
					switch {
					case name == "SELECT":
						s.say("* %d EXISTS\r\n* OK [UIDVALIDITY 1] x", there.Load())
						if !c.status {
							s.say("* OK [UIDNEXT %d] x", next.Load())
						}
						s.say("%s OK done", tag)
					case name == "STATUS":
						s.say("* STATUS INBOX (UIDNEXT %d)\r\n%s OK done", next.Load(), tag)
					case name == "UID FETCH" && there.Load() > 0 && strings.HasSuffix(line, "(UID)"):
						s.say("* 1 FETCH (UID 2)\r\n%s OK done", tag)
					case name == "UID FETCH" && there.Load() > 0:
						s.say("* 1 FETCH (UID 2 BODY[HEADER]<0> {4}\r\na:b\n)\r\n%s OK done", tag)
					default:
						return false
					}
					return true
				})
			}, func(w *world) {
				w.start(nil)
				if !w.unread.IsZero() {
					t.Error("something was missed before we looked")
				}
				if c.arrive > 0 {
					there.Store(1)
					next.Store(3)
					w.box.Scan()
					w.after(time.Second)
				}
				next.Add(1)
				w.box.Scan()
				w.after(time.Second)
				if w.unread.IsZero() == c.want {
					t.Errorf("unread since %v", w.unread)
				}
				w.wantFailures()
			})
		})
	}
}

// Each new message is seen once, however the first FETCH of its header goes wrong.
func TestFirstFetchFails(t *testing.T) {
	const listing = " (UID)"
	message := func(uid int) string { return fmt.Sprintf("* %d FETCH (UID %[1]d BODY[HEADER]<0> {4}\r\na:b\n)", uid) }
	for name, c := range map[string]struct {
		answer string // to the first FETCH of a header; empty: as it should be
	}{
		"well":           {""},
		"refused":        {"%s NO one of them is corrupt"},
		"flags between":  {"* 2 FETCH (UID 2 FLAGS (\\Seen))\r\n" + message(2) + "\r\n%s OK done"},
		"not understood": {"* 2 FETCH (UID 2 X-ODD (1 2))\r\n%s OK done"},
	} {
		t.Run(name, func(t *testing.T) {
			var exists atomic.Int64
			fetches := 0
			inScript(t, func(s *script) {
				s.serve(func(tag, name, line string) bool {
					switch {
					case name == "SELECT":
						s.say("* %d EXISTS\r\n* OK [UIDVALIDITY 1] x\r\n* OK [UIDNEXT %d] x\r\n%s OK done", exists.Load(), exists.Load()+1, tag)
					case name == "NOOP" && exists.Load() > 0:
						s.say("* %d EXISTS\r\n%s OK done", exists.Load(), tag)
					case name == "UID FETCH" && exists.Load() > 0:
						if strings.HasSuffix(line, listing) {
							s.say("* 1 FETCH (UID 1)\r\n* 2 FETCH (UID 2)\r\n%s OK done", tag)
							break
						}
						if fetches++; fetches == 1 && c.answer != "" {
							s.say(c.answer, tag)
							break
						}
						s.say("%s\r\n%s\r\n%s OK done", message(1), message(2), tag)
					default:
						return false
					}
					return true
				})
			}, func(w *world) {
				w.start(nil)
				w.after(time.Second)
				exists.Store(2)
				w.box.Expect(time.Minute)
				w.after(time.Second)
				w.after(time.Minute)
				var uids []uint32
				for _, s := range w.sightings() {
					uids = append(uids, s.UID)
				}
				if slices.Sort(uids); fmt.Sprint(uids) != "[1 2]" {
					t.Errorf("messages %v were seen", uids)
				}
			})
		})
	}
}

// BenchmarkDrain drains a backlog of canaries: seen, deleted, over TLS and TCP of
// this machine, from the library's own server in memory.
func BenchmarkDrain(b *testing.B) {
	for _, n := range []int{100, 5_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				p, err := mailsim.StartProvider(mailsim.ProviderConfig{
					Listen: func(string) (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") },
					IMAPS:  "127.0.0.1:0", Users: []mailsim.User{{Name: "agent1", Password: "secret-1"}},
				})
				if err != nil {
					b.Fatal(err)
				}
				for i := range n {
					if err := p.Put("agent1", "INBOX", canary(ours, byte(i))); err != nil {
						b.Fatal(err)
					}
				}
				var seen atomic.Int64
				var once sync.Once
				drained := make(chan struct{})
				box := New(reader.Config{Name: "box", Address: p.Addr("imaps"), TLSConfig: &tls.Config{RootCAs: p.RootCAs(), ServerName: p.Hostname()}, Username: "agent1", Password: secret.New("secret-1")}, reader.Handler{
					Seen: eachSeen(func(s reader.Sighting) bool {
						_, own := ours.Verify(s.Tags[0])
						seen.Add(1)
						return own
					}),
					Scanned: func(_, unread time.Time) {
						if unread.IsZero() { // a backlog takes several scans
							once.Do(func() { close(drained) })
						}
					},
					Failed: func(err *probes.Error) { b.Error(err) },
				})
				ctx, stop := context.WithCancel(b.Context())
				done := make(chan error)
				b.StartTimer()
				go func() { done <- box.Run(ctx) }()
				<-drained
				b.StopTimer()
				stop()
				<-done
				left, err := p.Count("agent1", "INBOX")
				if err != nil || left != 0 || seen.Load() != int64(n) {
					b.Errorf("%d seen, %d left, %v", seen.Load(), left, err)
				}
				p.Close()
				b.StartTimer()
			}
			b.ReportMetric(float64(n)*float64(b.N)/b.Elapsed().Seconds(), "arrivals/s")
		})
	}
}
