//go:build !race

package scenario

import "testing"

// Two of three regions share a network, and the third is off. A partial loss must then wake somebody once, as a stop
// does, while late mail and a small loss must not.
func TestAPartialLossThatOnlyOneNetworkCanSee(t *testing.T) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make stories runs it")
	}
	t.Parallel()

	const once = "\nexpect 1 alerts\nexpect no closed unconfirmed before +3h\nexpect closed unconfirmed by +5h"
	for name, story := range map[string]string{
		"half vanishes":   "+20m-+3h all:inbound drop share 50%\nexpect opened unconfirmed by +80m" + once,
		"half bounces":    "+20m-+3h all:inbound bounce 554 5.7.1 share 50%\nexpect opened unconfirmed by +80m" + once,
		"a fifth is late": "+20m-+3h all:inbound late after 2m share 20%\nexpect no alert",
		"a little lost":   "+20m-+3h all:inbound drop share 3%\nexpect no alert",
	} {
		s, err := Parse(name, "regions a@aws b@aws c\noutside 2\nworked\nuntil +5h\n+0m c stopped\n"+story)
		if err != nil {
			t.Fatal(err)
		}
		for seed := uint64(1); seed <= 4; seed++ {
			if err := s.Vary(seed).Run().Err(); err != nil {
				t.Errorf("%s, seed %d: %.600v", name, seed, err)
			}
		}
	}
}
