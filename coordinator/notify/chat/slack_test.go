package chat

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/secret"
)

func TestMessageIsReadable(t *testing.T) {
	var got []slackMessage
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var m slackMessage
		if err := json.Unmarshal(body, &m); err != nil {
			t.Errorf("the request's body is %q, want a message in JSON: %v", body, err)
		}
		got = append(got, m)
		_, _ = io.WriteString(w, "ok")
	}))
	defer srv.Close()
	d, err := New(Config{
		Format: Slack,
		Post:   post.Config{URL: secret.New(srv.URL), Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}},
	})
	if err != nil {
		t.Fatal(err)
	}
	e := notify.Event{
		Action:   store.Trigger,
		Alert:    api.AlertID{Cluster: "test", Subject: "outage/mx", Epoch: 1},
		Title:    "Outage",
		Summary:  "<!channel> mx & more",
		Severity: notify.Critical,
		Body:     []string{"The server replies <@U1>.", "Call it."},
		Links:    []notify.Link{{Href: "https://s.example/1?a=b|c", Text: "incident"}},
	}
	for _, a := range []store.Action{store.Trigger, store.Resolve} {
		e.Action = a
		if err := d.Send(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	if want := "*Outage*\n&lt;!channel&gt; mx &amp; more"; got[0].Text != want {
		t.Errorf("text of the trigger = %q, want %q", got[0].Text, want)
	}
	if color := got[0].Attachments[0].Color; color != "danger" {
		t.Errorf("color of a critical trigger = %q, want danger", color)
	}
	if footer := got[1].Attachments[0].Footer; footer != "resolved" {
		t.Errorf("footer of the resolve = %q, want resolved", footer)
	}
	text := got[0].Attachments[0].Text
	for _, want := range []string{"The server replies &lt;[@]U1&gt;.\nCall it.", "<https://s.example/1?a=b%7Cc|incident>"} {
		if !strings.Contains(text, want) {
			t.Errorf("attachment of the trigger = %q, want %q in it", text, want)
		}
	}
}

func TestLongMessagesAreCut(t *testing.T) {
	m := Slack(notify.Event{Summary: strings.Repeat("ü", 5000), Severity: notify.Info,
		Body:  []string{strings.Repeat("é<", 5000)},
		Links: []notify.Link{{Href: strings.Repeat("x", 900), Text: "Trace"}}}).(slackMessage)
	if len(m.Text) > 700 {
		t.Errorf("the text of a long event has %d bytes, want at most 700", len(m.Text))
	}
	a := m.Attachments[0]
	if len(a.Text) > maxSlackText {
		t.Errorf("the attachment of a long event has %d bytes, want at most %d", len(a.Text), maxSlackText)
	}
	if !strings.Contains(a.Text, "|Trace>") {
		t.Errorf("attachment of a long event = %q, want the link Trace in it", a.Text)
	}
	if a.Color != "warning" {
		t.Errorf("color of the severity info = %q, want warning", a.Color)
	}
}
