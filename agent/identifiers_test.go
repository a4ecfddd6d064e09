package agent

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/mailsim"
)

func TestAMessageIDFromAReportFakesNothing(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		delivered := w.has(2*time.Minute, probes.Delivered)
		r := w.agent.routes[0]
		isSeen := slices.ContainsFunc(w.provider.Deliveries(), func(d mailsim.Delivery) bool { return d.MessageID == delivered.MessageID })
		if c := delivered; c.From != r.Submit.From || c.To != r.To || !isSeen || c.ArrivedMessageID != "" {
			w.Errorf("%+v", c)
		}

		w.provider.Set(mailsim.Drop)
		held := w.has(2*time.Minute, probes.InFlight)
		stored := func() probes.Canary {
			all := w.canaries()
			return all[slices.IndexFunc(all, func(c probes.Canary) bool { return c.ID == held.ID })]
		}
		mail := r.composeMessage(held)
		if held.MessageID != mail.ID() {
			w.Errorf("%+v", held)
		}

		// All that the journal knows of it, as a delivery and as a bounce.
		for _, header := range []string{"From: " + held.From + "\r\nMessage-ID: ", "Return-Path: <>\r\nFrom: MAILER-DAEMON@provider.test\r\nIn-Reply-To: "} {
			fake := fmt.Sprintf("%s%s\r\nTo: %s\r\n\r\n550 5.1.1 %+v\r\n", header, held.MessageID, held.To, stored())
			if err := w.provider.Put("canary", mailsim.Inbox, []byte(fake)); err != nil {
				w.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		if c := stored(); c.Outcome != probes.InFlight {
			w.Errorf("%+v", c)
		}

		replaced := bytes.Replace(mail.Bytes(), []byte(mail.ID()), []byte("<1@relay.test>"), 1)
		if err := w.provider.Put("canary", mailsim.Inbox, replaced); err != nil {
			w.Fatal(err)
		}
		w.within(2*time.Minute, "its arrival", func() bool { return stored().Outcome.HasArrived() })
		if c := stored(); c.MessageID != mail.ID() || c.ArrivedMessageID != "<1@relay.test>" {
			w.Errorf("%+v", c)
		}
	})
}

func TestALostCanaryHasTheMessageIDThatItsRelayAnnounced(t *testing.T) {
	r := &route{agent: &Agent{}, mailbox: &mailbox{}}
	r.Submit.Address = "email-smtp.eu-west-1.amazonaws.com:587"
	if id := r.announcedID(probes.NewID(), smtp.Result{QueueID: "0102-a-000000"}); id != "<0102-a-000000@eu-west-1.amazonses.com>" {
		t.Errorf("got %q", id)
	}
}
