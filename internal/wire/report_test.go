package wire_test

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

// packet is about one TCP segment. reportSize is the part of it that a report may use in the
// recommended cluster, if its sender has joined, runs the newest version, and has no faults, replies or changes to tell.
const (
	packet     = 1400
	reportSize = 650
)

func TestReportsStaySmall(t *testing.T) {
	for _, c := range []struct{ nodes, services, limit int }{{8, 1, reportSize}, {roster.MaxRegions, 1, packet}, {8, 5, 1800}} {
		r := wire.Worst(c.nodes, c.services)
		r.Faults = nil
		r.Claim = nil
		r.Changes = nil
		r.Votes = slices.DeleteFunc(r.Votes, func(v wire.Vote) bool { return v.Question == wire.Routes })
		for i := range r.Votes {
			r.Votes[i].Reply = ""
		}
		r.Config = wire.Config{Running: r.Config.Running}
		if n := len(r.Seal(strings.Repeat("c", roster.MaxName), strings.Repeat("n", roster.MaxName), wiretest.Key("n"))); n > c.limit {
			t.Errorf("%d nodes, %d services: %d bytes, want at most %d", c.nodes, c.services, n, c.limit)
		} else {
			t.Logf("%d nodes, %d services: %d bytes", c.nodes, c.services, n)
		}
	}
}

func TestVoteRoundTrip(t *testing.T) {
	in := vote.Vote{Opinion: vote.Down, Reason: vote.Refused, Stage: probes.StageTLS, Code: 421, Enhanced: "4.7.0",
		Since: time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC), Weight: 7.25}
	count := wire.Count{Sent: 42, Late: 17, Lost: 3, Pending: 2, Delivered: 20}
	w := wire.MakeVote(wire.Account, 3, 12, in, count)
	if d := cmp.Diff(in, w.ToVote()); d != "" {
		t.Error(d)
	}
	if w.Question != wire.Account || w.Service != 3 || w.Epoch != 12 || w.Count != count {
		t.Errorf("%+v", w)
	}
	if got := wire.MakeVote(0, 0, 1, vote.Vote{Weight: 1e9, Enhanced: "a hostile server's words"}, count).ToVote(); got.Weight != 655.35 || got.Enhanced != "" {
		t.Errorf("%+v", got)
	}
	if got := wire.MakeVote(0, 0, 1, vote.Vote{Weight: math.NaN()}, count).ToVote(); got.Weight != 0 {
		t.Errorf("no number: %+v", got)
	}
	if got := (wire.Vote{Enhanced: "5.\x1b[2J"}).ToVote().Enhanced; got != `5.\x1b[2J` {
		t.Errorf("%q", got)
	}
}

func TestSealPutsVotesInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var votes []wire.Vote
		for s := range rapid.IntRange(0, 4).Draw(t, "services") {
			for q := range 3 {
				votes = append(votes, wire.Vote{Service: uint16(s), Question: wire.Question(q), Epoch: uint64(10*s + q)})
			}
		}
		in := wire.Report{Votes: rapid.Permutation(votes).Draw(t, "order")}
		e, err := wire.Parse(in.Seal("c", "n", wiretest.Key("n")))
		if err != nil {
			t.Fatal(err)
		}
		out, err := wire.Open(e)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range votes {
			if got, ok := out.FindVote(v.Question, int(v.Service)); !ok || !cmp.Equal(got, v) {
				t.Fatalf("%v of service %d: %+v, %v", v.Question, v.Service, got, ok)
			}
		}
		if _, ok := out.FindVote(wire.Delivery, 99); ok {
			t.Fatal("a vote on a service that is not there")
		}
	})
}

func TestCountAdd(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := rapid.Custom(func(t *rapid.T) wire.Count {
			n := rapid.Uint32Max(1 << 20)
			return wire.Count{Sent: n.Draw(t, "sent"), Delivered: n.Draw(t, "delivered"), Late: n.Draw(t, "late"), Failed: n.Draw(t, "failed"),
				Lost: n.Draw(t, "lost"), Pending: n.Draw(t, "pending"), Unknown: n.Draw(t, "unknown")}
		})
		a, b, c := g.Draw(t, "a"), g.Draw(t, "b"), g.Draw(t, "c")
		if a.Add(b) != b.Add(a) || a.Add(b).Add(c) != a.Add(b.Add(c)) || a.Add(wire.Count{}) != a {
			t.Fatal("not a sum")
		}
	})
}

func TestQuestionNames(t *testing.T) {
	for q, want := range map[wire.Question]string{wire.Delivery: "delivery", wire.Account: "account", 9: "question(9)"} {
		if q.String() != want {
			t.Errorf("%d: %s", q, q)
		}
	}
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

// TestTheLargestCertificateFits: a certificate has whole reports, and two of them travel in one
// message with an incident's record. So the largest roster must make reports that are small enough.
func TestTheLargestCertificateFits(t *testing.T) {
	for regions := 1; regions <= roster.MaxRegions; regions++ {
		r := wire.Worst(roster.MaxRegions, roster.ServiceLimit(regions))
		n := len(r.Seal(strings.Repeat("c", 32), strings.Repeat("n", 32), wiretest.Key("n")))
		if all := roster.QuorumSize(regions) * n; all > wire.MaxCertificate {
			t.Errorf("%d regions: a report of %d bytes makes a certificate of %d, and %d fit", regions, n, all, wire.MaxCertificate)
		} else {
			t.Logf("%d regions: a report of %d bytes, a certificate of %d", regions, n, all)
		}
	}
}
