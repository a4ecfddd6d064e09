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

func TestANewRegionNeedsOneArrivalInEachDirection(t *testing.T) {
	r := &roster.Roster{}
	for _, provider := range []string{"a", "b"} {
		for _, direction := range []roster.Direction{roster.Inbound, roster.Outbound} {
			name := provider + "-" + string(direction)
			r.Services = append(r.Services, roster.Service{Name: name, Provider: provider, Path: &roster.Path{Direction: direction}})
		}
	}

	up, waiting, underWay := wire.Vote{Opinion: vote.Up}, wire.Vote{Reason: vote.Starting}, wire.Vote{Reason: vote.NoData}
	for name, c := range map[string]struct {
		votes    []wire.Vote
		unproven string
	}{
		"another provider's domain waits": {[]wire.Vote{up, up, waiting, waiting}, ""},
		"no outbound mail has arrived":    {[]wire.Vote{up, waiting, up, waiting}, "a-outbound"},
		"a first message is under way":    {[]wire.Vote{up, up, underWay, waiting}, "b-inbound"},
	} {
		for i := range c.votes {
			c.votes[i].Service = uint16(i)
		}
		got := findUnproven(r, roster.Node{Role: roster.Agent}, wire.NodeState{Votes: c.votes})
		if !strings.Contains(got, c.unproven) || (got == "") != (c.unproven == "") {
			t.Errorf("%s: %q, want a doubt about %q", name, got, c.unproven)
		}
	}
}
