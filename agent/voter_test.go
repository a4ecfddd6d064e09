package agent

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// withRoutes gives the agent n routes of its one service.
func withRoutes(n int) func(*Config) {
	return func(cfg *Config) {
		cfg.Routes = slices.Repeat(cfg.Routes, n)
		for i := range cfg.Routes {
			cfg.Routes[i].Name = fmt.Sprint("route-", i)
		}
	}
}

// warmUp waits until all routes vote up.
func (w *world) warmUp() {
	w.Helper()
	time.Sleep(2 * w.agent.timing.Interval)
	if v := w.rawVote(); v.Opinion != vote.Up {
		w.Fatalf("the vote is %+v while all is well", v)
	}
}

// recordFailure tells the voter that a canary of the route could not connect.
func (w *world) recordFailure(r *route) {
	c := probes.Canary{ID: probes.NewID(), Sent: time.Now(), Outcome: probes.Failed, Stage: probes.StageConnect}
	w.agent.voter.recordOutcome(time.Now(), r, c)
}

func TestRoutesOfAProviderAddUpTheirFailures(t *testing.T) {
	inWorld(t, withRoutes(5), func(w *world) {
		w.warmUp()
		first := w.agent.routes[0]
		w.recordFailure(first)
		w.recordFailure(first)
		alone := w.rawVote()

		for _, r := range w.agent.routes[1:] {
			w.recordFailure(r)
			w.recordFailure(r)
		}
		together := w.rawVote()

		if alone.Opinion == vote.Down || together.Opinion != vote.Down {
			t.Errorf("two failures on one route: %+v\nand on five: %+v", alone, together)
		}
	})
}

// Otherwise the region would vote down as soon as its own network is back.
func TestFailuresWhileControlsFailAreNoEvidence(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.warmUp()
		w.recordFailure(w.agent.routes[0])

		w.agent.voter.recordControls(3, 3)
		if v := w.rawVote(); v.Weight == 0 {
			t.Errorf("the controls pass, but the failure weighs nothing: %+v", v)
		}

		w.agent.voter.recordControls(0, 3)
		if v := w.rawVote(); v.Weight != 0 {
			t.Errorf("the controls fail, but the failure still weighs: %+v", v)
		}
	})
}

// A process that was stopped or had no CPU sees timeouts that are not the provider's.
func TestAStarvedAgentAbstains(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		// This voter's node does not run, so only the test ticks, and the mesh has no bad links.
		v, err := newVoter(newNode(w, w.roster), w.agent.journal, w.agent.routes, nil)
		if err != nil {
			w.Fatal(err)
		}

		timing := w.agent.timing
		for _, pause := range []time.Duration{timing.Alert, 2 * timing.Fresh, timing.Alert} {
			time.Sleep(pause)
			v.checkHealth(time.Now())

			_, got, _ := v.routeVotes(time.Now(), w.agent.routes[0])
			if isStarved(got) != (pause > timing.Fresh) {
				t.Errorf("a tick after %v: %+v", pause, got)
			}
		}
	})
}

func TestAnAgentWithoutLinksAbstains(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.warmUp()
		if _, got, _ := w.agent.voter.routeVotes(time.Now(), w.agent.routes[0]); !isStarved(got) {
			t.Errorf("%+v", got)
		}
	})
}

func isStarved(v vote.Vote) bool { return v.Opinion == vote.Abstain && v.Reason == vote.Starved }
