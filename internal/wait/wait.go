// Package wait has the pause that a context can cut short, and the signal that wakes a waiting goroutine.
package wait

import (
	"context"
	"time"
)

// For blocks for d. It returns false if ctx ends first.
func For(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Signal sends on a buffered channel unless it is full, and reports whether it did. It never blocks.
func Signal(c chan<- struct{}) bool {
	select {
	case c <- struct{}{}:
		return true
	default:
		return false
	}
}
