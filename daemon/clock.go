package daemon

import "time"

// maxStepBack is how far the clock may be set back under a running node. The times that the node then has in the future
// are past again before any message is overdue.
const maxStepBack = 10 * time.Second

// clockWatch notices that the wall clock is set, by comparing it with the monotonic clock.
type clockWatch struct {
	offset func() time.Duration // see Hooks.ClockOffset; may be nil
	last   time.Time            // with its monotonic reading
	wall   time.Time            // what the wall clock showed then
}

func newClockWatch(offset func() time.Duration) *clockWatch {
	w := &clockWatch{offset: offset}
	w.stepBack()
	return w
}

// stepBack returns by how much the wall clock was set back since the last call.
func (w *clockWatch) stepBack() time.Duration {
	now := time.Now()
	wall := now.Round(0)
	if w.offset != nil {
		wall = wall.Add(w.offset())
	}

	step := now.Sub(w.last) - wall.Sub(w.wall)
	w.last, w.wall = now, wall
	return step
}
