// Package instant has min and max for times, which the built-in functions cannot compare.
package instant

import "time"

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
