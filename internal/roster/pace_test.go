package roster

import (
	"testing"
	"time"
)

// TestAPaceSpendsItsShareAndNoMore tries each share that limits a route.
func TestAPaceSpendsItsShareAndNoMore(t *testing.T) {
	for _, interval := range []time.Duration{17 * time.Second, time.Minute, time.Hour} {
		timing := DeriveTiming(interval, 5*time.Minute)
		for share := MinShare; share < timing.MostPerDay(); share++ {
			p, isLimited := PlanPace(timing, share)
			scheduled := PerDay(p.Interval)

			if !isLimited || p.Interval < interval || scheduled+p.Reserve != share || p.Reserve < min(outageReserve, share/2) {
				t.Fatalf("interval %v, share %d: %+v", interval, share, p)
			}
			if isSlowed := p.Interval > interval; isSlowed && share <= PerDay(time.Minute) && 2*scheduled < share {
				t.Fatalf("interval %v, share %d: %+v spends less than half of it in health", interval, share, p)
			}
		}

		if p, isLimited := PlanPace(timing, timing.MostPerDay()); isLimited {
			t.Errorf("a share that cannot be exceeded gives %+v", p)
		}
	}
}
