package notify_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime/quotedprintable"
	"net/http"
	"net/http/httptest"
	netmail "net/mail"
	"net/netip"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/chat"
	"mailquorum/coordinator/notify/mail"
	"mailquorum/coordinator/notify/pagerduty"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/notify/webhook"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/internal/testing/golden"
	"mailquorum/internal/wording"
	"mailquorum/tests/fake/testnet"
)

// sampleEvents returns an alert, its copy, its update and its resolve, a ticket, and a test alert.
func sampleEvents() []notify.Event {
	onset := time.Date(2026, 12, 26, 7, 29, 11, 0, time.UTC)
	gateway := roster.Provider{Kind: roster.Gateway, Name: "mimecast"}
	inbound := wording.MailFault{
		MailFlow:  wording.MailFlow{Domain: "example.com", Direction: roster.Inbound},
		Condition: verdict.Stuck,
		Level:     api.LevelOutage, Cause: vote.Vote{Reason: vote.Overdue}, IsBlocked: true, BlockedFor: 2 * time.Minute,
		Suspects: []roster.Provider{gateway, {Kind: roster.Mailbox, Name: "microsoft"}}, CallFirst: gateway,
		Regions: []string{"eu-west", "us-east"}, AllRegions: 2,
	}
	outbound := inbound
	outbound.Direction = roster.Outbound

	trouble := wording.AlertFacts{
		Incident: "delivery/mimecast/1",
		Faults:   []wording.MailFault{inbound},
		Onset:    onset,
		Now:      onset.Add(2 * time.Minute),
	}
	trouble.Contacts.Support = map[string]string{"mimecast": "+1 555 0100"}
	event := func(subject api.Subject, class string, severity notify.Severity, text wording.Notification) notify.Event {
		e := notify.Event{
			Action:   store.Trigger,
			Alert:    api.AlertID{Cluster: "prod", Subject: subject, Epoch: 1},
			At:       trouble.Now,
			Class:    class,
			Severity: severity,
			Source:   subject.Provider(),
			Links:    notify.StatusLinks("https://status.example", ""),
		}
		e.SetText(text)
		return e
	}

	alert := event("delivery/mimecast", "outage", notify.Critical, trouble.Alert())
	for _, region := range inbound.Regions {
		alert.Votes.Ballots = append(alert.Votes.Ballots, vote.Row{
			Region: region,
			Mark:   "✗",
			Word:   "overdue",
			Stage:  "transit",
			Age:    "for 2m",
		})
	}

	second := alert
	second.IsCopy = true
	second.Body = append([]string{wording.SentAgain("ann")}, alert.Body...)

	trouble.Faults = append(trouble.Faults, outbound)
	update := event("delivery/mimecast", "outage", notify.Critical, trouble.Alert())
	update.Earlier = []notify.Event{alert}

	trouble.All = wording.MailFlows{inbound.MailFlow, outbound.MailFlow}
	trouble.Now = onset.Add(8 * time.Minute)
	resolve := event("delivery/mimecast", "outage", notify.Critical, trouble.Resolved())
	resolve.Action = store.Resolve
	resolve.Earlier = update.Versions()

	test, _ := wording.TestAlert(trouble.All, "eu-west", "ann", trouble.Now)
	return []notify.Event{
		alert, second, update, resolve,
		event("no-vote/ap-south", "no-vote", notify.Warning, wording.HostSilent("ap-south", "connection refused", 2)),
		event("test/mimecast", "outage", notify.Critical, test),
	}
}

// Each channel's messages are compared with a golden file. Two have none: Alertmanager gets the same labels and
// annotations as a webhook, and a command gets the event itself.
func TestHowEachChannelShowsAMessage(t *testing.T) {
	var got bytes.Buffer
	record := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if err := json.Indent(&got, body, "", " "); err != nil {
			t.Errorf("the request's body is %q, want JSON: %v", body, err)
		}
		w.WriteHeader(http.StatusAccepted)
		fmt.Fprint(w, `{"status": "success"}`)
	})
	server := httptest.NewServer(record)
	defer server.Close()

	submit := func(_ context.Context, l mail.Letter) error {
		m, err := netmail.ReadMessage(bytes.NewReader(l.Compose("monitor@example.org")))
		if err != nil {
			return err
		}
		body, err := io.ReadAll(quotedprintable.NewReader(m.Body))
		fmt.Fprintf(&got, "Subject: %s\n\n%s", m.Header.Get("Subject"), strings.ReplaceAll(string(body), "\r", ""))
		return err
	}

	must := func(d notify.Destination, err error) notify.Destination {
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	to := post.Config{URL: secret.New(server.URL), Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}
	for _, d := range []notify.Destination{
		must(pagerduty.New(pagerduty.Config{RoutingKey: secret.New("key"), Transport: testnet.Transport{Handler: record}})),
		must(chat.New(chat.Config{Name: "slack", Format: chat.Slack, Post: to, OwnNames: chat.FindNames("example.com")})),
		must(chat.New(chat.Config{Name: "teams", Format: chat.Teams, Post: to, OwnNames: chat.FindNames("example.com")})),
		must(chat.New(chat.Config{Name: "google-chat", Format: chat.GoogleChat, Post: to, OwnNames: chat.FindNames("example.com")})),
		must(webhook.New(webhook.Config{Post: to})),
		must(mail.New(mail.Config{Name: "mail", To: "ops@example.org", Submit: submit})),
	} {
		t.Run(d.Name(), func(t *testing.T) {
			got.Reset()
			for _, e := range sampleEvents() {
				if _, merges := d.(notify.Deduplicator); merges && e.IsCopy {
					continue
				}
				if err := d.Send(t.Context(), e); err != nil {
					t.Fatalf("sending the %s of %s: %v", e.Action, e.Alert.Key(), err)
				}
				got.WriteString("\n-----\n")
			}
			golden.Check(t, d.Name()+".txt", got.String())
		})
	}
}
