//go:build !race

// Nothing here is concurrent, and the race detector makes it thirty times slower.

package incident

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

// TestWallClocksDecideNothing: with the wall clocks of any regions and of coordinators an hour off,
// the same votes lead to the same openings and closes at the same moments. (The agent decides whether
// the region abstains.)
func TestWallClocksDecideNothing(t *testing.T) {
	opened := 0
	rapid.Check(t, func(t *rapid.T) {
		wrong := map[string]time.Duration{}
		for _, n := range five().Nodes {
			wrong[n.Name] = rapid.SampledFrom([]time.Duration{0, 0, 0, time.Hour, -time.Hour}).Draw(t, n.Name)
		}
		type turn struct {
			all, odd vote.Opinion
			lasts    int
		}
		turns := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) turn {
			return turn{rapid.SampledFrom([]vote.Opinion{vote.Down, vote.Up, vote.Up, vote.Abstain}).Draw(t, "all"),
				rapid.SampledFrom([]vote.Opinion{vote.Down, vote.Up}).Draw(t, "odd"), rapid.IntRange(1, 8).Draw(t, "rounds")}
		}), 1, 3).Draw(t, "turns")
		tell := func(skew map[string]time.Duration) []string {
			w := newWorld(five(), first)
			w.Skew = skew
			for _, x := range append([]turn{{vote.Up, vote.Up, 2}, {vote.Down, vote.Down, 2}}, turns...) {
				for range x.lasts {
					epoch := w.machines[first].Record().VotingEpoch()
					w.Round(10*time.Second, func(n roster.Node) []wire.Vote {
						o := x.all
						if n.Region == "c" {
							o = x.odd
						}
						return []wire.Vote{{Opinion: o, Epoch: epoch, Since: w.Now.Add(skew[n.Name]).UnixMilli()}}
					})
					w.step(first)
				}
			}
			var out []string
			for _, n := range w.notices[first] {
				out = append(out, n.At.String()+" "+kinds([]Notice{n})[0])
			}
			return out
		}
		right, off := tell(nil), tell(wrong)
		if !slices.Equal(right, off) {
			t.Fatalf("clocks right: %v\n%v: %v", right, wrong, off)
		}
		if len(right) > 0 {
			opened++
		}
	})
	if opened == 0 {
		t.Error("nothing was ever opened")
	}
}

// TestAbstainersWithFailingCanariesOpenBlind: when so many regions abstain that the
// others cannot decide, and canaries fail in a quorum of them, the page "monitor
// blind" goes out after three tenths of Timing.Blind, and after all of it otherwise.
func TestAbstainersWithFailingCanariesOpenBlind(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(five(), first)
		for range 2 {
			w.everybody(time.Second, vote.Up)
		}
		abstaining := rapid.IntRange(3, 5).Draw(t, "abstaining")
		failing := rapid.IntRange(0, abstaining).Draw(t, "failing")
		other := rapid.SampledFrom([]vote.Opinion{vote.Up, vote.Abstain, vote.Unsettled}).Draw(t, "others")
		began := w.Now
		var page time.Duration
		for page == 0 && w.Now.Sub(began) < 20*time.Minute {
			i := 0
			w.Round(0, func(roster.Node) []wire.Vote {
				i++
				v := wire.Vote{Opinion: other, Epoch: 1}
				if i <= abstaining {
					v.Opinion, v.Reason = vote.Abstain, vote.ControlFails
				}
				if i <= failing {
					v.Weight = 460 // nats, in hundredths
				}
				return []wire.Vote{v}
			})
			for _, n := range w.step(first) {
				if n.Class != api.LevelBlind {
					t.Fatal("an outage without votes")
				}
				if n.Kind == NoticeOpened && n.Page {
					page = w.Now.Sub(began)
				}
			}
			w.Now = w.Now.Add(10 * time.Second)
		}
		want := 10 * time.Minute
		if failing >= 3 {
			want = 3 * time.Minute
		}
		if page < want || page > want+10*time.Second {
			t.Fatalf("%d abstain, canaries fail in %d: paged after %v, want %v", abstaining, failing, page, want)
		}
	})
}
