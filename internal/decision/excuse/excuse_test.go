package excuse

import (
	"testing"

	"mailquorum/probes"
)

func TestWhatAnExcuseMeansForTheVerdict(t *testing.T) {
	for want, excuses := range map[Effect][]probes.Excuse{
		None:          {""},
		Ignored:       {Greylisted, Suppressed}, // the next message can still test the route
		CannotTell:    {Network, Clock, Host, Off, "of a later release"},
		AccountFails:  {Account, Full},
		OutsideFails:  {Outside},
		CannotReceive: {Port},
		Unproven:      {Setup},
	} {
		for _, e := range excuses {
			if got := EffectOf(e); got != want {
				t.Errorf("effect of the excuse %q = %d, want %d", e, got, want)
			}
		}
	}
}

func TestDescribe(t *testing.T) {
	for e, want := range map[probes.Excuse]string{
		Network:              "the region's own network failed",
		"of a later release": "the monitor had trouble of its own",
	} {
		if got := Describe(e); got != want {
			t.Errorf("words for the excuse %q = %q, want %q", e, got, want)
		}
	}
}

// Only a broken network, clock or process casts doubt on the whole region. A proxy's error is about one message.
func TestDoubtsRegion(t *testing.T) {
	for _, c := range []struct {
		fate   string
		excuse probes.Excuse
		want   bool
	}{
		{"missing", Network, true},
		{"missing", Clock, true},
		{"missing", Host, true},
		{"proxy-error", Network, true},
		{"proxy-error", Host, false},
		{"missing", Port, false},
		{"missing", "", false},
	} {
		o := readObservation(t, c.fate)
		o.Excuse = c.excuse
		if got := DoubtsRegion(o); got != c.want {
			t.Errorf("DoubtsRegion of %s with the excuse %q = %t, want %t", c.fate, c.excuse, got, c.want)
		}
	}
}

func TestASingleRouteHasNoOutsider(t *testing.T) {
	if IsAtOutsider(services["single-route"], readObservation(t, "rejected")) {
		t.Error("a refusal on a single route is at an outside provider, want it at the route's own")
	}
}

func TestEachExcuseHasOneRule(t *testing.T) {
	isListed := map[probes.Excuse]bool{}
	for _, r := range rules {
		if isListed[r.excuse] {
			t.Errorf("the excuse %q has a second row in rules, want one", r.excuse)
		}
		if r.effect == None {
			t.Errorf("the rule of the excuse %q has no effect, want one", r.excuse)
		}
		if r.words == "" {
			t.Errorf("the rule of the excuse %q has no words, want some for reports", r.excuse)
		}
		isListed[r.excuse] = true
	}
}
