package verdict

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// The stories of package scenario show each rule at work. The tests here show what holds for any observations.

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

// addLies adds whatever a region may say, in bursts of up to 200 canaries.
func (w *world) addLies(t *rapid.T, region int) {
	for range rapid.IntRange(0, 6).Draw(t, "bursts") {
		from := start.Add(time.Duration(rapid.IntRange(0, 3590).Draw(t, "from")) * time.Second)
		gap := rapid.SampledFrom([]time.Duration{time.Millisecond, time.Second, time.Minute}).Draw(t, "gap")
		routes := rapid.SampledFrom([][]int{{0}, {1}, {0, 1}}).Draw(t, "routes")
		fails := rapid.Bool().Draw(t, "fails")
		for i := range rapid.IntRange(1, 200).Draw(t, "canaries") {
			if sent := from.Add(time.Duration(i) * gap); sent.Before(now) {
				w.add(sent, region, routes[i%len(routes)], fails)
			}
		}
	}
}

// judge returns the result, with the first so many regions heard.
func (w *world) judge(heard int) *Result { return w.judgeAt(now, heard) }

// judgeAt is judge with only the canaries that were sent before a time.
func (w *world) judgeAt(at time.Time, heard int) *Result {
	log := observation.NewLog(1)
	for _, o := range w.all {
		if o.Sent.Before(at) {
			log.Put(o)
		}
	}

	reports := make([]RegionState, len(w.roster.Regions))
	for i := range heard {
		reports[i].Fresh = true
	}
	return NewJudge(w.roster).Judge(at, log, reports, nil)
}

func never(time.Time) bool { return false }

func since(onset time.Time) func(time.Time) bool {
	return func(sent time.Time) bool { return !sent.Before(onset) }
}

// withMinority draws a number of regions. The last ones, fewer than a quorum, lie.
func withMinority(t *rapid.T, honest func(time.Time) bool) (w *world, regions int) {
	regions = rapid.SampledFrom([]int{3, 5, 7}).Draw(t, "regions")
	w = newWorld(regions)
	for region := range regions {
		if region < roster.QuorumSize(regions) {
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

	if row := v.Table(time.Time{}).Ballots[0]; row.Word != "not arrived" || row.Stage != "delivery" {
		t.Errorf("got %+v", row)
	}
}

func TestFailuresInARowMayBeChanceWhileAShareFails(t *testing.T) {
	for _, hasShare := range []bool{false, true} {
		w := newWorld(3)
		for region := range 3 {
			w.addTurns(region, func(sent time.Time) bool {
				turn := int(sent.Sub(start) / (3 * step))
				return now.Sub(sent) <= time.Minute || hasShare && turn%3 == region
			})
		}

		if isBlocked := w.judge(3).Verdicts[0].IsBlocked(); isBlocked == hasShare {
			t.Errorf("a third of the mail was failing before: %v, and it is blocked: %v", hasShare, isBlocked)
		}
	}
}

func TestAMinorityCausesNoFinding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w, regions := withMinority(t, never)
		if v := w.judge(regions).Verdicts[0]; v.Blockages != nil || v.Share != nil || v.ByRoute != nil {
			t.Fatalf("blockages %+v, share %+v, by route %+v", v.Blockages, v.Share, v.ByRoute)
		}
	})
}

// Nor can it move the start of the blockage by more than the time that the others took to confirm it.
func TestAMinorityPreventsNoBlockage(t *testing.T) {
	onset := now.Add(-10 * time.Minute)
	rapid.Check(t, func(t *rapid.T) {
		w, regions := withMinority(t, since(onset))
		v := w.judge(regions).Verdicts[0]
		if !v.IsBlocked() {
			t.Fatalf("no blockage:\n%s", v.Table(now))
		}

		// A liar can add a blockage of seconds at either end, where only one honest region has failed. None may begin early.
		if first := v.Blockages[0]; first.From.Before(onset.Add(-time.Second)) {
			t.Fatalf("a blockage lasts from %v, and the outage began at %v", first.From, onset)
		}
		isWhole := func(b Blockage) bool { return b.IsCurrent && b.Length() >= 8*time.Minute }
		if !slices.ContainsFunc(v.Blockages, isWhole) {
			t.Fatalf("no blockage covers the outage since %v: %+v", onset, v.Blockages)
		}
	})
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
			t.Fatalf("half of the mail bounces in all other regions, and the share is %+v", w.judge(regions).Verdicts[0].Share)
		}
	})
}

// showsLoss reports whether a verdict alerts. Failures that come in a row by chance may be taken for blockages, which add
// up to an alert as well.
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
		t.Errorf("half of the mail bounces in both other regions, and the share is %+v", share)
	}
}

// When most of the mail fails, a blockage ends as soon as a quorum has been lucky once. That is no recovery.
func TestFailuresAfterTheFirstArrivalKeepTheDoubt(t *testing.T) {
	for _, failsAgain := range []bool{false, true} {
		w := newWorld(3)
		for region := range 3 {
			w.addTurns(region, since(now.Add(-10*time.Minute)))
		}
		w.add(now, 0, 0, false)
		w.add(now.Add(step), 0, 1, failsAgain)
		w.add(now.Add(2*step), 1, 0, false)

		v := w.judgeAt(now.Add(3*step), 3).Verdicts[0]
		if len(v.Blockages) != 1 || v.Blockage() != nil || v.IsInDoubt != failsAgain {
			t.Errorf("with another failure %v: in doubt %v, after %+v", failsAgain, v.IsInDoubt, v.Blockages)
		}
	}
}

// Behind a relay whose bounces nobody reads, a refused message is only overdue. Its deadline comes long after the
// incident would have closed.
func TestOverdueMailAfterTheFirstArrivalKeepsTheDoubt(t *testing.T) {
	for outcome, isInDoubt := range map[probes.Outcome]bool{probes.Delivered: false, probes.InFlight: true} {
		w := newWorld(3)
		for region := range 3 {
			w.addTurns(region, since(now.Add(-10*time.Minute)))
		}
		w.add(now, 0, 0, false)
		w.add(now.Add(step), 1, 0, false)
		w.add(now.Add(time.Second), 0, 1, false)
		if followUp := &w.all[len(w.all)-1]; outcome == probes.InFlight {
			followUp.Outcome = outcome
			followUp.Latency = 0
			followUp.Known = now.Add(time.Minute)
		}

		v := w.judgeAt(now.Add(time.Minute), 3).Verdicts[0]
		if len(v.Blockages) != 1 || v.Blockage() != nil || v.IsInDoubt != isInDoubt {
			t.Errorf("the follow-up is %v: in doubt %v, after %+v", outcome, v.IsInDoubt, v.Blockages)
		}
	}
}

// A relay holds all mail for 20 minutes. Two regions know that the relay is at fault, and one could not find out.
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
		t.Errorf("one region is blamed: %+v", v.Regional)
	}
}

// Mail that has waited for a region's own port may have passed the provider before the outage began.
func TestMailThatHasWaitedIsNoGoodNews(t *testing.T) {
	onset := now.Add(-10 * time.Minute)
	for _, hasWaited := range []bool{false, true} {
		w := newWorld(3)
		for region := range 3 {
			w.addTurns(region, since(onset))
		}
		w.add(now, 0, 0, false)
		w.all[len(w.all)-1].HasWaited = hasWaited

		if works := w.judgeAt(now.Add(step), 3).Verdicts[0].Latest.WorksSince(onset); works == hasWaited {
			t.Errorf("if the arrival has waited (%v), mail is said to work: %v", hasWaited, works)
		}
	}
}

// Other probers have counted their quorum among the members that were still alive.
func TestSilenceNeverLowersTheQuorum(t *testing.T) {
	w := newWorld(5)
	for region := range 2 {
		w.addTurns(region, since(start))
	}
	for heard := range 6 {
		if v := w.judge(heard).Verdicts[0]; v.Q != 3 || v.Trouble() != nil {
			t.Errorf("%d regions are heard: a quorum of %d, and the finding %+v", heard, v.Q, v.Trouble())
		}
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
			t.Fatalf("%+v\nand then\n%+v", first.Verdicts[0], second.Verdicts[0])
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
		t.Errorf("got\n%swant\n%s", got, want)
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

// The only host follows up a slow canary. The follow-up bounces, and then the slow one arrives.
func TestARefusalThatOlderMailOvertakesIsFollowedUp(t *testing.T) {
	w := newWorld(1)
	w.roster.Services[0].Routes = w.roster.Services[0].Routes[:1]
	w.add(now.Add(-40*time.Second), 0, 0, false)
	w.all[0].Known, w.all[0].Latency = now.Add(-2*time.Second), 38*time.Second
	w.add(now.Add(-10*time.Second), 0, 0, true)

	doubts := w.judge(1).Doubts
	if !slices.ContainsFunc(doubts, func(d Doubt) bool { return d.Urgency >= Suspecting }) {
		t.Errorf("with a low reserve the host could not tell until its next turn: %+v", doubts)
	}
}
