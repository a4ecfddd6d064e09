package setup

import (
	"strings"
	"testing"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
)

// The mail of a region whose controls fail may well arrive.
func TestARegionThatAbstainsIsNotToldThatItsMailFails(t *testing.T) {
	r := &roster.Roster{Services: []roster.Service{{Name: "mail"}}}
	for opinion, want := range map[vote.Opinion]string{vote.Abstain: "it cannot test mail", vote.Down: "do not arrive"} {
		report := wire.NodeState{Votes: []wire.Vote{{Opinion: opinion}}}
		if got := findUnproven(r, roster.Node{Role: roster.Agent}, report); !strings.Contains(got, want) {
			t.Errorf("%v: %q, want %q", opinion, got, want)
		}
	}
}
