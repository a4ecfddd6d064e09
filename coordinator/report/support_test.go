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
	wantTexts(t, "the case for SES", supportCase(t, o, "ses"), "  Message-ID:       "+ours,
		"Other Message-ID: "+relays, "queue ID 0102-10")

	text := supportCase(t, o, "Microsoft")
	wantTexts(t, "the case for Microsoft", text, "  Message-ID:       "+relays,
		"network message ID 6f1c2a90-0000-4000-8000-000000000010", "Previous server:  out.mimecast.com")
	wantNoTexts(t, "the case for Microsoft", text, ours, "15.20.", "private", "held the mail")
}

// People open a support case while the mail is still held, when none of its Received fields is known yet.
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
	wantTexts(t, "the case during a relapse", text, " 11:40:00 UTC\n\nWe monitor",
		" 11:00:00 UTC\nFailed again: ", "<0102-30@amazonses.com>")
	wantNoTexts(t, "the case during a relapse", text, "<0102-10@amazonses.com>") // a message of the first interruption

	in.State, in.Closed = api.IncidentClosed, at(12, 5, 0)
	wantTexts(t, "the case after the close", supportCase(t, o, ""), " 11:00:00 UTC\n\nWe monitor",
		"Failed again: ", "<0102-10@amazonses.com>", "<0102-30@amazonses.com>")
}

func TestRefusedMailIsNotListedForThoseWhoNeverGotIt(t *testing.T) {
	for name, x := range map[string]struct {
		edit          func(*probes.Canary)
		last, unaware string
	}{
		"at submission": {func(c *probes.Canary) {
			c.Outcome, c.Accepted, c.QueueID = probes.Failed, time.Time{}, ""
		}, "ses", "mimecast"},
		"by a bounce": {func(c *probes.Canary) {
			c.Outcome, c.Remote = probes.Bounced, "in.mimecast.com"
		}, "mimecast", "microsoft"},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOutage("example.com")
			for i := range o.rows[10:] {
				c := &o.rows[10+i].Canary
				c.Hops, c.Reply = nil, probes.Reply{Code: 554, Text: "no\x1b[2J\nway"}
				x.edit(c)
			}
			wantTexts(t, "the case for "+x.last, supportCase(t, o, x.last), "Error:            554 no?[2J?way", "Your server:")

			r, _ := o.report(t, "")
			_, err := WriteSupportCase(r, x.unaware)
			if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), x.last) {
				t.Errorf("error of a case for %s, which never got the mail = %v, want ErrInvalid that names %s",
					x.unaware, err, x.last)
			}
		})
	}
}

func TestACaseIsAboutOneDomain(t *testing.T) {
	r, _ := newOutage("a.example", "b.example").report(t, "")
	_, err := WriteSupportCase(r, "")
	if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "a.example or b.example") {
		t.Errorf("error of a case about two domains = %v, want ErrInvalid that offers \"a.example or b.example\"", err)
	}

	page, err := NewSupportPage(r, "")
	if err != nil {
		t.Fatal(err)
	}
	wantTexts(t, "the support page of two domains", htmlOf(t, page, "../"),
		`href="../support/delivery/mimecast/1?domain=b.example"`)
}

func TestAnIncidentCountsItsFollowUps(t *testing.T) {
	o := newOutage("example.com")
	for i := range o.rows {
		o.rows[i].Confirm = true
	}
	wantTexts(t, "a case in which all mail is follow-ups", supportCase(t, o, ""), "<0102-10@amazonses.com>")
	r, _ := o.report(t, "")
	if got := r.Incident.Mail.Delayed; got != 30 {
		t.Errorf("canaries counted as delayed, of 30 held follow-ups = %d, want 30", got)
	}
	if got := len(r.Canaries); got != 30 {
		t.Fatalf("canaries listed, of 30 held follow-ups = %d, want 30", got)
	}
	if !r.Canaries[0].IsFollowUp {
		t.Errorf("first listed canary = %+v, want IsFollowUp", r.Canaries[0])
	}
}

func TestASingleRouteHasACaseToo(t *testing.T) {
	o := newOutage("example.com")
	o.roster.Services[0].Path, o.roster.Services[0].Provider = nil, "mimecast"
	wantTexts(t, "the case of a single route", supportCase(t, o, ""), "test@example.com",
		"<ours-10@sender.example>", "<0102-10@amazonses.com>", "Server:           in.mimecast.com")
}
