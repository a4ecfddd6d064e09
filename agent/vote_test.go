package agent

import (
	"slices"
	"testing"
	"time"

	"mailquorum/internal/demo/mailsim"
	"mailquorum/internal/roster"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// When an incident opens, a route in trouble sends faster at once. It returns to the plain
// interval when it has recovered, although the incident is still open.
func TestAnIncidentQuickensThePace(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		interval := w.agent.timing.Interval
		sentIn := func(d time.Duration) int {
			before := len(w.scheduled())
			time.Sleep(d)
			return len(w.scheduled()) - before
		}
		w.has(2*time.Minute, probes.Delivered)
		w.provider.Set(mailsim.Hold)
		w.within(5*time.Minute, "a down vote", func() bool { return w.rawVote().Opinion == vote.Down })
		if n := sentIn(interval); n != 1 {
			t.Errorf("%d canaries in an interval without an incident", n)
		}
		w.within(2*interval, "a slot", func() bool { return sentIn(interval/10) == 1 })
		w.agent.voter.mergeRecord(verdict.Record{Provider: "provider", Opened: 1})
		if n := sentIn(interval); n != roster.OpenSpeedup {
			t.Errorf("%d canaries in the first interval of the incident, want %d", n, roster.OpenSpeedup)
		}
		w.provider.Release()
		time.Sleep(3 * interval)
		if n := sentIn(interval); n != 1 {
			t.Errorf("%d canaries in an interval after the recovery", n)
		}
	})
}

// A new route sends two canaries at once, and votes when they have arrived. After a restart
// it does so only if its outcomes are too old to vote with.
func TestTheFirstCanariesGoOutAtOnce(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		gap := w.agent.timing.Confirm
		check := func(what string, want ...time.Duration) {
			began := time.Now()
			time.Sleep(2 * gap)
			var got []time.Duration
			for _, c := range w.canaries() {
				if c.Confirm && !c.Sent.Before(began.Truncate(time.Second)) {
					got = append(got, c.Sent.Sub(began).Round(time.Second))
				}
			}
			if v := w.rawVote(); !slices.Equal(got, want) || v.Opinion != vote.Up {
				t.Errorf("%s: extra canaries after %v, want %v; the vote is %+v", what, got, want, v)
			}
		}
		check("the first start", 0, gap)
		w.stop()
		w.start()
		check("a restart")
		w.stop()
		time.Sleep(time.Hour)
		w.start()
		check("a start after an hour", 0, gap)
	})
}

// A canary that moves no vote waits for the next report; one that does is reported at once.
func TestOnlyWhatMovesAVoteIsReportedAtOnce(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		a := w.agent
		w.has(2*time.Minute, probes.Delivered)
		reports := func() uint64 {
			_, seq := a.node.ReportNumber()
			return seq
		}
		for last := reports(); reports() == last; {
			time.Sleep(10 * time.Millisecond)
		}
		for _, c := range []struct {
			what string
			news func()
			want uint64
		}{
			{"a canary like those before it", a.voter.reportIfChanged, 0},
			{"a vote that is another one", func() { a.voter.mu.Lock(); a.voter.reported = nil; a.voter.mu.Unlock(); a.voter.reportIfChanged() }, 1},
			{"what is told in any case", a.voter.reportNow, 1},
		} {
			before := reports()
			c.news()
			time.Sleep(a.timing.Alert / 2)
			if got := reports() - before; got != c.want {
				t.Errorf("%s: %d reports at once, want %d", c.what, got, c.want)
			}
		}
	})
}
