//go:build !race

package cluster

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

const (
	firstIncident    = "delivery/mimecast/1" // with ReferenceFile
	acknowledgedMark = "info: *Acknowledged: "
	silenceEndMark   = "resolved: *Alerts are on again"
)

func TestATeamWithoutAPagerAcknowledges(t *testing.T) {
	inBubble(t, edited(roomFile, "for: 2m", "for: 2m, repeat: 10m"), func(b *bubble) {
		acknowledge := func() error {
			_, err := b.coordinator("us-east").AddRemark(api.Remark{Kind: api.Acknowledged, Incident: firstIncident, Author: "bob"})
			return err
		}
		wantPosts := func(reminders, acknowledgements int) {
			b.Helper()
			if len(b.findPosts(reminderMark)) != reminders || len(b.findPosts(acknowledgedMark)) != acknowledgements {
				b.Fatalf("want %d reminders and %d acknowledgements: %.100q", reminders, acknowledgements, b.Room.Messages())
			}
		}

		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.within(10*time.Minute, "the incident", b.state(api.Down, Inbound))
		if err := acknowledge(); !errors.Is(err, api.ErrInvalid) {
			b.Errorf("before the alert, the acknowledgement gives %v", err)
		}

		b.awaitText(20*time.Minute, 1, "To say that you are on it, run: mailquorum incidents acknowledge "+firstIncident)
		b.awaitText(20*time.Minute, 1, "`mailquorum incidents acknowledge "+firstIncident+"`")
		b.wantText("/act/"+firstIncident, "Acknowledge the alert")
		b.askAsAnn(measured, "/act/"+firstIncident, url.Values{"kind": {api.Acknowledged}})
		b.awaitText(70*time.Second, 1, "ann has acknowledged")
		b.wantText("/", "Who is on it ann")
		b.must(acknowledge())
		for _, region := range allRegions {
			b.restart(region)
		}
		time.Sleep(35 * time.Minute)
		wantPosts(1, 1)
		b.wantText("/", "Who is on it bob")

		b.Gateway.Set(mailsim.Hold) // outbound mail has worked for so long that it raises a second alert
		b.awaitText(25*time.Minute, 2, reminderMark)
		b.must(acknowledge())
		time.Sleep(12 * time.Minute)
		wantPosts(2, 2)

		b.Gateway.Release()
		b.awaitText(time.Hour, 1, resolveMark)
		if err := acknowledge(); !errors.Is(err, api.ErrInvalid) {
			b.Errorf("after the resolve, the acknowledgement gives %v", err)
		}
		if b.Room.has("pager") {
			b.Errorf("a team without a pager hears of one: %q", b.Room.Messages())
		}
	})
}

func TestAnAcknowledgementSaysThatItDoesNotReachThePager(t *testing.T) {
	inBubble(t, ReferenceFile, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold)
		b.awaitRoomAlert()
		time.Sleep(time.Minute)
		b.wantText("/act/"+firstIncident, "This does not reach your pager")

		b.askAsAnn(measured, "/act/"+firstIncident, url.Values{"kind": {api.Acknowledged}})
		b.awaitText(70*time.Second, 1, "does not reach your pager (on-call)")
		b.wantText("/", "Acknowledge the alert in your pager")
		if alert := b.Pager.Incidents()[0]; !alert.Acknowledged.IsZero() {
			b.Errorf("the pager has %+v", alert)
		}
	})
}

// The first team acknowledges its alert, and its mail recovers. The second team's mail is still stuck when its
// maintenance ends, and only then does its room get the alert.
func TestAnAcknowledgementDoesNotCoverARoomThatIsAlertedLater(t *testing.T) {
	const id = "delivery/acme/1"
	file := edited(CustomersFile(2), "page: [on-call, room]", "page: [on-call], repeat: 10m",
		"account: c002", "alerts: {page: [room]}, account: c002")
	for way, acknowledge := range map[string]func(*bubble){
		"on the page": func(b *bubble) { b.askAsAnn(measured, "/act/"+id, url.Values{"kind": {api.Acknowledged}}) },
		"at the pager": func(b *bubble) {
			isMeant := func(a api.AlertID) bool { return a.Key() == b.Pager.Incidents()[0].Key }
			b.coordinator(measured).AcknowledgeNotification("on-call", "m1", isMeant, "", "ann", time.Now())
		},
	} {
		t.Run(way, func(t *testing.T) {
			onOneHost(t, file, func(b *bubble, _ *Host) {
				b.beginMaintenance("c002.test", 25*time.Minute)
				b.Gateway.Set(mailsim.Hold, mailsim.In)
				time.Sleep(10 * time.Minute)
				_, err := b.coordinator(measured).AddRemark(api.Remark{Kind: api.Acknowledged, Incident: id, Author: "zoe"})
				b.must(err)
				b.wantText("/", "Acknowledged by zoe.", "zoe is on it")
				b.Gateway.Release(customerAddress(1))

				b.awaitText(20*time.Minute, 1, alertMark)
				b.reboot(measured, time.Minute)
				time.Sleep(22 * time.Minute)
				if len(b.findPosts(acknowledgedMark)) > 0 || len(b.findPosts(reminderMark)) != 2 {
					b.Errorf("want two reminders, and no word that somebody has this alert: %.130q", b.Room.Messages())
				}
				b.wantText("/?domain=c002.test", "Acknowledged by zoe, before the newest alert to room.")
				b.wantText("/", "zoe acknowledged it, before the newest alert to room.")
				b.wantText("/act/"+id, "Acknowledge the alert")

				acknowledge(b)
				b.awaitText(70*time.Second, 1, "ann has acknowledged")
				b.reboot(measured, time.Minute)
				time.Sleep(12 * time.Minute)
				if len(b.findPosts(acknowledgedMark)) != 1 || len(b.findPosts(reminderMark)) != 2 || b.Room.has("your pager") {
					b.Errorf("want no more reminders, and no word of the other team's pager: %q", b.Room.Messages())
				}
				b.wantText("/", "Acknowledged by zoe and ann.")
				for _, path := range []string{"/public/", "/public/domains/c001.test/", "/public/domains/c002.test/"} {
					if strings.Contains(b.askAsAnn(measured, path, nil), "zoe") {
						b.Errorf("%s says who has the alert", path)
					}
				}
			})
		})
	}
}

func TestAnAcknowledgementCoversARoomThatWasOnlyBusy(t *testing.T) {
	file := edited(File, "page: [on-call, room]", "page: [on-call, room], repeat: 10m")
	onOneHost(t, file, func(b *bubble, _ *Host) {
		b.Room.Refusal.Store(http.StatusServiceUnavailable)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitAlert(b.Pager, 1)
		time.Sleep(time.Minute)
		b.askAsAnn(measured, "/act/delivery/acme/1", url.Values{"kind": {api.Acknowledged}})
		b.Gateway.Set(mailsim.Hold) // an update replaces the alert that is waiting
		b.reboot(measured, time.Minute)
		time.Sleep(8 * time.Minute)

		b.Room.Refusal.Store(0)
		time.Sleep(14 * time.Minute)
		if len(b.findPosts(acknowledgedMark)) != 1 || len(b.findPosts(reminderMark)) > 0 {
			b.Errorf("want the acknowledgement, and no reminder: %.130q", b.Room.Messages())
		}
	})
}

// A team silences the domain for longer than its outage lasts. Mail recovers, and then stops again.
func TestARoomIsNotLeftWithGoodNewsDuringASilence(t *testing.T) {
	inBubble(t, roomFile, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold)
		b.awaitRoomAlert()
		time.Sleep(6 * time.Minute)
		until := time.Now().Add(40 * time.Minute).UTC()
		b.askAsAnn(measured, "/act/", url.Values{"kind": {api.Silence}, "services": {Domain}, "for": {"40m"}})
		time.Sleep(10 * time.Minute)

		b.Gateway.Release()
		b.awaitText(20*time.Minute, 1, resolveMark)
		resolve := b.findPosts(resolveMark)[0].Text
		if !strings.Contains(resolve, "Alerts for example.test stay off until "+until.Format("15:04")) {
			b.Errorf("the resolve does not say until when alerts are off:\n%s", resolve)
		}

		b.Gateway.Set(mailsim.Hold)
		time.Sleep(time.Until(until) + 3*time.Minute)
		ends := b.findPosts(silenceEndMark)
		if len(ends) != 1 || ends[0].Color == "good" || !strings.Contains(ends[0].Text, "still failing") {
			b.Errorf("the end of the silence looks like good news: %.150q", b.Room.Messages())
		}
	})
}
