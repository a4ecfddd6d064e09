package records

import (
	"maps"
	"slices"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/traffic"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// Domains with the same providers take turns, so the evidence about each of them is the test messages of all. This file
// reads those.

// ReadGroupTraffic returns a lane for each list of services of the present configuration, under the list's key. It
// needs a history, blocks on it, and returns its errors.
func (rs *Records) ReadGroupTraffic(lanes map[string][]string, r api.Range) (api.Traffic, error) {
	t, err := rs.newTraffic(slices.Concat(slices.Collect(maps.Values(lanes))...), r)
	if err != nil {
		return api.Traffic{}, err
	}
	incidents, err := rs.IncidentsBetween(t.From.Add(-downtime.Lead), t.To.Add(downtime.Lead))
	if err != nil {
		return api.Traffic{}, err
	}

	meter := rs.NewMeter(time.Now())
	groups := groupReader{rs, meter, t.Range, incidents, meter.Terms.Between(t.From, meter.Now).FindMoves()}
	for key, services := range lanes {
		if t.Groups[key], err = groups.read(services); err != nil {
			return api.Traffic{}, err
		}
	}
	return t, nil
}

// groupReader reads the lanes of one page.
type groupReader struct {
	*Records
	meter     *Meter
	shown     api.Range
	incidents []api.Incident

	// moves has the times at which services got their providers. Their earlier mail says nothing about those.
	moves map[string]time.Time
}

// rareInterval is the time between a domain's test messages from which they cannot show how a given hour went.
const rareInterval = 30 * time.Minute

// needsPeers reports whether a service's own test messages leave open how its mail has fared: it has none or few, or
// its trouble is inferred.
func (g groupReader) needsPeers(service string, own api.DirectionTraffic) bool {
	isInferredIn := func(in api.Incident) bool {
		return in.TestedFor(service) != service && g.shown.Overlaps(api.Range{From: in.Onset, To: in.MailUntil})
	}
	isInferred := slices.ContainsFunc(g.incidents, isInferredIn) ||
		slices.ContainsFunc(own.Spans, func(s api.IncidentSpan) bool { return s.IsInferred })
	isRare := g.shown.Length() <= roster.Day && g.Node.Roster.IntervalOf(service) >= rareInterval
	return own.Mail.Counted() == 0 || isRare || isInferred
}

// read returns the lane of some services. A hundred domains have 70,000 test messages a day, so for a longer time it
// reads only their summaries.
func (g groupReader) read(services []string) (t api.GroupTraffic, err error) {
	if g.shown.Length() > roster.Day {
		t, err = g.readStates(services)
	} else {
		t, err = g.readMessages(services)
	}
	t.Domains = len(services)
	return t, err
}

func (g groupReader) rangeOf(service string) api.Range {
	return api.Range{From: instant.Min(instant.Max(g.shown.From, g.moves[service]), g.shown.To), To: g.shown.To}
}

func (g groupReader) readMessages(services []string) (api.GroupTraffic, error) {
	group := traffic.NewGroup(g.shown)
	for _, name := range services {
		r := g.rangeOf(name)
		s, err := g.readService(name, r, g.incidents)
		if err != nil {
			return api.GroupTraffic{}, err
		}
		if err := g.History.ReadOutcomes(name, r.From, r.To, func(c downtime.Canary) { group.Add(s, c) }); err != nil {
			return api.GroupTraffic{}, err
		}
	}
	return group.Draw(), nil
}

func (g groupReader) readStates(services []string) (api.GroupTraffic, error) {
	var all [][]downtime.Span
	for _, name := range services {
		r := g.rangeOf(name)
		spans, err := g.meter.Measure(name, r.From.Add(-downtime.Lead), r.To.Add(downtime.Lead))
		if err != nil {
			return api.GroupTraffic{}, err
		}

		all = append(all, downtime.Clip(g.meter.Terms.Assign(spans, name, g.incidents), r.From, r.To))
	}
	return api.GroupTraffic{States: traffic.FindStates(g.shown, g.Zone, all)}, nil
}
