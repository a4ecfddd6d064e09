package coordinator

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/store"
	"mailquorum/internal/canarysync"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

// agentOf returns the agent of a region.
func agentOf(c *Coordinator, region string) roster.Node {
	return c.node.Roster.Nodes[c.node.Roster.AgentIndex(region)]
}

// fetchAnswer has the coordinator fetch one batch from an agent that gives this answer.
func fetchAnswer(c *Coordinator, agent roster.Node, answer canarysync.Answer) error {
	ours, theirs := net.Pipe()
	defer ours.Close()
	go canarysync.Serve(theirs, func(int64) (canarysync.Answer, error) { return answer, nil })

	_, err := c.replicator.fetchBatch(ours, agent)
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
		c := coordinator(t, store.NewInMemory())
		fill(t, c, time.Now(), 0, nil)
		canary := probes.Canary{ID: probes.NewID(), Service: "mail", Route: "in", Sent: time.Now(), Outcome: probes.Lost}
		answer := signedAnswer(t, agentOf(c, "us"), canary)

		err := fetchAnswer(c, agentOf(c, "eu"), answer)
		if _, kept, _ := c.cfg.History.FindCanary(canary.ID); kept || !errors.Is(err, wire.ErrUnknown) {
			t.Errorf("from another agent: kept %v, error %v", kept, err)
		}

		err = fetchAnswer(c, agentOf(c, "us"), answer)
		if _, kept, _ := c.cfg.History.FindCanary(canary.ID); !kept || err != nil {
			t.Errorf("from its signer: kept %v, error %v", kept, err)
		}
	})
}

// Otherwise the coordinator would ask that agent again and again, without a pause.
func TestAnAgentWhoseRevisionStandsStillIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		fill(t, c, time.Now(), 0, nil)

		if err := fetchAnswer(c, agentOf(c, "eu"), canarysync.Answer{More: true}); err == nil {
			t.Error("the answer was accepted")
		}
	})
}

func TestAPageNamesTheTraceOfACopiedCanary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		fill(t, c, time.Now(), 0, nil)
		agent := agentOf(c, "eu")
		canary := probes.Canary{ID: probes.NewID(), Service: "mail", Sent: time.Now(), Outcome: probes.Failed, Trace: "00-abc-def-01"}
		if err := fetchAnswer(c, agent, signedAnswer(t, agent, canary)); err != nil {
			t.Fatal(err)
		}

		e := c.notifier.noticeEvent(notice(c, incident.NoticeOpened, time.Now()))
		if e.Details["trace"] != "abc" {
			t.Errorf("%v", e.Details)
		}
	})
}
