//go:build !race

package cluster

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// roomFile is the reference file with a chat room as its only destination.
var roomFile = edited(ReferenceFile, "  on-call: {type: pagerduty}\n", "", "  tickets: {type: mail, to: spare@outside-1.test}\n", "",
	"page: [on-call, room], ticket: [tickets]", "page: [room], ticket: [room]")

// The beginnings of the messages about an outage.
const (
	alertMark    = "critical: *Outage: "
	reminderMark = "critical: *Reminder: "
	resolveMark  = "resolved: *Resolved: example.test"
)

func (b *bubble) findPosts(beginning string) []Post {
	return slices.DeleteFunc(b.Room.Posts(), func(p Post) bool { return !strings.HasPrefix(p.Text, beginning) })
}

// awaitRoomAlert returns when the room has got the alert.
func (b *bubble) awaitRoomAlert() time.Time {
	b.Helper()
	b.within(20*time.Minute, "the alert in the room", func() bool { return len(b.findPosts(alertMark)) > 0 })
	return b.findPosts(alertMark)[0].At
}

// wantReminders fails the test unless the room has one reminder for each of the times, at most four minutes after it.
func (b *bubble) wantReminders(alerted time.Time, after ...time.Duration) {
	b.Helper()
	var got []time.Duration
	for _, p := range b.findPosts(reminderMark) {
		got = append(got, p.At.Sub(alerted))
	}

	isOnTime := func(got, want time.Duration) bool { return got >= want && got < want+4*time.Minute }
	if !slices.EqualFunc(got, after, isOnTime) {
		b.Errorf("the reminders came %v after the alert, want %v", got, after)
	}
}

func (b *bubble) silenceAll(length time.Duration) {
	_, err := b.coordinator(measured).AddRemark(api.Remark{Kind: api.Silence, Author: "ann", Until: time.Now().Add(length)})
	b.must(err)
}

// The host that dies is the one that has sent the first reminder. The others then restart, and reload, just after theirs.
func TestARoomIsRemindedOfALongOutage(t *testing.T) {
	inBubble(t, roomFile, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold)
		alerted := b.awaitRoomAlert()
		awaitReminder := func(n int) { b.awaitText(70*time.Minute, n, reminderMark) }

		awaitReminder(1)
		time.Sleep(5 * time.Second)
		var dead string
		for _, r := range b.Hosts[measured].Parts().Store.AllReceipts() {
			if r.IsReminder() {
				dead = r.Coordinator
			}
		}
		b.kill(dead)
		living := slices.DeleteFunc(b.Regions(), func(region string) bool { return region == dead })

		awaitReminder(2)
		for _, region := range living {
			b.restart(region)
		}

		awaitReminder(3)
		b.edit("for: 2m", "for: 3m")
		b.applyPartly()

		time.Sleep(time.Until(alerted.Add(5*time.Hour + 5*time.Minute)))
		receipts := 0
		for _, r := range b.Hosts[living[0]].Parts().Store.AllReceipts() {
			if r.IsReminder() {
				receipts++
			}
		}
		if receipts > len(b.Hosts) {
			b.Errorf("the reminders have left %d receipts, want at most one for each host", receipts)
		}

		b.Gateway.Release()
		b.awaitText(time.Hour, 1, resolveMark)
		time.Sleep(time.Hour)

		b.wantReminders(alerted, time.Hour, 2*time.Hour, 3*time.Hour, 4*time.Hour, 5*time.Hour)
		if alerts, resolves := len(b.findPosts(alertMark)), len(b.findPosts(resolveMark)); alerts > 2 || resolves != 1 {
			b.Errorf("%d alerts and %d resolves:\n%s", alerts, resolves, strings.Join(b.Room.Messages(), "\n"))
		}
		for i, p := range b.findPosts(reminderMark) {
			for _, want := range []string{"inbound and outbound mail is stuck", fmt.Sprintf("began %d hour", i+1), " not arrived"} {
				if !strings.Contains(p.Text, want) || len(p.Text) > 450 {
					b.Errorf("reminder %d is long, or lacks %q:\n%s", i+1, want, p.Text)
				}
			}
		}
		b.Log(strings.Join(b.Room.Messages(), "\n\n"))
	})
}

// oftenFile reminds every 20 minutes. Its alerts go to a pager too.
var oftenFile = edited(smallFile, "ticket: [room]", "ticket: [room], repeat: 20m", "interval: 20s", "interval: 1m")

func TestASilencePausesRemindersAndAnAcknowledgementEndsThem(t *testing.T) {
	inBubble(t, oftenFile, func(b *bubble) {
		b.closeSMTP()
		alerted := b.awaitRoomAlert()
		time.Sleep(25 * time.Minute)
		b.wantText("/", "Acknowledge the alert in your pager")

		b.silenceAll(17 * time.Minute) // ends two minutes after the second reminder was due
		time.Sleep(time.Minute)
		b.wantText("/", "silenced until")
		time.Sleep(39 * time.Minute)
		b.awaitText(0, 1, "Internal mail of example.test is still failing.")
		b.coordinator("us-east").AcknowledgeNotification("on-call", "1", func(api.AlertID) bool { return false }, b.Pager.Incidents()[0].Summary, "ann", time.Now())
		time.Sleep(25 * time.Minute)

		b.wantReminders(alerted, 20*time.Minute, time.Hour)
		if alert := b.Pager.Incidents()[0]; len(b.Pager.Incidents()) != 1 || strings.Contains(fmt.Sprint(alert), "eminder") {
			b.Errorf("the pager has %+v", b.Pager.Incidents())
		}
	})
}

func TestNoReminderIsMadeUp(t *testing.T) {
	inBubble(t, oftenFile, func(b *bubble) {
		b.closeSMTP()
		alerted := b.awaitRoomAlert()
		refuse := func(from, until time.Duration) {
			time.Sleep(time.Until(alerted.Add(from)))
			b.Room.Refusal.Store(http.StatusServiceUnavailable)
			time.Sleep(time.Until(alerted.Add(until)))
			b.Room.Refusal.Store(0)
		}

		refuse(19*time.Minute, 22*time.Minute)
		refuse(39*time.Minute, 52*time.Minute)
		time.Sleep(15 * time.Minute)
		b.wantReminders(alerted, 22*time.Minute, time.Hour)
	})
}

func TestWhoGetsNoReminder(t *testing.T) {
	t.Parallel()
	for name, file := range map[string]string{
		"repeat is 0s":             edited(oftenFile, "repeat: 20m", "repeat: 0s"),
		"it is 0s for that domain": edited(oftenFile, "account: inside,", "account: inside, alerts: {repeat: 0s},"),
		"a trial":                  edited(oftenFile, "page: [on-call, room], ", ""),
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, file, func(b *bubble) {
				b.closeSMTP()
				b.awaitText(10*time.Minute, 1, "*Outage: ")
				time.Sleep(25 * time.Minute)
				if b.Room.has("Reminder") {
					b.Errorf("the room has %q", b.Room.Messages())
				}
			})
		})
	}
}

func TestARoomIsRemindedThatTheMonitorCannotTest(t *testing.T) {
	inBubble(t, oftenFile, func(b *bubble) {
		b.Tenant.RefuseAuth(true)
		b.Tenant.CutIMAP()
		b.awaitText(45*time.Minute, 1, "error: *Reminder: ")
		b.Log(b.findPosts("error: *Reminder: ")[0].Text)

		b.silenceAll(3 * time.Minute)
		b.awaitText(6*time.Minute, 1, silenceEndMark)
		if end := b.findPosts(silenceEndMark)[0]; end.Color == "good" {
			b.Errorf("the monitor still cannot test, but this is green: %s", end.Text)
		}
	})
}

func TestAnAlertDoesNotWaitAfterTheRoomsOwnOutage(t *testing.T) {
	inBubble(t, roomFile, func(b *bubble) {
		b.Room.Refusal.Store(http.StatusServiceUnavailable)
		b.Gateway.Set(mailsim.Hold)
		time.Sleep(20 * time.Minute)

		b.Room.Refusal.Store(0)
		back := time.Now()
		if late := b.awaitRoomAlert().Sub(back); late > 90*time.Second {
			b.Errorf("the alert came %v after the room was back", late)
		}

		time.Sleep(5 * time.Second)
		if page := b.readText("/"); !strings.Contains(page, "What to do now") || strings.Contains(page, "pager") {
			b.Errorf("without a pager, the page says:\n%s", page)
		}
	})
}

// blockedLog takes nothing until it is closed.
type blockedLog chan struct{}

func (l blockedLog) Write([]byte) (int, error) {
	<-l
	return 0, os.ErrClosed
}

func TestALogThatNobodyReadsStopsNoAlert(t *testing.T) {
	inWorld(t, smallFile, func(b *bubble) {
		log := make(blockedLog)
		defer close(log)
		b.opt.Adjust = func(_ string, o *daemon.Options) { o.Stderr = log }
		b.startCluster()

		b.closeSMTP()
		b.awaitAlert(b.Pager, 1)
	})
}

func TestARemovedDomainIsNotSaidToWorkAgain(t *testing.T) {
	inBubble(t, withShop(smallFile, ""), func(b *bubble) {
		b.closeSMTP()
		b.awaitRoomAlert()
		time.Sleep(3 * time.Minute)
		_, err := b.Laptop.RemoveDomain(Domain)
		b.must(err)
		b.apply()

		b.awaitText(10*time.Minute, 1, "resolved: *Closed: example.test")
		time.Sleep(time.Minute)
		const id = "delivery/acme/1"
		texts := b.findPosts("resolved: *Closed: ")[0].Text + b.readText("/support/"+id) + b.readText("/reports/"+id)
		for _, claim := range []string{"ended at", "orking again", "worked again", "Over by"} {
			if strings.Contains(texts, claim) || !strings.Contains(texts, "no longer monitored since") {
				b.Fatalf("the texts say %q, or do not say that the domain was removed:\n%s", claim, texts)
			}
		}
	})
}
