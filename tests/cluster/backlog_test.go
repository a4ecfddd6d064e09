//go:build !race

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/tests/fake/mailsim"
)

// backlogFile is the reference file without its controls, which take half of the CPU time.
var backlogFile = edited(dayFile, "ticket: [room, tickets]", "ticket: [tickets]")

const firstOutage = "delivery/acme/1"

func (b *bubble) firstOutageAt(region string) api.Incident {
	in, _ := b.coordinator(region).Incident(firstOutage)
	return in
}

// leaveBacklog has the gateway hold or drop mail for some time, and then deliver only new mail. It returns the incident
// once that has closed.
func (b *bubble) leaveBacklog(mode mailsim.Mode, lasts time.Duration) api.Incident {
	time.Sleep(5 * time.Minute)
	b.Gateway.Set(mode)
	time.Sleep(lasts)
	b.Gateway.Set(mailsim.Normal)
	b.within(40*time.Minute, "the close", func() bool { return b.firstOutageAt(measured).Final })
	time.Sleep(closeSettles)
	return b.firstOutageAt(measured)
}

// skipUntil has all hosts off until some time, and then lets each test every direction.
func (b *bubble) skipUntil(t time.Time) {
	b.stopAll()
	time.Sleep(time.Until(t))
	b.startAll()
	time.Sleep(20 * time.Minute)
}

func (b *bubble) wantTone(tone string, paths ...string) {
	b.Helper()
	for _, path := range paths {
		if !strings.Contains(b.askAsAnn(measured, path, nil), `<section class="hero `+tone+`"`) {
			b.Errorf("%s does not look %q:\n%s", path, tone, b.readText(path))
		}
	}
}

func TestABacklogIsFollowedToItsLastMessage(t *testing.T) {
	inBubble(t, backlogFile, func(b *bubble) {
		in := b.leaveBacklog(mailsim.Hold, 20*time.Minute)
		held, all := b.countUndelivered(in), in.Backlog().Accepted
		missing := fmt.Sprintf("%d of %d test messages have not arrived", held, all)
		pages := []string{"/", "/public/", "/public/domains/" + Domain + "/", "/incidents/" + in.ID}

		b.wantNothingLost(in)
		b.wantTone("slow", pages...)
		b.wantText("/public/", "New email is arriving", "Incoming and outgoing email sent between", "It may then arrive twice.")
		b.wantText("/", "New mail is arriving", "Inbound and outbound mail sent between")
		b.wantText("/reports/"+in.ID, fmt.Sprintf("%d of %d not arrived", held, all), "Backlog cleared Not yet", "Test messages waiting")
		b.awaitTickets(missing)
		if !b.Room.has("has recovered. But " + missing) {
			b.Errorf("the resolve does not say that %s: %q", missing, b.Room.Messages())
		}

		b.skipUntil(time.Now().Add(time.Minute))
		b.Gateway.Release(mailsim.In)
		time.Sleep(time.Minute)
		b.wantText("/public/", "Outgoing email sent between", "For incoming email, all of our")
		b.wantNoText("/reports/"+in.ID, "had been delivered")

		b.Gateway.Drain(mailsim.OldestFirst(10 * time.Minute))
		for range 20 {
			time.Sleep(30 * time.Second)
			for _, s := range b.coordinator(measured).Overview().Services {
				if s.Latency > time.Minute {
					b.Fatalf("%s takes %v now, by a message from the backlog", s.Name, s.Latency)
				}
			}
		}

		b.awaitTickets(missing, fmt.Sprintf("All %d test messages have arrived, the last at", all))
		b.wantTone("up", pages...)
		b.wantText("/reports/"+in.ID, "The backlog had been delivered by", "after the start")
		b.wantNoText("/public/", "may still be waiting")
		b.oneOfEach(b.Pager)
	})
}

// The hosts are off for most of the week, which saves much CPU time. They are off at the end of the seventh day too.
func TestMailIsLostAfterSevenDays(t *testing.T) {
	inBubble(t, backlogFile, func(b *bubble) {
		in := b.leaveBacklog(mailsim.Drop, 20*time.Minute)
		inbound, outbound := in.MailByService[Inbound].NotArrived(), in.MailByService[Outbound].NotArrived()

		b.skipUntil(in.Closed.Add(roster.Day - 25*time.Minute))
		b.wantTone("slow", "/", "/public/")
		b.awaitTickets("may still be waiting", "have not arrived after a day")
		b.wantTone("up", "/", "/public/")
		b.wantTone("slow", "/incidents/"+in.ID)

		b.skipUntil(in.Onset.Add(roster.TrackedFor - time.Hour))
		b.wantNothingLost(in)

		for _, days := range []time.Duration{8, 500} { // the history is pruned in between
			b.skipUntil(in.Onset.Add(days * roster.Day))
			for _, region := range allRegions { // nobody reads the bounces of the relay, which sends the inbound mail
				if m := b.firstOutageAt(region).Mail; m.Lost != outbound || m.NotArrived() != inbound || outbound == 0 {
					b.Errorf("after %d days, %s has %+v, want %d lost and %d not arrived", days, region, m, outbound, inbound)
				}
			}

			b.wantText("/reports/"+in.ID, fmt.Sprintf("%d lost, %d not arrived", outbound, inbound), "Backlog cleared Never")
			b.wantNoText("/incidents/"+in.ID, "may still be", "Yes, some")
			if got := strings.Count(b.readText("/api/v1/canaries/"+in.ID), ",lost,"); got != outbound {
				b.Errorf("after %d days, the CSV has %d lost, want %d", days, got, outbound)
			}

			accounts, err := b.coordinator(measured).SLA(api.MonthOf(in.Onset), "")
			b.must(err)
			for _, a := range accounts {
				if isLost := a.Count.Lost > 0 && a.Count.Missing == 0; isLost != (a.Service == Outbound) {
					b.Errorf("after %d days, the SLA report has %+v for %s", days, a.Count, a.Service)
				}
			}
		}
	})
}

func TestMailTurnsLostWhileTheHostsRun(t *testing.T) {
	inBubble(t, backlogFile, func(b *bubble) {
		in := b.leaveBacklog(mailsim.Drop, 8*time.Minute)
		b.skipUntil(in.Onset.Add(roster.TrackedFor - 21*time.Minute))
		b.wantNothingLost(in)
		b.within(15*time.Minute, "all outbound mail lost", func() bool {
			return b.firstOutageAt("us-east").Mail.Lost == in.MailByService[Outbound].NotArrived()
		})
	})
}

func TestMailThatNobodyLookedForIsNotLost(t *testing.T) {
	inBubble(t, backlogFile, func(b *bubble) {
		in := b.leaveBacklog(mailsim.Drop, 8*time.Minute)
		b.skipUntil(in.Onset.Add(8 * roster.Day))
		if m := b.firstOutageAt(measured).Mail; m.Lost > 0 || m.NotArrived() != in.Mail.NotArrived() {
			b.Errorf("the count is %+v, want %d not arrived", m, in.Mail.NotArrived())
		}
	})
}

func TestAFalseAlarmEndsTheBacklog(t *testing.T) {
	inBubble(t, backlogFile, func(b *bubble) {
		in := b.leaveBacklog(mailsim.Drop, 8*time.Minute)
		_, err := b.coordinator(measured).AddRemark(api.Remark{Kind: api.FalseAlarm, Incident: in.ID, Author: "ann", Text: "our own rule"})
		b.must(err)
		b.awaitTickets("may still be waiting", "marked as a false alarm")
		b.wantTone("up", "/", "/public/")
	})
}

// One host is enough for so long a time. No other host outvotes it, though, if many messages in a row happen to take
// the same MX server. That is rare, and fails the test with a further ticket about a change on the path.
func TestAHoldOfThirtyHours(t *testing.T) {
	skipIfShort(t)
	file := withTickets(edited(File, `, "tls://control-2.test", "tls://control-3.test"`, "", "[outside-1, outside-2]", "[outside-1]"))
	inWorld(t, file, func(b *bubble) {
		b.startAlone(file)
		in := b.leaveBacklog(mailsim.Hold, 30*time.Hour)
		b.wantNothingLost(in)

		b.Gateway.Drain(mailsim.OldestFirst(time.Hour))
		time.Sleep(time.Hour)
		b.awaitTickets("may still be waiting", fmt.Sprintf("All %d test messages have arrived", in.Backlog().Accepted))
		b.wantText("/incidents/"+in.ID, "Was mail lost? No ")
		b.oneOfEach(b.Pager)
	})
}

// holdAndRelease has the gateway hold all mail until shortly after the alert, and then deliver it. meanwhile runs before
// the release. It returns the incident once that has closed.
func (b *bubble) holdAndRelease(meanwhile func()) api.Incident {
	b.Gateway.Set(mailsim.Hold)
	b.awaitAlert(b.Pager, 1)
	time.Sleep(2 * time.Minute)
	meanwhile()
	b.Gateway.Release()
	b.within(20*time.Minute, "the close", func() bool { return !b.firstOutageAt(measured).Closed.IsZero() })
	time.Sleep(closeSettles)
	return b.firstOutageAt(measured)
}

// wantNoAdvice verifies that users are told neither to do something, nor that all is known to have arrived.
func (b *bubble) wantNoAdvice() {
	b.Helper()
	for _, path := range []string{"/public/", "/public/domains/" + Domain + "/", "/public/feed.atom"} {
		b.wantNoText(path, "refused", "sent again", "send it again", "waiting", "All of our", "The last of our")
	}
	b.wantNoText("/public/feed.atom", "not arrived")
}

func TestOneRegionsTimeoutsAreNotTheProvidersRefusals(t *testing.T) {
	inBubble(t, backlogFile, func(b *bubble) {
		b.cutFromTenant("ap-south", true)
		time.Sleep(time.Minute)
		in := b.holdAndRelease(func() {})
		if in.MailByRegion["ap-south"].Failed == 0 {
			b.Fatalf("the test is wrong: ap-south has had no failure: %+v", in.MailByRegion)
		}

		b.wantNoAdvice()
		b.wantNoText("/support/"+in.ID, "refused", "none lost")
		b.wantText("/support/"+in.ID, "Message 1", "late")
		b.wantText("/reports/"+in.ID, "ap-south outbound mail: refused")
		b.wantText("/api/v1/canaries/"+in.ID, ",failed,")
	})
}

func TestAHostThatDiesInAnOutageLeavesNoPublicBacklog(t *testing.T) {
	inBubble(t, edited(backlogFile, "[tickets]", "[room]"), func(b *bubble) {
		in := b.holdAndRelease(func() { b.kill("ap-south") })
		if !in.HasBacklog() {
			b.Fatalf("the test is wrong: ap-south has left no messages behind: %+v", in.MailByRegion)
		}

		b.wantNoAdvice()
		b.wantTone("up", "/public/")
		b.wantNoText("/support/"+in.ID, "not arrived", "none lost")
		b.wantText("/incidents/"+in.ID, "Only test messages of ap-south are missing", "Check that ap-south can run")

		ticket := fmt.Sprintf("%d of %d test messages have not arrived. Check ap-south.", in.Backlog().Missing(), in.Backlog().Accepted)
		b.awaitText(10*time.Minute, 1, ticket)
	})
}

// The MX records lead to a server that denies relaying. Nobody reads the relay's bounces, so that looks like a queue.
func TestTheAdministratorHasTheLastWord(t *testing.T) {
	const (
		automatic = "may still be waiting or may have bounced"
		written   = "That mail has bounced."
	)
	inBubble(t, edited(backlogFile, "[tickets]", "[room]"), func(b *bubble) {
		write := func(r api.Remark) api.Remark {
			r.Kind, r.Incident, r.Author = api.Update, firstOutage, "ann"
			r, err := b.coordinator("us-east").AddRemark(r)
			b.must(err)
			time.Sleep(publicViewAge)
			return r
		}

		b.Gateway.Set(mailsim.RcptReply("554 5.7.1 relay access denied"), mailsim.In)
		b.awaitAlert(b.Pager, 1)
		early := write(api.Remark{Text: "We are loking into it."})
		time.Sleep(4 * time.Minute)
		b.Gateway.Release()
		b.within(20*time.Minute, "the close", func() bool { return b.firstOutageAt(measured).Final })
		write(api.Remark{Of: early.ID, Text: "We are looking into it."})
		b.wantText("/public/", "earlier email "+automatic, "It may then arrive twice.")

		b.awaitText(5*time.Minute, 1, "Queued mail usually arrives by itself")
		if b.Room.has("Tell your users") {
			b.Errorf("the first ticket has users resend their mail: %q", b.Room.Messages())
		}

		update := write(api.Remark{Text: written})
		for _, path := range []string{"/public/", "/public/domains/" + Domain + "/", "/public/feed.atom"} {
			b.wantText(path, written)
			b.wantNoText(path, "may still be waiting", "send it again")
		}
		b.wantText("/public/", "New email is arriving. Please read our update")
		b.wantTone("slow", "/", "/public/")
		b.wantText("/incidents/"+firstOutage, automatic, "none of our")

		write(api.Remark{Of: update.ID})
		b.wantText("/public/", "earlier email "+automatic)
	})
}
