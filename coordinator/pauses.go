package coordinator

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/wording"
)

// This file reads the silences and the maintenance windows, which people have entered or the file plans.

// listSilences returns all silences and maintenance windows. If a person ended one early, its
// Until is that time. Of a weekly window, it returns the coming week and the last day, whose announcement
// may be open.
func (c *Config) listSilences() (out []store.Remark) {
	all := c.Store.ListRemarks()
	ended := findEnds(all)
	for _, r := range all {
		if end, ok := ended[r.ID]; ok && end.Before(r.Until) {
			r.Until = end
		}
		if r.Kind == api.Maintenance || r.Kind == api.Silence {
			out = append(out, r)
		}
	}

	now := time.Now()
	for _, planned := range c.Maintenance {
		for _, w := range planned.Expand(now.AddDate(0, 0, -1), now.AddDate(0, 0, 7)) {
			out = append(out, store.Remark{Remark: w.Remark()})
		}
	}
	return out
}

// pendingSilences returns the silences and maintenance windows that are active or scheduled.
func (c *Config) pendingSilences(now time.Time) (out []api.Remark) {
	for _, r := range c.listSilences() {
		if now.Before(r.Until) {
			out = append(out, r.Remark)
		}
	}
	return out
}

// areSilenced reports whether an active silence or maintenance covers each of the services.
func (c *Config) areSilenced(now time.Time, services []string) bool {
	silences := c.listSilences()
	for _, service := range services {
		if !slices.ContainsFunc(silences, func(r store.Remark) bool { return r.IsActive(now) && r.Covers(service) }) {
			return false
		}
	}
	return true
}

// findEnds returns when people have ended windows, by ID. One that is withdrawn ends at its start.
func findEnds(all []store.Remark) map[string]time.Time {
	ends := map[string]time.Time{}
	for _, r := range all {
		if r.Kind != api.End {
			continue
		}

		at := r.Made
		if !r.At.IsZero() && r.At.Before(at) {
			at = r.At
		}
		if other, ok := ends[r.Of]; !ok || at.Before(other) {
			ends[r.Of] = at
		}
	}
	return ends
}

// withPauses adds to an incident's timeline when the silences and maintenance of its mail began and ended meanwhile.
func (c *Config) withPauses(now time.Time, in api.Incident) api.Incident {
	end := cmp.Or(in.Closed, now)
	services := in.AllServices()
	ends := map[string]api.Remark{}
	for _, r := range slices.Backward(c.Store.ListRemarks()) { // the earliest end wins
		if r.Kind == api.End {
			ends[r.Of] = r.Remark
		}
	}

	in.Timeline = slices.Clip(in.Timeline)
	for _, r := range c.listSilences() {
		from := instant.Max(r.From, in.Onset)
		if from.After(end) || !from.Before(r.Until) || r.IsRetroactive() || !slices.ContainsFunc(services, r.Covers) {
			continue
		}

		until := r.Until.In(c.Zone).Format("2 Jan 15:04 MST")
		in.Timeline = append(in.Timeline,
			api.Event{At: from, What: api.EventKind(r.Kind), By: r.Author, Text: wording.PauseEvent(r.Remark, until)})
		if r.Until.After(end) {
			continue
		}

		over := api.Event{At: r.Until, What: api.End, Text: "The " + r.Kind + " ran out."}
		if by := ends[r.ID]; by.Made.Equal(r.Until) {
			over.By, over.Text = by.Author, by.Author+" ended the "+r.Kind+"."
		}
		in.Timeline = append(in.Timeline, over)
	}
	return in
}
