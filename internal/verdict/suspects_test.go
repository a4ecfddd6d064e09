package verdict

import (
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
)

func TestItTakesAQuorumToClearAParty(t *testing.T) {
	const gateway, mailbox roster.PartySet = 1, 2
	for name, c := range map[string]struct {
		votes []roster.PartySet // of the regions, out of three, that vote down
		want  roster.PartySet
	}{
		"all agree":                    {[]roster.PartySet{gateway, gateway, gateway}, gateway},
		"one still lacks its witness":  {[]roster.PartySet{gateway, gateway, gateway | mailbox}, gateway},
		"one lies":                     {[]roster.PartySet{gateway, gateway, mailbox}, gateway},
		"one lies, and one is silent":  {[]roster.PartySet{gateway, mailbox}, gateway | mailbox},
		"only one has seen a witness":  {[]roster.PartySet{gateway, gateway | mailbox, gateway | mailbox}, gateway | mailbox},
		"the service has no such path": {[]roster.PartySet{0, 0}, 0},
	} {
		v := Verdict{N: 3, Q: 2}
		for _, suspects := range c.votes {
			v.Ballots = append(v.Ballots, Ballot{Fresh: true, Vote: vote.Vote{Opinion: vote.Down, Suspects: suspects}})
		}
		if got := v.Suspects(); got != c.want {
			t.Errorf("%s: got %02b, want %02b", name, got, c.want)
		}
	}
}

func TestAChangeNeedsAQuorum(t *testing.T) {
	at := time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)
	seen := func(records string, after time.Duration) Ballot {
		return Ballot{Fresh: true, Changes: []vote.Change{{Kind: vote.ChangedMX, Old: "10 old", New: records, At: at.Add(after)}}}
	}

	v := Verdict{N: 3, Q: 2, Ballots: []Ballot{seen("10 new", 0), seen("10 hijacked", 0), {Fresh: true}}}
	if got := v.Changes(); got != nil {
		t.Errorf("no two agree, but got %v", got)
	}
	v.Ballots[2] = seen("10 new", time.Minute)
	if got := v.Changes(); len(got) != 1 || got[0].New != "10 new" || !got[0].At.Equal(at.Add(time.Minute)) {
		t.Errorf("got %v, want the change as the second region saw it", got)
	}
}
