package terms

import (
	"slices"
	"time"

	"mailquorum/coordinator/records/sla"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

// ListWindows returns the windows that the file has had, with each occurrence of a weekly one in [from, until). Each is
// cut to the time in which the file had it: no edit excuses the past, and none takes back what has passed.
func (l Log) ListWindows(from, until time.Time) (all []api.Remark) {
	last := map[string][]int{} // by ID: where all has the windows of the terms before
	for i, t := range l {
		begin, end := instant.Max(from, t.From), until
		if i+1 < len(l) {
			end = instant.Min(end, l[i+1].From)
		}
		if !begin.Before(end) {
			continue
		}

		for _, planned := range t.Windows {
			for _, w := range planned.Expand(begin, end) {
				r := w.Remark()
				r.From = instant.Max(r.From, t.From)
				if i+1 < len(l) {
					r.Until = instant.Min(r.Until, l[i+1].From)
				}
				if !r.From.Before(instant.Min(r.Until, until)) || !r.Until.After(from) {
					continue
				}

				k := slices.IndexFunc(last[r.ID], func(k int) bool {
					return all[k].Until.Equal(r.From) && slices.Equal(all[k].Services, r.Services)
				})
				if k >= 0 { // an edit of something else has divided it
					all[last[r.ID][k]].Until = r.Until
					continue
				}
				last[r.ID] = append(last[r.ID], len(all))
				all = append(all, r)
			}
		}
	}
	return all
}

// findMaintenance returns the windows that count for a provider, cut to [since, until). Maintenance before the first
// measurement must neither use up the allowance, nor make the time after it look like a gap in the monitoring. Future
// maintenance may still be called off.
func (e *evaluation) findMaintenance(provider string, since, until time.Time) (windows []api.Remark, spans []sla.Span) {
	for _, r := range e.Maintenance {
		span := sla.Span{From: instant.Max(r.From, since), To: instant.Min(r.Until, until)}
		if span.From.Before(span.To) && r.Excuses(e.service, provider) {
			windows = append(windows, r)
			spans = append(spans, span)
		}
	}
	return windows, spans
}

// describeWindows returns the windows that have taken minutes out of an account. minutes are its states, from its start.
func describeWindows(windows []api.Remark, a sla.Account, from time.Time, minutes sla.Minutes) (taken []api.Window) {
	for _, r := range windows {
		w := api.Window{ID: r.ID, From: r.From, Until: r.Until}
		if !r.IsFromFile() {
			w.Entered = r.Made
		}

		w.Minutes, w.Down = a.CountExcluded(sla.Span{From: r.From, To: r.Until}, from, minutes)
		if w.Minutes > 0 {
			taken = append(taken, w)
		}
	}
	slices.SortStableFunc(taken, func(a, b api.Window) int { return a.From.Compare(b.From) })
	return taken
}
