package terms

import (
	"fmt"
	"hash/fnv"
	"time"

	"mailquorum/coordinator/timeline"
	"mailquorum/internal/roster"
)

// Meter measures services day by day, each time by the roster that was in force then. All figures come from whole
// days, so that a time has the same state whichever period is asked for. It is not safe for concurrent use.
type Meter struct {
	Terms Log
	Now   time.Time

	// Read returns a service's canaries of [from, to), or more.
	Read func(service string, from, to time.Time) ([]timeline.Lane, error)

	measured map[groupTime]map[string][]timeline.Span
	groups   map[*roster.Roster]map[string][]int // by service
}

// groupTime is a group of services, by the index of its first, in the part of a day that one roster has.
type groupTime struct {
	first int
	from  int64
}

// era is a time in which the roster stayed the same.
type era struct {
	from, to time.Time
	roster   *roster.Roster
}

// listEras divides a time by its rosters.
func (l Log) listEras(from, to time.Time) (eras []era) {
	for _, t := range l.Between(from, to) {
		last := len(eras) - 1
		switch {
		case last < 0:
			eras = append(eras, era{from, to, t.Roster})
		case eras[last].roster.Hash() != t.Roster.Hash():
			eras[last].to = t.From
			eras = append(eras, era{t.From, to, t.Roster})
		}
	}
	return eras
}

// DescribeDay returns a number that changes with the rosters of the day that begins at a midnight, UTC. It also returns
// how far beyond that day a message can affect it.
func (l Log) DescribeDay(start time.Time) (rosters int64, margin time.Duration) {
	h := fnv.New64a()
	for _, e := range l.listEras(start, start.Add(roster.Day)) {
		fmt.Fprint(h, e.from.UnixMilli(), e.roster.Hash())
		for _, s := range e.roster.Services {
			margin = max(margin, timeline.Margin(e.roster, s.Name))
		}
	}
	return int64(h.Sum64()), margin
}

// MeasureDay returns a service's spans of the day that begins at a midnight, UTC, up to Now. The time in which it was not
// monitored is unknown. The error is that of Read.
func (m *Meter) MeasureDay(service string, start time.Time) (spans []timeline.Span, err error) {
	end := start.Add(roster.Day)
	if now := m.Now.Truncate(time.Millisecond); now.Before(end) {
		end = now
	}

	for _, e := range m.Terms.listEras(start, end) {
		group := m.findGroup(e.roster, service)
		if group == nil || !e.from.Before(e.to) {
			spans = timeline.Append(spans, timeline.Span{From: e.from.UTC(), To: e.to.UTC()})
			continue
		}

		key := groupTime{group[0], e.from.UnixMilli()}
		if m.measured[key] == nil {
			if m.measured[key], err = m.measureGroup(e, group); err != nil {
				return nil, err
			}
		}
		spans = timeline.Append(spans, m.measured[key][service]...)
	}
	return spans, nil
}

// Measure returns a service's spans of [from, to), up to Now. The error is that of Read.
func (m *Meter) Measure(service string, from, to time.Time) (spans []timeline.Span, err error) {
	for start := from.Truncate(roster.Day); start.Before(to) && start.Before(m.Now); start = start.Add(roster.Day) {
		day, err := m.MeasureDay(service, start)
		if err != nil {
			return nil, err
		}
		spans = timeline.Append(spans, day...)
	}
	return timeline.Clip(spans, from, to), nil
}

// findGroup returns the indexes of the services in a service's group, or nil if the roster lacks it.
func (m *Meter) findGroup(ro *roster.Roster, service string) []int {
	if m.groups == nil {
		m.groups = map[*roster.Roster]map[string][]int{}
		m.measured = map[groupTime]map[string][]timeline.Span{}
	}

	if m.groups[ro] == nil {
		m.groups[ro] = map[string][]int{}
		for _, group := range ro.Groups() {
			for _, i := range group {
				m.groups[ro][ro.Services[i].Name] = group
			}
		}
	}
	return m.groups[ro][service]
}

func (m *Meter) measureGroup(e era, group []int) (map[string][]timeline.Span, error) {
	in := timeline.Input{Roster: e.roster, Lanes: map[string][]timeline.Lane{}, From: e.from, To: e.to, Now: m.Now}
	for _, i := range group {
		name := e.roster.Services[i].Name
		margin := timeline.Margin(e.roster, name)

		lanes, err := m.Read(name, e.from.Add(-margin), e.to.Add(margin))
		if err != nil {
			return nil, err
		}
		in.Lanes[name] = lanes
	}
	return timeline.Measure(in), nil
}
