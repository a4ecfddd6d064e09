package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/agent/observer"
	"mailquorum/agent/region"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/tests/fake/mailsim"
)

// A bounce is evidence, not clutter. A mail that still arrives after its deadline is late.
func TestABounceIsCountedJournalledAndCleanedUp(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.has(2*time.Minute, probes.Delivered)
		w.provider.Set(mailsim.Bounce)
		c := w.has(3*time.Minute, probes.Bounced)
		if c.Reply.Code != 550 || c.Reply.Enhanced != "5.1.1" || c.Stage != probes.StageTransit || c.Resolved.IsZero() {
			t.Errorf("bounced: %+v", c)
		}
		w.within(3*time.Minute, "a vote", func() bool { return w.hasFailure() })
		w.within(10*time.Second, "the report is deleted", func() bool { return w.inbox() == 0 })
		w.within(time.Minute, "the bounce is counted", func() bool { return w.countOutcomes(outcomeRefused) > 0 })

		// The mail arrives after all, when only the journal remembers it.
		w.stop()
		time.Sleep(w.agent.timing.Deadline)
		w.start()
		r := w.agent.routes[0]
		if err := w.provider.Put("canary", mailsim.Inbox, r.composeMessage(c).Bytes()); err != nil {
			t.Fatal(err)
		}
		w.within(time.Minute, "late", func() bool {
			got, _, err := w.journal.FindCanary(c.ID)
			return err == nil && got.Outcome == probes.Late
		})
	})
}

// The bounce goes to the canary's sender. The agent reads that account's mailbox only for bounces.
func TestABounceInTheSendersMailbox(t *testing.T) {
	inWorld(t, func(cfg *Config) {
		cfg.Routes[0].Submit.From = "sender@provider.test"
		box := cfg.Mailboxes[0]
		box.Name, box.Username = "sender", "sender"
		cfg.Mailboxes = append(cfg.Mailboxes, box)
	}, func(w *world) {
		w.provider.Set(mailsim.Bounce)
		w.has(3*time.Minute, probes.Bounced)
	})
}

// Anybody could forge a report that names a canary without its signature.
func TestAForgedBounceChangesNothingAndStays(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.provider.Set(mailsim.Hold)
		w.within(2*time.Minute, "sent", func() bool { return w.provider.Queue() > 0 })
		c := w.canaries()[len(w.canaries())-1]
		tag := probes.NewKey([]byte("somebody else's key, 32 bytes...")).Tag(c.ID)
		forged := "From: MAILER-DAEMON@provider.test\r\nTo: canary@provider.test\r\nSubject: Undelivered\r\nMessage-ID: <1@provider.test>\r\n" +
			"MIME-Version: 1.0\r\nContent-Type: multipart/report; report-type=delivery-status; boundary=b\r\n\r\n--b\r\nContent-Type: message/delivery-status\r\n\r\n" +
			"Reporting-MTA: dns; x\r\n\r\nFinal-Recipient: rfc822; canary@provider.test\r\nAction: failed\r\nStatus: 5.1.1\r\n\r\n" +
			"--b\r\nContent-Type: text/rfc822-headers\r\n\r\nMessage-ID: <" + tag + "@provider.test>\r\n\r\n--b--\r\n"
		if err := w.provider.Put("canary", mailsim.Inbox, []byte(forged)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got, _, _ := w.journal.FindCanary(c.ID); got.Outcome != probes.InFlight {
			t.Errorf("a forged report made it %v", got.Outcome)
		}
		if n := w.inbox(); n != 1 {
			t.Errorf("%d mails left, want the forged one", n)
		}
		if n := w.metric(`mailquorum_foreign_canaries_total{mailbox="canaries"}`); n != "1" {
			t.Errorf("%s foreign tags", n)
		}
	})
}

// terse builds a bounce that quotes nothing of the mail. Its arguments are the addressee and the failed
// recipient.
func terse(to, failed string) []byte {
	return []byte("From: MAILER-DAEMON@provider.test\r\nTo: <" + to + ">\r\nSubject: Undelivered\r\nMessage-ID: <1@provider.test>\r\n" +
		"MIME-Version: 1.0\r\nContent-Type: multipart/report; report-type=delivery-status; boundary=b\r\n\r\n--b\r\nContent-Type: message/delivery-status\r\n\r\n" +
		"Reporting-MTA: dns; x\r\n\r\nFinal-Recipient: rfc822; " + failed + "\r\nAction: failed\r\nStatus: 5.1.1\r\n--b--\r\n")
}

// A rule copies each test message to a colleague who has left, and that copy bounces before ours arrives. If ours never
// arrives, the other address was only the mailbox behind an alias.
func TestABounceThatNamesAnotherRecipient(t *testing.T) {
	for name, c := range map[string]struct {
		mode        mailsim.Mode
		named       string
		first, last probes.Outcome // just after the bounce, and at the end
	}{
		"somebody else's copy":        {mailsim.LateDelivery(5 * time.Second), "left@provider.test", probes.InFlight, probes.Delivered},
		"a copy under our own name":   {mailsim.LateDelivery(5 * time.Second), "canary@provider.test", probes.Bounced, probes.Delivered},
		"the mailbox behind an alias": {mailsim.Drop, "real@provider.test", probes.InFlight, probes.Bounced},
		"our own message":             {mailsim.Drop, "Canary+detail@provider.test", probes.Bounced, probes.Bounced},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, nil, func(w *world) {
				w.has(2*time.Minute, probes.Delivered)
				w.provider.Set(c.mode)
				sent := w.has(2*time.Minute, probes.InFlight)
				bounce := terse("canary+"+w.agent.tagKey.ReturnTag(sent.ID)+"@provider.test", c.named)
				if err := w.provider.Put("canary", mailsim.Inbox, bounce); err != nil {
					t.Fatal(err)
				}

				time.Sleep(2 * time.Second)
				if got, _, err := w.journal.FindCanary(sent.ID); err != nil || got.Outcome != c.first {
					t.Errorf("after the bounce it is %v (%v), want %v", got.Outcome, err, c.first)
				}

				time.Sleep(90 * time.Second)
				got, _, err := w.journal.FindCanary(sent.ID)
				hasFailed := c.last == probes.Bounced
				if err != nil || got.Outcome != c.last || got.HasFailed != hasFailed || (got.Error != "") != hasFailed {
					t.Errorf("at the end it is %+v (%v), want %v", got, err, c.last)
				}

				time.Sleep(w.agent.timing.Deadline)
				if n := w.countOutcomes(outcomeRefused); (n > 0) != hasFailed {
					t.Errorf("the metric counts %v refused messages, want some: %t", n, hasFailed)
				}
			})
		})
	}
}

func TestOnlyItsOwnBounceEndsTheTestOfAnAddress(t *testing.T) {
	asRelay := func(cfg *Config) {
		cfg.Node.Roster.Services[0].Routes = []roster.Route{{Name: "here-mail", MaySuppress: true}}
	}
	inWorld(t, asRelay, func(w *world) {
		for named, staysOpen := range map[string]bool{"left@provider.test": true, "canary+fresh@provider.test": false} {
			id := probes.NewID()
			test := observer.Extra{Kind: observer.FreshAddress, Route: w.agent.routes[0].id}
			w.agent.state.use(func(g *region.Region) { g.BeginExtra(time.Now(), id, test) })

			w.agent.recordExtra(id, reader.Sighting{DSN: &message.DSN{Action: "failed", Recipient: named}})
			if _, isOpen := w.agent.state.findExtra(id); isOpen != staysOpen {
				t.Errorf("after a bounce that names %s, the test is open: %t, want %t", named, isOpen, staysOpen)
			}
		}
	})
}

// The agent matches a bounce to its canary by the returned mail, the envelope id, the return path or
// the recipient.
func TestABounceFindsItsCanary(t *testing.T) {
	tagged := func(cfg *Config) {
		cfg.Routes[0].To, cfg.Routes[0].ReturnPath = "canary+{tag}@provider.test", "canary+{tag}@provider.test"
	}
	plain := func(cfg *Config) {}
	for name, c := range map[string]struct {
		change func(*Config)
		mode   mailsim.Mode
		report func(w *world, id probes.ID) []byte // nil: the provider's own
	}{
		"by the returned header": {plain, mailsim.Bounce, nil},
		"by ENVID":               {plain, mailsim.BounceTerse, nil},
		"by VERP": {tagged, mailsim.Drop, func(w *world, id probes.ID) []byte {
			return terse("canary+"+w.agent.tagKey.ReturnTag(id)+"@provider.test", "canary@provider.test")
		}},
		"by the recipient": {tagged, mailsim.Drop, func(w *world, id probes.ID) []byte {
			return terse("canary@provider.test", "canary+"+w.agent.tagKey.RecipientTag(id)+"@provider.test")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, c.change, func(w *world) {
				w.provider.Set(c.mode)
				if c.report != nil {
					sent := w.has(2*time.Minute, probes.InFlight)
					if err := w.provider.Put("canary", mailsim.Inbox, c.report(w, sent.ID)); err != nil {
						t.Fatal(err)
					}
				}
				if got := w.has(2*time.Minute, probes.Bounced); got.Stage != probes.StageTransit {
					t.Errorf("%+v", got)
				}
			})
		})
	}
}

// If a canary's header and text lose the tag, the agent recognizes it by its recipient address. Its
// envelope has its own return path.
func TestACanaryIsKnownByItsAddress(t *testing.T) {
	inWorld(t, func(cfg *Config) {
		cfg.Routes[0].To, cfg.Routes[0].ReturnPath = "canary+{tag}@provider.test", "canary+back-{tag}@provider.test"
	}, func(w *world) {
		c := w.has(2*time.Minute, probes.Delivered)
		r := w.agent.routes[0]
		if m := r.WithEnvelope(w.agent.tagKey, r.composeMessage(c)); m.From != "canary+back-"+w.agent.tagKey.ReturnTag(c.ID)+"@provider.test" || m.ID != w.agent.tagKey.Tag(c.ID) {
			t.Errorf("the envelope: %q, %q", m.From, m.ID)
		}
		w.provider.Set(mailsim.Drop)
		next := w.has(3*time.Minute, probes.InFlight)
		bare := "From: x@y.test\r\nTo: <canary+" + w.agent.tagKey.RecipientTag(next.ID) + "@provider.test>\r\nMessage-ID: <2@y.test>\r\n\r\nrewritten\r\n"
		if err := w.provider.Put("canary", mailsim.Inbox, []byte(bare)); err != nil {
			t.Fatal(err)
		}
		w.within(time.Minute, "known", func() bool {
			got, _, err := w.journal.FindCanary(next.ID)
			return err == nil && got.Outcome == probes.Delivered && len(got.Altered) > 0
		})
	})
}

// The agent journals and counts changes to a mail in transit, but they are not evidence. It inspects
// the body if the body has grown.
func TestWhatWasAlteredIsNamed(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.provider.Set(mailsim.Drop)
		c := w.has(2*time.Minute, probes.InFlight)
		mail := string(w.agent.routes[0].composeMessage(c).Bytes())
		mail = strings.Replace(mail, "Subject: ", "Subject: [EXTERNAL] ", 1) + "Scanned by Provider.\r\n"
		if err := w.provider.Put("canary", mailsim.Inbox, []byte(mail)); err != nil {
			t.Fatal(err)
		}
		got := w.has(time.Minute, probes.Delivered)
		if want := []string{"Subject", message.BodyAdded}; !slices.Equal(got.Altered, want) {
			t.Errorf("altered: %q, want %q", got.Altered, want)
		}
		if n := w.metric(`mailquorum_canaries_altered_total{provider="provider",direction="none"}`); n != "1" {
			t.Errorf("%q counted", n)
		}
	})
}
