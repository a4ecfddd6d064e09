package wire_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// packet is about one TCP segment. reportSize is the part of it that a report may use in the
// recommended cluster, if its sender has joined, runs the newest version, and has no faults, observations or changes to tell.
const (
	packet     = 1400
	reportSize = 650
)

func TestReportsStaySmall(t *testing.T) {
	for _, c := range []struct{ nodes, services, limit int }{{8, 3, reportSize}, {roster.MaxRegions, 3, packet}, {8, 300, 2300}} {
		r := wire.Worst(c.nodes, c.services)
		r.Faults = nil
		r.Claim = nil
		r.Changes = nil
		r.MX = nil
		r.Config = wire.Config{Running: r.Config.Running}
		if n := len(r.Seal(strings.Repeat("c", roster.MaxName), strings.Repeat("n", roster.MaxName), wiretest.Key("n"))); n > c.limit {
			t.Errorf("%d nodes, %d services: %d bytes, want at most %d", c.nodes, c.services, n, c.limit)
		} else {
			t.Logf("%d nodes, %d services: %d bytes", c.nodes, c.services, n)
		}
	}
}

func TestSealPutsVotesInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var votes []wire.Vote
		for s := range rapid.IntRange(0, 4).Draw(t, "services") {
			votes = append(votes, wire.Vote{Service: uint16(s), Reason: vote.Reason(s)})
		}
		in := wire.NodeState{Votes: rapid.Permutation(votes).Draw(t, "order")}
		e, err := wire.Parse(in.Seal("c", "n", wiretest.Key("n")))
		if err != nil {
			t.Fatal(err)
		}
		out, err := wire.Open(e)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range votes {
			if got, ok := out.FindVote(int(v.Service)); !ok || got != v {
				t.Fatalf("service %d: %+v, %v", v.Service, got, ok)
			}
		}
		if _, ok := out.FindVote(99); ok {
			t.Fatal("a vote on a service that is not there")
		}
	})
}

// FuzzParse: no input causes a panic between the mesh and a board. Every accepted report is signed.
func FuzzParse(f *testing.F) {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b")
	f.Add(message(r, "agent-a", 1, 1, nil))
	w := wire.Worst(5, 1)
	w.Roster = r.Hash()
	f.Add(w.Seal(r.Cluster, "agent-b", wiretest.Key("agent-b")))
	f.Fuzz(func(t *testing.T, raw []byte) {
		e, err := wire.Parse(raw)
		if err != nil {
			return
		}
		b := wire.NewBoard(r, "coordinator-a")
		if _, err := b.Accept(now, e, raw); err == nil {
			if _, err := e.Verify(r); err != nil {
				t.Fatal("accepted without a signature")
			}
		}
	})
}

// The largest roster's worst report, with two full batches of observations, fits into one message.
func TestTheLargestReportFits(t *testing.T) {
	var feed observation.Feed
	long := strings.Repeat("x", 1000)
	for i := range 5000 {
		feed.Put(observation.Observation{ID: math.MaxUint64 - uint64(i), Service: roster.MaxServices - 1, Sent: now, Known: now.Add(time.Hour),
			Overdue: time.Hour, Outcome: probes.Bounced, Stage: probes.StageTransit, Reply: probes.Reply{Code: 550, Enhanced: long, Text: long}, Remote: long})
	}

	r := wire.Worst(roster.MaxRegions, roster.MaxServices)
	batch := wire.MakeBatch(&feed, 0, func(t time.Time) time.Time { return t })
	r.Batches = []wire.Batch{batch, batch}
	if n := len(r.Seal(strings.Repeat("c", 32), strings.Repeat("n", 32), wiretest.Key("n"))); n > wire.MaxMessage {
		t.Errorf("%d bytes, and %d fit", n, wire.MaxMessage)
	}
}

func TestWhatIsGoodNews(t *testing.T) {
	earlier := wire.NodeState{Boot: 1, Seq: 1, Revision: 1, Votes: []wire.Vote{{Opinion: vote.Up}}}
	for name, c := range map[string]struct {
		change func(*wire.NodeState, *wire.Observation)
		isGood bool
	}{
		"an arrival":           {func(*wire.NodeState, *wire.Observation) {}, true},
		"mail under way":       {func(_ *wire.NodeState, o *wire.Observation) { o.Outcome, o.Latency = probes.InFlight, 0 }, true},
		"no mail":              {func(r *wire.NodeState, _ *wire.Observation) { r.Batches = nil }, true},
		"overdue mail":         {func(_ *wire.NodeState, o *wire.Observation) { o.Outcome, o.Known = probes.InFlight, 10001 }, false},
		"a late arrival":       {func(_ *wire.NodeState, o *wire.Observation) { o.Latency = 10001 }, false},
		"junk":                 {func(_ *wire.NodeState, o *wire.Observation) { o.Outcome = probes.Junked }, false},
		"a refusal after DATA": {func(_ *wire.NodeState, o *wire.Observation) { o.Outcome, o.Code = probes.InFlight, 451 }, false},
		"a mailbox":            {func(_ *wire.NodeState, o *wire.Observation) { o.IsScan = true }, false},
		"an excuse":            {func(_ *wire.NodeState, o *wire.Observation) { o.Excuse = "port" }, false},
		"a new direction":      {func(_ *wire.NodeState, o *wire.Observation) { o.IsSetup = true }, false},
		"an abstention":        {func(r *wire.NodeState, _ *wire.Observation) { r.Abstains = vote.BadResolver }, false},
		"another vote":         {func(r *wire.NodeState, _ *wire.Observation) { r.Votes = []wire.Vote{{Opinion: vote.Down}} }, false},
		"a restart":            {func(r *wire.NodeState, _ *wire.Observation) { r.Boot++ }, false},
	} {
		news := []wire.Observation{{ID: 1, Sent: 1, Known: 2000, Latency: 2000, Overdue: 10000, Outcome: probes.Delivered}}
		r := earlier
		r.Seq, r.Revision, r.Batches = 2, 2, []wire.Batch{{After: 1, Upto: 2, Observations: news}}
		c.change(&r, &news[0])
		if got := r.HasOnlyGoodNews(earlier); got != c.isGood {
			t.Errorf("%s: HasOnlyGoodNews = %v", name, got)
		}
	}
}

func TestADomainAwaitsItsTurnOnlyIfItsDirectionWorksForAnother(t *testing.T) {
	inbound, outbound := &roster.Path{Direction: roster.Inbound}, &roster.Path{Direction: roster.Outbound}
	for name, c := range map[string]struct {
		reason    vote.Reason
		otherPath *roster.Path
		otherVote vote.Opinion
		want      bool
	}{
		"another domain works":         {vote.Starting, inbound, vote.Up, true},
		"the other domain fails":       {vote.Starting, inbound, vote.Down, false},
		"only another direction works": {vote.Starting, outbound, vote.Up, false},
		"only a single route works":    {vote.Starting, nil, vote.Up, false},
		"its mailbox cannot be read":   {vote.Unreadable, inbound, vote.Up, false},
	} {
		ro := &roster.Roster{Services: []roster.Service{{Path: inbound}, {Path: c.otherPath}}}
		state := wire.NodeState{Votes: []wire.Vote{{Service: 0, Reason: c.reason}, {Service: 1, Opinion: c.otherVote}}}
		if got := state.OnlyAwaitsTurn(ro, 0); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
