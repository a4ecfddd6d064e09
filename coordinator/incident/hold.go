package incident

import (
	"time"

	"mailquorum/internal/api"
)

// hold is the one rule by which incidents of all kinds close: all must stay well for a time that
// grows when the trouble comes back.
type hold struct {
	Relapses int           // how often it came back
	Lull     time.Duration // the longest time for which it seemed to be over
}

// countRelapse records that the trouble is back after a lull.
func (h *hold) countRelapse(lull time.Duration, t timing) {
	h.Relapses++
	if lull <= t.addUpWindow() { // no hold covers a longer one
		h.Lull = max(h.Lull, lull)
	}
}

// duration returns how long all must stay well before an incident of that level closes. Each relapse
// doubles it, and it covers twice the longest lull, up to addUpWindow.
func (h hold) duration(level api.Level, t timing) time.Duration {
	first := t.CloseHold
	if level == api.LevelDegraded || level == api.LevelRegional || level == api.LevelRoute {
		first = t.partialHold()
	}
	return min(max(first<<min(uint(h.Relapses), 5), 2*h.Lull), t.addUpWindow())
}
