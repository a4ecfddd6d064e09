// Package wait has the pause that a context can cut short, the signal that wakes a waiting goroutine, and the grace
// period for work that is under way at a stop.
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

// WithGracePeriod returns a context that ends grace after parent does, or when done is called.
func WithGracePeriod(parent context.Context, grace time.Duration) (ctx context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() {
		For(ctx, grace)
		cancel(context.Cause(parent))
	})
	return ctx, func() {
		stop()
		cancel(nil)
	}
}
