package coordinator

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
)

// A service state keeps its start time across a restart, unless the gap is long or the state
// has changed.
func TestAServiceStateOutlivesARestart(t *testing.T) {
	for name, x := range map[string]struct {
		away time.Duration
		then []api.State // the states after the restart, a minute each; "" is another restart
		kept bool
	}{
		"restart":               {time.Minute, []api.State{api.Up}, true},
		"unheard at first":      {time.Minute, []api.State{api.Unknown, api.Unknown, api.Up}, true},
		"unheard for long":      {time.Minute, append(slices.Repeat([]api.State{api.Unknown}, 11), api.Up), false},
		"away for long":         {time.Hour, []api.State{api.Up}, false},
		"something in between":  {time.Minute, []api.State{api.Down, api.Up}, false},
		"two restarts, unheard": {time.Minute, []api.State{api.Unknown, "", api.Unknown, api.Up}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st := store.NewInMemory()
				c := coordinator(t, st)
				began := time.Now()
				show := func(s api.State) {
					c.decider.states.set(time.Now(), "mail", s)
					time.Sleep(time.Minute)
				}
				for range 30 {
					show(api.Up)
				}
				time.Sleep(x.away)
				c = coordinator(t, st)
				var last time.Time
				for _, s := range x.then {
					if s == "" {
						c = coordinator(t, st)
						continue
					}
					last = time.Now()
					show(s)
				}
				want := last
				if x.kept {
					want = began
				}
				if l := c.decider.states.current["mail"]; l.State != api.Up || !l.Since.Equal(want) {
					t.Errorf("after the restart the service is %s since %v from the start, want %s since %v",
						l.State, l.Since.Sub(began), api.Up, want.Sub(began))
				}
			})
		})
	}
}

// logged counts the lines of a level that hold the words.
func logged(b *bytes.Buffer, level, words string) (n int) {
	for line := range strings.Lines(b.String()) {
		if strings.Contains(line, "level="+level) && strings.Contains(line, words) {
			n++
		}
	}
	return n
}

// tell hands the coordinator a node's signed state.
func tell(c *Coordinator, node string, change func(*wire.NodeState)) {
	r := wire.NodeState{Roster: c.node.Roster.Hash(), Boot: 1, Seq: 1}
	change(&r)
	c.node.Receive(r.Seal(c.node.Roster.Cluster, node, wiretest.Key(node)))
}

// A node that signs two states under one sequence number is logged once and shown. The first one counts.
func TestASecondReportUnderOneNumberIsLoggedOnceAndShown(t *testing.T) {
	var log bytes.Buffer
	c := coordinator(t, store.NewInMemory())
	c.node.Log = slog.New(slog.NewTextHandler(&log, nil))
	for wall := range int64(4) {
		tell(c, "agent-us", func(r *wire.NodeState) { r.Wall = wall })
	}
	if n := logged(&log, "ERROR", "from=agent-us"); n != 1 {
		t.Errorf("the node with two states under one number is logged %d times, want once:\n%s", n, &log)
	}
	if e := c.node.Board().Entry("agent-us"); e == nil || e.State.Wall != 0 {
		t.Errorf("the board's entry of agent-us = %+v, want its first state, with Wall 0", e)
	}
	for _, n := range c.Status().Nodes {
		wantEqual(t, "DuplicateKey of "+n.Name, n.DuplicateKey, n.Name == "agent-us")
	}
}

func TestAnotherRosterIsLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	c := coordinator(t, store.NewInMemory())
	c.node.Log = slog.New(slog.NewTextHandler(&log, nil))
	other := func(r *wire.NodeState) { r.Roster = [8]byte{0xab} }
	tell(c, "agent-us", other)
	tell(c, "agent-us", other)
	tell(c, "agent-us", func(r *wire.NodeState) { r.Roster = [8]byte{0xcd} }) // too soon to be logged
	tell(c, "agent-eu", other)
	tell(c, "agent-ap", func(*wire.NodeState) {})
	for _, field := range []string{"its_roster=ab", "our_roster="} {
		if n := logged(&log, "WARN", field); n != 2 {
			t.Errorf("%d warnings have %q, want 2, one for each node with another roster:\n%s", n, field, &log)
		}
	}
	rosters := map[string]string{"agent-us": "cd00000000000000", "agent-eu": "ab00000000000000"}
	for _, n := range c.Status().Nodes {
		if want := rosters[n.Name]; n.Roster != want {
			t.Errorf("%s is shown with roster %q, want %q", n.Name, n.Roster, want)
		}
	}

	// A peer that still uses the old roster returns this coordinator's own old state.
	tell(c, c.node.Name, other)
	wantEqual(t, "warnings about the coordinator's own old state", logged(&log, "WARN", "from="+c.node.Name), 0)
	for _, n := range c.Status().Nodes {
		if n.Name == c.node.Name && n.Roster != "" {
			t.Errorf("the coordinator shows itself with the other roster %q, want none", n.Roster)
		}
	}

	raw := (&wire.NodeState{Roster: [8]byte{0xef}}).Seal(c.node.Roster.Cluster, "agent-ap", wiretest.Key("agent-eu"))
	c.node.Receive(raw)
	wantEqual(t, "warnings about agent-ap after a state was forged in its name", logged(&log, "WARN", "agent-ap"), 0)
	foreign := (&wire.NodeState{Roster: c.node.Roster.Hash(), Boot: 9}).Seal("another",
		"agent-ap", wiretest.Key("agent-ap"))
	c.node.Receive(foreign)
	c.node.Receive(wire.Seal(c.node.Roster.Cluster, wire.KindIncident, "nobody", wiretest.Key("nobody"), nil))
	want := map[string]uint64{"report of another roster": 5, "bad signature": 1, "unknown node": 1}
	if got := c.Status().Refused; !maps.Equal(got, want) {
		t.Errorf("refused messages by reason = %v, want %v", got, want)
	}
}

func TestStateHoldsWhileHalfOfTheMailIsRefused(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	g := newRegions(c.node.Roster)
	now := time.Now()
	var states []api.State
	for i := range 120 {
		now = now.Add(10 * time.Second)
		fate := works
		if i < 80 && i%2 == 0 {
			fate = vote.Refused
		}
		decide(c, now, g.observeAll(now, fate))
		if i >= 30 {
			states = append(states, c.Status().Services[0].State)
		}
	}
	if got := fmt.Sprint(slices.Compact(states)); got != "[down recovering]" {
		t.Errorf("states while every other canary is refused, and afterwards = %s, want [down recovering]", got)
	}
}

func TestUnreadableMailboxShowsItsError(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	w := newRegions(c.node.Roster)
	w.faults = map[int][]vote.Fault{
		0: {{Part: vote.PartScan, Name: "inbox", Reason: "connection refused", Services: []uint16{0}}},
	}
	now := time.Now()
	decide(c, now, w.observeAll(now, vote.Unreadable))
	g := c.Status().Services[0].Regions[0]
	wantEqual(t, "reply of the region whose scans fail", g.Reply, "mailbox inbox: connection refused")
	v := c.decider.providers["provider"].machine.Verdict("mail")
	wantEqual(t, "regions that vote down", v.Down, 3)
	wantEqual(t, "regions that blame our account", v.Count((*verdict.Ballot).HasRefusedAccount), 0)
}

func TestDomainWithoutOutsideAccountIsNotWatched(t *testing.T) {
	got := describeUnwatched([]roster.Service{
		{Path: &roster.Path{Domain: "whole.test", Direction: roster.Internal}},
		{Path: &roster.Path{Domain: "whole.test", Direction: roster.Inbound}},
		{Path: &roster.Path{Domain: "inner.test", Direction: roster.Internal}},
		{Name: "single-route"},
	})
	if len(got) != 1 || !strings.Contains(got[0], "Only mail within inner.test is monitored") {
		t.Errorf("describeUnwatched() = %q, want one sentence: that only mail within inner.test is monitored", got)
	}
}
