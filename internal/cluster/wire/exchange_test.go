package wire_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// link is the agent of region a, and a peer that takes its observations.
type link struct {
	roster    *roster.Roster
	feed      observation.Feed
	boot, seq uint64
	skew      time.Duration // of the agent's clock
	peer      *wire.Exchange
	confirmed wire.NodeState // the peer's newest report that has reached the agent
}

func newLink() *link {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b")
	return &link{roster: r, boot: 1, peer: wire.NewExchange(r)}
}

func (l *link) compose() *wire.Entry {
	l.seq++
	report := wire.NodeState{Boot: l.boot, Seq: l.seq, Wall: now.Add(l.skew).UnixMilli()}
	report.Cursors = []wire.Cursor{{Boot: l.boot, Revision: l.feed.Revision()}}
	report.AddObservations(&l.feed, 0, []*wire.NodeState{&l.confirmed}, func(t time.Time) time.Time { return t.Add(l.skew) })
	return &wire.Entry{Node: l.roster.Nodes[0], State: report, Received: now}
}

// exchange lets a report through in each direction.
func (l *link) exchange() {
	l.confirmed.Cursors = l.peer.Cursors()
	l.peer.Receive(l.compose(), 0)
}

func (l *link) observe(id int, reply string) {
	sent := now.Add(-time.Duration(id) * time.Second)
	l.feed.Put(observation.Observation{ID: uint64(id), Sent: sent, Known: sent, Outcome: probes.Bounced, Reply: probes.Reply{Text: reply}})
}

// Reports get lost, and either side restarts. Once reports get through again, the peer has everything.
func TestAPeerGetsWhatItMissed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := newLink()
		observed := 0
		t.Repeat(map[string]func(*rapid.T){
			"observe": func(t *rapid.T) {
				for range min(rapid.SampledFrom([]int{1, 2, 210}).Draw(t, "n"), 250-observed) {
					observed++
					l.observe(observed, "")
				}
			},
			"lose a report":     func(*rapid.T) { l.compose() },
			"only the agent's":  func(*rapid.T) { l.peer.Receive(l.compose(), 0) },
			"both":              func(*rapid.T) { l.exchange() },
			"restart the peer":  func(*rapid.T) { l.peer = wire.NewExchange(l.roster) },
			"restart the agent": func(*rapid.T) { l.boot++ },
		})

		for range 4 {
			l.exchange()
		}
		if got := len(l.peer.Log().Of(0)); got != observed || l.peer.Completed(0).IsZero() {
			t.Fatalf("the peer has %d of %d observations, complete at %v", got, observed, l.peer.Completed(0))
		}
	})
}

// A node that still lacks observations must not take the region for fresh, or it would judge on a part.
func TestAPeerKnowsThatItLacksSome(t *testing.T) {
	l := newLink()
	for id := range 900 {
		l.observe(id, strings.Repeat("x", 150))
	}
	if wantsMore := l.peer.Receive(l.compose(), 0); !wantsMore || !l.peer.Completed(0).IsZero() {
		t.Errorf("with %d of 900: wants more %v, complete at %v", len(l.peer.Log().Of(0)), wantsMore, l.peer.Completed(0))
	}

	l.exchange()
	if n := len(l.peer.Log().Of(0)); n != 900 || l.peer.Completed(0).IsZero() {
		t.Errorf("after the next report: %d of 900, complete at %v", n, l.peer.Completed(0))
	}
}

func TestTheTimesOfAWrongClockAreCorrected(t *testing.T) {
	for _, skew := range []time.Duration{0, time.Hour, -time.Hour, 3 * time.Second, -365 * roster.Day} {
		l := newLink()
		l.skew = skew
		l.observe(60, "")
		l.exchange()
		if all := l.peer.Log().Of(0); len(all) != 1 || !all[0].Sent.Equal(now.Add(-time.Minute)) {
			t.Errorf("a clock that is %v ahead: %v", skew, all)
		}
	}
}

func TestImpossibleObservationsAreLeftOut(t *testing.T) {
	l := newLink()
	e := l.compose()
	past := now.Add(-time.Minute).UnixMilli()
	e.State.Batches = []wire.Batch{{Upto: 4, Observations: []wire.Observation{
		{ID: 1, Sent: past, Service: 7},
		{ID: 2, Sent: past, Route: 7},
		{ID: 3, Sent: now.Add(time.Hour).UnixMilli()},
		{ID: 4, Sent: past, Known: math.MaxUint32, Text: strings.Repeat("x", 5000)},
	}}}
	l.peer.Receive(e, 0)

	all := l.peer.Log().Of(0)
	if len(all) != 1 || all[0].Known.After(now.Add(wire.MaxClockError)) || len(all[0].Reply.Text) > probes.MaxServerText {
		t.Errorf("the log has %+v", all)
	}
}
