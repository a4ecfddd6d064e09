package imap

import (
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/reader"
)

func TestANewLoginFindsWhatAStaleSessionHides(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(nil)
		loggedIn := time.Now()
		w.p.SetIMAPStale(w.net.IP("agent.test").String(), true)
		w.after(time.Minute)
		w.put("INBOX", canary(ours, 1))
		w.after(10 * time.Minute)
		if len(w.seen) != 0 || w.proven.After(loggedIn) {
			t.Fatalf("the old session has shown %d mails, and proves their absence as of %v", len(w.seen), w.proven)
		}

		asked := time.Now()
		w.box.Scan()
		w.after(time.Second)
		if len(w.seen) != 1 || !w.seen[0].Absent.IsZero() || w.proven.Before(asked) {
			t.Errorf("absence is proven as of %v, and the new login has shown %+v", w.proven, w.seen)
		}
		w.wantFailures()
	})
}

func TestAnOutageCostsOneLoginInTwoMinutes(t *testing.T) {
	var logins atomic.Int32
	inScript(t, func(s *script) {
		logins.Add(1)
		s.serve(nil)
	}, func(w *world) {
		w.start(nil)
		w.after(time.Minute)
		for range 200 {
			asked := time.Now()
			w.box.Scan()
			w.after(3 * time.Second)
			if w.proven.Before(asked) {
				t.Fatalf("the scan at %v proves nothing", asked)
			}
		}
		if n := logins.Load(); n != 1+5 {
			t.Errorf("%d logins in ten minutes", n)
		}
	})
}

// Gmail answers a busy account later and later, and says so.
func TestSilenceAfterThrottlingIsOurAccounts(t *testing.T) {
	inScript(t, func(s *script) {
		noops := 0
		s.serve(func(tag, name, _ string) bool {
			if name == "CAPABILITY" { // the library asks after the login, at the same time as our first NOOP
				s.say("* CAPABILITY %s\r\n%s OK Success [THROTTLED]", s.caps, tag)
				return true
			}
			if name != "NOOP" {
				return false
			}
			if noops++; noops == 1 {
				s.say("%s OK Success [THROTTLED]", tag)
			}
			return true
		})
	}, func(w *world) {
		w.start(func(c *reader.Config) { c.Idle = time.Minute })
		w.after(100 * time.Second)
		w.wantFailures(probes.Throttled)
	})
}
