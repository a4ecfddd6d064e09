//go:build !race

// The race detector can crash on a mesh in virtual time (golang/go#78156).

package node_test

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/tests/fake/memnet"
)

func TestSpreadBundleReachesThePeersAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &roster.Roster{Cluster: "test"}
		wiretest.AddNode(r, "eu", roster.Both, "eu")
		wiretest.AddNode(r, "us", roster.Both, "us")
		sign := func(version uint64, signer string) *bundle.Bundle {
			c := bundle.Content{Monitor: "m", Version: version, Rosters: []json.RawMessage{r.Encode()}}
			return must(bundle.Sign(c, wiretest.Key(signer)))
		}

		network := memnet.NewNetwork()
		var nodes []*node.Node
		t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // memberlist's timers run out
		for _, entry := range r.Nodes {
			n := must(node.New(node.Config{
				Roster: r, Name: entry.Name, Key: wiretest.Key(entry.Name), Bundles: bundle.NewLatest(sign(1, "operator")),
				Listener: must(network.Listen(entry.Address)), Dial: network.Dial(entry.Name),
			}))
			nodes = append(nodes, n)
			go n.Run(t.Context())
		}
		time.Sleep(10 * time.Second)

		for _, step := range []struct {
			what   string
			bundle *bundle.Bundle
			want   uint64
		}{
			{"a newer version", sign(3, "operator"), 3},
			{"an older version", sign(2, "operator"), 3},
			{"another signer", sign(4, "stranger"), 3},
		} {
			nodes[0].SpreadBundle(step.bundle.Signed)
			time.Sleep(200 * time.Millisecond)
			for _, n := range nodes {
				if got := n.Bundles.Get().Version; got != step.want {
					t.Errorf("after %s, %s has version %d, want %d", step.what, n.Name, got, step.want)
				}
			}
		}

		// The answers to pings show what a node has never sent, long before the periodic exchange of state.
		if err := nodes[0].Bundles.Offer(sign(5, "operator").Signed); err != nil {
			t.Fatal(err)
		}
		time.Sleep(35 * time.Second)
		if got := nodes[1].Bundles.Get().Version; got != 5 {
			t.Errorf("a version that was not sent is not repaired: the peer has version %d", got)
		}
	})
}
