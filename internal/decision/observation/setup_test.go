package observation

import (
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestWhatEndsASetup(t *testing.T) {
	service := &roster.Service{
		Slow:   time.Minute,
		Path:   &roster.Path{Domain: "example.com", Direction: roster.Inbound},
		Routes: []roster.Route{{Name: "relay"}, {Name: "bypass", Interval: time.Hour}},
	}
	late := Observation{Outcome: probes.Late, Latency: 6 * time.Minute}

	for name, c := range map[string]struct {
		seen Observation
		n    int
		ends bool
	}{
		"one message in time":           {Observation{Outcome: probes.Delivered, Latency: time.Minute}, 1, true},
		"nine late ones":                {late, 9, false},
		"ten late ones":                 {late, 10, true},
		"lost ones":                     {Observation{Outcome: probes.Lost}, 20, false},
		"one that waited for our port":  {Observation{Outcome: probes.Delivered, HasWaited: true}, 1, false},
		"messages that bypass the gate": {Observation{Outcome: probes.Delivered, Route: 1}, 20, false},
		"messages with an attachment": {Observation{
			Outcome: probes.Delivered,
			Variant: roster.Variant{IsContent: true},
		}, 20, false},
	} {
		t.Run(name, func(t *testing.T) {
			var s Setups
			for i := range c.n { // Learn gets each message twice, and never together with an earlier one
				c.seen.ID = uint64(i)
				s.Learn(service, roster.DefaultTiming(), []*Observation{&c.seen})
				s.Learn(service, roster.DefaultTiming(), []*Observation{&c.seen})
			}
			if hasEnded := !s.IsSettingUp(service); hasEnded != c.ends {
				t.Errorf("the setup has ended after %d such messages = %t, want %t", c.n, hasEnded, c.ends)
			}
		})
	}
}
