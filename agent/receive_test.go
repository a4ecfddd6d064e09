package agent

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/mailsim"
)

// idle returns an agent that does not run, and its journal.
func idle(t testing.TB, box reader.Config) (*Agent, *journal.Journal) {
	j, err := journal.Open(filepath.Join(t.TempDir(), "agent.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	r := loneRoster("mail")
	r.Services[0].Routes[0].Name = "here-mail"
	a, err := New(Config{Node: newNode(t, r),
		Journal: j, Mailboxes: []reader.Config{box},
		Routes: []Route{{Name: "here-mail", Service: "mail", To: "canary@mail.test", Mailbox: "canaries", Submit: smtp.Config{From: "canary@mail.test"}}}})
	if err != nil {
		t.Fatal(err)
	}
	return a, j
}

// Mails that come together are judged one by one and written together; none may be
// deleted before.
func TestMailsMayGoOnceTheirOutcomesAreOnDisk(t *testing.T) {
	a, j := idle(t, reader.Config{Name: "canaries", Address: "mail.test:993"})
	sent := time.Now().Add(-time.Hour)
	lost := make([]probes.Canary, 3)
	for i := range lost {
		lost[i] = probes.Canary{ID: probes.NewID(), Route: "here-mail", Service: "mail", Sent: sent, Accepted: sent, Resolved: sent, Outcome: probes.Lost}
	}
	if err := j.Save(lost...); err != nil {
		t.Fatal(err)
	}
	mail := func(uid uint32, tag string) reader.Sighting {
		return reader.Sighting{Mailbox: "canaries", Folder: "INBOX", UID: uid, UIDValidity: 1, At: time.Now(), Tags: []string{tag}}
	}
	own := func(uid uint32, c probes.Canary) reader.Sighting { return mail(uid, a.tagKey.Tag(c.ID)) }
	theirs := probes.NewKey([]byte("somebody else's")).Tag(lost[0].ID)
	stranger := reader.Sighting{Mailbox: "canaries", Folder: "INBOX", UID: 4, UIDValidity: 1, At: time.Now()}
	bounce := own(5, lost[1])
	bounce.DSN, bounce.Tags = &message.DSN{Tags: bounce.Tags, Action: "failed", Status: "5.1.1"}, nil

	got := a.mailboxes[0].recordSightings([]reader.Sighting{own(1, lost[0]), own(2, lost[0]), mail(3, theirs), stranger, bounce, own(6, lost[1])})
	if want := []bool{true, true, false, false, true, true}; !slices.Equal(got, want) {
		t.Errorf("may go: %v, want %v", got, want)
	}
	for i, want := range []probes.Outcome{probes.Late, probes.Late, probes.Lost} {
		if c, _, err := j.FindCanary(lost[i].ID); err != nil || c.Outcome != want || i == 0 && c.Copies != 2 {
			t.Errorf("canary %d: %v with %d copies, want %v; %v", i, c.Outcome, c.Copies, want, err)
		}
	}

	a.state.region.BeginSubmission(lost[2]) // so it is in memory
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	a.mailboxes[0].recordSightings([]reader.Sighting{own(7, lost[2])})
	if a.journal.sync() {
		t.Error("may go though nothing is on disk")
	}
	if c, _, _ := j.FindCanary(lost[2].ID); c.Outcome != probes.Late {
		t.Errorf("outcome %v, want late", c.Outcome)
	}
}

// The copy in the sent folder may be deleted, and does not count as an arrival.
func TestACopyOfWhatWasSentHasNotArrived(t *testing.T) {
	a, _ := idle(t, reader.Config{Name: "canaries", Address: "mail.test:993"})
	c := probes.Canary{ID: probes.NewID(), Route: "here-mail", Service: "mail", Sent: time.Now(), Outcome: probes.InFlight}
	a.state.region.BeginSubmission(c)
	copied := reader.Sighting{Mailbox: "canaries", Folder: "Sent", Sent: true, UID: 1, UIDValidity: 1, At: time.Now(), Tags: []string{a.tagKey.Tag(c.ID)}}
	foreign := copied
	foreign.Tags = []string{probes.NewKey([]byte("somebody else's")).Tag(c.ID)}
	if got := a.mailboxes[0].recordSightings([]reader.Sighting{copied, foreign}); !got[0] || got[1] {
		t.Errorf("may go: %v", got)
	}
	if c, _ = a.state.region.FindCanary(c.ID); c.Outcome != probes.InFlight {
		t.Errorf("outcome %v, want in flight", c.Outcome)
	}
}

// The receiver's SPF, DKIM and DMARC results explain why a canary is junk.
func TestAuthenticationResultsAreKeptAndCounted(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.provider.Set(mailsim.Drop)
		c := w.has(2*time.Minute, probes.InFlight)
		mail := "Authentication-Results: mx.provider.test;\r\n\tspf=softfail smtp.mailfrom=x; dkim=none;\r\n\tdmarc=my{label}=\"injection\" header.from=x\r\n" +
			string(w.agent.routes[0].composeMessage(c).Bytes())
		if err := w.provider.Put("canary", mailsim.JunkBox, []byte(mail)); err != nil {
			t.Fatal(err)
		}
		c = w.has(6*time.Minute, probes.Junked)
		if want := (probes.AuthResults{Server: "mx.provider.test", SPF: "softfail", DKIM: "none", DMARC: "other"}); c.Auth != want {
			t.Errorf("kept %+v, want %+v", c.Auth, want)
		}
		for result, want := range map[string]string{`method="spf",result="softfail"`: "1", `method="dkim",result="none"`: "1",
			`method="dmarc",result="other"`: "1", `method="dkim",result="pass"`: "0"} {
			if n := w.metric(`mailquorum_authentication_results_total{provider="provider",direction="none",` + result + `}`); n != want {
				t.Errorf("%s: %q, want %s", result, n, want)
			}
		}
	})
}

// If the receiver has a name, results written by the sender's side do not count as the receiver's.
func TestOnlyTheReceiversResultsCount(t *testing.T) {
	inWorld(t, func(cfg *Config) { cfg.Mailboxes[0].AuthservID = "mx.provider.test" }, func(w *world) {
		w.provider.Set(mailsim.Drop)
		c := w.has(2*time.Minute, probes.InFlight)
		mail := "Authentication-Results: smtp.sender.test; spf=pass; dkim=pass; dmarc=pass\r\n" + string(w.agent.routes[0].composeMessage(c).Bytes())
		if err := w.provider.Put("canary", mailsim.JunkBox, []byte(mail)); err != nil {
			t.Fatal(err)
		}
		if c = w.has(6*time.Minute, probes.Junked); c.Auth != (probes.AuthResults{}) {
			t.Errorf("kept %+v", c.Auth)
		}
	})
}

// Mail from people is kept and does not affect the canary, whatever it quotes. People may read
// postmaster's mail, and may share the monitor's name.
func TestPeoplesMailStays(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.has(3*time.Minute, probes.Delivered)
		w.provider.Set(mailsim.Hold)
		c := w.has(2*time.Minute, probes.InFlight)
		message := w.agent.routes[0].composeMessage(c)
		header, body, _ := strings.Cut(string(message.Bytes()), "\r\n\r\n")
		_, subject, _ := strings.Cut(header, "Subject: ")
		subject, _, _ = strings.Cut(subject, "\r\n")
		mails := []string{
			"From: Erika Muster <postmaster@provider.test>\r\nSubject: Re: " + subject + "\r\nIn-Reply-To: <" + message.Tag + "@provider.test>",
			"From: Erika Muster <postmaster@provider.test>\r\nSubject: failure notice",
			"From: Mailquorum Operators <ops@provider.test>\r\nSubject: our monitor",
			"Return-Path: <>\r\nAuto-Submitted: auto-replied\r\nFrom: postmaster@provider.test\r\nSubject: away\r\nIn-Reply-To: <" + message.Tag + "@provider.test>",
		}
		for _, m := range mails {
			if err := w.provider.Put("canary", mailsim.Inbox, []byte(m+"\r\nTo: canary@provider.test\r\n\r\nPlease call me.\r\n\r\n"+body)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(30 * time.Second)
		if got, _, err := w.journal.FindCanary(c.ID); err != nil || got.Outcome != probes.InFlight {
			t.Errorf("the canary is %v (%s), %v", got.Outcome, got.Error, err)
		}
		// These prove the arrival, but still belong to the people who wrote them.
		for _, from := range []string{"Mailquorum Operators <ops@provider.test>", "canary@provider.test"} {
			if err := w.provider.Put("canary", mailsim.Inbox, []byte("From: "+from+"\r\nTo: canary@provider.test\r\nSubject: Fwd: "+subject+"\r\n\r\nPlease call me.\r\n\r\n"+body)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(30 * time.Second)
		if n, want := w.inbox(), len(mails)+2; n != want {
			t.Errorf("%d mails of people left, want %d", n, want)
		}
	})
}

// A genuine canary that is not in the journal may belong to a twin agent. The agent keeps it until its
// deadline, and deletes it after the next start.
func TestACanaryThatTheJournalDoesNotKnowIsLeftToItsTwin(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		r := w.agent.routes[0]
		twins := r.composeMessage(probes.Canary{ID: probes.NewID(), Route: r.Name, Service: r.Service, Sent: time.Now()})
		if err := w.provider.Put("canary", "INBOX", twins.Bytes()); err != nil {
			w.Fatal(err)
		}
		const series = `mailquorum_unknown_canaries_total{mailbox="canaries"}`
		w.within(time.Minute, "it is counted", func() bool { return w.metric(series) == "1" })
		w.provider.CutIMAP()
		time.Sleep(w.agent.timing.Deadline / 2)
		w.within(time.Minute, "it alone is left", func() bool { return w.inbox() == 1 })
		w.stop()
		w.start()
		time.Sleep(time.Minute)
		w.within(time.Minute, "it alone is left after a restart before the deadline", func() bool { return w.inbox() == 1 })
		w.within(time.Minute, "it is seen again", func() bool { return w.metric(series) == "1" })
		time.Sleep(w.agent.timing.Deadline)
		if n := w.metric(series); n != "1" {
			w.Errorf("counted %s times, want once", n)
		}
		w.stop()
		w.start()
		w.within(time.Minute, "it is cleaned up", func() bool { return w.inbox() == 0 })
		if n := len(w.canaries()); n == 0 || w.outcomes()[probes.Delivered] < n-1 {
			w.Errorf("outcomes of the agent's own: %v", w.outcomes())
		}
	})
}

// counted counts the writes to a mailbox's server. Each write is one command.
type counted struct {
	net.Conn
	n *atomic.Int64
}

func (c counted) Write(b []byte) (int, error) {
	c.n.Add(1)
	return c.Conn.Write(b)
}

// Providers throttle clients that poll constantly. docs/providers lists the limits.
func TestAnOutageIsNoReasonToAskAllTheTime(t *testing.T) {
	for _, transit := range []time.Duration{50 * time.Millisecond, 3 * time.Second} {
		t.Run(transit.String(), func(t *testing.T) {
			var n atomic.Int64
			count := func(cfg *Config) {
				dial := cfg.Mailboxes[0].Dial
				cfg.Mailboxes[0].Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
					conn, err := dial(ctx, network, address)
					return counted{conn, &n}, err
				}
			}
			inWorld(t, count, func(w *world) {
				perMinute := func(during time.Duration) int64 {
					n.Store(0)
					time.Sleep(during)
					return n.Load() / int64(during/time.Minute)
				}
				w.provider.Set(mailsim.Delay(transit))
				time.Sleep(time.Minute)
				well := perMinute(15 * time.Minute) // in five minutes, chance alone can make a difference of three
				w.provider.Set(mailsim.Hold)
				first := perMinute(time.Minute)
				early := perMinute(10 * time.Minute) // this one region sends all follow-up canaries
				rest := perMinute(10 * time.Minute)
				t.Logf("commands a minute: %d when all is well, %d in the first minute of an outage, %d later", well, first, rest)
				if first > 70 || early > 90 || rest > 50 {
					t.Errorf("%d commands in the first minute of an outage, then %d a minute, and %d after ten minutes", first, early, rest)
				}
				w.provider.Set(mailsim.Delay(transit))
				w.provider.Release()
				time.Sleep(5 * time.Minute)
				if again := perMinute(15 * time.Minute); again < well-2 || again > well+2 {
					t.Errorf("%d commands a minute after the outage, %d before", again, well)
				}
			})
		})
	}
}

func TestReadingIsTriedAtThePaceOfTheCanaries(t *testing.T) {
	for interval, want := range map[time.Duration]time.Duration{2 * time.Second: time.Second, 20 * time.Second: 5 * time.Second,
		time.Minute: 15 * time.Second, time.Hour: 15 * time.Second} {
		if got := readBackoff(roster.Timing{Interval: interval}.WithDefaults()); got != want {
			t.Errorf("interval %v: at most %v between two attempts, want %v", interval, got, want)
		}
	}
	var boxes []reader.Config
	inWorld(t, func(c *Config) { c.Mailboxes[0].Backoff = 0; boxes = c.Mailboxes }, func(w *world) {
		w.within(time.Minute, "a canary is read", func() bool { return w.outcomes()[probes.Delivered] > 0 })
		w.provider.SetIMAPDown(true)
		time.Sleep(10 * time.Minute) // the pause has grown to its bound
		w.provider.SetIMAPDown(false)
		back := time.Now()
		w.within(20*time.Second, "the mailbox is read again", func() bool {
			return w.agent.mailboxes[0].lastScan.Load() >= back.Unix()*1000
		})
		for _, c := range w.canaries() {
			if c.Outcome == probes.Late || c.Outcome == probes.Lost {
				w.Errorf("a canary that was in time is %v after %v", c.Outcome, c.Latency)
			}
		}
	})
	if boxes[0].Backoff != 0 {
		t.Error("the caller's configuration was changed")
	}
}

// The first successful scan resolves evicted canaries as if they had stayed in memory.
func TestTheNextScanResolvesEvictedCanaries(t *testing.T) {
	inWorld(t, func(c *Config) { c.maxOpen = 2 }, func(w *world) {
		w.has(3*time.Minute, probes.Delivered)
		if err := w.provider.SetIMAPDown(true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute) // these arrive, in time and unread
		from := time.Now()
		w.provider.Set(mailsim.Drop)
		time.Sleep(10 * time.Minute) // and these never
		to := time.Now()
		w.provider.Set(mailsim.Normal)
		time.Sleep(7 * time.Minute)
		inMemory := len(slices.DeleteFunc(w.tracked(), func(c probes.Canary) bool { return !c.Outcome.Open() }))
		if pending, _ := w.agent.routes[0].pending(); pending-inMemory < 15 || inMemory > 40 {
			t.Errorf("%d pending, %d in memory", pending, inMemory)
		}
		w.stop()
		w.start()
		time.Sleep(time.Minute) // the canaries evicted by now were read from the journal
		if err := w.provider.SetIMAPDown(false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		for _, c := range w.canaries() {
			want := probes.Delivered
			switch {
			case time.Since(c.Sent) < 2*time.Minute, c.Sent.Sub(from).Abs() < time.Second, c.Sent.Sub(to).Abs() < time.Second:
				continue
			case c.Sent.After(from) && c.Sent.Before(to):
				want = probes.Lost
			}
			if c.Outcome != want {
				t.Errorf("sent at %v: %v, want %v", c.Sent, c.Outcome, want)
			}
		}
	})
}
