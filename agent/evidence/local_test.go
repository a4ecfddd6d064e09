package evidence

import (
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

func down(w float64) vote.Vote {
	return vote.Vote{Opinion: vote.Down, Reason: vote.Unreachable, Stage: probes.StageConnect, Weight: w}
}

func TestControls(t *testing.T) {
	l := NewLocal(roster.Timing{})
	now := zero
	check := func(o vote.Opinion, why vote.Reason) {
		t.Helper()
		if v := l.FilterVote(now, down(8)); v.Opinion != o || v.Reason != why {
			t.Fatalf("at %v: %v %v, want %v %v", now.Sub(zero), v.Opinion, v.Reason, o, why)
		}
	}
	check(vote.Down, vote.Unreachable) // no controls, no doubt
	l.RecordControls(now, 3, 3)
	check(vote.Down, vote.Unreachable)
	now = now.Add(10 * time.Second)
	if !l.RecordControls(now, 1, 3) {
		t.Fatal("two of three failed: a local fault")
	}
	check(vote.Abstain, vote.ControlFails)
	if v := l.FilterVote(now, vote.Vote{Opinion: vote.Up, Arrived: now}); v.Opinion != vote.Up {
		t.Errorf("canaries that arrive are no local fault: %+v", v)
	}
	if v := l.FilterVote(now, vote.Vote{Opinion: vote.Up, Arrived: now.Add(-3 * time.Minute)}); v.Opinion != vote.Abstain {
		t.Errorf("up, though no mail of the last three minutes has arrived and the controls fail: %+v", v)
	}
	for range 5 {
		now = now.Add(10 * time.Second)
		l.RecordControls(now, 3, 3)
		check(vote.Abstain, vote.ControlFails)
	}
	now = now.Add(10 * time.Second)
	l.RecordControls(now, 3, 3)
	check(vote.Down, vote.Unreachable)
	now = now.Add(31 * time.Second) // they have not been run since
	check(vote.Abstain, vote.ControlFails)
	l.RecordControls(now, 0, 3)
	l.RecordControls(now, 0, 0) // they are ignored
	check(vote.Down, vote.Unreachable)
}

// Five routes have the evidence within seconds, long before the next regular round of controls.
func TestAnUnansweredConnectionWaitsForTheControls(t *testing.T) {
	l := NewLocal(roster.Timing{})
	l.RecordControls(zero, 3, 3)
	now, unreachable := zero.Add(3*time.Second), down(8)
	unreachable.Since = zero.Add(time.Second)
	if v := l.FilterVote(now, unreachable); v.Opinion != vote.Unsettled || !l.NeedsControls(v) {
		t.Errorf("the controls are older than the failure: %+v", v)
	}
	refused := vote.Vote{Opinion: vote.Down, Reason: vote.Refused, Code: 451, Weight: 8, Since: unreachable.Since}
	if v := l.FilterVote(now, refused); v.Opinion != vote.Down {
		t.Errorf("a reply shows that our network works: %+v", v)
	}
	l.RecordControls(now, 3, 3)
	if v := l.FilterVote(now, unreachable); v.Opinion != vote.Down || l.NeedsControls(v) {
		t.Errorf("the controls have passed since: %+v", v)
	}
}

func TestClockAndStarvation(t *testing.T) {
	l := NewLocal(roster.Timing{})
	l.SetBadClock(zero, true)
	for _, o := range []vote.Opinion{vote.Up, vote.Down, vote.Unsettled} {
		if v := l.FilterVote(zero, vote.Vote{Opinion: o, Weight: 9}); v.Opinion != vote.Abstain || v.Reason != vote.BadClock {
			t.Errorf("%v with a bad clock: %+v", o, v)
		}
	}
	l.SetBadClock(zero, false)
	l.SetStarved(zero, true)
	if v := l.FilterVote(zero, down(9)); v.Reason != vote.Starved {
		t.Errorf("starved: %+v", v)
	}
	l.SetStarved(zero, false)
	if v := l.FilterVote(zero, down(9)); v.Opinion != vote.Down {
		t.Errorf("well: %+v", v)
	}
}

// Inbound mail has a route for each outside account. One of these accounts is refused.
func TestARefusedAccountGivesATicketAndHidesNoOutage(t *testing.T) {
	for _, refusal := range []probes.Outcome{probes.AuthFailed, probes.Throttled} {
		for _, want := range []vote.Opinion{vote.Up, vote.Down} {
			refused := newFeeder(roster.Timing{})
			other := newFeeder(roster.Timing{})
			refused.healthy(100)
			other.healthy(100)

			for range 4 {
				refused.fail(refusal, probes.StageAuth)
				if want == vote.Up {
					other.deliver(time.Second)
				} else {
					other.fail(probes.Failed, probes.StageConnect)
				}
				refused.pass(time.Minute)
				other.now = refused.now
			}

			delivery := NewLocal(roster.Timing{}).deliveryVote(other.now, roster.All, []*Route{refused.r, other.r})
			if delivery.Opinion != want || delivery.Stage == probes.StageAuth {
				t.Errorf("%v beside a route that is %v: delivery %+v", refusal, want, delivery)
			}
			if account := refused.r.AccountVote(other.now); account.Opinion != vote.Down || account.Reason != vote.OwnAccount {
				t.Errorf("%v beside a route that is %v: account %+v", refusal, want, account)
			}
		}
	}
}
