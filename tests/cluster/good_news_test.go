//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// Once the monitor has alerted that it cannot test, or its account has been refused, only mail that arrives is good news.
// The first three tests show that. The others are their opposites: the rule must wake nobody, and keep nothing open.

const (
	cannotTestMark = "error: *The monitor cannot test"
	canTestAgain   = "can test the mail again"
	accountsAgain  = "can use its accounts again"
)

// bounceSlowly has all outbound mail bounce because of our own account. Each message is overdue before its bounce comes.
func (b *bubble) bounceSlowly(after time.Duration) {
	time.Sleep(20 * time.Minute) // until the usual delivery time is known
	b.Tenant.Set(mailsim.Delay(after), mailsim.Out)
	b.Gateway.Set(mailsim.RcptReply("550 5.1.8 Access denied, bad outbound sender"), mailsim.Out)
}

func (b *bubble) endBounces() {
	b.Tenant.Set(mailsim.Normal, mailsim.Out)
	b.Gateway.Set(mailsim.Normal, mailsim.Out)
}

func (b *bubble) awaitCannotTest(limit time.Duration) {
	b.Helper()
	b.within(limit, "the alert", func() bool { return len(b.findPosts(cannotTestMark)) > 0 })
}

// wantNoPostWith fails the test if a message in the room has one of the texts.
func (b *bubble) wantNoPostWith(texts ...string) {
	b.Helper()
	for _, text := range texts {
		if b.Room.has(text) {
			b.Errorf("the room has read %q: %q", text, b.Room.Messages())
		}
	}
}

// wantWokenOnce fails the test unless the room has had one alert that the monitor cannot test. That may get updates.
func (b *bubble) wantWokenOnce() {
	b.Helper()
	if alerts := b.findPosts(cannotTestMark); len(alerts) != 1 {
		b.Errorf("want one alert: %q", alerts)
	}
}

func (b *bubble) goOffline(region string, length time.Duration) {
	b.Hosts[region].SetDown(true)
	time.Sleep(length)
	b.Hosts[region].SetDown(false)
}

func TestGoodNewsSlowBouncesStillAlert(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		b.bounceSlowly(20 * time.Second)
		b.awaitCannotTest(20 * time.Minute)
		time.Sleep(20 * time.Minute)
		b.wantNoPostWith(canTestAgain)

		b.endBounces()
		b.awaitText(10*time.Minute, 1, canTestAgain)
		b.wantWokenOnce()
	})
}

func TestGoodNewsSlowBouncesResolveNoTicket(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		b.bounceSlowly(time.Minute)
		time.Sleep(40 * time.Minute)
		b.wantNoPostWith(accountsAgain)

		b.endBounces()
		b.awaitText(10*time.Minute, 1, accountsAgain)
	})
}

func TestGoodNewsALossOfTheNetworkResolvesNothing(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		b.must(b.Outside1.SetPassword("canary", "another"))
		b.awaitCannotTest(25 * time.Minute)
		for _, length := range []time.Duration{90 * time.Second, 15 * time.Minute} {
			b.goOffline(measured, length)
			time.Sleep(20 * time.Minute)
		}
		b.wantNoPostWith(canTestAgain, accountsAgain)
		b.wantWokenOnce()

		b.must(b.Outside1.SetPassword("canary", Password))
		b.awaitText(20*time.Minute, 1, canTestAgain)
		b.awaitText(2*time.Minute, 1, accountsAgain)
	})
}

func TestGoodNewsBouncesThatEndInTimeWakeNobody(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		for range 2 { // the mail in between restarts the wait
			b.bounceSlowly(20 * time.Second)
			time.Sleep(7 * time.Minute)
			b.endBounces()
		}
		time.Sleep(20 * time.Minute)
		b.wantNoPostWith(cannotTestMark, alertMark)
	})
}

func TestGoodNewsALossOfTheNetworkWakesNobodyOnAHealthyDay(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		for _, length := range []time.Duration{90 * time.Second, 15 * time.Minute, 90 * time.Second, 15 * time.Minute} {
			b.goOffline(measured, length)
			time.Sleep(13 * time.Minute)
		}
		b.wantNoPostWith(cannotTestMark, alertMark)
	})
}

func TestGoodNewsARepairWhileOfflineResolvesBoth(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		b.must(b.Outside1.SetPassword("canary", "another"))
		b.awaitCannotTest(25 * time.Minute)
		b.must(b.Outside1.SetPassword("canary", Password))
		b.goOffline(measured, 15*time.Minute)
		b.awaitText(15*time.Minute, 1, canTestAgain)
		b.awaitText(10*time.Minute, 1, accountsAgain)
		b.wantWokenOnce()
	})
}

// The first bounce takes longer than the alert, which therefore calls the mail stuck. The bounces then take that back.
func TestAnOutageThatWasOurOwnAccountIsTakenBack(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, setup := range []string{"imap-alone", "imap-three"} {
		t.Run(setup, func(t *testing.T) {
			inPacedWorld(t, setup, pace{bounce: 5 * time.Minute}, func(w *pacedWorld) {
				pacedTroubles["blocked"].begin(w)
				w.awaitRoomAlert()
				w.awaitText(10*time.Minute, 1, "this was no outage")
				w.awaitCannotTest(0)
				before := len(w.findPosts(alertMark))
				time.Sleep(20 * time.Minute)

				w.wantNoPostWith(canTestAgain, "has recovered")
				if alerts := w.findPosts(alertMark); len(alerts) != before {
					w.Errorf("it is still called an outage: %q", alerts)
				}
				if headline := w.readPublicHeadline(); strings.Contains(headline, "stuck") {
					w.Errorf("users read %q", headline)
				}
				w.wantOnPage("/", "own account was blocked")

				w.must(w.Heal())
				w.awaitText(15*time.Minute, 1, canTestAgain)
			})
		})
	}
}
