package imap

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/reader"
	"mailquorum/tests/fake/mailsim"
)

func TestIdleArrival(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(nil)
		w.after(time.Minute)
		put := time.Now()
		w.put("INBOX", canary(ours, 1))
		w.after(time.Second)
		w.wantOwn(1)
		// The announcement is late by design, and nothing was expected.
		if s := w.last(); s.At.Sub(put) != 500*time.Millisecond || s.Folder != "INBOX" || s.Junk || s.UID != 1 || s.UIDValidity != 1 || s.Mailbox != "box" || s.Size == 0 || s.Internal.IsZero() {
			t.Errorf("%v after the delivery: %+v", s.At.Sub(put), s)
		}
		if n := w.count("INBOX"); n != 0 {
			t.Errorf("%d messages left", n)
		}
		w.wantFailures()
	})
}

// documentedError returns by how much docs/providers/README.md lets a delivery time be too long.
func documentedError(transit time.Duration) time.Duration {
	if transit < 250*time.Millisecond {
		return 50 * time.Millisecond
	}
	return max(250*time.Millisecond, transit/20)
}

func TestExpectLatency(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(nil)
		for i, transit := range []time.Duration{0, 30 * time.Millisecond, 1001 * time.Millisecond, 7 * time.Second, 40 * time.Second} {
			w.after(time.Minute)
			w.box.Expect(time.Minute)
			w.after(transit)
			put := time.Now()
			w.put("INBOX", canary(ours, byte(i)))
			w.after(5 * time.Second)
			late := w.last().At.Sub(put)
			if most := documentedError(transit); late > most {
				t.Errorf("a transit of %v is measured %v too long, want at most %v", transit, late, most)
			}
		}
		w.wantOwn(0, 1, 2, 3, 4)
		w.wantFailures()
	})
}

// Where nothing comes, polling ends when the arrival is no longer likely.
func TestExpectEnds(t *testing.T) {
	var noops atomic.Int64
	inScript(t, func(s *script) {
		s.serve(func(_, name, _ string) bool {
			if name == "NOOP" {
				noops.Add(1)
			}
			return false
		})
	}, func(w *world) {
		w.start(nil)
		w.box.Expect(10 * time.Second)
		atLogin := noops.Load()
		w.after(3 * time.Second)
		if n := noops.Load() - atLogin; n > 18 {
			t.Errorf("%d NOOPs in 3 s", n)
		}
		w.after(7 * time.Second)
		polled := noops.Load()
		if polled < 35 || polled > 45 {
			t.Errorf("%d NOOPs in 10 s", polled)
		}
		w.after(4 * time.Minute)
		if more := noops.Load() - polled; more > 2 {
			t.Errorf("%d NOOPs when nothing is expected", more)
		}
		w.box.Expect(4 * time.Minute)
		w.after(reader.Patience)
		polled = noops.Load()
		w.after(3 * time.Minute)
		if more := noops.Load() - polled; more > 15 {
			t.Errorf("%d NOOPs for a canary that IDLE tells of as exactly", more)
		}
	})
}

// A server that accepts IDLE and then announces nothing delays a late canary by a quarter of its age,
// and not until the next complete scan.
func TestSilentIdle(t *testing.T) {
	var arrived atomic.Bool
	inScript(t, func(s *script) {
		s.serve(func(_, name, _ string) bool {
			switch {
			case name == "NOOP" && arrived.Load():
				s.say("* 1 EXISTS")
			case name == "UID FETCH" && arrived.Load():
				s.say("* 1 FETCH (UID 1 BODY[HEADER]<0> {4}\r\na:b\n)")
			}
			return false
		})
	}, func(w *world) {
		w.start(nil)
		w.box.Expect(4 * time.Minute)
		w.after(time.Minute)
		arrived.Store(true)
		w.after(16 * time.Second)
		if s := w.last(); string(s.Header) != "a:b\n" {
			t.Errorf("%+v", s)
		}
		w.wantFailures()
	})
}

func TestPollingWithoutIdle(t *testing.T) {
	var idled atomic.Bool
	inScript(t, func(s *script) {
		exists := 0
		s.say("* OK [CAPABILITY IMAP4rev1] ready")
		for {
			tag, name, _, ok := s.command()
			if !ok {
				return
			}
			switch name {
			case "CAPABILITY":
				s.say("* CAPABILITY IMAP4rev1")
			case "SELECT":
				s.say("* %d EXISTS\r\n* OK [UIDVALIDITY 1] x\r\n* OK [UIDNEXT 1] x", exists)
			case "IDLE":
				idled.Store(true)
			case "NOOP":
				exists = 1
				s.say("* 1 EXISTS")
			case "UID FETCH":
				if exists == 1 {
					s.say("* 1 FETCH (UID 1 BODY[HEADER]<0> {4}\r\na:b\n)")
				}
			}
			s.say("%s OK done", tag)
		}
	}, func(w *world) {
		w.start(nil)
		w.after(5 * time.Second)
		if s := w.last(); idled.Load() || string(s.Header) != "a:b\n" {
			t.Errorf("idle %v, %+v", idled.Load(), s)
		}
		w.wantFailures()
	})
}

func TestJunk(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(nil)
		w.after(time.Second)
		w.box.Expect(time.Minute)
		w.put("Junk", canary(ours, 1))
		w.put("Junk", foreign(1))
		w.after(3 * time.Second) // while something is expected
		w.wantOwn(1)
		if s := w.first(); !s.Junk || s.Folder != "Junk" {
			t.Errorf("%+v", s)
		}
		w.after(10 * time.Minute)
		w.put("Junk", canary(ours, 2))
		w.after(time.Second)
		w.wantOwn(1)
		scans := w.scanCount()
		w.box.Scan()
		w.after(time.Second)
		w.wantOwn(1, 2)
		if w.scanCount() != scans+1 {
			t.Errorf("%d scans, want one more than %d", w.scanCount(), scans)
		}
		w.put("Junk", canary(ours, 3))
		w.after(5 * time.Minute) // and without being asked, each time that IDLE has lasted long enough
		w.wantOwn(1, 2, 3)
		if n := w.count("Junk"); n != 1 {
			t.Errorf("%d messages left in junk, want the foreign one", n)
		}
		w.wantFailures()
	})
}

// Other folders are watched like the inbox. Copies in the sent folder are deleted and do not count. A
// missing folder does not block the others.
func TestFurtherFolders(t *testing.T) {
	inWorld(t, func(w *world) {
		w.put(mailsim.SentBox, canary(ours, 1))
		w.put(mailsim.SentBox, canary(theirs, 1))
		w.put(mailsim.SentBox, foreign(1))
		w.start(func(c *reader.Config) { c.Folders, c.Sent = []string{"Trash"}, mailsim.SentBox })
		w.wantOwn(1)
		for _, s := range w.sightings() {
			if !s.Sent {
				t.Errorf("%+v", s)
			}
		}
		w.box.Expect(time.Minute)
		w.put("Trash", canary(ours, 2))
		w.after(4 * time.Second)
		w.wantOwn(1, 2)
		if s := w.last(); s.Sent || s.Junk || s.Folder != "Trash" {
			t.Errorf("%+v", s)
		}
		if sent, trash := w.count(mailsim.SentBox), w.count("Trash"); sent != 2 || trash != 0 {
			t.Errorf("%d left in Sent, want the strangers' 2; %d in Trash", sent, trash)
		}
		w.after(time.Minute)
		if err := w.p.RecreateFolder("agent1", mailsim.SentBox); err != nil {
			t.Fatal(err)
		}
		w.after(time.Minute)
		w.wantFailures()
		if len(w.told()) > 0 {
			t.Errorf("resets: %q: nothing arrives in Sent", w.told())
		}
	})
	inWorld(t, func(w *world) {
		w.put("INBOX", canary(ours, 1))
		w.start(func(c *reader.Config) { c.Sent = "Nowhere" })
		w.wantOwn(1)
		w.wantFailures()
		w.end()
		if n := strings.Count(w.log.String(), "cannot delete test messages"); n != 1 {
			t.Errorf("said so %d times", n)
		}
	})
}

// The whole mailbox is scanned when watching begins: 20,000 foreign mails, and canaries from an
// earlier run, are found in bounded batches and left as they are.
func TestRestartFindsOldMail(t *testing.T) {
	inWorld(t, func(w *world) {
		const many = foreignMails
		for i := range many {
			if i%(many/4) == 0 {
				w.put("INBOX", canary(ours, byte(i/(many/4))))
			}
			w.put("INBOX", foreign(i))
		}
		w.put("INBOX", canary(theirs, 9))
		w.put("Junk", canary(ours, 4))
		w.start(nil)
		w.after(time.Second)
		w.wantOwn(3, 2, 1, 0, 4) // the newest first
		if n := w.count("INBOX"); n != many+1 {
			t.Errorf("%d messages are left, want the %d foreign ones", n, many+1)
		}
		if n := w.scanCount(); n != 1 {
			t.Errorf("%d scans", n)
		}
		seen := w.seenCount()
		w.after(time.Hour)
		if w.seenCount() != seen || seen != many+6 {
			t.Errorf("%d sightings, then %d: want each message once", seen, w.seenCount())
		}
		w.wantFailures()
	})
}

// The next process reads on from where this one stopped. It sees unread mail again, and mail that it
// may have to delete.
func TestPlaces(t *testing.T) {
	inWorld(t, func(w *world) {
		next := func(c *reader.Config) { c.Keep, c.Places = time.Hour, w.box.FolderPlaces() }
		for i := range 100 {
			w.put("INBOX", foreign(i))
		}
		w.start(nil)
		w.end()
		w.put("INBOX", foreign(100))
		w.put("INBOX", canary(ours, 1))
		w.put("INBOX", foreign(101))
		w.start(next)
		if n := w.seenCount(); n != 103 {
			t.Errorf("%d messages seen, want each once", n)
		}
		w.end()
		w.start(next)
		if n := w.seenCount(); n != 105 {
			t.Errorf("%d messages seen, want the canary again that is still there, and what is behind it", n)
		}
		w.end()
		if err := w.p.RecreateFolder("agent1", "INBOX"); err != nil {
			t.Fatal(err)
		}
		w.put("INBOX", canary(ours, 2))
		w.start(next)
		w.wantOwn(1, 1, 2)
		if told := w.told(); len(told) != 1 || !strings.Contains(told[0], "UIDVALIDITY changed") {
			t.Errorf("resets: %q", told)
		}
		w.wantFailures()
	})
}

// Foreign mail stays untouched, even if it is marked as deleted.
func TestKeep(t *testing.T) {
	inWorld(t, func(w *world) {
		w.put("INBOX", foreign(1))
		w.put("INBOX", canary(ours, 1))
		w.put("Junk", canary(ours, 2))
		w.start(func(c *reader.Config) { c.Keep = 10 * time.Minute })
		w.after(9 * time.Minute)
		if in, junk := w.count("INBOX"), w.count("Junk"); in != 2 || junk != 1 {
			t.Errorf("INBOX %d, junk %d after 9 minutes", in, junk)
		}
		w.p.CutIMAP()
		w.after(2 * time.Minute)
		if in, junk := w.count("INBOX"), w.count("Junk"); in != 1 || junk != 0 {
			t.Errorf("INBOX %d, junk %d after 11 minutes", in, junk)
		}
		w.wantOwn(1, 2)
		w.wantFailures()
	})
}

func TestUIDValidityChange(t *testing.T) {
	inWorld(t, func(w *world) {
		w.put("INBOX", canary(ours, 1))
		w.put("INBOX", foreign(1))
		w.start(nil)
		w.after(time.Minute)
		if err := w.p.RecreateFolder("agent1", "INBOX"); err != nil {
			t.Fatal(err)
		}
		w.put("INBOX", canary(ours, 2))
		for i := range 3 { // more than there were: the next UID has not gone back
			w.put("INBOX", foreign(2+i))
		}
		w.box.Scan()
		w.after(time.Minute)
		w.wantOwn(1, 2)
		if told := w.told(); len(told) != 1 || !strings.Contains(told[0], "UIDVALIDITY changed") {
			t.Errorf("resets: %q", told)
		}
		w.put("INBOX", canary(ours, 3))
		w.after(time.Second)
		w.wantOwn(1, 2, 3)
		w.wantFailures()
	})
}

// Another region deletes the bounce of its own canary. That once read as a reset, which made all mail in
// flight unknown and hid the outage that had caused the bounce.
func TestAnotherRegionsBounceIsNotForeignMail(t *testing.T) {
	inWorld(t, func(w *world) {
		const head = "From: MAILER-DAEMON@x.test\r\nContent-Type: multipart/report; report-type=delivery-status; boundary=b\r\n\r\n" +
			"--b\r\nContent-Type: message/delivery-status\r\n\r\nFinal-Recipient: rfc822; b@x.test\r\nAction: failed\r\nStatus: 5.4.4\r\n\r\n" +
			"--b\r\nContent-Type: message/rfc822\r\n\r\n"
		w.put("INBOX", slices.Concat([]byte(head), canary(probes.NewKey([]byte("another region")), 1), []byte("\r\n--b--\r\n")))
		w.start(nil)
		if s := w.last(); len(s.Tags) != 1 || s.DSN != nil {
			t.Fatalf("want its tag, and nothing else read: %v, %+v", s.Tags, s.DSN)
		}

		if err := w.p.EmptyFolder("agent1", "INBOX"); err != nil {
			t.Fatal(err)
		}
		w.box.Scan()
		w.after(time.Minute)
		if told := w.told(); len(told) > 0 {
			t.Errorf("resets: %q", told)
		}
	})
}

func TestEmptied(t *testing.T) {
	inWorld(t, func(w *world) {
		w.put("INBOX", foreign(1))
		w.start(nil)
		if err := w.p.EmptyFolder("agent1", "INBOX"); err != nil {
			t.Fatal(err)
		}
		w.box.Scan()
		w.after(time.Second)
		if want := []string{"INBOX: emptied"}; !slices.Equal(w.told(), want) {
			t.Errorf("resets: %q, want %q", w.told(), want)
		}
		// Mail arrives and disappears while no scan is possible.
		if err := w.p.SetIMAPDown(true); err != nil {
			t.Fatal(err)
		}
		w.put("INBOX", canary(ours, 1))
		if err := w.p.EmptyFolder("agent1", "INBOX"); err != nil {
			t.Fatal(err)
		}
		w.after(time.Minute)
		if err := w.p.SetIMAPDown(false); err != nil {
			t.Fatal(err)
		}
		scans := w.scanCount()
		w.after(time.Minute)
		if len(w.told()) != 1 || w.scanCount() == scans || w.unread.IsZero() {
			t.Errorf("resets: %q; what came and went is taken for never come", w.told())
		}
		w.wantOwn()
		w.put("INBOX", canary(ours, 2))
		w.after(time.Second)
		w.wantOwn(2)
		if len(w.outcomes()) == 0 {
			t.Error("a server that is down is no failure")
		}
	})
}

// Agents that share a mailbox delete their own canaries all the time: no reason
// to call the mailbox emptied.
func TestSharedMailbox(t *testing.T) {
	inWorld(t, func(w *world) {
		w.put("INBOX", canary(theirs, 1))
		w.start(nil)
		for range 5 {
			w.p.CutIMAP()
			w.put("INBOX", canary(theirs, 2))
			if err := w.p.EmptyFolder("agent1", "INBOX"); err != nil {
				t.Fatal(err)
			}
			w.after(time.Minute)
		}
		if len(w.told()) != 0 {
			t.Errorf("resets: %q", w.told())
		}
	})
}

// Another agent may delete each of its canaries before we see one. Ours must still count as overdue.
func TestSharedMailboxWithoutASighting(t *testing.T) {
	for _, shared := range []bool{false, true} {
		inWorld(t, func(w *world) {
			w.start(func(c *reader.Config) { c.Shared = shared })
			if err := w.p.SetIMAPDown(true); err != nil {
				t.Fatal(err)
			}
			w.after(time.Second)
			w.put("INBOX", canary(theirs, 1))
			if err := errors.Join(w.p.EmptyFolder("agent1", "INBOX"), w.p.SetIMAPDown(false)); err != nil {
				t.Fatal(err)
			}
			w.after(time.Minute)
			if w.unread.IsZero() != shared {
				t.Errorf("shared %v: unread before %v", shared, w.unread)
			}
		})
	}
}

// A connection that worked and is cut is opened again, and does not count against the provider.
func TestACutConnectionIsOpenedAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(nil)
		w.after(time.Minute)
		w.p.CutIMAP()
		w.put("INBOX", canary(ours, 1))
		w.after(time.Second)
		w.wantOwn(1)
		w.wantFailures()
		w.p.CutIMAP() // too soon to be an accident
		w.after(10 * time.Second)
		w.wantFailures(probes.Failed)
		w.put("INBOX", canary(ours, 2))
		w.after(time.Second)
		w.wantOwn(1, 2)
	})
}

func TestServerDown(t *testing.T) {
	inWorld(t, func(w *world) {
		if err := w.p.SetIMAPDown(true); err != nil {
			t.Fatal(err)
		}
		w.start(nil)
		w.after(10 * time.Minute)
		n := len(w.outcomes())
		if n < 15 || n > 40 || w.scanCount() != 0 {
			t.Errorf("%d failures in 10 minutes, %d scans", n, w.scanCount())
		}
		if err := w.p.SetIMAPDown(false); err != nil {
			t.Fatal(err)
		}
		w.after(40 * time.Second)
		if w.scanCount() == 0 {
			t.Error("not connected again")
		}
	})
}

// A peer that falls silent is found within the watchdog once something is asked
// of it, in IDLE too.
func TestSilentPeer(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(func(c *reader.Config) { c.Idle = 2 * time.Minute })
		w.after(time.Minute)
		w.p.SetIMAPFrozen(true)
		w.after(time.Minute)
		w.wantFailures()
		w.after(30 * time.Second)
		w.wantFailures(probes.Failed)
		w.p.SetIMAPFrozen(false)
		w.after(2 * time.Minute)
		scans := w.scanCount()
		w.p.SetIMAPFrozen(true)
		w.box.Scan()
		w.after(29 * time.Second)
		w.wantFailures(probes.Failed)
		w.after(2 * time.Second)
		w.wantFailures(probes.Failed, probes.Failed)
		if w.scanCount() != scans {
			t.Error("a scan of a silent server")
		}
		w.p.SetIMAPFrozen(false)
	})
}

// A network that swallows packets looks the same.
func TestPartition(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(nil)
		w.net.Cut("agent.test", host, true)
		w.box.Expect(time.Minute)
		w.after(31 * time.Second)
		w.wantFailures(probes.Failed)
		w.put("INBOX", canary(ours, 1))
		w.after(10 * time.Minute)
		w.net.Cut("agent.test", host, false)
		w.after(time.Minute)
		w.wantOwn(1)
	})
}

func TestWrongPassword(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(func(c *reader.Config) { c.Password = secret.New("planted-marker") })
		w.after(time.Hour)
		got := w.outcomes()
		if len(got) < 10 || len(got) > 25 {
			t.Errorf("%d attempts in an hour: the account would be locked, or never found again", len(got))
		}
		for i, o := range got {
			if o != probes.AuthFailed || w.failed[i].Temporary || w.failed[i].Hint == "" {
				t.Fatalf("%v: %+v", o, w.failed[i])
			}
		}
	})
}

func TestTLS(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*reader.Config)
		ok     bool
	}{
		{"implicit", func(c *reader.Config) {}, true},
		{"starttls", func(c *reader.Config) { c.TLS, c.Address = probes.STARTTLS, host+":143" }, true},
		{"LOGIN", func(c *reader.Config) { c.Mechanism = probes.MechanismLogin }, true},
		{"TLS on the wrong port", func(c *reader.Config) { c.Address = host + ":143" }, false},
		{"plain refused by the server", func(c *reader.Config) { c.TLS, c.Address = probes.Plain, host+":143" }, false},
		{"unknown CA", func(c *reader.Config) { c.TLSConfig = nil }, false},
		{"wrong name", func(c *reader.Config) { c.TLSConfig.ServerName = "elsewhere.test" }, false},
		{"unknown host", func(c *reader.Config) { c.Address = "nowhere.test:993" }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.put("INBOX", canary(ours, 1))
				w.start(c.change)
				if c.ok {
					w.wantOwn(1)
					w.wantFailures()
					return
				}
				w.wantOwn()
				if len(w.failed) == 0 || w.failed[0].Hint == "" {
					t.Errorf("failures: %v", w.failed)
				}
			})
		})
	}
}

func TestBadConfiguration(t *testing.T) {
	for _, c := range []reader.Config{{}, {Address: "a:1", TLS: "none"}, {Address: "a:1", Mechanism: "magic"}} {
		if err := New(c, reader.Handler{}).Run(t.Context()); err == nil {
			t.Errorf("%+v: no error", c)
		}
	}
}
