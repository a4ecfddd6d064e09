// Package instant has min and max for times, which the built-in functions cannot compare. It also finds the times of
// ticks, and the starts of days.
package instant

import (
	"time"
)

// Max returns the later of two times. The zero time is earlier than any other.
func Max(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Min returns the earlier of two times. The zero time is earlier than any other.
func Min(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// Earliest returns the earlier of two times, of which either may be unset. It is zero only if both are.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// StartOfDay returns when the day begins that is n days after that of t, in the location of t. That is midnight, unless
// the clocks skip it, as those of Chile do in spring.
func StartOfDay(t time.Time, n int) time.Time {
	year, month, day := t.Date()
	start := time.Date(year, month, day+n, 0, 0, 0, 0, t.Location())
	if isEveningBefore := start.Hour() > 12; isEveningBefore {
		_, start = start.ZoneBounds()
	}
	return start
}

// UntilTick returns the pause before the next round of periodic work. It shortens the period so that it ends on a
// whole second of the clock, and on a multiple of five seconds if the period is such a multiple. All loops that
// pause so share one wake-up of the process. A period of less than a second stays as it is.
func UntilTick(now time.Time, period time.Duration) time.Duration {
	grain := time.Second
	switch {
	case period < time.Second:
		return period
	case period%(5*time.Second) == 0:
		grain = 5 * time.Second
	}

	end := now.Add(period).Round(0)
	return period - end.Sub(end.Truncate(grain))
}
