//go:build !race

package scenario

import "testing"

// A gateway refuses all mail of eight domains for 20 minutes. It then comes back overloaded, and refuses three messages
// in ten. The alert must stay open, because mail does not work again (promise 4). One arrival for each domain is no
// recovery, and calling it one would wake somebody again.
func TestAnUnevenRecoveryKeepsTheAlertOpen(t *testing.T) {
	s, err := Parse("uneven", `regions a b c
domains 8
outside 2
worked
age 1h
+0m-+20m all:inbound bounce 554 5.7.1
+20m-+2h all:inbound bounce 554 5.7.1 share 30%
until +40m
expect 1 alerts
expect no closed delivery`)
	if err != nil {
		t.Fatal(err)
	}
	for seed := uint64(1); seed <= 8; seed++ {
		if err := s.Vary(seed).Run().Err(); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}
