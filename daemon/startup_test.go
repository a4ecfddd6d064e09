package daemon

import (
	"testing"

	"mailquorum/internal/cluster/node"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/testing/wiretest"
)

func TestAStartingHostSaysThatItWaitsForTheSecondNetwork(t *testing.T) {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
	r.Regions[0].Domain, r.Regions[1].Domain = "aws", "aws"

	for silent, want := range map[string]string{"b": "", "c": "waiting for votes on mail from c (not heard yet)"} {
		var peers []node.Peer
		for _, n := range r.Nodes {
			report := wire.NodeState{Votes: []wire.Vote{{Opinion: vote.Up}}}
			peers = append(peers, node.Peer{Node: n, Fresh: n.Region != silent, Report: report})
		}
		if got := describeWait(r, r.Nodes[0], peers); got != want {
			t.Errorf("while %s is silent, the host says %q, want %q", silent, got, want)
		}
	}
}
