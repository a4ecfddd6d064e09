package wording

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
)

func TestReminder(t *testing.T) {
	now := time.Date(2026, 3, 2, 11, 4, 30, 0, time.UTC)
	alert := Notification{Title: "Outage: example.com, inbound", Summary: "example.com: inbound mail is stuck.", Details: []string{"Long."}}
	for want, tally := range map[string]api.Tally{
		"": {},
		"Of 60 test messages since then, 57 have not arrived and 1 was refused. ": {
			Mail: api.Mail{Sent: 60, OnTime: 2, Missing: 55, Awaited: 2, Failed: 1},
		},
		"Of 9 test messages since then, 9 were refused. The count lacks the newest from ap-south. ": {
			Mail: api.Mail{Sent: 9, Failed: 9}, Uncounted: []string{"ap-south"},
		},
		"Of 1 test message since then, 1 has not arrived. Some may have arrived unseen, since the mailbox cannot be read. ": {
			Mail: api.Mail{Sent: 1, Awaited: 1, Unseen: 1},
		},
	} {
		in := api.Incident{Subject: "delivery/mimecast", Onset: now.Add(-2*time.Hour - 270*time.Second), Tally: tally}
		in.ID, in.Services = "delivery/mimecast/1", []string{"example.com-inbound"}
		want = strings.Join([]string{
			"Reminder: example.com, inbound",
			"example.com: inbound mail is stuck.",
			strings.TrimSpace("The incident delivery/mimecast/1 began 2 hours 4 minutes ago. " + want),
			"To end these reminders, run `mailquorum incidents acknowledge delivery/mimecast/1`.",
		}, "\n")
		if got := Reminder(alert, in, now).String(); got != want {
			t.Errorf("got:\n%s\nwant:\n%s", got, want)
		}
	}
}

func TestAReminderCallsMailRefusedOnlyIfAQuorumSawThat(t *testing.T) {
	in := api.Incident{Subject: "delivery/mimecast"}
	in.Votes.Ballots = []vote.Row{{Region: "eu"}, {Region: "us"}, {Region: "ap"}}
	in.Mail = api.Mail{Sent: 12, OnTime: 2, Missing: 4, Lost: 1, Failed: 2, Unknown: 3}
	in.MailByRegion = map[string]api.Mail{"eu": {Failed: 2}}
	if got, want := describeMailSoFar(in), "Of 9 test messages since then, 7 have not arrived."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	in.Subject = "blind/mimecast"
	if got := Reminder(Notification{}, in, in.Onset).String(); strings.Contains(got, "test messages") {
		t.Errorf("the reminder of a blind monitor counts test messages:\n%s", got)
	}
}

func TestAnAcknowledgementQuotesItsComment(t *testing.T) {
	for text, want := range map[string]string{"by ann": "", "by ann: calling them": "Their comment: calling them\n"} {
		got := Acknowledgement(api.Incident{ID: "delivery/mimecast/1"}, api.Event{By: "ann", Text: text}, nil).String()
		want = "ann has acknowledged the alert for delivery/mimecast/1.\n" + want + RemindersEnd
		if !strings.HasSuffix(got, want) {
			t.Errorf("got:\n%s\nwant it to end with:\n%s", got, want)
		}
	}
}
