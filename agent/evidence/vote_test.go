package evidence

import (
	"testing"
	"time"
	"unsafe"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// A missing token or too many connections opens an account ticket. Neither is a vote for an outage, in
// submission or in reading.
func TestOurOwnFaultIsOfTheAccountAlone(t *testing.T) {
	for name, fail := range map[string]func(*feeder){
		"submission": func(d *feeder) {
			d.r.RecordOutcome(d.now, Observation{ID: d.id(), Sent: d.now, Outcome: probes.Policy, Stage: probes.StageAuth})
		},
		"retrieval": func(d *feeder) {
			d.r.RecordScan(d.now, &probes.Error{Stage: probes.StageRetrieve, Outcome: probes.Policy})
		},
		"too many connections": func(d *feeder) {
			d.r.RecordScan(d.now, &probes.Error{Stage: probes.StageRetrieve, Outcome: probes.Throttled})
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newFeeder(roster.Timing{})
			d.healthy(500)
			for range 10 {
				fail(d)
				d.pass(30 * time.Second)
				if v := d.r.Vote(d.now); v.Opinion == vote.Down {
					t.Fatalf("voted down: %+v", v)
				}
			}
			if v := d.r.AccountVote(d.now); v.Opinion != vote.Down || v.Reason != vote.OwnAccount {
				t.Errorf("account: %+v", v)
			}
			for range 10 {
				d.r.RecordScan(d.now, nil)
				d.healthy(1)
			}
			if v := d.r.AccountVote(d.now); v.Opinion == vote.Down {
				t.Errorf("account, after it was mended: %+v", v)
			}
		})
	}
}

// The vote reports the first refusal at once, with the server's reply, although a ticket needs more
// refusals. One delivered canary clears it.
func TestARefusalIsToldAtOnce(t *testing.T) {
	d := newFeeder(roster.Timing{})
	d.healthy(50)
	d.r.RecordOutcome(d.now, Observation{ID: d.id(), Sent: d.now, Outcome: probes.Policy, Stage: probes.StageEnvelope, Reply: probes.Reply{Code: 550, Enhanced: "5.7.1"}})
	if v := d.r.AccountVote(d.now); v.Opinion != vote.Unsettled || v.Reason != vote.OwnAccount || v.Stage != probes.StageEnvelope || v.Code != 550 || v.Enhanced != "5.7.1" {
		t.Errorf("after one refusal: %+v", v)
	}
	d.healthy(1)
	if v := d.r.AccountVote(d.now); v.Reason == vote.OwnAccount {
		t.Errorf("after it arrived: %+v", v)
	}
}

// Dovecot delays each further wrong password, and Postfix then replies 454. That is no outage,
// unless it goes on without any more refusals.
func TestThePenaltyForAWrongPasswordIsNoOutage(t *testing.T) {
	for name, refuse := range map[string]func(*feeder){
		"submission": func(d *feeder) { d.fail(probes.AuthFailed, probes.StageAuth) },
		"retrieval":  func(d *feeder) { d.r.RecordScan(d.now, &probes.Error{Outcome: probes.AuthFailed}) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newFeeder(roster.Timing{})
			d.healthy(500)
			refuse(d)
			for i := range 24 {
				d.pass(10 * time.Second)
				d.fail(probes.Failed, probes.StageAuth)
				if v := d.r.Vote(d.now); i < 12 && (v.Opinion == vote.Down || d.r.IsSuspicious(d.now)) {
					t.Fatalf("after %d failed logins: %+v", i+1, v)
				}
			}
			d.want(t, vote.Down, vote.Refused, probes.StageConnect)
		})
	}
}

func TestANewPasswordVotesUpWithItsFirstMail(t *testing.T) {
	d := newFeeder(roster.Timing{})
	d.healthy(500)
	for range 5 {
		d.pass(time.Minute)
		d.fail(probes.AuthFailed, probes.StageAuth)
	}
	d.want(t, vote.Down, vote.Refused, probes.StageAuth)
	d.pass(time.Second)
	d.healthy(1)
	if v := d.r.Vote(d.now); v.Opinion != vote.Up {
		t.Errorf("%+v", v)
	}
}

// newPool returns healthy routes of one region in a cluster of three.
func newPool(n int) (all []*feeder) {
	var routes []*Route
	for range n {
		d := &feeder{r: NewRoute("mx", roster.Timing{}, 3, zero), now: zero}
		d.healthy(500)
		all, routes = append(all, d), append(routes, d.r)
	}
	Pool(routes)
	return all
}

func TestRoutesThatFailTogetherVoteSooner(t *testing.T) {
	all := newPool(5)
	for i, d := range all[:3] {
		d.fail(probes.Failed, probes.StageConnect)
		d.fail(probes.Failed, probes.StageConnect)
		if down := d.r.Vote(d.now).Opinion == vote.Down; down != (i == 2) {
			t.Errorf("down: %v, after two failures on each of %d routes", down, i+1)
		}
	}
	all[3].want(t, vote.Up, vote.None, 0)
	// Refusals elsewhere do not make an outage of one canary that takes a little longer.
	all[4].accept()
	all[4].pass(25 * time.Second)
	if v := all[4].r.Vote(all[4].now); v.Opinion == vote.Down || v.Weight < minPooled {
		t.Errorf("%+v", v)
	}
}

func TestABrokenRouteAddsNothingToOthers(t *testing.T) {
	all := newPool(2)
	for range 10 {
		all[0].fail(probes.Failed, probes.StageConnect)
		all[0].pass(time.Minute)
		all[1].healthy(1)
	}
	all[1].fail(probes.Failed, probes.StageConnect)
	all[1].want(t, vote.Unsettled, vote.Unreachable, probes.StageConnect)
	if all[0].want(t, vote.Down, vote.Unreachable, probes.StageConnect); all[0].r.IsSuspicious(all[0].now) {
		t.Error("a route that has been down for ten minutes still spends the confirmations of all others")
	}
}

func TestTwoArrivalsEndTheStart(t *testing.T) {
	d := newFeeder(roster.Timing{})
	d.deliver(time.Second)
	d.pass(3 * time.Second)
	if v := d.want(t, vote.Unsettled, vote.Starting, 0); !v.Since.Equal(zero.Add(2 * time.Minute)) {
		t.Errorf("can vote from %v", v.Since)
	}
	d.deliver(time.Second)
	d.pass(time.Second)
	d.want(t, vote.Up, vote.None, 0)
}

// Mail that takes 5 s in place of 0.1 s bothers nobody.
func TestSecondsAreNoDelay(t *testing.T) {
	d := newFeeder(roster.Timing{})
	for range 5000 {
		d.deliver(100 * time.Millisecond)
		d.pass(time.Minute)
	}
	for range 20 {
		ids, sent := []probes.ID{d.accept(), d.accept(), d.accept()}, d.now
		d.pass(5 * time.Second)
		d.want(t, vote.Up, vote.None, 0)
		for _, id := range ids {
			d.r.RecordOutcome(d.now, Observation{ID: id, Sent: sent, Outcome: probes.Delivered, Latency: 5 * time.Second})
		}
	}
}

// The first failure was once off by as much as the wall clock had been stepped since the start.
func TestTimesFollowASteppedClock(t *testing.T) {
	start := time.Now()
	// A paused machine: 11 s pass on the wall clock, and none on the monotonic one.
	stepped := start.Add(11 * time.Second)
	(*[2]int64)(unsafe.Pointer(&stepped))[1] -= int64(11 * time.Second)
	if stepped.Sub(start) != 0 || stepped.Unix() != start.Unix()+11 {
		t.Fatal("the layout of time.Time has changed")
	}
	d := &feeder{r: NewRoute("mx", roster.Timing{}, 5, start), now: stepped}
	d.healthy(10)
	d.fail(probes.Failed, probes.StageConnect)
	if v := d.r.Vote(d.now); v.Since.UnixMilli() != d.now.UnixMilli() {
		t.Errorf("failed at %v, and the vote has %v", d.now, v.Since)
	}
}
