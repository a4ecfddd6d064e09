package agent

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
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
		v, err := newVoter(newNode(w, w.roster), w.agent.journal, w.agent.routes)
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

func TestRoutesOfOtherProvidersAddNothing(t *testing.T) {
	inWorld(t, func(cfg *Config) {
		services := []string{"a", "b", "c", "d", "e"}
		r := wiretest.NewRoster(services, "here", "there", "beyond")
		withRoutes(len(services))(cfg)
		for i, name := range services {
			r.Services[i].Provider = name
			cfg.Routes[i].Service = name
		}
		cfg.Node = newNode(t, r)
	}, func(w *world) {
		w.warmUp()
		for _, r := range w.agent.routes {
			w.recordFailure(r)
			w.recordFailure(r)
		}

		if v := w.rawVote(); v.Opinion == vote.Down {
			t.Errorf("%+v", v)
		}
	})
}

func TestAServiceCombinesItsRoutesAsTheRosterSays(t *testing.T) {
	for combine, wantDown := range map[roster.Combine]bool{roster.Any: true, roster.All: false} {
		t.Run(string(combine), func(t *testing.T) {
			inWorld(t, func(cfg *Config) {
				r := wiretest.NewRoster([]string{"mail"}, "here")
				r.Nodes = r.Nodes[:1] // without peers, it does not abstain for want of links
				r.Services[0].Combine = combine
				cfg.Node = newNode(t, r)
				withRoutes(2)(cfg)
			}, func(w *world) {
				w.warmUp()
				for range 10 {
					time.Sleep(time.Second)
					w.recordFailure(w.agent.routes[0])
				}

				votes := w.agent.voter.reportVotes(time.Now())
				if isDown := votes[0].Opinion == vote.Down; isDown != wantDown {
					t.Errorf("one of two routes is down: %+v", votes)
				}
			})
		})
	}
}

// Otherwise one stolen coordinator's key could move the votes to an epoch in which nobody counts them.
func TestARecordWithoutProofIsIgnored(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		forged := verdict.Record{Provider: "provider", Service: "mail", Opened: 7, Closed: 7}
		taken := w.agent.voter.receiveRecord(wire.Envelope{Node: "coordinator-there", Body: wire.Marshal(&forged)}, nil)

		if votes := w.agent.voter.reportVotes(time.Now()); taken || votes[0].Epoch != 1 {
			t.Errorf("taken: %v, votes: %+v", taken, votes)
		}
	})
}

func TestVotesCarryTheIncidentsEpochAndCount(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		onset := time.Now()
		w.warmUp()
		w.agent.voter.mergeRecord(verdict.Record{Provider: "provider", Opened: 3, Closed: 2, Onset: onset.Unix()})

		if v := w.agent.voter.reportVotes(time.Now())[0]; v.Epoch != 3 || v.Count.Sent == 0 {
			t.Errorf("%+v", v)
		}
	})
}

func TestAReportNamesARefusedAccount(t *testing.T) {
	inWorld(t, func(cfg *Config) { cfg.Routes[0].Submit.Password = secret.New("expired") }, func(w *world) {
		time.Sleep(w.agent.timing.Interval)

		var report wire.Report
		w.agent.fillReport(time.Now(), &report)
		if len(report.Faults) != 1 || report.Faults[0].Part != wire.Route || report.Faults[0].Name != "here-mail" {
			t.Errorf("%+v", report.Faults)
		}
	})
}

func TestAStoppingAgentSavesWhatItsRoutesHaveLearned(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.warmUp()
		w.stop()
		w.start()

		if learned, err := w.journal.LoadLearned("here-mail"); learned == nil || err != nil {
			t.Errorf("learned %q: %v", learned, err)
		}
	})
}
