package verdict

import (
	"fmt"
	"slices"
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

// says is one vote on the service at place 0.
func says(o vote.Opinion, epoch uint64) []wire.Vote {
	return []wire.Vote{{Opinion: o, Epoch: epoch, Count: wire.Count{Sent: 1}}}
}

// five is the advised cluster: five regions, three coordinators.
func five() *roster.Roster {
	return wiretest.NewRoster([]string{"mail"}, "a", "b", "c", "d", "e")
}

const self = "coordinator-a"

// settled returns a cluster in which all have heard each other and voted alike.
func settled(r *roster.Roster, o vote.Opinion, epoch uint64) *wiretest.Cluster {
	c := wiretest.New(r)
	c.NodeBoard(self)
	for range 2 {
		c.Round(time.Second, func(roster.Node) []wire.Vote { return says(o, epoch) })
	}
	return c
}

func tally(c *wiretest.Cluster, epoch uint64) Verdict {
	return CountBallots(wire.Delivery, "mail", epoch, Collect(c.NodeBoard(self), c.Roster, wire.Delivery, "mail", c.Now), c.Now)
}

// TestCollectFreshness: a report counts while an echo proves that it is not older
// than Timing.Fresh, on the coordinator's own clock.
func TestCollectFreshness(t *testing.T) {
	c := settled(five(), vote.Up, 1)
	if v := tally(c, 1); v.Up != 5 || v.State != Up {
		t.Fatalf("%s", v.FormatTable())
	}
	fresh := c.Roster.Timing.WithDefaults().Fresh
	c.Now = c.Now.Add(fresh - time.Second)
	if v := tally(c, 1); v.Up != 5 {
		t.Errorf("just fresh:\n%s", v.FormatTable())
	}
	c.Now = c.Now.Add(time.Millisecond)
	v := tally(c, 1)
	if v.Up != 0 || v.Silent != 5 || v.Ballots[0].Fresh || v.Ballots[0].signed.raw != nil || v.Ballots[0].Age <= fresh {
		t.Errorf("no longer fresh:\n%s%+v", v.FormatTable(), v.Ballots[0])
	}
	// Their new reports are no fresher, because they have received nothing from the coordinator since.
	c.Hears = func(to, from string) bool { return to == self }
	c.Round(0, func(roster.Node) []wire.Vote { return says(vote.Up, 1) })
	if v := tally(c, 1); v.Up != 0 {
		t.Errorf("they do not hear us:\n%s", v.FormatTable())
	}
}

// TestCollectNeedsTheRoster: reports of another roster do not count under this one.
func TestCollectNeedsTheRoster(t *testing.T) {
	c := settled(five(), vote.Down, 1)
	other := five()
	other.Timing.CloseHold = time.Hour
	if b := Collect(c.NodeBoard(self), other, wire.Delivery, "mail", c.Now); len(b) != 5 || b[0].Fresh {
		t.Errorf("%+v", b)
	}
	same := five()
	if b := Collect(c.NodeBoard(self), same, wire.Delivery, "mail", c.Now); !b[0].Fresh || b[0].Vote.Opinion != vote.Down {
		t.Errorf("an equal roster: %+v", b)
	}
	if b := Collect(c.NodeBoard(self), same, wire.Delivery, "none", c.Now); b != nil {
		t.Errorf("no such service: %+v", b)
	}
}

// TestCollectAsksTheVotersOnly: N is the regions that the roster gives the service.
func TestCollectAsksTheVotersOnly(t *testing.T) {
	r := five()
	r.Services[0].Regions = []string{"d", "b", "c"}
	c := settled(r, vote.Down, 1)
	v := tally(c, 1)
	if v.N != 3 || v.Q != 2 || v.Down != 3 || v.Ballots[0].Region.Name != "b" {
		t.Errorf("%s", v.FormatTable())
	}
	if _, ok := v.Certificate(vote.Down); !ok {
		t.Error("no certificate")
	}
}

// TestUnknownOpinion: an opinion from a later version does not count as a vote.
func TestUnknownOpinion(t *testing.T) {
	c := settled(five(), 7, 1)
	if v := tally(c, 1); v.Silent != 5 || v.State != Unsettled {
		t.Errorf("%s", v.FormatTable())
	}
}

// TestOrderOfArrivalNeverMatters. Repetitions and later replays do not matter either.
func TestOrderOfArrivalNeverMatters(t *testing.T) {
	r := five()
	c := wiretest.New(r)
	c.NodeBoard(self)
	opinions := []vote.Opinion{vote.Down, vote.Up, vote.Abstain, vote.Unsettled, vote.Down}
	var said [][]byte // newest last
	for round := range 3 {
		c.SendReport(self)
		for i, g := range r.Regions {
			said = append(said, c.Compose("agent-"+g.Name, says(opinions[(i+round)%5], 1)...))
		}
	}
	spoken := uint64(3)
	verdictOf := func(order [][]byte) Verdict {
		b := wire.NewBoard(r, self)
		for i := range spoken {
			b.RecordSent(c.Now, 1, i+1)
		}
		for _, raw := range order {
			e, _ := wire.Parse(raw)
			b.Accept(c.Now, e, raw)
		}
		return CountBallots(wire.Delivery, "mail", 1, Collect(b, r, wire.Delivery, "mail", c.Now), c.Now)
	}
	for _, raw := range said {
		c.DeliverReport(raw)
	}
	want := verdictOf(said)
	rapid.Check(t, func(t *rapid.T) {
		order := rapid.Permutation(said).Draw(t, "order")
		order = append(order, rapid.SliceOfN(rapid.SampledFrom(said), 0, 10).Draw(t, "again")...)
		got := verdictOf(order)
		if got.FormatTable() != want.FormatTable() || got.State != want.State || got.Count != want.Count {
			t.Fatalf("%s\nwant\n%s", got.FormatTable(), want.FormatTable())
		}
	})
}

// TestReplaysMakeNoVote: a verdict depends only on the newest fresh reports, however often or late
// older ones are replayed.
func TestReplaysMakeNoVote(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := settled(five(), vote.Up, 1)
		var kept [][]byte
		for range rapid.IntRange(1, 4).Draw(t, "rounds") {
			c.SendReport(self)
			for _, g := range c.Roster.Regions {
				raw := c.Compose("agent-"+g.Name, says(vote.Down, 1)...)
				kept = append(kept, raw)
				if rapid.IntRange(0, 3).Draw(t, "lost") > 0 {
					c.DeliverReport(raw)
				}
			}
			c.Now = c.Now.Add(time.Second)
		}
		c.Round(time.Second, func(roster.Node) []wire.Vote { return says(vote.Up, 1) })
		replay := func() {
			for _, raw := range rapid.SliceOfN(rapid.SampledFrom(kept), 1, 20).Draw(t, "replayed") {
				e, _ := wire.Parse(raw)
				c.NodeBoard(self).Accept(c.Now, e, raw)
			}
		}
		replay()
		if v := tally(c, 1); v.Up != 5 {
			t.Fatalf("replayed:\n%s", v.FormatTable())
		}
		// A restarted coordinator has forgotten the reports that it received, but nobody echoes it.
		c.Restart(self)
		replay()
		if v := tally(c, 1); v.CanTell() != 0 {
			t.Fatalf("replayed to one that forgot:\n%s", v.FormatTable())
		}
		// A late report counts as silence, not as a vote.
		c.Now = c.Now.Add(c.Roster.Timing.WithDefaults().Fresh + time.Second)
		replay()
		if v := tally(c, 1); v.CanTell() != 0 {
			t.Fatalf("delayed:\n%s", v.FormatTable())
		}
	})
}

func drawBallots(t *rapid.T, least, most int) []Ballot {
	n := rapid.IntRange(least, most).Draw(t, "regions")
	out := make([]Ballot, n)
	for i := range out {
		out[i] = drawBallot(t, i)
	}
	return out
}

func drawBallot(t *rapid.T, i int) Ballot {
	return Ballot{
		Region:      roster.Region{Name: fmt.Sprintf("r%d", i), Domain: rapid.SampledFrom([]string{"", "x", "y", "z"}).Draw(t, "domain")},
		Fresh:       rapid.IntRange(0, 5).Draw(t, "fresh") > 0,
		Epoch:       uint64(1 + rapid.IntRange(0, 6).Draw(t, "epoch")/6),
		Vote:        vote.Vote{Opinion: rapid.SampledFrom([]vote.Opinion{vote.Down, vote.Down, vote.Down, vote.Down, vote.Up, vote.Abstain, vote.Unsettled}).Draw(t, "opinion"), Stage: rapid.SampledFrom([]probes.Stage{probes.StageAuth, probes.StageConnect, probes.StageTransit}).Draw(t, "stage")},
		Credentials: rapid.SampledFrom([]string{"", "one", "two"}).Draw(t, "account"),
	}
}

// twin is Tally's rule for opening, written another way: some q votes, taken from
// all subsets, that satisfy every condition.
func twin(ballots []Ballot) bool {
	n := len(ballots)
	domains := map[string]bool{}
	for _, b := range ballots {
		domains[b.Region.FailureDomain()] = true
	}
	for set := range 1 << n {
		votes, from, accounts, auth := 0, map[string]bool{}, map[string]bool{}, false
		for i, b := range ballots {
			if set>>i&1 == 0 {
				continue
			}
			if !b.Fresh || b.Epoch != 1 || b.Vote.Opinion != vote.Down {
				votes = -n
				break
			}
			votes++
			from[b.Region.FailureDomain()] = true
			accounts[b.Credentials] = true
			auth = auth || b.Vote.Stage == probes.StageAuth
		}
		if 2*votes > n && len(from) >= min(2, len(domains)) && (!auth || len(accounts) >= 2) {
			return true
		}
	}
	return false
}

func TestTallyAgainstItsTwin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ballots := drawBallots(t, 1, 7)
		v := CountBallots(wire.Delivery, "mail", 1, ballots, wiretest.Start)
		if want := twin(ballots); v.CanOpenIncident() != want {
			t.Fatalf("opens: %v, want %v\n%s", v.CanOpenIncident(), want, v.FormatTable())
		}
		if v.Down+v.Up+v.Abstain+v.Silent != v.N || v.N != len(ballots) || v.Q != len(ballots)/2+1 {
			t.Fatalf("%+v", v)
		}
		if v.CanOpenIncident() && (v.IsBlind() || v.Down < v.Q || (v.State == Full) != (v.Up == 0)) || v.State == Blind && !v.IsBlind() {
			t.Fatalf("%+v", v)
		}
	})
}

// TestMinorityNeverOpens: fewer than q regions open nothing, even if no other region contradicts them.
func TestMinorityNeverOpens(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ballots := drawBallots(t, 1, 9)
		liars := rapid.IntRange(0, roster.QuorumSize(len(ballots))-1).Draw(t, "liars")
		loud := rapid.Bool().Draw(t, "loud")
		for i := range ballots {
			if i < liars && loud {
				ballots[i].Fresh, ballots[i].Epoch, ballots[i].Vote = true, 1, vote.Vote{Opinion: vote.Down, Stage: probes.StageTransit, Weight: 10}
			}
			if i >= liars && ballots[i].Vote.Opinion == vote.Down {
				ballots[i].Vote.Opinion = rapid.SampledFrom([]vote.Opinion{vote.Up, vote.Abstain, vote.Unsettled}).Draw(t, "honest")
			}
		}
		v := CountBallots(wire.Delivery, "mail", 1, rapid.Permutation(ballots).Draw(t, "order"), wiretest.Start)
		if v.CanOpenIncident() {
			t.Fatalf("%d of %d open\n%s", liars, v.N, v.FormatTable())
		}
	})
}

// Bug 10 of other probers: a majority of the reachable nodes, so that a single live node declares an
// outage. Here silence takes votes away, and never adds weight to those that are left.
func TestBug10KillingMembersNeverLowersQ(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ballots := drawBallots(t, 1, 9)
		before := CountBallots(wire.Delivery, "mail", 1, ballots, wiretest.Start)
		after := slices.Clone(ballots)
		for i := range after {
			if rapid.Bool().Draw(t, "killed") {
				after[i].Fresh = false
			}
		}
		v := CountBallots(wire.Delivery, "mail", 1, after, wiretest.Start)
		if v.Q != before.Q || v.N != before.N || v.CanOpenIncident() && !before.CanOpenIncident() || v.Up >= v.Q && before.Up < before.Q {
			t.Fatalf("before\n%safter\n%s", before.FormatTable(), v.FormatTable())
		}
	})
}

// TestOrderOfBallotsNeverMatters for the tally.
func TestOrderOfBallotsNeverMatters(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ballots := drawBallots(t, 1, 9)
		a := CountBallots(wire.Delivery, "mail", 1, ballots, wiretest.Start)
		b := CountBallots(wire.Delivery, "mail", 1, rapid.Permutation(ballots).Draw(t, "order"), wiretest.Start)
		a.Ballots, b.Ballots = nil, nil
		if d := cmp.Diff(a, b); d != "" {
			t.Fatal(d)
		}
	})
}

// TestOwnAccount: a region that has no opinion because its own account is refused reports that reason.
func TestOwnAccount(t *testing.T) {
	c := wiretest.New(five())
	c.NodeBoard(self)
	n := 0
	c.Round(time.Second, func(roster.Node) []wire.Vote {
		n++
		return []wire.Vote{{Opinion: [...]vote.Opinion{0, vote.Unsettled, vote.Up, vote.Down, vote.Abstain, vote.Unsettled}[n], Epoch: 1},
			{Question: wire.Account, Opinion: [...]vote.Opinion{0, vote.Down, vote.Down, vote.Down, vote.Down, vote.Up}[n]}}
	})
	v := tally(c, 1)
	if countOwnAccount(v) != 1 || v.Ballots[0].Vote.Reason != vote.OwnAccount || v.Ballots[4].Vote.Reason == vote.OwnAccount {
		t.Errorf("%d\n%s", countOwnAccount(v), v.FormatTable())
	}
}

// TestOneAccountsPasswordOpensNothing: any number of regions with the same credentials see AUTH
// refused, while others have their own. That is the monitor's password problem. It becomes an outage
// with a second credential domain.
func TestOneAccountsPasswordOpensNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ballots := drawBallots(t, 2, 9)
		refused := 0
		for i := range ballots {
			b := &ballots[i]
			if b.Vote.Opinion == vote.Down {
				b.Vote.Stage, b.Credentials = probes.StageAuth, "one"
				if b.Fresh && b.Epoch == 1 {
					refused = i + 1
				}
			}
		}
		v := CountBallots(wire.Delivery, "mail", 1, ballots, wiretest.Start)
		if v.CanOpenIncident() {
			t.Fatalf("one expired password\n%s", v.FormatTable())
		}
		if refused == 0 {
			return
		}
		ballots[refused-1].Credentials = "two"
		domains := map[string]bool{}
		all := map[string]bool{}
		for i, b := range ballots {
			all[b.Region.FailureDomain()] = true
			if v.effectiveOpinion(&ballots[i]) == vote.Down {
				domains[b.Region.FailureDomain()] = true
			}
		}
		w := CountBallots(wire.Delivery, "mail", 1, ballots, wiretest.Start)
		if want := w.Down >= w.Q && w.Down > 1 && len(domains) >= min(2, len(all)); w.CanOpenIncident() != want {
			t.Fatalf("two accounts: opens %v, want %v\n%s", w.CanOpenIncident(), want, w.FormatTable())
		}
	})
}
