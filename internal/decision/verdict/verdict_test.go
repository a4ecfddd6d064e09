package verdict

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// The drawings in testdata show each rule at work. The tests here show what holds for any observations.

const step = 10 * time.Second

var (
	start = wiretest.Start
	now   = start.Add(time.Hour)
)

// world is the observations of one service with two routes.
type world struct {
	roster *roster.Roster
	all    []observation.Observation
}

func newWorld(regions int) *world {
	r := wiretest.NewRoster([]string{"mail"}, strings.Split("abcdefg"[:regions], "")...)
	r.Services[0].Routes = []roster.Route{wiretest.Route("one"), wiretest.Route("two")}
	return &world{roster: r}
}

// add adds a canary that has arrived after a second, or has bounced by then.
func (w *world) add(sent time.Time, region, route int, fails bool) {
	o := observation.Observation{
		ID: uint64(len(w.all)), Region: region, Route: route,
		Sent: sent, Known: sent.Add(time.Second), Latency: time.Second, Overdue: 30 * time.Second, Outcome: probes.Delivered,
	}
	if fails {
		o.Latency = 0
		o.Outcome = probes.Bounced
		o.Stage = probes.StageTransit
		o.Reply = probes.Reply{Code: 554, Enhanced: "5.0.0"}
	}
	w.all = append(w.all, o)
}

// addTurns adds an hour of one region's canaries, on both routes in turn.
func (w *world) addTurns(region int, fails func(sent time.Time) bool) {
	for i := range int(now.Sub(start) / (3 * step)) {
		sent := start.Add(time.Duration(3*i)*step + time.Duration(region)*time.Second)
		w.add(sent, region, i%2, fails(sent))
	}
}

// addLies adds random results of one region, as a hostile one might send them, in bursts of up to 200 canaries. A
// burst fails, arrives, or keeps changing between the two.
func (w *world) addLies(t *rapid.T, region int) {
	for range rapid.IntRange(0, 6).Draw(t, "bursts") {
		from := now.Add(-time.Duration(rapid.IntRange(1, 3600).Draw(t, "ago")) * time.Second)
		gap := rapid.SampledFrom([]time.Duration{time.Millisecond, time.Second / 5, time.Second, time.Minute}).Draw(t, "gap")
		routes := rapid.SampledFrom([][]int{{0}, {1}, {0, 1}}).Draw(t, "routes")
		fails := rapid.SliceOfN(rapid.Bool(), 1, 6).Draw(t, "fails")
		for i := range rapid.IntRange(1, 200).Draw(t, "canaries") {
			if sent := from.Add(time.Duration(i) * gap); sent.Before(now) {
				w.add(sent, region, routes[i%len(routes)], fails[i%len(fails)])
			}
		}
	}
}

// judge returns the result at now. heard is how many regions are heard, from the first of the roster on.
func (w *world) judge(heard int) *Result { return w.judgeAt(now, heard) }

// judgeAt is judge with only the canaries that were sent before a time.
func (w *world) judgeAt(at time.Time, heard int) *Result {
	log := observation.NewLog(1)
	for _, o := range w.all {
		if o.Sent.Before(at) {
			log.Put(o)
		}
	}

	states := make([]RegionState, len(w.roster.Regions))
	for i := range heard {
		states[i].Fresh = true
	}
	return NewJudge(w.roster).Judge(at, log, states, nil)
}

func never(time.Time) bool { return false }

func since(onset time.Time) func(time.Time) bool {
	return func(sent time.Time) bool { return !sent.Before(onset) }
}

// withMinority returns a world of 3, 5 or 7 regions. A quorum of them sends canaries that fail when honest says so.
// The others lie.
func withMinority(t *rapid.T, honest func(time.Time) bool) (w *world, regions int) {
	regions = rapid.SampledFrom([]int{3, 5, 7}).Draw(t, "regions")
	w = newWorld(regions)
	for region := range regions {
		if region < quorum.Size(regions) {
			w.addTurns(region, honest)
		} else {
			w.addLies(t, region)
		}
	}
	return w, regions
}

func TestTheTableSaysThatHeldMailHasNotArrived(t *testing.T) {
	held := vote.Vote{Opinion: vote.Down, Reason: vote.Overdue, Stage: probes.StageTransit}
	v := Verdict{Ballots: []Ballot{{Fresh: true, Vote: held}}}

	row := v.Table(time.Time{}).Ballots[0]
	if got, want := [2]string{row.Word, row.Stage}, [2]string{"not arrived", "delivery"}; got != want {
		t.Errorf("word and stage in the row of a region whose mail is overdue = %q, want %q", got, want)
	}
}

func TestFailuresInARowMayBeChanceWhileAShareFails(t *testing.T) {
	for _, hasShare := range []bool{false, true} {
		t.Run(fmt.Sprint("hasShare=", hasShare), func(t *testing.T) {
			w := newWorld(3)
			for region := range 3 {
				w.addTurns(region, func(sent time.Time) bool {
					turn := int(sent.Sub(start) / (3 * step))
					return now.Sub(sent) <= time.Minute || hasShare && turn%3 == region
				})
			}

			if got, want := w.judge(3).Verdicts[0].IsBlocked(), !hasShare; got != want {
				t.Errorf("blocked after a minute of failures = %t, want %t (a third of the mail failed before: %t)",
					got, want, hasShare)
			}
		})
	}
}

func TestAMinorityCausesNoFinding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w, regions := withMinority(t, never)
		v := w.judge(regions).Verdicts[0]
		if v.Blockages != nil {
			t.Errorf("blockages when only a minority of %d regions fails = %+v, want none", regions, v.Blockages)
		}
		if v.Share != nil {
			t.Errorf("failing share when only a minority of %d regions fails = %+v, want none", regions, v.Share)
		}
		if v.ByRoute != nil {
			t.Errorf("failing routes when only a minority of %d regions fails = %+v, want none", regions, v.ByRoute)
		}
	})
}

// A lying minority can neither hide a blockage, nor move its start by more than the time that the honest regions took
// to confirm it.
func TestAMinorityPreventsNoBlockage(t *testing.T) {
	onset := now.Add(-10 * time.Minute)
	rapid.Check(t, func(t *rapid.T) {
		w, regions := withMinority(t, since(onset))
		v := w.judge(regions).Verdicts[0]
		if !v.IsBlocked() {
			t.Fatalf("not blocked after a quorum has failed for ten minutes, want it blocked:\n%s", v.Table(now))
		}

		// A liar can add a blockage of seconds at either end, where only one honest region has failed. None may begin early.
		if first := v.Blockages[0]; first.From.Before(onset.Add(-time.Second)) {
			t.Fatalf("the first blockage begins at %v, want at most 1s before the outage at %v", first.From, onset)
		}
		isWhole := func(b Blockage) bool { return b.IsCurrent && b.Length() >= 8*time.Minute }
		if !slices.ContainsFunc(v.Blockages, isWhole) {
			t.Fatalf("blockages after an outage of ten minutes = %+v, want a current one of at least 8m", v.Blockages)
		}
	})
}

// One of the honest regions always has the newest failure. A liar that fails at the same moment makes a quorum with it,
// and then reports an arrival. That must not take the place of the blockage that the honest regions still see.
func TestAFlappingRegionHidesNoBlockage(t *testing.T) {
	onset := now.Add(-10 * time.Minute)
	for _, gap := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond, time.Second, step} {
		t.Run(gap.String(), func(t *testing.T) {
			w := newWorld(3)
			w.addTurns(0, since(onset))
			w.addTurns(1, since(onset))
			for i := range int(now.Sub(onset) / gap) {
				w.add(onset.Add(time.Duration(i)*gap), 2, i%2, i%6 < 4)
			}

			for at := onset.Add(2 * time.Minute); at.Before(now); at = at.Add(17 * time.Second) {
				if v := w.judgeAt(at, 3).Verdicts[0]; !v.IsBlocked() {
					t.Errorf("not blocked after a quorum has failed for %v, want it blocked", at.Sub(onset))
				}
			}
		})
	}
}

func TestAMinorityHidesNoLoss(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		regions := rapid.SampledFrom([]int{3, 5}).Draw(t, "regions")
		w := newWorld(regions)
		for region := range regions - 1 {
			w.addTurns(region, func(time.Time) bool { return random.IntN(2) == 0 })
		}
		w.addLies(t, regions-1)

		// Enough arrivals in a row end a share for some minutes. That happens by chance, with or without a liar, in a few
		// of 1,000 moments, so the loss need not show at each.
		moments := []time.Time{now, now.Add(-15 * time.Minute), now.Add(-30 * time.Minute)}
		if !slices.ContainsFunc(moments, func(at time.Time) bool { return showsLoss(w.judgeAt(at, regions).Verdicts[0]) }) {
			t.Fatalf("half of the mail bounces in all regions but one liar, and no verdict at %v shows a loss, "+
				"want at least one; the last share is %+v", moments, w.judge(regions).Verdicts[0].Share)
		}
	})
}

// showsLoss reports whether a verdict alerts. Failures that come in a row by chance may be taken for blockages, which
// add up to an alert as well.
func showsLoss(v *Verdict) bool {
	var blocked time.Duration
	for _, b := range v.Blockages {
		blocked += b.Length()
	}
	return blocked >= 2*roster.DefaultFor || v.Share != nil && !v.Share.LosingSince.IsZero()
}

func TestAFloodOfGoodNewsEndsNoLoss(t *testing.T) {
	w := newWorld(3)
	for region := range 2 {
		w.addTurns(region, func(sent time.Time) bool { return sent.Minute()%2 == region })
	}
	for i := range 600 {
		w.add(now.Add(-time.Duration(i+1)*100*time.Millisecond), 2, i%2, false)
	}

	if share := w.judge(3).Verdicts[0].Share; share == nil || share.LosingSince.IsZero() {
		t.Errorf("share when half of the mail bounces in two regions and the third sends 600 arrivals = %+v, "+
			"want one with LosingSince set", share)
	}
}

// All mail is held for 20 minutes. Two regions set their canaries aside for trouble of their own, and the third could
// not find an excuse. That does not show that the delay is the third region's.
func TestADelayThatOthersCouldNotWatchIsNotRegional(t *testing.T) {
	w := newWorld(3)
	for region := range 3 {
		w.addTurns(region, never)
	}
	for i := range w.all {
		if o := &w.all[i]; o.Sent.After(now.Add(-20 * time.Minute)) {
			o.Known = now
			o.Latency = now.Sub(o.Sent)
			if o.Region > 0 {
				o.Excuse = excuse.Network
			}
		}
	}

	if v := w.judge(3).Verdicts[0]; v.Regional != nil {
		t.Errorf("regional trouble when the other regions' late mail is set aside = %+v, want none", v.Regional)
	}

	for i := range w.all {
		if o := &w.all[i]; o.Region > 0 {
			o.Known, o.Latency, o.Excuse = o.Sent.Add(time.Second), time.Second, ""
		}
	}
	if v := w.judge(3).Verdicts[0]; len(v.Regional) != 1 {
		t.Errorf("regional trouble when the other regions' mail is on time = %+v, want one finding", v.Regional)
	}
}

// Mail that has waited for a region's own port may have passed the provider before the outage began.
func TestMailThatHasWaitedIsNoGoodNews(t *testing.T) {
	onset := now.Add(-10 * time.Minute)
	for _, hasWaited := range []bool{false, true} {
		t.Run(fmt.Sprint("hasWaited=", hasWaited), func(t *testing.T) {
			w := newWorld(3)
			for region := range 3 {
				w.addTurns(region, since(onset))
			}
			w.add(now, 0, 0, false)
			w.all[len(w.all)-1].HasWaited = hasWaited

			if got, want := w.judgeAt(now.Add(step), 3).Verdicts[0].Latest.WorksSince(onset), !hasWaited; got != want {
				t.Errorf("mail is said to work after one arrival in an outage = %t, want %t", got, want)
			}
		})
	}
}

// The quorum is a majority of all regions in the roster. If it were counted among those that are heard, two of five
// could open an incident.
func TestSilenceNeverLowersTheQuorum(t *testing.T) {
	w := newWorld(5)
	for region := range 2 {
		w.addTurns(region, since(start))
	}
	for heard := range 6 {
		t.Run(fmt.Sprint(heard, " regions are heard"), func(t *testing.T) {
			v := w.judge(heard).Verdicts[0]
			if v.Q != 3 {
				t.Errorf("quorum of five regions = %d, want 3", v.Q)
			}
			if got := v.Trouble(); got != nil {
				t.Errorf("finding when two of five regions fail = %+v, want none", got)
			}
		})
	}

	w.addTurns(2, since(start))
	if w.judge(3).Verdicts[0].Trouble() == nil {
		t.Error("no finding when three of five regions are heard and fail, want one")
	}
}

func TestTheOrderOfArrivalDoesNotMatter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(3)
		for region := range 3 {
			w.addLies(t, region)
		}
		first := w.judge(3)

		rand.New(rand.NewPCG(1, 1)).Shuffle(len(w.all), func(i, j int) { w.all[i], w.all[j] = w.all[j], w.all[i] })
		if second := w.judge(3); !reflect.DeepEqual(first, second) {
			t.Fatalf("the result for shuffled observations differs, want the same; its verdict:\n got %+v\nwant %+v",
				second.Verdicts[0], first.Verdicts[0])
		}
	})
}

func TestTheTableOfABlockage(t *testing.T) {
	w := newWorld(5)
	for region := range 3 {
		w.addTurns(region, since(now.Add(-5*time.Minute)))
	}
	w.addTurns(3, never)

	const want = `a  ✗ refused    delivery        554 5.0.0     for 5m
b  ✗ refused    delivery        554 5.0.0     for 4m
c  ✗ refused    delivery        554 5.0.0     for 4m
d  ✓ working
e  · silent     not heard lately
in trouble: 3 of 5 regions (need 3)
`
	if got := w.judge(4).Verdicts[0].Table(now).String(); got != want {
		t.Errorf("table when three regions fail, one works and one is silent:\n%swant:\n%s", got, want)
	}
}

// BenchmarkJudge judges an hour in which a tenth of the mail bounces.
func BenchmarkJudge(b *testing.B) {
	w := newWorld(3)
	random := rand.New(rand.NewPCG(1, 1))
	for region := range 3 {
		w.addTurns(region, func(time.Time) bool { return random.IntN(10) == 0 })
	}
	for b.Loop() {
		w.judge(3)
	}
}

// A monitor of one region follows up a slow canary. The follow-up bounces, and then the slow one arrives. The doubt
// must be urgent, or else a region with a low reserve would send nothing until its next turn.
func TestARefusalThatOlderMailOvertakesIsFollowedUp(t *testing.T) {
	w := newWorld(1)
	w.roster.Services[0].Routes = w.roster.Services[0].Routes[:1]
	w.add(now.Add(-40*time.Second), 0, 0, false)
	w.all[0].Known, w.all[0].Latency = now.Add(-2*time.Second), 38*time.Second
	w.add(now.Add(-10*time.Second), 0, 0, true)

	doubts := w.judge(1).Doubts
	if !slices.ContainsFunc(doubts, func(d Doubt) bool { return d.Urgency >= Suspecting }) {
		t.Errorf("doubts after older mail has overtaken a bounce = %+v, want one of urgency %d (Suspecting) or more",
			doubts, Suspecting)
	}
}
