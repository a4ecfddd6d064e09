package region

import (
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/testing/enum"
	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
)

const box, otherBox = 0, 1

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func at(seconds int) time.Time { return epoch.Add(time.Duration(seconds) * time.Second) }

// accepted returns a tracker with one canary sent at 0 and accepted at 1 s.
func accepted() (*tracker, *flight) {
	f := newTracker(300*time.Second, roster.TrackedFor)
	fl := f.add(probes.Canary{ID: probes.NewID(), Route: "r", Sent: at(0), Accepted: at(1), Outcome: probes.InFlight}, box)
	return f, fl
}

func seen(t time.Time, uid uint32, junk bool) reader.Sighting {
	return reader.Sighting{Folder: "INBOX", UID: uid, UIDValidity: 7, At: t, Junk: junk}
}

func want(t *testing.T, fl *flight, o probes.Outcome) {
	t.Helper()
	if fl.Outcome != o {
		t.Errorf("outcome %v, want %v", fl.Outcome, o)
	}
}

func TestArrivalInTime(t *testing.T) {
	f, fl := accepted()
	if got := f.recordSighting(fl, seen(at(5), 1, false)); got != newOutcome {
		t.Errorf("news %v", got)
	}
	want(t, fl, probes.Delivered)
	if fl.Latency != 5*time.Second || fl.Transit != 4*time.Second {
		t.Errorf("latency %v, transit %v", fl.Latency, fl.Transit)
	}
}

func TestMissingIsSaidOnlyAfterAScanThatBeganAfterTheDeadline(t *testing.T) {
	f, fl := accepted()
	for _, began := range []int{2, 299} {
		if got := f.resolveOverdue(at(400), at(began), time.Time{}, box); len(got) != 0 {
			t.Errorf("a scan begun at %d s resolved %d canaries", began, len(got))
		}
	}
	if !f.hasOverdue(at(300), box) {
		t.Error("no scan is asked for after the deadline")
	}
	f.resolveOverdue(at(400), at(400), time.Time{}, otherBox)
	want(t, fl, probes.InFlight)
	if got := f.resolveOverdue(at(401), at(400), time.Time{}, box); len(got) != 1 {
		t.Errorf("the scan resolved %d canaries, want 1", len(got))
	}
	want(t, fl, probes.Lost)
}

// A message that the server lists but does not return may be any earlier canary. Such a canary is not
// lost, and becomes unknown after an hour.
func TestWhatMayBeUnreadIsNotLost(t *testing.T) {
	f, fl := accepted()
	after := f.add(probes.Canary{ID: probes.NewID(), Route: "r", Sent: at(60), Accepted: at(60), Outcome: probes.InFlight}, box)
	if got := f.resolveOverdue(at(400), at(400), at(10), box); len(got) != 1 || got[0] != after {
		t.Errorf("%d canaries are resolved, want the one that was sent later", len(got))
	}
	want(t, after, probes.Lost)
	if f.hasOverdue(at(401), box) || !f.hasOverdue(at(430), box) {
		t.Error("a scan that could not settle it is repeated at once, or never")
	}
	want(t, fl, probes.InFlight)
	f.resolveOverdue(at(3900), at(3900), at(10), box)
	want(t, fl, probes.Unknown)
	f, fl = accepted()
	f.resolveOverdue(at(400), at(400), at(10), box)
	f.resolveOverdue(at(500), at(500), time.Time{}, box)
	want(t, fl, probes.Lost)
}

// A mail that was seen and not deleted before a restart is not a duplicate. One that came after it is.
func TestTheSameMailAfterARestart(t *testing.T) {
	for came, want := range map[int]change{4: noChange, 6: newCopy} {
		f := newTracker(300*time.Second, roster.TrackedFor)
		fl := f.add(probes.Canary{ID: probes.NewID(), Route: "r", Sent: at(0), Accepted: at(1), Seen: at(5), Resolved: at(5), Outcome: probes.Delivered, Copies: 1}, box)
		s := seen(at(20), 1, false)
		s.Internal = at(came)
		if got := f.recordSighting(fl, s); got != want {
			t.Errorf("a mail that came at %d s: news %v, want %v", came, got, want)
		}
	}
}

// Mail that was called lost is still looked for, so that its arrival is seen.
func TestLostMailThatArrivesIsLate(t *testing.T) {
	f, fl := accepted()
	f.resolveOverdue(at(400), at(400), time.Time{}, box)
	f.prune(at(3 * 86400))
	if f.byID[fl.ID] == nil {
		t.Fatal("a lost canary was forgotten after three days")
	}
	if got := f.recordSighting(fl, seen(at(3*86400), 1, false)); got != newOutcome {
		t.Errorf("news %v", got)
	}
	want(t, fl, probes.Late)
}

// A mail has arrived between the last look that missed it and its sighting. The server's date says when.
func TestOnlyTheTimeThatWasSeenIsTheMails(t *testing.T) {
	const noDate = -1000
	for _, c := range []struct {
		name                      string
		scan, poll, date, sighted int // in seconds; a scan or poll at 0 is none
		want                      probes.Outcome
		latency                   int
	}{
		{"seen at once, whatever the date", 0, 19, 3, 20, probes.Delivered, 20},
		{"announced after a long wait", 60, 0, 100, 100, probes.Delivered, 100},
		{"we read it late", 0, 2, 5, 400, probes.Delivered, 5},
		{"it came late, and we read it later", 0, 2, 301, 400, probes.Late, 301},
		{"dated when the provider took it, and seen to be absent", 200, 0, 1, 400, probes.Delivered, 200},
		{"dated like that, and lost meanwhile", 310, 0, 1, 400, probes.Late, 310},
		{"dated before it was sent", 0, 0, -60, 400, probes.Delivered, 1},
		{"dated in the future", 30, 0, 500, 400, probes.Delivered, 30},
		{"without a date", 30, 0, noDate, 400, probes.Delivered, 30},
	} {
		f, fl := accepted()
		if c.scan != 0 {
			f.resolveOverdue(at(c.scan), at(c.scan), time.Time{}, box)
		}
		s := seen(at(c.sighted), 1, false)
		s.Absent = at(c.poll)
		if c.date != noDate {
			s.Internal = at(c.date)
		}

		f.recordSighting(fl, s)
		if fl.Outcome != c.want || fl.Latency != time.Duration(c.latency)*time.Second || fl.Transit != fl.Latency-time.Second {
			t.Errorf("%s: %v after %v (transit %v), want %v after %d s", c.name, fl.Outcome, fl.Latency, fl.Transit, c.want, c.latency)
		}
	}
}

func TestAServersWrongClockIsLearned(t *testing.T) {
	for _, offset := range []int{-3600, 40} {
		f, prompt := accepted()
		s := seen(at(3), 1, false)
		s.Internal = at(3 + offset)
		f.recordSighting(prompt, s)

		fl := f.add(probes.Canary{ID: probes.NewID(), Route: "r", Sent: at(100), Accepted: at(101), Outcome: probes.InFlight}, box)
		s = seen(at(250), 2, false)
		s.Internal = at(120 + offset)
		if f.recordSighting(fl, s); fl.Latency != 20*time.Second {
			t.Errorf("with a clock that is off by %d s, the latency is %v", offset, fl.Latency)
		}
	}
}

func TestACanarysClockStartsWhenWeDial(t *testing.T) {
	f, fl := accepted()
	fl.Accepted = at(60) // after 40 s for the disk and a token, and a stall of 18 s in the dialogue
	fl.Timings = []probes.Timing{{Stage: probes.StageConnect, Duration: time.Second}, {Stage: probes.StageData, Duration: 19 * time.Second}}
	f.excludeOwnTime(fl, func(_, _ time.Time) time.Duration { return 18 * time.Second })
	if f.recordSighting(fl, seen(at(61), 1, false)); fl.Latency != 3*time.Second {
		t.Errorf("the latency is %v", fl.Latency)
	}
}

func TestJunkIsDeliveredButMisplaced(t *testing.T) {
	f, fl := accepted()
	f.recordSighting(fl, seen(at(5), 1, true))
	want(t, fl, probes.Junked)
}

// A duplicate is neither late nor an error.
func TestASecondCopyChangesNothingButTheCount(t *testing.T) {
	f, fl := accepted()
	f.recordSighting(fl, seen(at(5), 1, false))
	if got := f.recordSighting(fl, seen(at(6), 1, false)); got != noChange {
		t.Errorf("the same mail seen twice is %v", got)
	}
	if got := f.recordSighting(fl, seen(at(600), 2, false)); got != newCopy {
		t.Errorf("a second copy is %v", got)
	}
	want(t, fl, probes.Delivered)
	if fl.Copies != 2 || fl.Latency != 5*time.Second {
		t.Errorf("copies %d, latency %v", fl.Copies, fl.Latency)
	}
}

// A server may answer 451 after the message, and deliver it all the same.
func TestAmbiguousMailIsStillLookedFor(t *testing.T) {
	f := newTracker(300*time.Second, roster.TrackedFor)
	arrives := f.add(probes.Canary{ID: probes.NewID(), Sent: at(0), Outcome: probes.Ambiguous, Stage: probes.StageData}, box)
	never := f.add(probes.Canary{ID: probes.NewID(), Sent: at(0), Outcome: probes.Ambiguous, Stage: probes.StageData}, box)
	intent := f.add(probes.Canary{ID: probes.NewID(), Sent: at(0), Outcome: probes.Ambiguous}, box)
	f.recordSighting(arrives, seen(at(5), 1, false))
	f.resolveOverdue(at(400), at(400), time.Time{}, box)
	want(t, arrives, probes.Delivered)
	want(t, never, probes.Failed)   // nobody took responsibility for it: not lost
	want(t, intent, probes.Unknown) // our own crash is not evidence about the provider
}

// If the mail is not delivered, a reply after the message means the same as at RCPT.
func TestPutOffAfterTheMessage(t *testing.T) {
	for want, r := range map[probes.Outcome]probes.Reply{
		probes.Throttled: {Code: 451, Enhanced: "4.7.1", Text: "Greylisted, try again later"},
		probes.Policy:    {Code: 452, Enhanced: "4.2.2", Text: "mailbox full"},
		probes.Failed:    {Code: 451, Enhanced: "4.7.1", Text: "Try again later"}, // a filter that fails
	} {
		f := newTracker(300*time.Second, roster.TrackedFor)
		fl := f.add(probes.Canary{ID: probes.NewID(), Sent: at(0), Outcome: probes.Ambiguous, Stage: probes.StageData, Reply: r}, box)
		f.resolveOverdue(at(400), at(400), time.Time{}, box)
		if fl.Outcome != want {
			t.Errorf("%s: %v, want %v", r, fl.Outcome, want)
		}
	}
}

func TestForgottenMailboxMakesUnknownNotLost(t *testing.T) {
	f, fl := accepted()
	f.resolveUnknown(at(10), box)
	want(t, fl, probes.Unknown)
	f.resolveOverdue(at(400), at(400), time.Time{}, box)
	want(t, fl, probes.Unknown)
	f.recordSighting(fl, seen(at(500), 1, false))
	want(t, fl, probes.Late)
}

// Exchange gives the whole mail the date of its placeholder.
func TestContentArrivesWithItsAttachment(t *testing.T) {
	for name, test := range map[string]struct{ absent, dated, seen, latency int }{
		"seen at once":             {179, 2, 180, 180},
		"announced in IDLE":        {60, 2, 180, 180},
		"with a date of its own":   {60, 170, 180, 170},
		"after our reading failed": {60, 2, 900, 60},
	} {
		f := newTracker(30*time.Minute, roster.TrackedFor)
		fl := f.add(probes.Canary{ID: probes.NewID(), IsContent: true, Sent: at(0), Accepted: at(1)}, box)

		placeholder := seen(at(2), 1, false)
		if got := f.recordSighting(fl, placeholder); got != noChange || fl.Copies != 0 {
			t.Errorf("%s: the placeholder counts", name)
		}

		whole := seen(at(test.seen), 2, false)
		whole.Absent = at(test.absent)
		whole.Internal = at(test.dated)
		whole.HasAttachment = true
		f.recordSighting(fl, whole)
		if fl.Outcome != probes.Delivered || fl.Latency != time.Duration(test.latency)*time.Second || len(f.offsets) > 0 {
			t.Errorf("%s: %v after %v; the server's clock is taken to be off by %v", name, fl.Outcome, fl.Latency, f.offsets)
		}
	}
}

func TestReplaysTakeNoMemory(t *testing.T) {
	tracker, fl := accepted()
	for uid := range uint32(1000) {
		tracker.recordSighting(fl, seen(at(2), uid+1, false))
	}
	if fl.Copies != 1000 || len(fl.copies) > maxCopies {
		t.Errorf("%d copies, of which %d are in memory", fl.Copies, len(fl.copies))
	}
}

func TestABounceResolvesAnOpenCanary(t *testing.T) {
	now := time.Date(2024, 1, 16, 10, 0, 0, 0, time.UTC)
	report := reader.Sighting{At: now, DSN: &message.DSN{Action: "failed", Status: "5.1.1", Reporter: "mx.test", Reply: probes.Reply{Code: 550, Enhanced: "5.1.1"}}}
	for _, o := range enum.Outcomes() {
		f := newTracker(time.Minute, time.Hour)
		fl := f.add(probes.Canary{ID: probes.ID{1}, Outcome: o}, box)
		open := o.Open() || o == probes.Lost || o == probes.Unknown // no better classification is known for these
		if got := f.recordBounce(fl, report, probes.Bounced) == newOutcome; got != open {
			t.Errorf("%v: %v", o, got)
		}
		if open && (fl.Outcome != probes.Bounced || fl.Stage != probes.StageTransit || fl.Resolved != now || fl.Reply.Code != 550) {
			t.Errorf("%v: %+v", o, fl.Canary)
		}
		if !open && fl.Outcome != o {
			t.Errorf("%v became %v", o, fl.Outcome)
		}
	}
}

func TestAnArrivalAfterABounceIsJudgedByItsTime(t *testing.T) {
	now := time.Date(2024, 1, 16, 10, 0, 0, 0, time.UTC)
	report := reader.Sighting{At: now, DSN: &message.DSN{Action: "failed", Reporter: "mx.test", Reply: probes.Reply{Code: 550}}}
	for _, bounced := range []probes.Outcome{probes.Bounced, probes.Policy} {
		for after, want := range map[time.Duration]probes.Outcome{time.Second: probes.Delivered, 6 * time.Minute: probes.Late} {
			f := newTracker(5*time.Minute, time.Hour)
			fl := f.add(probes.Canary{ID: probes.ID{2}, Sent: now, Outcome: probes.InFlight}, box)
			f.recordBounce(fl, report, bounced)

			at := now.Add(after)
			what := f.recordSighting(fl, reader.Sighting{At: at, Internal: at, Folder: "INBOX", UID: 1})
			keepsBounce := fl.Reply.Code != 0 || fl.Error != "" || fl.Reporter != ""
			if what != newOutcome || fl.Outcome != want || keepsBounce != (want == probes.Late) {
				t.Errorf("%v, and an arrival after %v: %+v, want %v", bounced, after, fl.Canary, want)
			}
		}
	}
}

func TestAnArrivalRemovesTheDoubtAboutIt(t *testing.T) {
	now := time.Date(2024, 1, 16, 10, 0, 0, 0, time.UTC)
	f := newTracker(5*time.Minute, time.Hour)
	fl := f.add(probes.Canary{ID: probes.ID{1}, Sent: now.Add(-time.Hour), Outcome: probes.Unknown, Stage: probes.StageTransit, Error: "it has not arrived"}, box)
	if f.recordSighting(fl, reader.Sighting{At: now, Folder: "INBOX", UID: 1}); !fl.Outcome.HasArrived() || fl.Error != "" {
		t.Errorf("%v: %q", fl.Outcome, fl.Error)
	}
}
