package readings

import (
	"slices"
	"time"

	"mailquorum/internal/api"
)

// The ages of the figures in the metrics.
const (
	maxAgeOfFigures = 15 * time.Minute // older ones are left out

	// The figures are read again after this many minutes. The last minute leaves time for the next scrape.
	refreshCalm      = 14
	refreshInTrouble = 2
)

// Figures returns the figures of all services without waiting, or nil. It has them read in the background when they
// are due, so a monitor that nobody scrapes never reads them.
func (rd *Readings) Figures(st api.Status) map[string]api.ServiceFigures {
	if rd.records.History == nil || st.CatchingUp {
		return nil
	}

	// The figures of a new monitor change quickly too.
	var watched time.Duration
	for _, f := range rd.figures.last() {
		watched = max(watched, f.Month.Watched)
	}
	minute := rd.node.Timing.Scale(time.Minute)
	refreshAfter := min(max(watched/8, minute), refreshCalm*minute)

	isChanging := func(in api.Incident) bool { return in.IsDelivery() && in.Closed.IsZero() }
	if slices.ContainsFunc(st.Incidents, isChanging) {
		refreshAfter = min(refreshAfter, refreshInTrouble*minute)
	}

	return rd.figures.peek(refreshAfter, maxAgeOfFigures, func() (map[string]api.ServiceFigures, error) {
		rd.records.Refresh()
		all, err := rd.records.ReadFigures(time.Now())
		if err != nil {
			rd.node.Log.Warn("cannot read the history for the metrics", "err", err)
		}
		return all, err
	})
}
