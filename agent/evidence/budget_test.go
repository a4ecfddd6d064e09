package evidence

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// driver is the least shell around a Region. Each canary has its outcome after a second.
type driver struct {
	*Region
	letters string
	now     time.Time
	outcome probes.Outcome // of the canaries that are sent now; InFlight: none
	sent    []sentCanary
}

type sentCanary struct {
	Due
	Observation
}

// newDriver returns one of three regions. It has one route for each letter, all with that pace.
func newDriver(letters string, pace roster.Pace) *driver {
	ro := wiretest.NewRoster(slices.Compact(strings.Split(letters, "")), "here", "there", "beyond")
	paces := map[string]roster.Pace{}
	for i := range len(letters) {
		paces[fmt.Sprint("route-", i)] = pace
	}
	for i := range ro.Services {
		ro.Services[i].For = 2 * time.Minute
		if pace.Interval > 0 {
			ro.Services[i].Paces = paces
		}
	}
	return &driver{Region: newRegionOf(midnight, ro, "here", letters), letters: letters, now: midnight, outcome: probes.Delivered}
}

// run lets time pass, in whole seconds.
func (d *driver) run(length time.Duration) {
	for end := d.now.Add(length); d.now.Before(end); {
		canaries := d.Step(d.now).Canaries
		sent := d.now
		d.now = d.now.Add(time.Second)

		for _, due := range canaries {
			o := Observation{Sent: sent, Outcome: d.outcome, Latency: time.Second, Confirm: due.Purpose != Scheduled}
			binary.BigEndian.PutUint64(o.ID[:], uint64(len(d.sent)))
			d.sent = append(d.sent, sentCanary{due, o})
			if d.outcome.Open() {
				d.RecordAccepted(d.now, due.Route, o.ID, sent)
			} else {
				d.RecordOutcome(d.now, due.Route, o)
			}
		}
		d.now = d.now.Add(max(0, min(d.Next().Sub(d.now), end.Sub(d.now))).Truncate(time.Second))
	}
}

func (d *driver) restart() {
	d.Region = newRegionOf(d.now, d.roster, "here", d.letters)
	for _, c := range d.sent {
		if c.Sent.After(d.ReplaySince(c.Route)) {
			d.Replay(c.Route, c.Observation)
		}
	}
}

// torment plays random failures, incidents and requests.
func (d *driver) torment(r *rand.Rand, length, longestSpell time.Duration, mayRestart bool) {
	outcomes := []probes.Outcome{probes.Delivered, probes.Delivered, probes.Failed, probes.InFlight, probes.Throttled}
	for end := d.now.Add(length); d.now.Before(end); {
		d.outcome = outcomes[r.IntN(len(outcomes))]
		d.SetIncident("provider", r.IntN(2) == 0)
		for range r.IntN(30) {
			d.RecordRequest(d.now, fmt.Sprint(r.IntN(20)), r.IntN(len(d.services)))
		}
		d.run(time.Duration(1+r.Int64N(int64(longestSpell/time.Second))) * time.Second)

		if mayRestart && r.IntN(20) == 0 {
			d.restart()
		}
	}
}

// mostIn returns the most canaries that were sent within any window.
func (d *driver) mostIn(window time.Duration) (most int) {
	first := 0
	for last, c := range d.sent {
		for c.Sent.Sub(d.sent[first].Sent) >= window {
			first++
		}
		most = max(most, last-first+1)
	}
	return most
}

func TestNoDayExceedsTheLimit(t *testing.T) {
	for seed := range uint64(8) {
		r := rand.New(rand.NewPCG(seed, 0))
		share := []int{5, 54, 163, 653}[seed%4]
		pace, _ := roster.PlanPace(roster.DefaultTiming(), share)

		d := newDriver("m", pace)
		d.torment(r, 30*time.Hour, 10*time.Minute, true)
		if most := d.mostIn(roster.Day); most > share || most <= share-pace.Reserve {
			t.Errorf("seed %d: %d canaries in a day, with a share of %d and %+v", seed, most, share, pace)
		}
	}
}

func TestManyRoutesStayBelowOneAndAHalfTimesTheirRate(t *testing.T) {
	const services = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWX"
	for seed := range uint64(3) {
		routes := []int{20, 20, 50}[seed]
		d := newDriver(services[:routes], roster.Pace{})
		d.torment(rand.New(rand.NewPCG(seed, 0)), 8*time.Minute, time.Minute, false)

		if most, healthy := d.mostIn(5*time.Minute), 5*routes; 2*most >= 3*healthy || most <= healthy {
			t.Errorf("seed %d: %d canaries in five minutes, and %d in health", seed, most, healthy)
		}
	}
}

func TestTheStartIsSpread(t *testing.T) {
	for pace, want := range map[roster.Pace]int{{}: 3, {Interval: 10 * time.Minute, Reserve: 40}: 2 * startTogether} {
		d := newDriver(strings.Repeat("m", 50), pace)
		d.run(3 * time.Minute)

		if most := d.mostIn(time.Second); most > want {
			t.Errorf("%+v: %d canaries in one second", pace, most)
		}
		if v := d.Votes(d.now)[0].Delivery; v.Opinion != vote.Up {
			t.Errorf("%+v: the vote is %+v", pace, v)
		}
	}
}

// A day of false suspicions leaves enough to confirm a failure, the end of For, and the recovery.
func TestTheReservePaysForAnOutageAtAnyInterval(t *testing.T) {
	for _, share := range []int{64, 163, 653, 3000} {
		pace, _ := roster.PlanPace(roster.DefaultTiming(), share)
		d := newDriver("m", pace)
		for range 700 {
			d.RecordRequest(d.now, "there", 0)
			d.run(2 * time.Minute)
		}

		// awaitCanary runs until the route has sent one more.
		awaitCanary := func() {
			for n := len(d.sent); len(d.sent) == n; {
				d.run(time.Second)
			}
		}
		check := func(after time.Duration, want vote.Opinion) vote.Vote {
			t.Helper()
			d.run(after)
			v := d.Votes(d.now)[0].Delivery
			if v.Opinion != want {
				t.Fatalf("%+v: the vote is %+v, want %v", pace, v, want)
			}
			return v
		}

		d.outcome = probes.Failed
		awaitCanary()
		check(20*time.Second, vote.Down)
		d.SetIncident("provider", true)
		if v := check(102*time.Second, vote.Down); v.Last.Sub(v.Since) < 2*time.Minute {
			t.Errorf("%+v: canaries show the failure for only %v", pace, v.Last.Sub(v.Since))
		}

		d.run(time.Minute)
		before := len(d.sent)
		check(10*pace.Interval, vote.Down)
		if n := len(d.sent) - before; n != 10 {
			t.Errorf("%+v: %d canaries in ten intervals of an incident", pace, n)
		}

		d.outcome = probes.Delivered
		awaitCanary()
		check(2*time.Minute, vote.Up)
	}
}

// A route once answered a run of requests only twice. An outage that began during a false suspicion then
// had to wait for each region's schedule.
func TestAThriftyRouteAnswersALongSuspicionEverMoreRarely(t *testing.T) {
	d := newDriver("m", roster.Pace{Interval: 6 * time.Hour, Reserve: 40})
	d.run(time.Minute)
	began := d.now
	before := len(d.sent)
	for range 20 {
		d.RecordRequest(d.now, "there", 0)
		d.run(15 * time.Second)
	}

	var got []time.Duration
	for _, c := range d.sent[before:] {
		got = append(got, c.Sent.Sub(began))
	}
	if want := []time.Duration{0, 15 * time.Second, time.Minute, 4 * time.Minute}; !slices.Equal(got, want) {
		t.Errorf("canaries after %v, want %v", got, want)
	}
}
