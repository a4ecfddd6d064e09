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

// An agent speaks for its own region only, even if it holds a valid entry of another.
func TestAnAgentCannotPassOnAnothersEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := newRecords(t)
		canary := probes.Canary{ID: probes.NewID(), Service: "mail", Route: "in", Sent: time.Now(), Outcome: probes.Lost}
		answer := signedAnswer(t, agentOf(rs, "us"), canary)

		err := fetchAnswer(rs, agentOf(rs, "eu"), answer)
		if _, kept, _ := rs.History.FindCanary(canary.ID); kept || !errors.Is(err, wire.ErrUnknown) {
			t.Errorf("from another agent: kept %v, error %v", kept, err)
		}

		err = fetchAnswer(rs, agentOf(rs, "us"), answer)
		if _, kept, _ := rs.History.FindCanary(canary.ID); !kept || err != nil {
			t.Errorf("from its signer: kept %v, error %v", kept, err)
		}
	})
}

// Otherwise the coordinator would ask that agent again and again, without a pause.
func TestAnAgentWhoseRevisionStandsStillIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := newRecords(t)

		if err := fetchAnswer(rs, agentOf(rs, "eu"), canarysync.Answer{More: true}); err == nil {
			t.Error("the answer was accepted")
		}
	})
}

func TestTheTraceOfACopiedCanaryIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := newRecords(t)
		agent := agentOf(rs, "eu")
		canary := probes.Canary{ID: probes.NewID(), Service: "mail", Sent: time.Now(), Outcome: probes.Failed, Trace: "00-abc-def-01"}
		if err := fetchAnswer(rs, agent, signedAnswer(t, agent, canary)); err != nil {
			t.Fatal(err)
		}

		if got := rs.FindTrace("mail", time.Now()); got != "abc" {
			t.Errorf("the trace is %q", got)
		}
	})
}

func TestTheTraceIsThatOfTheFirstFailure(t *testing.T) {
	onset := wiretest.Start
	traces := failedTraces{byService: map[string]map[probes.ID]failedTrace{}}
	see := func(after time.Duration, trace string, outcomes ...probes.Outcome) {
		id := probes.NewID()
		for _, o := range outcomes {
			traces.update(probes.Canary{ID: id, Service: "mail", Sent: onset.Add(after), Outcome: o, Trace: "00-" + trace + "-00f0-01"})
		}
	}

	see(-time.Minute, "earlier", probes.Lost)
	see(0, "arrived", probes.InFlight, probes.Delivered)
	see(2*time.Second, "second", probes.Failed)
	see(0, "on its way", probes.InFlight)
	traces.update(probes.Canary{
		ID: probes.NewID(), Service: "mail", Sent: onset.Add(time.Second), Outcome: probes.InFlight, HasFailed: true, Trace: "00-first-00f0-01",
	})
	if got := traces.firstSince("mail", onset); got != "first" {
		t.Errorf("the trace is %q", got)
	}

	for range 2 * maxTraces { // the oldest are forgotten
		see(time.Minute, "later", probes.Failed)
	}
	if got := traces.firstSince("mail", onset); len(traces.byService["mail"]) != maxTraces || got != "later" {
		t.Errorf("%d canaries are remembered, and the first is %q", len(traces.byService["mail"]), got)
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
				t.Errorf("%s: polled after %v, want %v", when, waited, want)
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
		if upto != answer.Upto || !saved.Equal(began) || err != nil {
			t.Errorf("revision %d, saved %v after the first answer, error %v", upto, saved.Sub(began), err)
		}
	})
}
