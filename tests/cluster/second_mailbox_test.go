//go:build !race

package cluster

import (
	"testing"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// Providers fail a request now and then (microsoftgraph/msgraph-sdk-javascript#854, closeio/sync-engine#438). One
// failed read of the outside mailbox must not count as a failed test message, or set aside the outbound messages that
// have long been missing.

func playTwoMailboxes(t *testing.T, tale func(b *bubble)) {
	skipIfShort(t)
	file, _ := readFirstSetup(t)
	inWorld(t, file, func(b *bubble) {
		b.startUnproven(file)
		time.Sleep(15 * time.Minute)
		tale(b)
	})
}

func (b *bubble) closeSecondIMAP(d time.Duration) {
	b.must(b.Outside1.SetIMAPDown(true))
	time.Sleep(d)
	b.must(b.Outside1.SetIMAPDown(false))
}

// The gateway holds outbound mail for an hour. In minute 55, the second mailbox's IMAP server restarts.
func TestSecondMailboxRestartsDuringAnOutage(t *testing.T) {
	for closed, least := range map[time.Duration]int{0: 55, 2 * time.Second: 55, time.Minute: 45} {
		t.Run(closed.String(), func(t *testing.T) {
			playTwoMailboxes(t, func(b *bubble) {
				b.Gateway.Set(mailsim.Hold, mailsim.Out)
				if time.Sleep(55 * time.Minute); closed > 0 {
					b.closeSecondIMAP(closed)
				}
				time.Sleep(5*time.Minute - closed)
				b.Gateway.Release(mailsim.Out)
				time.Sleep(20 * time.Minute)

				accounts, _ := b.chargedMinutes()
				if b.Logf("%d minutes down", accounts[Outbound].Down); accounts[Outbound].Down < least {
					b.Errorf("want %d or more", least)
				}
				if b.Room.has("at its own servers") {
					b.Error("a ticket says that the mail was delayed at the second provider's own servers")
				}
			})
		})
	}
}

// All mail arrives in time.
func TestSecondMailboxFailsForAMomentNowAndThen(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		for range 12 {
			b.closeSecondIMAP(2 * time.Second)
			time.Sleep(11 * time.Minute)
		}
		if told := b.Room.Messages(); len(told) > 0 {
			b.Errorf("the room is told %q", told)
		}
	})
}

// The second provider really fails. Its delivery may stop a little before its IMAP does.
func TestSecondMailboxIsReallyDown(t *testing.T) {
	for name, fail := range map[string]func(b *bubble){
		"refusing": func(b *bubble) {
			b.Outside1.Set(mailsim.Hold, mailsim.In)
			time.Sleep(90 * time.Second)
			b.closeSecondIMAP(30 * time.Minute)
			b.Outside1.Release(mailsim.In)
		},
		"silent": func(b *bubble) {
			b.Outside1.SetDown(true)
			time.Sleep(30 * time.Minute)
			b.Outside1.SetDown(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			playTwoMailboxes(t, func(b *bubble) {
				fail(b)
				time.Sleep(45 * time.Minute)
				if accounts, _ := b.chargedMinutes(); accounts[Outbound].Down > 0 || b.Room.has(alertMark) || !b.Room.has("cannot test") {
					b.Errorf("%d minutes down; want none, and only that the monitor cannot test: %q", accounts[Outbound].Down, b.Room.Messages())
				}
			})
		})
	}
}

// Each restart may have hidden the newest mail, but together they must not hide all of it.
func TestSecondMailboxKeepsRestartingDuringAnOutage(t *testing.T) {
	playTwoMailboxes(t, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, mailsim.Out)
		time.Sleep(10 * time.Minute)
		for range 6 {
			b.closeSecondIMAP(time.Minute)
			time.Sleep(4 * time.Minute)
		}
		b.Gateway.Release(mailsim.Out)
		time.Sleep(20 * time.Minute)

		if down := b.accountOf(Outbound).Down; down < 35 {
			b.Errorf("%d of 40 minutes are down, want at least 35", down)
		}
	})
}
