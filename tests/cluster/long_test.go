//go:build !race

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

func TestLongSilenceIsLostUntilItArrivesLate(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		lost := 0
		in := b.outageAndBack(3*time.Minute, func() { b.Tenant.Set(mailsim.Hold) }, func() {
			time.Sleep(5 * time.Minute) // beyond the deadline
			lost = b.coordinator("eu-west").Incidents()[0].Mail.Missing
			b.Tenant.Release()
		})
		if lost == 0 {
			b.Error("nothing was called missing after seven minutes without delivery")
		}
		if in.Mail.Lost != 0 || in.Mail.Delayed == 0 {
			b.Errorf("the account after the release: %+v; want late mail and none lost", in.Mail)
		}
	})
}

func TestUnreadableMailboxesAreAnOutageWithoutLoss(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		in := b.outageAndBack(3*time.Minute, func() { b.Tenant.SetIMAPDown(true) }, func() { b.Tenant.SetIMAPDown(false) })
		if in.Mail.Lost != 0 {
			b.Errorf("%d canaries called lost while nobody could look", in.Mail.Lost)
		}
	})
}

func TestDroppedMailIsMissingAndSaidSo(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		in := b.outageAndBack(3*time.Minute, func() { b.Tenant.Set(mailsim.Drop) }, func() {
			b.Tenant.Set(mailsim.Normal)
			b.within(15*time.Minute, "what it waits for", func() bool {
				return b.IsShownByAll(func(s api.Service) bool { return strings.HasSuffix(s.Waits, "have not arrived") })
			})
			b.between(9*time.Minute, 16*time.Minute, "closed", b.hasTransition(incident.TransitionClosed))
		})
		if in.Mail.Missing == 0 || in.Mail.Lost > 0 {
			b.Errorf("the account of thrown-away mail: %+v", in.Mail)
		}
	})
}

func TestDuplicatesAndJunkWakeNobody(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.Tenant.Set(mailsim.Dup)
		time.Sleep(5 * time.Minute)
		b.Tenant.Set(mailsim.Junk)
		time.Sleep(8 * time.Minute)
		b.quiet()
	})
}

// Policy and throttling are not evidence about the service: a ticket, and no outage. If they last in
// all regions, one alert reports that the monitor is blind.
func TestPolicyAndThrottlingAreNoOutage(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.Tenant.Set(mailsim.Reject) // 550 5.7.1
		b.within(2*time.Minute, "the refusals shown", func() bool {
			return b.IsShownByAll(func(s api.Service) bool {
				return s.State == api.Unknown && s.Account == fmt.Sprintf("test messages are refused: 550 5.7.1, in %d of %d regions", s.N, s.N)
			})
		})
		b.within(15*time.Minute, "account ticket", func() bool { return len(b.of(incident.TransitionOpened, api.SubjectAccount)) > 0 })
		b.Tenant.Set(mailsim.RcptReply("451 4.7.1 Rate limit exceeded"))
		time.Sleep(3 * time.Minute) // not yet Timing.Blind in all
		b.quiet()
		b.within(4*time.Minute, "alert", func() bool { return len(b.Pager.Incidents()) > 0 })
		b.Tenant.Set(mailsim.Normal)
		b.within(10*time.Minute, "up again", b.state(api.Up))
		b.within(5*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[0].Open() })
		b.oneOfEach(b.Pager)
		if alert := b.Pager.Incidents()[0]; !strings.HasSuffix(alert.Key, "/blind/acme/1") || !strings.Contains(alert.Summary, "tenant.test refuses to send mail for") {
			b.Errorf("the alert: %+v", alert)
		}
		if n := len(b.of(incident.TransitionOpened, api.SubjectDelivery)); n != 0 {
			b.Errorf("%d incidents opened", n)
		}
	})
}

// A wrong password blocks both sending and reading. It opens only one ticket, which names the cause.
func TestAWrongPasswordIsOneTicket(t *testing.T) {
	skipIfShort(t)
	file := edited(smallFile, "imap: mail.tenant.test}", "imap: mail.tenant.test, logins: {eu-west: {username: spare@example.test}}}")
	inWorld(t, file, func(b *bubble) {
		b.writeSecret("inside.eu-west", Password)
		b.startCluster()

		b.Tenant.RefuseAuth(true, "spare")
		b.Tenant.CutIMAP()
		time.Sleep(20 * time.Minute)
		b.quiet()
		tickets := b.of(incident.TransitionOpened, api.SubjectAccount)
		if n := len(b.of(incident.TransitionOpened, api.SubjectRegional)); n != 0 || len(tickets) != len(b.Coordinators()) {
			b.Fatalf("%d tickets of the region and %d of the account at %d coordinators; want one of the account at each", n, len(tickets), len(b.Coordinators()))
		}
		b.Log(tickets[0].Message.String())
		for _, want := range []string{"In eu-west, tenant.test rejects the password of spare@example.test", "535 5.7.8", "secrets/inside.eu-west"} {
			if !strings.Contains(tickets[0].Message.String(), want) {
				b.Errorf("the ticket lacks %q: %s", want, tickets[0].Message.String())
			}
		}
		b.Tenant.RefuseAuth(false, "spare")
		b.within(10*time.Minute, "the ticket is closed", func() bool { return len(b.of(incident.TransitionClosed, api.SubjectAccount)) == len(b.Coordinators()) })
	})
}
