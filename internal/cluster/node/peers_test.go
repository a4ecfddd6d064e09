package node

import (
	"encoding/json"
	"testing"
	"time"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
)

// After each apply, status once accused healthy nodes of another roster, because their old reports were still relayed.
func TestOnlyAnUnknownRosterIsForeign(t *testing.T) {
	earlier := wiretest.NewRoster([]string{"old"}, "eu", "us")
	unknown := wiretest.NewRoster([]string{"other"}, "eu", "us")
	current := wiretest.NewRoster([]string{"mail"}, "eu", "us")
	next := wiretest.NewRoster([]string{"new"}, "eu", "us")
	content := bundle.Content{Version: 3, Rosters: []json.RawMessage{earlier.Encode(), current.Encode(), next.Encode()}}
	received, err := bundle.Sign(content, roster.GenerateKey())
	if err != nil {
		t.Fatal(err)
	}

	self := current.Nodes[0].Name
	peer := current.Nodes[1].Name
	n, err := New(Config{Roster: current, Name: self, Key: wiretest.Key(self), Bundles: bundle.NewLatest(received)})
	if err != nil {
		t.Fatal(err)
	}

	n.Receive(wiretest.New(earlier).Compose(peer))
	n.Receive(wiretest.New(next).Compose(peer)) // it has reloaded first
	if p := n.Peers(time.Now())[1]; p.ForeignRoster != "" || len(n.RefusedCounts()) > 0 {
		t.Errorf("reports under known rosters give the roster %q and the refusals %v", p.ForeignRoster, n.RefusedCounts())
	}

	n.Receive(wiretest.New(unknown).Compose(peer))
	if p := n.Peers(time.Now())[1]; p.ForeignRoster == "" || len(n.RefusedCounts()) != 1 {
		t.Errorf("a report under an unknown roster gives the roster %q and the refusals %v", p.ForeignRoster, n.RefusedCounts())
	}

	cluster := wiretest.New(current)
	cluster.SendReport(self)
	n.board.RecordSent(time.Now(), 1, 1)
	n.Receive(cluster.Compose(peer))
	if p := n.Peers(time.Now())[1]; !p.Fresh || p.ForeignRoster != "" {
		t.Errorf("after a report under our roster: fresh %v, roster %q", p.Fresh, p.ForeignRoster)
	}
}
