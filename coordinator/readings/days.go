package readings

import (
	"maps"
	"slices"
	"time"

	"mailquorum/coordinator/records"
	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

const (
	day       = 24 * time.Hour
	daysShown = 90

	fewServices = 15 // their days are worked out anew for each viewer
)

// Days returns the last 90 days of some services, oldest first. It measures them at most every 15 probe intervals, or
// when an incident's figures change, and waits for that for at most a second. If many services are asked for, all
// callers share one result for a probe interval. It may have more services, and must not be changed.
func (rd *Readings) Days(services []string) map[string][]api.Day {
	if len(services) == 0 {
		return nil
	}

	measured, isRead := rd.days.get(rd.maxAgeOfDays(), rd.measureDays)
	switch {
	case len(services) <= fewServices:
		return rd.addUpDays(measured, services)
	case !isRead:
		return nil
	}

	all, _ := rd.allDays.get(rd.node.Timing.Upkeep, func() (map[string][]api.Day, error) {
		return rd.addUpDays(measured, slices.Collect(maps.Keys(measured))), nil
	})
	return all
}

// maxAgeOfDays returns 15 probe intervals. It is shorter for a new monitor, whose first minutes would not show
// otherwise.
func (rd *Readings) maxAgeOfDays() time.Duration {
	var longest time.Duration
	for _, spans := range rd.days.last() {
		if i := slices.IndexFunc(spans, func(s downtime.Span) bool { return s.State != downtime.Unknown }); i >= 0 {
			longest = max(longest, time.Since(spans[i].From))
		}
	}
	return min(max(longest/8, rd.node.Timing.Upkeep/4), records.CompareIntervals*rd.node.Timing.Upkeep)
}

// addUpDays gives the services' spans their incidents, and adds them up. What was not measured is unknown.
func (rd *Readings) addUpDays(measured map[string][]downtime.Span, services []string) map[string][]api.Day {
	now := time.Now().UTC()
	first := rd.firstDayShown(now)
	incidents := incidentsSince(rd.records.Incidents(), first)
	terms := rd.records.Terms()

	out := map[string][]api.Day{}
	for _, name := range services {
		days := downtime.Days(terms.Assign(downtime.Clip(measured[name], first, now), name, incidents), rd.records.Zone)
		for n := len(days); n < daysShown; n++ {
			days = append(days, api.Day{Start: instant.StartOfDay(first, n), State: api.Unknown})
		}
		out[name] = days
	}
	return out
}

// firstDayShown returns the start of the oldest of the 90 days, in the monitor's time zone.
func (rd *Readings) firstDayShown(now time.Time) time.Time {
	return instant.StartOfDay(now.In(rd.records.Zone), 1-daysShown)
}

func incidentsSince(all []api.Incident, t time.Time) (out []api.Incident) {
	for _, in := range all {
		if in.Closed.IsZero() || in.Closed.After(t) {
			out = append(out, in)
		}
	}
	return out
}

func (rd *Readings) measureDays() (map[string][]downtime.Span, error) {
	var services []string
	for _, s := range rd.node.Roster.Services {
		services = append(services, s.Name)
	}

	var meter *records.Meter
	return readServices(rd, services, func(service string, now time.Time) ([]downtime.Span, error) {
		if meter == nil {
			meter = rd.records.NewMeter(now)
		}
		return meter.Measure(service, rd.firstDayShown(meter.Now).UTC(), meter.Now)
	})()
}
