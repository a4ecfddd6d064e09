package coordinator

import (
	"maps"
	"slices"
	"time"

	"mailquorum/coordinator/archive"
	"mailquorum/coordinator/timeline"
	"mailquorum/internal/api"
)

const (
	day       = 24 * time.Hour
	daysShown = 90

	fewServices = 15 // their days are worked out anew for each viewer
)

// pastDays is a service's days as of some time.
type pastDays struct {
	days  []api.Day
	read  time.Time
	lanes []timeline.Lane // of the last of them
}

// Days returns the last 90 days of some services, oldest first. It reads the history at most every
// 15 probe intervals, and waits for it for at most a second. Incidents show at once, or within a probe interval
// if many services are asked for: all callers then share one result, which may have more services and must not be changed.
func (c *Coordinator) Days(services []string) map[string][]api.Day {
	if len(services) == 0 {
		return nil
	}

	past, isRead := c.overview.days.get(archive.CompareIntervals*c.node.Timing.Upkeep, c.readDays)
	switch {
	case len(services) <= fewServices:
		return c.extendDays(past, services)
	case !isRead:
		return nil
	}

	all, _ := c.overview.allDays.get(c.node.Timing.Upkeep, func() (map[string][]api.Day, error) {
		return c.extendDays(past, slices.Collect(maps.Keys(past))), nil
	})
	return all
}

// extendDays adds to the services' past days what has happened since they were read.
func (c *Coordinator) extendDays(past map[string]pastDays, services []string) map[string][]api.Day {
	now := time.Now().UTC()
	first := now.Truncate(day).Add(-(daysShown - 1) * day)

	out := map[string][]api.Day{}
	incidents := c.Incidents()
	log := c.archive.Terms()
	for _, service := range services {
		p, ok := past[service]
		from := p.read.Truncate(day)
		if !ok {
			from = first
		}

		kept := slices.DeleteFunc(slices.Clone(p.days), func(d api.Day) bool {
			return d.Start.Before(first) || !d.Start.Before(from)
		})
		to := now.Add(time.Millisecond)
		in := timeline.Input{
			Service:   service,
			From:      from,
			To:        to,
			Eras:      log.Between(from, to).Eras(service),
			Lanes:     p.lanes,
			Incidents: incidentsSince(incidents, from),
		}
		out[service] = append(kept, timeline.Build(in).Days()...)
	}
	return out
}

func incidentsSince(all []api.Incident, t time.Time) (out []api.Incident) {
	for _, in := range all {
		if in.Closed.IsZero() || in.Closed.After(t) {
			out = append(out, in)
		}
	}
	return out
}

func (c *Coordinator) readDays() (map[string]pastDays, error) {
	if c.cfg.History == nil {
		return nil, archive.ErrNoHistory
	}
	c.archive.Refresh()
	if err := c.cfg.History.Summarize(); err != nil {
		c.node.Log.Debug("the day bars lack the newest test messages", "err", err) // as when the disk is full
	}

	now := time.Now().UTC()
	today := now.Truncate(day)
	first := today.Add(-(daysShown - 1) * day)
	incidents, err := c.archive.IncidentsBetween(first, today)
	if err != nil {
		return nil, err
	}

	log := c.archive.Terms().Between(first, now)
	var services []string
	for _, s := range c.node.Roster.Services {
		services = append(services, s.Name)
	}

	return readServices(c, services, func(service string, _ time.Time) (p pastDays, err error) {
		lanes, err := c.archive.ReadLanes(service, first.Add(-day), now)
		if err != nil {
			return p, err
		}

		p.days = timeline.Build(timeline.Input{
			Service:   service,
			From:      first,
			To:        today,
			Eras:      log.Eras(service),
			Lanes:     lanes,
			Incidents: incidents,
		}).Days()
		p.read = now

		for _, l := range lanes {
			next, _ := slices.BinarySearchFunc(l.Runs, today.UnixMilli(), func(r timeline.Run, t int64) int {
				return int(r.First - t)
			})
			l.Runs = slices.Clone(l.Runs[max(0, next-1):])
			p.lanes = append(p.lanes, l)
		}
		return p, nil
	})()
}
