package observer

import (
	"testing"

	"mailquorum/probes"
)

func TestMailOfOneMinuteGetsDifferentFreshAddresses(t *testing.T) {
	seen := map[string]bool{}
	for i := range 200 {
		seen[FreshPlus(probes.ID{1, 2, 3, 15: byte(i)})] = true
	}
	if len(seen) != 200 {
		t.Errorf("200 messages have got %d addresses", len(seen))
	}
}
