package report

import (
	"errors"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/testing/golden"
	"mailquorum/probes"
)

func supportCase(t *testing.T, o *outage, provider string) string {
	t.Helper()
	r, _ := o.report(t, "")
	r.Zone = "Asia/Kolkata"
	text, err := WriteSupportCase(r, provider)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestEachProviderGetsTheIDsThatItSaw(t *testing.T) {
	o := newOutage("example.com")
	golden.Check(t, "support.txt", supportCase(t, o, ""))

	const ours, relays = "<ours-10@sender.example>", "<0102-10@amazonses.com>"
	wantTexts(t, supportCase(t, o, "ses"), "  Message-ID:       "+ours, "Other Message-ID: "+relays, "queue ID 0102-10")

	text := supportCase(t, o, "Microsoft")
	wantTexts(t, text, "  Message-ID:       "+relays, "network message ID 6f1c2a90-0000-4000-8000-000000000010", "Previous server:  out.mimecast.com")
	for _, wrong := range []string{ours, "15.20.", "private", "held the mail"} {
		if strings.Contains(text, wrong) {
			t.Errorf("Microsoft gets %q:\n%s", wrong, text)
		}
	}
}

// That is when a case is opened, and no Received field is known yet.
func TestACaseWhileTheMailIsStillHeld(t *testing.T) {
	o := newOutage("example.com")
	o.incident.State, o.incident.Closed, o.incident.Attribution = api.IncidentOpen, time.Time{}, nil
	o.rows = o.rows[:40]
	for i := range o.rows[10:] {
		c := &o.rows[10+i]
		c.Outcome, c.Hops, c.Latency, c.ArrivedMessageID = probes.InFlight, nil, 0, ""
	}
	golden.Check(t, "support-open.txt", supportCase(t, o, ""))
}

func TestACaseDuringARelapseIsAboutThat(t *testing.T) {
	o := newOutage("example.com")
	in := &o.incident
	in.State, in.Closed, in.Attribution = api.IncidentOpen, time.Time{}, nil
	for i := range o.rows {
		if c := &o.rows[i]; c.Sent.Before(at(11, 40, 0)) && c.HasFailed { // the first interruption ends at 11:20
			c.Latency = max(time.Second, at(11, 20, 0).Sub(c.Sent))
			c.HasFailed = c.Latency > time.Second
		}
	}

	text := supportCase(t, o, "")
	wantTexts(t, text, " 11:40:00 UTC\n\nWe monitor", " 11:00:00 UTC\nFailed again: ", "<0102-30@amazonses.com>")
	if strings.Contains(text, "<0102-10@amazonses.com>") {
		t.Errorf("it asks for a trace of the first interruption:\n%s", text)
	}

	in.State, in.Closed = api.IncidentClosed, at(12, 5, 0)
	wantTexts(t, supportCase(t, o, ""), " 11:00:00 UTC\n\nWe monitor", "Failed again: ", "<0102-10@amazonses.com>", "<0102-30@amazonses.com>")
}

func TestRefusedMailIsNotListedForThoseWhoNeverGotIt(t *testing.T) {
	for name, x := range map[string]struct {
		edit          func(*probes.Canary)
		last, unaware string
	}{
		"at submission": {func(c *probes.Canary) { c.Outcome, c.Accepted, c.QueueID = probes.Failed, time.Time{}, "" }, "ses", "mimecast"},
		"by a bounce":   {func(c *probes.Canary) { c.Outcome, c.Remote = probes.Bounced, "in.mimecast.com" }, "mimecast", "microsoft"},
	} {
		o := newOutage("example.com")
		for i := range o.rows[10:] {
			c := &o.rows[10+i].Canary
			c.Hops, c.Reply = nil, probes.Reply{Code: 554, Text: "no\x1b[2J\nway"}
			x.edit(c)
		}
		wantTexts(t, supportCase(t, o, x.last), "Error:            554 no?[2J?way", "Your server:")

		r, _ := o.report(t, "")
		if _, err := WriteSupportCase(r, x.unaware); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), x.last) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestACaseIsAboutOneDomain(t *testing.T) {
	r, _ := newOutage("a.example", "b.example").report(t, "")
	if _, err := WriteSupportCase(r, ""); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "a.example or b.example") {
		t.Error(err)
	}

	page, err := NewSupportPage(r, "")
	if err != nil {
		t.Fatal(err)
	}
	wantTexts(t, htmlOf(t, page, "../"), `href="../support/delivery/mimecast/1?domain=b.example"`)
}

func TestAnIncidentCountsItsFollowUps(t *testing.T) {
	o := newOutage("example.com")
	for i := range o.rows {
		o.rows[i].Confirm = true
	}
	wantTexts(t, supportCase(t, o, ""), "<0102-10@amazonses.com>")
	if r, _ := o.report(t, ""); len(r.Canaries) != 30 || r.Incident.Mail.Delayed != 30 || !r.Canaries[0].IsFollowUp {
		t.Errorf("%+v", r)
	}
}

func TestASingleRouteHasACaseToo(t *testing.T) {
	o := newOutage("example.com")
	o.roster.Services[0].Path, o.roster.Services[0].Provider = nil, "mimecast"
	wantTexts(t, supportCase(t, o, ""), "test@example.com", "<ours-10@sender.example>", "<0102-10@amazonses.com>", "Server:           in.mimecast.com")
}
