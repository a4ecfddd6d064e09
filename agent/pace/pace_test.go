package pace

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/agent/observer"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
)

const (
	interval    = 2 * time.Minute
	reserveSize = 50
)

var start = wiretest.Start

// newRoster has one service, whose two routes draw on one reserve.
func newRoster(regions int) *roster.Roster {
	r := wiretest.NewRoster([]string{"mail"}, strings.Split("abcdefg"[:regions], "")...)
	reserves := []roster.Reserve{{Name: "inside sends", Size: reserveSize}}
	r.Services[0].Interval = interval
	r.Services[0].Routes = []roster.Route{{Name: "one", Reserves: reserves}, {Name: "two", Reserves: reserves}}
	return r
}

// region is a pacer with the canaries that it has sent.
type region struct {
	*Pacer
	now  time.Time
	sent []canary
}

type canary struct {
	Due
	at time.Time
}

func newRegion(r *roster.Roster, index int) *region {
	g := &region{now: start}
	g.restart(r, index)
	return g
}

func (g *region) restart(r *roster.Roster, index int) {
	g.Pacer = New(g.now, r, index, []observer.Route{{Route: 0}, {Route: 1}}, func(observer.Route) bool { return true })
	for _, c := range g.sent {
		g.Replay(c.Route, c.at, c.IsFollowUp, false)
	}
}

// run steps the pacer for some time, during which the verdict and the doubts stay the same.
func (g *region) run(d time.Duration, v verdict.Verdict, doubts ...verdict.Doubt) {
	end := g.now.Add(d)
	for g.now.Before(end) {
		plan := g.Step(g.now, &verdict.Result{Verdicts: []*verdict.Verdict{&v}, Doubts: doubts})
		for _, due := range plan.Canaries {
			g.sent = append(g.sent, canary{due, g.now})
		}
		g.now = plan.Next
	}
	g.now = end
}

func (g *region) count(from time.Time, isFollowUp bool) (n int) {
	for _, c := range g.sent {
		if !c.at.Before(from) && c.IsFollowUp == isFollowUp {
			n++
		}
	}
	return n
}

func (g *region) doubt(u verdict.Urgency, asker int) verdict.Doubt {
	return verdict.Doubt{
		Services: []int{0},
		Routes:   3,
		Regions:  7,
		Since:    g.now,
		MinGap:   3 * time.Second,
		Urgency:  u,
		Asker:    asker,
	}
}

// The regions do not talk to each other, yet together they send one canary in each interval, and each uses both routes.
func TestRegionsAndRoutesTakeTurns(t *testing.T) {
	for regions := 1; regions <= 7; regions++ {
		t.Run(fmt.Sprint(regions, " regions"), func(t *testing.T) {
			r := newRoster(regions)
			var times []time.Time
			for i := range regions {
				g := newRegion(r, i)
				g.run(time.Duration(4*regions)*interval, verdict.Verdict{})

				var byRoute [2]int
				for _, c := range g.sent {
					if !c.IsFollowUp {
						times = append(times, c.at)
						byRoute[c.Route.Route]++
					}
				}
				if byRoute != [2]int{2, 2} {
					t.Errorf("canaries by route in four turns of region %d = %v, want [2 2]", i, byRoute)
				}
			}

			slices.SortFunc(times, time.Time.Compare)
			for i := 1; i < len(times); i++ {
				if gap := times[i].Sub(times[i-1]); gap != interval {
					t.Errorf("time between turns %d and %d = %v, want %v", i-1, i, gap, interval)
				}
			}
		})
	}
}

func TestOthersStandInForAnUnfitRegion(t *testing.T) {
	r := newRoster(3)
	replacements := 0
	for i := range 2 {
		g := newRegion(r, i)
		g.run(time.Second, verdict.Verdict{})
		g.run(30*interval, verdict.Verdict{UnfitRegions: 1 << 2, Tested: start.Add(roster.Day)})
		replacements += g.count(start.Add(time.Second), true)
	}
	if replacements != 10 {
		t.Errorf("canaries that two regions send in place of an unfit region's ten turns = %d, want 10", replacements)
	}
}

// A region may fail to send or to read before anybody knows that it is unfit.
func TestATurnWithoutAResultIsRepeatedOnce(t *testing.T) {
	later := start.Add(roster.Day)
	for name, c := range map[string]struct {
		v    verdict.Verdict
		want int
	}{
		"nothing is sent":       {verdict.Verdict{}, 30},
		"the result is overdue": {verdict.Verdict{Tested: later, ResultDue: start}, 30},
		"it may still come":     {verdict.Verdict{Tested: later, ResultDue: later}, 0},
		"it has come":           {verdict.Verdict{Tested: later}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			repeated := 0
			for i := range 3 {
				g := newRegion(newRoster(3), i)
				g.run(time.Second, c.v)
				g.run(30*interval, c.v)
				repeated += g.count(start.Add(time.Second), true)
			}
			if repeated != c.want {
				t.Errorf("%d of 30 turns are repeated, want %d", repeated, c.want)
			}
		})
	}
}

// Whatever the doubts are, and however often the agent restarts, no day has more follow-ups than the reserve.
func TestTheReserveHolds(t *testing.T) {
	r := newRoster(3)
	rapid.Check(t, func(t *rapid.T) {
		g := newRegion(r, 0)
		t.Repeat(map[string]func(*rapid.T){
			"restart": func(*rapid.T) { g.restart(r, 0) },
			"doubt": func(t *rapid.T) {
				d := g.doubt(verdict.Urgency(rapid.IntRange(0, len(spares)-1).Draw(t, "urgency")),
					rapid.IntRange(-1, 2).Draw(t, "asker"))
				g.run(rapid.SampledFrom([]time.Duration{time.Minute, 3 * time.Hour}).Draw(t, "lasts"),
					verdict.Verdict{UnfitRegions: 4}, d)
			},
			"": func(t *rapid.T) {
				if n := g.count(g.now.Add(-roster.Day), true); n > reserveSize {
					t.Fatalf("follow-up canaries in the last day = %d, want at most the reserve of %d", n, reserveSize)
				}
			},
		})
	})
}

// For over eight hours, a lying region or a failing share keeps raising doubts. Enough of the reserve must be left to
// confirm an outage.
func TestNothingElseUsesUpWhatAnOutageNeeds(t *testing.T) {
	for name, c := range map[string]struct {
		urgency verdict.Urgency
		asker   int
	}{"a liar": {verdict.Confirming, 1}, "a share": {verdict.Sampling, -1}} {
		t.Run(name, func(t *testing.T) {
			g := newRegion(newRoster(3), 0)
			for range 100 {
				g.run(5*time.Minute, verdict.Verdict{}, g.doubt(c.urgency, c.asker))
			}

			outage := g.now
			g.run(time.Minute, verdict.Verdict{}, g.doubt(verdict.Confirming, -1))
			if n := g.count(outage, true); n < 5 {
				t.Errorf("follow-ups in the first minute of an outage, after hours of other doubts = %d, want at least 5", n)
			}
		})
	}
}

// Two doubts, or one whose start moves, must not each get a canary before the verdict has heard of the first.
func TestARouteSendsNoTwoFollowUpsAtOnce(t *testing.T) {
	g := newRegion(newRoster(1), 0)
	g.run(time.Minute, verdict.Verdict{})

	from, doubt := g.now, verdict.Doubt{Services: []int{0}, Routes: 1, Regions: 1, MinGap: time.Minute, Asker: -1}
	for range 3 {
		doubt.Since = g.now
		g.run(time.Second, verdict.Verdict{}, doubt)
	}
	if n := g.count(from, true); n != 1 {
		t.Errorf("%d follow-ups within three seconds, want one", n)
	}
	if g.run(time.Second, verdict.Verdict{}, doubt); g.count(from, true) != 2 {
		t.Errorf("%d follow-ups after that, want the postponed one too", g.count(from, true))
	}
}

func TestAFullHourHasNoRoomForOptionalCanaries(t *testing.T) {
	for isFull, want := range map[bool]int{false: 2, true: 0} {
		r := newRoster(1)
		r.Services[0].ContentInterval = 30 * time.Minute
		g := &region{now: start}
		routes := []observer.Route{{Route: 0}, {Route: 1}}
		for route := range 2 {
			routes = append(routes, observer.Route{Route: route, Variant: roster.Variant{IsContent: true}})
		}
		g.Pacer = New(g.now, r, 0, routes, func(observer.Route) bool { return true })
		g.run(time.Minute, verdict.Verdict{})

		g.sent = nil
		g.Recheck(g.now, routes[0])
		g.run(30*time.Minute, verdict.Verdict{IsHourFull: isFull})
		optional := slices.DeleteFunc(slices.Clone(g.sent), func(c canary) bool { return !c.IsFollowUp && !c.IsContent })
		if turns := len(g.sent) - len(optional); len(optional) != want || turns != 15 {
			t.Errorf("full=%t: %d turns and %v, want 15 and %d others", isFull, turns, optional, want)
		}
	}
}

func TestARestLeavesOutItsTurns(t *testing.T) {
	g := &region{now: start}
	g.Pacer = New(g.now, newRoster(1), 0, []observer.Route{{Route: 0}, {Route: 1}}, func(observer.Route) bool { return true })
	g.run(time.Minute, verdict.Verdict{})

	g.sent = nil
	g.run(30*time.Minute, verdict.Verdict{RestsUntil: g.now.Add(10 * time.Minute)})
	if len(g.sent) != 10 {
		t.Errorf("%d turns, want the 10 of the last 20 minutes", len(g.sent))
	}
}
