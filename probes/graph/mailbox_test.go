package graph

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/tests/fake/graphtest"
)

// watched is a running mailbox with the events of its handler.
type watched struct {
	*Mailbox
	t        *testing.T
	diskFull atomic.Bool
	lock     sync.Mutex
	log      events
}

type events struct {
	seen          []reader.Sighting
	failures      []*probes.Error
	began, unread time.Time // of the last scan
	reset         time.Time
}

func (m *watched) record(f func()) {
	m.lock.Lock()
	defer m.lock.Unlock()
	f()
}

func (m *watched) events() (e events) {
	m.record(func() { e = m.log })
	return e
}

func (w *world) watch() *watched { return w.watchShared(false) }

func (w *world) watchShared(shared bool) *watched {
	m := &watched{t: w.T}
	c := w.cfg
	m.Mailbox = NewMailbox(reader.Config{Address: c.Address, Username: c.Username, Tokens: c.Tokens, TLSConfig: c.TLSConfig, Dial: c.Dial, Senders: []string{c.Username}, Keys: []probes.Key{ownKey}, Shared: shared}, reader.Handler{
		Seen: func(s []reader.Sighting) []bool {
			m.record(func() { m.log.seen = append(m.log.seen, s...) })
			return []bool{slices.ContainsFunc(s[0].Tags, func(tag string) bool { _, ok := ownKey.Verify(tag); return ok })}
		},
		AttachmentDeadline: attachmentDeadline,
		IsMissing:          m.isMissing,
		Kept:               func() bool { return !m.diskFull.Load() },
		Scanned:            func(began, unread time.Time) { m.record(func() { m.log.began, m.log.unread = began, unread }) },
		Reset:              func(string) { m.record(func() { m.log.reset = time.Now() }) },
		Failed:             func(e *probes.Error) { m.record(func() { m.log.failures = append(m.log.failures, e) }) },
	})
	var running sync.WaitGroup
	running.Go(func() { m.Run(w.Context()) })
	w.Cleanup(running.Wait)
	sleep(time.Second / 2)
	return m
}

func (m *watched) wantUnreadable(o probes.Outcome) {
	m.t.Helper()
	e := m.events()
	if !e.began.IsZero() || len(e.failures) == 0 || slices.ContainsFunc(e.failures, func(e *probes.Error) bool { return e.Outcome != o || e.Stage != probes.StageRetrieve }) {
		m.t.Errorf("want no scan and only %v: %+v", o, e)
	}
}

// canBeLost reports whether the agent could call unseen mail of that time lost.
func (m *watched) canBeLost(sent time.Time) bool {
	e := m.events()
	return e.began.After(sent) && !sent.Before(e.unread) && !sent.Before(e.reset)
}

func TestMailbox(t *testing.T) {
	play(t, "a round trip", func(w *world) {
		m := w.watch()
		w.SetMode("late 5s")
		res, _ := w.send(probes.InFlight)
		m.Expect(time.Minute)
		sleep(time.Minute)
		seen := m.events().seen
		if len(seen) != 2 || !seen[0].Sent || seen[1].Sent || w.Count("inbox")+w.Count("sentitems") != 0 || !m.events().unread.IsZero() {
			w.Fatalf("%+v", m.events())
		}
		auth, _ := message.ParseHeader(seen[1].Header).AuthResults("")
		server, kept := probes.SlowestHop(message.ParseHeader(seen[1].Header).Hops())
		if took := seen[1].At.Sub(res.Accepted); took > 5500*time.Millisecond || server != "transport.provider.test" || kept != 5*time.Second || auth.String() != "spf=pass dkim=none" {
			w.Error(took, server, kept, auth)
		}
	})
	play(t, "only our canaries are deleted, once they are on disk", func(w *world) {
		m := w.watch()
		m.diskFull.Store(true)
		w.Put("inbox", newCanary(probes.NewKey([]byte("another agent's"))))
		w.Put("inbox", []byte("From: anna@provider.test\r\n\r\nLunch?"))
		w.Put("inbox", append([]byte("From: anna@provider.test\r\nSubject: Fwd: Canary mail from r, 2000-01-01 00:00:00 UTC\r\n\r\n"), newCanary(ownKey)...))
		w.Put("junkemail", newCanary(ownKey))
		sleep(time.Minute)
		if seen := m.events().seen; len(seen) != 4 || !seen[3].Junk || w.Count("junkemail") != 1 {
			w.Fatalf("%+v", seen)
		}
		m.diskFull.Store(false)
		w.ExpireLinks()
		sleep(time.Minute)
		if e := m.events(); w.Count("inbox") != 3 || w.Count("junkemail") != 0 || len(e.seen) != 4 || len(e.failures) > 0 {
			w.Errorf("%d and %d left: %+v", w.Count("inbox"), w.Count("junkemail"), e)
		}
	})
	for status, left := range map[int]int{400: 0, 403: 1, 503: 1} {
		play(t, fmt.Sprint("permanentDelete answers ", status), func(w *world) {
			w.Refuse("permanentDelete", status, "")
			w.Put("inbox", newCanary(ownKey))
			if e := w.watch().events(); w.Count("inbox") != left || len(e.failures) > 0 || e.began.IsZero() {
				w.Errorf("%d left: %+v", w.Count("inbox"), e)
			}
		})
	}
	play(t, "Retry-After, and requests at rest", func(w *world) {
		w.Refuse("", 429, "")
		w.watch()
		var requests atomic.Int32
		w.Intercept(func(http.ResponseWriter, *http.Request) bool { requests.Add(1); return false })
		if sleep(89 * time.Second); requests.Load() > 0 {
			w.Error("a request before its time")
		}
		sleep(time.Minute)
		requests.Store(0)
		if sleep(time.Minute); requests.Load() != 18 {
			w.Errorf("%d requests a minute", requests.Load())
		}
	})
	play(t, "a failure of Sent Items is no outage", func(w *world) {
		w.Refuse("sentitems", 503, "")
		if e := w.watch().events(); len(e.failures) > 0 || e.began.IsZero() {
			w.Errorf("%+v", e)
		}
	})
	play(t, "a link that keeps failing is given up", func(w *world) {
		m := w.watch()
		w.ExpireLinks()
		w.Intercept(func(out http.ResponseWriter, r *http.Request) bool {
			broken := r.PathValue("folder") == "inbox" && strings.HasPrefix(r.FormValue("$deltatoken"), "0-")
			if broken {
				graphtest.WriteError(out, r, 500, "ErrorInternalServerError")
			}
			return broken
		})
		w.Put("inbox", newCanary(ownKey))
		if sleep(time.Minute); len(m.events().seen) != 1 {
			w.Errorf("%+v", m.events())
		}
	})
	for age, shared := range map[time.Duration]bool{time.Hour: true, 25 * time.Hour: false} {
		play(t, fmt.Sprint("mail vanishes ", age, " after a foreign canary"), func(w *world) {
			w.Put("sentitems", newCanary(probes.NewKey([]byte("of a check, or another agent"))))
			sleep(age)
			m, sent := w.watch(), time.Now()
			w.Remove(w.Put("inbox", newCanary(ownKey)))
			if sleep(time.Minute); m.canBeLost(sent) != shared {
				w.Errorf("%+v", m.events())
			}
		})
	}
	play(t, "mail vanishes from a mailbox that is known to be shared", func(w *world) {
		m, sent := w.watchShared(true), time.Now()
		w.Remove(w.Put("inbox", newCanary(probes.NewKey([]byte("of another agent")))))
		if sleep(time.Minute); !m.canBeLost(sent) {
			w.Errorf("%+v", m.events())
		}
	})
	play(t, "Exchange rewrites a canary", func(w *world) {
		_, body, _ := strings.Cut(string(newCanary(ownKey)), "\r\n\r\n")
		w.Put("inbox", fmt.Appendf(nil, "From: Canary <%s>\r\nSubject: Canary mail from r, 2000-01-01 00:00:00 UTC\r\nMessage-ID: <AM9@prod.outlook.test>\r\n"+
			"Content-Type: text/plain\r\nContent-Transfer-Encoding: base64\r\n\r\n%s\r\n", graphtest.User, base64.StdEncoding.EncodeToString([]byte(body))))
		if e := w.watch().events(); w.Count("inbox") != 0 {
			w.Errorf("not recognized: %+v", e)
		}
	})
	play(t, "a withheld message blocks no other", func(w *world) {
		m := w.watch()
		w.Refuse(w.Put("inbox", newCanary(ownKey)), 500, "")
		w.Put("inbox", newCanary(ownKey))
		sleep(time.Minute)
		later := time.Now()
		sleep(5 * time.Minute)
		if e := m.events(); len(e.seen) != 1 || len(e.failures) > 0 || !m.canBeLost(later) {
			w.Errorf("%+v", e)
		}
	})
	play(t, "withheld messages in a row fail the mailbox until one is read", func(w *world) {
		m := w.watch()
		m.Expect(30 * time.Second)
		withheld := []string{w.Put("junkemail", newCanary(ownKey)), w.Put("inbox", newCanary(ownKey))}
		w.Intercept(func(out http.ResponseWriter, r *http.Request) bool {
			isWithheld := slices.Contains(withheld, r.PathValue("id"))
			if isWithheld {
				graphtest.WriteError(out, r, 403, "ErrorAccessDenied")
			}
			return isWithheld
		})
		sleep(time.Minute)
		later := time.Now()
		sleep(5 * time.Minute)
		if m.canBeLost(later) {
			w.Errorf("a scan has succeeded: %+v", m.events())
		}

		w.Put("inbox", newCanary(ownKey))
		sleep(2 * time.Minute)
		if e := m.events(); len(e.seen) != 1 || !m.canBeLost(later) {
			w.Errorf("no recovery: %+v", e)
		}
	})
}

// While a canary may be in the mailbox unseen, no scan lets the agent call it lost.
func TestIncompleteReadingLosesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(w *world, id string)
		gone  bool
	}{
		"a folder fails":    {fault: func(w *world, _ string) { w.Refuse("junkemail", 503, "") }},
		"a folder is gone":  {fault: func(w *world, _ string) { w.Refuse("junkemail", 404, "ErrorItemNotFound") }},
		"links always fail": {fault: func(w *world, _ string) { w.Refuse("junkemail", 410, "SyncStateNotFound") }},
		"mail is not found": {fault: func(w *world, _ string) { w.Refuse("$value", 404, "ErrorItemNotFound") }},
		"mail is forbidden": {fault: func(w *world, _ string) { w.Refuse("$value", 403, "ErrorAccessDenied") }},
		"mail fails":        {fault: func(w *world, _ string) { w.Refuse("$value", 500, "") }},
		"deleted unseen":    {fault: func(w *world, id string) { w.Remove(id) }, gone: true},
		"a folder has moved": {gone: true, fault: func(w *world, id string) {
			w.Remove(id)
			var moved atomic.Bool
			w.Intercept(func(out http.ResponseWriter, r *http.Request) bool {
				if r.PathValue("folder") != "junkemail" || moved.Swap(true) {
					return false
				}
				graphtest.WriteError(out, r, 404, "ErrorItemNotFound")
				return true
			})
		}},
		"endless pages": {fault: func(w *world, _ string) {
			w.Intercept(func(out http.ResponseWriter, r *http.Request) bool {
				fmt.Fprintf(out, `{"value":[],"@odata.nextLink":"https://graph.test%s"}`, r.URL)
				return true
			})
		}},
		"a backlog": {fault: func(w *world, _ string) {
			sleep(time.Second)
			for range 12 * turnRequests {
				w.Put("junkemail", []byte("Subject: spam\r\n\r\n"))
			}
		}},
	} {
		play(t, name, func(w *world) {
			m, sent := w.watch(), time.Now()
			c.fault(w, w.Put("junkemail", newCanary(ownKey)))
			for range 40 {
				if sleep(time.Second); m.canBeLost(sent) {
					w.Fatalf("%+v", m.events())
				}
			}
			w.Intercept(nil)
			sleep(3 * time.Minute)
			found := slices.ContainsFunc(m.events().seen, func(s reader.Sighting) bool { return len(s.Tags) > 0 })
			if found == c.gone || !m.canBeLost(time.Now().Add(-time.Minute)) {
				w.Errorf("no recovery: %+v", m.events())
			}
		})
	}
}

func TestANewQueryFindsWhatAStaleOneHides(t *testing.T) {
	play(t, "a delta link that shows no change", func(w *world) {
		m := w.watch()
		w.Intercept(func(rw http.ResponseWriter, r *http.Request) bool {
			if !strings.Contains(r.URL.RawQuery, "deltatoken") {
				return false
			}
			fmt.Fprintf(rw, `{"value": [], "@odata.deltaLink": %q}`, w.cfg.Address+r.URL.RequestURI())
			return true
		})
		w.Put("inbox", newCanary(ownKey))
		sleep(time.Minute)
		before := len(m.events().seen)

		m.Scan()
		sleep(time.Second)
		if e := m.events(); before != 0 || len(e.seen) != 1 || len(e.failures) > 0 {
			w.Errorf("%d mails were seen before the scan; after it: %+v", before, e)
		}
	})
}
