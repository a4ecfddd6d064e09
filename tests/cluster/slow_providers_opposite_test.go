//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// These are the opposites of TestSlowProvidersChangeNothing: allowing for a slow provider must hide no real trouble.

// Slow bounces end, and the gateway holds the mail instead. That must not be called refused for long.
func TestMailThatIsHeldAfterSlowBouncesIsStuck(t *testing.T) {
	skipIfShort(t)
	inPacedWorld(t, "imap-alone", pace{name: "bounce-60s", bounce: time.Minute}, func(w *pacedWorld) {
		pacedTroubles["in"].begin(w)
		time.Sleep(15 * time.Minute)
		w.Outside1.Set(mailsim.Normal)
		w.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(8 * time.Minute)
		for range 10 {
			if time.Sleep(time.Minute); !strings.Contains(w.readPublicHeadline(), "stuck") {
				w.Errorf("users read %q", w.readPublicHeadline())
			}
		}
	})
}

// Our account's block ends, and the gateway holds the mail instead. That is an outage.
func TestAStopAfterOurAccountsSlowBouncesAlerts(t *testing.T) {
	skipIfShort(t)
	inPacedWorld(t, "imap-alone", pace{name: "bounce-60s", bounce: time.Minute}, func(w *pacedWorld) {
		pacedTroubles["blocked"].begin(w)
		time.Sleep(7 * time.Minute)
		w.Tenant.Set(mailsim.Normal)
		w.Gateway.Set(mailsim.Hold, mailsim.Out)
		w.within(5*time.Minute, "the alert", func() bool { return len(w.findPosts(alertMark)) > 0 })
	})
}

// The mail of a stop is really gone. A slow Graph must not keep that from being told.
func TestARealBacklogIsToldThoughGraphIsSlow(t *testing.T) {
	skipIfShort(t)
	inPacedWorld(t, "graph-alone", pace{name: "graph-2s", request: 2 * time.Second}, func(w *pacedWorld) {
		w.Gateway.Set(mailsim.Drop)
		time.Sleep(20 * time.Minute)
		w.Gateway.Set(mailsim.Normal)
		w.within(20*time.Minute, "the ticket", func() bool { return len(w.findPosts("warning: *Backlog")) > 0 })
	})
}

// Strangers flood the inbox. Reading that must neither make good mail look late nor hide a stop.
func TestAFloodAtASlowGraphHidesNothing(t *testing.T) {
	skipIfShort(t)
	inPacedWorld(t, "graph-alone", pace{name: "graph-2s", request: 2 * time.Second}, func(w *pacedWorld) {
		for range 60 {
			w.must(w.Tenant.Put("canary", mailsim.Inbox, []byte("From: someone@elsewhere.test\r\nSubject: Offer\r\n\r\nHello\r\n")))
		}
		time.Sleep(10 * time.Minute)
		if told := w.Room.Messages(); len(told) > 0 {
			w.Errorf("while mail works, the room is told %q", told)
		}
		w.Gateway.Set(mailsim.Hold, mailsim.In)
		w.within(10*time.Minute, "the alert", func() bool { return len(w.findPosts(alertMark)) > 0 })
	})
}
