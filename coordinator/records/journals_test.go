package records

import (
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// newRecords returns the records of a coordinator with three regions, and an empty history.
func newRecords(t *testing.T) *Records {
	t.Helper()
	ro := wiretest.NewRoster([]string{"mail"}, "eu", "us", "ap")
	name := ro.Coordinators()[0].Name
	n, err := node.New(node.Config{Roster: ro, Name: name, Key: wiretest.Key(name)})
	if err != nil {
		t.Fatal(err)
	}
	h, err := history.Open(filepath.Join(t.TempDir(), "history.db"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.Close() })
	return New(Config{Node: n, Store: store.NewInMemory(), History: h})
}

// agentOf returns the agent of a region.
func agentOf(rs *Records, region string) roster.Node {
	return rs.Node.Roster.Nodes[rs.Node.Roster.AgentIndex(region)]
}

// fetchAnswer has the coordinator fetch one batch from an agent that gives this answer.
func fetchAnswer(rs *Records, agent roster.Node, answer canarysync.Answer) error {
	ours, theirs := net.Pipe()
	defer ours.Close()
	go canarysync.Serve(theirs, func(int64) (canarysync.Answer, error) { return answer, nil })

	_, err := rs.fetchBatch(ours, agent)
	return err
}

// signedAnswer returns an answer with one canary, signed by an agent.
func signedAnswer(t *testing.T, signer roster.Node, canary probes.Canary) canarysync.Answer {
	raw := canarysync.Entry{Rev: 1, Canary: canary}.Seal("test", signer.Name, wiretest.Key(signer.Name))
	return canarysync.Answer{Entries: [][]byte{raw}, Upto: 1}
}

// isKept reports whether the history has a canary.
func isKept(t *testing.T, rs *Records, id probes.ID) bool {
	t.Helper()
	_, ok, err := rs.History.FindCanary(id)
	if err != nil {
		t.Fatal(err)
	}
	return ok
}

// An agent speaks for its own region only, even if it holds a valid entry of another.
func TestAnAgentCannotPassOnAnothersEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := newRecords(t)
		canary := probes.Canary{ID: probes.NewID(), Service: "mail", Route: "in", Sent: time.Now(), Outcome: probes.Lost}
		answer := signedAnswer(t, agentOf(rs, "us"), canary)

		if err := fetchAnswer(rs, agentOf(rs, "eu"), answer); !errors.Is(err, wire.ErrUnknown) {
			t.Errorf("error for an entry that another agent passes on = %v, want %v", err, wire.ErrUnknown)
		}
		if isKept(t, rs, canary.ID) {
			t.Error("the history has a canary that another agent passed on, want it dropped")
		}

		if err := fetchAnswer(rs, agentOf(rs, "us"), answer); err != nil {
			t.Errorf("error for an entry that comes from its signer = %v, want none", err)
		}
		if !isKept(t, rs, canary.ID) {
			t.Error("the history lacks a canary that came from its signer, want it kept")
		}
	})
}

// An answer that promises more must advance the revision, or the coordinator would ask that agent again and again,
// without a pause.
func TestAnAgentWhoseRevisionStandsStillIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := newRecords(t)

		agent := agentOf(rs, "eu")

		if err := fetchAnswer(rs, agent, canarysync.Answer{More: true}); err == nil {
			t.Error("an answer that promises more and stays at revision 0 is accepted, want an error")
		}

		answer := signedAnswer(t, agent, probes.Canary{ID: probes.NewID(), Service: "mail", Sent: time.Now()})
		answer.More = true
		if err := fetchAnswer(rs, agent, answer); err != nil {
			t.Errorf("error for an answer that promises more and advances the revision = %v, want none", err)
		}
	})
}

func TestTheTraceOfACopiedCanaryIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := newRecords(t)
		agent := agentOf(rs, "eu")
		canary := probes.Canary{
			ID:      probes.NewID(),
			Service: "mail",
			Sent:    time.Now(),
			Outcome: probes.Failed,
			Trace:   "00-abc-def-01",
		}
		if err := fetchAnswer(rs, agent, signedAnswer(t, agent, canary)); err != nil {
			t.Fatal(err)
		}

		if got := rs.FindTrace("mail", time.Now()); got != "abc" {
			t.Errorf("trace of a failed canary that was copied from an agent = %q, want \"abc\"", got)
		}
	})
}

func TestTheTraceIsThatOfTheFirstFailure(t *testing.T) {
	onset := wiretest.Start
	traces := failedTraces{byService: map[string]map[probes.ID]failedTrace{}}
	see := func(after time.Duration, trace string, outcomes ...probes.Outcome) {
		id := probes.NewID()
		for _, o := range outcomes {
			traces.update(probes.Canary{
				ID:      id,
				Service: "mail",
				Sent:    onset.Add(after),
				Outcome: o,
				Trace:   "00-" + trace + "-00f0-01",
			})
		}
	}

	see(-time.Minute, "earlier", probes.Lost)
	see(0, "arrived", probes.InFlight, probes.Delivered)
	see(2*time.Second, "second", probes.Failed)
	see(0, "on its way", probes.InFlight)
	traces.update(probes.Canary{
		ID:        probes.NewID(),
		Service:   "mail",
		Sent:      onset.Add(time.Second),
		Outcome:   probes.InFlight,
		HasFailed: true,
		Trace:     "00-first-00f0-01",
	})
	if got := traces.firstSince("mail", onset); got != "first" {
		t.Errorf("trace of the first failure since the onset = %q, want \"first\"", got)
	}

	for range 2 * maxTraces { // the oldest are forgotten
		see(time.Minute, "later", probes.Failed)
	}
	if got := len(traces.byService["mail"]); got != maxTraces {
		t.Errorf("traces remembered after %d later failures = %d, want %d", 2*maxTraces, got, maxTraces)
	}
	if got := traces.firstSince("mail", onset); got != "later" {
		t.Errorf("first trace after %d later failures = %q, want \"later\"", 2*maxTraces, got)
	}
}

func TestJournalsArePolledRarelyWhileAllIsCalm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := newRecords(t)
		upkeep := rs.Node.Timing.Upkeep
		check := func(when string, want time.Duration) {
			t.Helper()
			began := time.Now()
			rs.RecountIncidents(began)
			rs.awaitPoll(t.Context(), agentOf(rs, "eu"))
			if waited := time.Since(began); waited != want {
				t.Errorf("%s: the agent's journal is polled after %v, want %v", when, waited, want)
			}
		}

		check("calm", calmPause*upkeep)
		rs.CatchUp()
		check("after CatchUp", 0)

		in := api.Incident{ID: "mail/1", Onset: time.Now(), Opened: time.Now()}
		rs.Store.Note(store.Change{Incident: &in})
		check("during an incident", upkeep/4)

		in.Closed = time.Now()
		rs.Store.Note(store.Change{Incident: &in})
		check("after its close", upkeep/4)

		time.Sleep(calmAfter*upkeep + calmPause*upkeep - upkeep/2)
		check("calm again", calmPause*upkeep)
	})
}

// Each commit is an fsync, and each agent is asked up to four times a minute.
func TestAnAnswerWithoutNewsIsNotSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := newRecords(t)
		agent := agentOf(rs, "eu")
		answer := canarysync.Answer{Upto: 7}
		began := time.Now()

		for range 2 {
			if err := fetchAnswer(rs, agent, answer); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}

		upto, saved, err := rs.History.Mark(agent.Name)
		if err != nil {
			t.Fatal(err)
		}
		if upto != answer.Upto {
			t.Errorf("saved revision after the same answer twice = %d, want %d", upto, answer.Upto)
		}
		if !saved.Equal(began) {
			t.Errorf("the revision was last saved %v after the first of two equal answers, want 0s", saved.Sub(began))
		}
	})
}

func TestAnAgentDeliversTwoWeeksAndNoMore(t *testing.T) {
	for name, x := range map[string]struct {
		days   time.Duration
		isKept bool
	}{
		"offline for a week":                       {7, true},
		"tracked for a week, and then as long off": {14, true},
		"of last month":                            {16, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rs := newRecords(t)
				agent := agentOf(rs, "eu")
				canary := probes.Canary{ID: probes.NewID(), Service: "mail", Sent: time.Now(), Outcome: probes.Lost}
				time.Sleep(x.days * roster.Day)

				if err := fetchAnswer(rs, agent, signedAnswer(t, agent, canary)); err != nil {
					t.Fatal(err)
				}
				kept := 0
				count := func(history.Row) { kept++ }
				if _, err := rs.History.ReadCanaries("mail", canary.Sent, time.Now(), count); err != nil {
					t.Fatal(err)
				}
				if got := kept > 0; got != x.isKept {
					t.Errorf("the history has a canary that is %d days old: %v, want %v", int(x.days), got, x.isKept)
				}
			})
		})
	}
}
