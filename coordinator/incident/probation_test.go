package incident

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

// TestOneRegionMakesNoOutage: a region that voted down alone for a day cannot turn a minority's errors
// into an outage, regardless of earlier votes. A quorum of other regions opens an outage, no matter
// which region is on probation.
func TestOneRegionMakesNoOutage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.SampledFrom([]int{3, 4, 5, 7}).Draw(t, "regions")
		r := wiretest.NewRoster([]string{"mail"}, slices.Collect(func(yield func(string) bool) {
			for i := 0; i < n && yield(fmt.Sprintf("r%d", i)); i++ {
			}
		})...)
		m := NewMachine(r, "provider")
		now := wiretest.Start
		count := func(says []vote.Opinion) verdict.Verdict {
			ballots := make([]verdict.Ballot, n)
			for i, o := range says {
				ballots[i] = verdict.Ballot{Region: r.Regions[i], Vote: vote.Vote{Opinion: o}, Epoch: 1, Fresh: o != vote.Unsettled}
			}
			m.countVotes(now, "mail", func(wire.Question, string) []verdict.Ballot { return ballots })
			return m.verdicts["mail"]
		}
		watch := func(d time.Duration, says []vote.Opinion) {
			count(says)
			now = now.Add(d)
		}
		any := rapid.SampledFrom([]vote.Opinion{vote.Up, vote.Up, vote.Up, vote.Down, vote.Abstain, vote.Unsettled})
		for range rapid.IntRange(0, 20).Draw(t, "earlier") { // whatever was before
			watch(time.Duration(rapid.IntRange(1, 90).Draw(t, "minutes"))*time.Minute, rapid.SliceOfN(any, n, n).Draw(t, "say"))
		}
		liar := rapid.IntRange(0, n-1).Draw(t, "liar")
		alone := slices.Repeat([]vote.Opinion{vote.Up}, n)
		alone[liar] = vote.Down
		if rapid.Bool().Draw(t, "on end") {
			watch(24*time.Hour, alone)
		} else {
			for range 70 {
				watch(10*time.Minute, alone)
				watch(10*time.Minute, slices.Repeat([]vote.Opinion{vote.Up}, n))
			}
		}
		watch(0, alone)

		says := rapid.SliceOfN(any, n, n).Draw(t, "now")
		says[liar] = vote.Down
		v := count(says)
		q, down, up := roster.QuorumSize(n), 0, 0
		for i, o := range says {
			if i != liar && o == vote.Down {
				down++
			}
			if o == vote.Up {
				up++
			}
		}
		// Its vote counts if no region contradicts it, so that silent regions cannot hide an outage.
		want := down >= q || up == 0 && down+1 >= q
		if v.CanOpenIncident() != want {
			t.Fatalf("opens: %v, want %v\n%s", v.CanOpenIncident(), want, v.FormatTable())
		}
	})
}

// TestWhoeverStaysDownAloneKeepsNothingOpen: this holds even for a region that was never alone before.
func TestWhoeverStaysDownAloneKeepsNothingOpen(t *testing.T) {
	w := newWorld(three(), first)
	m := w.machines[first]
	for i := range 20 {
		if i == 10 {
			if m.State() != api.IncidentRecovering {
				t.Fatalf("%s before", m.State())
			}
			w.Now = w.Now.Add(5 * time.Hour)
		}
		epoch := m.Record().VotingEpoch()
		w.Round(10*time.Second, func(n roster.Node) []wire.Vote {
			if i < 5 || n.Region == "a" {
				return []wire.Vote{{Opinion: vote.Down, Epoch: epoch}}
			}
			return []wire.Vote{{Opinion: vote.Up, Epoch: epoch}}
		})
		w.step(first)
		if i == 5 && m.State() == "" {
			t.Fatal("nothing was opened")
		}
	}
	if m.State() != api.IncidentClosed {
		t.Fatalf("%s after five hours in which one of three says down", m.State())
	}
}

// TestALiarOfThreeRegions: a region has voted down alone for hours. It cannot open an incident with
// one other region, or keep the others' incident open. A restart changes nothing.
func TestALiarOfThreeRegions(t *testing.T) {
	w := newWorld(three(), first)
	say := func(d time.Duration, b, c vote.Opinion) []string {
		epoch := w.machines[first].Record().VotingEpoch()
		w.Round(d, func(n roster.Node) []wire.Vote {
			return []wire.Vote{{Opinion: map[string]vote.Opinion{"a": vote.Down, "b": b, "c": c}[n.Region], Epoch: epoch}}
		})
		return kinds(w.step(first))
	}
	for range 3 {
		say(10*time.Second, vote.Up, vote.Up)
	}
	w.Now = w.Now.Add(6 * time.Hour)
	for range 3 {
		say(10*time.Second, vote.Up, vote.Up)
	}
	restarted := NewMachine(w.Roster, "provider")
	if err := restarted.Restore(w.machines[first].Snapshot()); err != nil {
		t.Fatal(err)
	}
	w.machines[first] = restarted
	for range 6 {
		if say(10*time.Second, vote.Down, vote.Up); restarted.State() != "" {
			t.Fatal("one honest error is an outage")
		}
	}
	if say(10*time.Second, vote.Down, vote.Down); restarted.State() != api.IncidentOpen {
		t.Fatal("what all see is no outage")
	}
	for range 60 {
		say(10*time.Second, vote.Up, vote.Up)
	}
	if restarted.State() != api.IncidentClosed {
		t.Fatalf("%s though both others are up", restarted.State())
	}
}
