package instant

import (
	"testing"
	"time"
)

func TestTicksShareWholeSecondsAndAreNeverLate(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ pastSecond, period, want time.Duration }{
		{0, time.Second, time.Second},
		{300 * ms, time.Second, 700 * ms},
		{999 * ms, time.Second, ms},
		{300 * ms, 3750 * ms, 3700 * ms},
		{300 * ms, 24 * time.Hour, 24*time.Hour - 300*ms},
		{300 * ms, 200 * ms, 200 * ms},
		{2300 * ms, 5 * time.Second, 2700 * ms},
		{2300 * ms, 15 * time.Second, 12700 * ms},
		{2300 * ms, 6 * time.Second, 5700 * ms},
	} {
		now := time.Unix(1e9, 0).Add(c.pastSecond)
		if got := UntilTick(now, c.period); got != c.want {
			t.Errorf("%v past the second, with a period of %v: %v, want %v", c.pastSecond, c.period, got, c.want)
		}
	}
}
