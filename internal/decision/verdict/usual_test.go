package verdict

import (
	"slices"
	"testing"
	"time"

	"mailquorum/internal/decision/observation"
)

func TestHeldMailIsNotUsual(t *testing.T) {
	arrivals := func(n int, latency time.Duration) []*sample {
		return slices.Repeat([]*sample{{Observation: &observation.Observation{Latency: latency, Overdue: time.Minute}}}, n)
	}

	if got := usualLatency(arrivals(2, time.Second)); got != 0 {
		t.Errorf("usual latency after only two arrivals = %v, want 0 (not known yet)", got)
	}
	if got := usualLatency(append(arrivals(5, time.Second), arrivals(20, 3*time.Minute)...)); got != time.Second {
		t.Errorf("usual latency after 5 arrivals in 1s and 20 overdue ones = %v, want 1s", got)
	}
}
