package records

import (
	"cmp"
	"fmt"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/traffic"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/blame"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// This file reads the test messages that the status page draws. Its methods need a history, block on it, and return its
// errors.

const (
	minDrawn  = 2 * time.Minute  // the shortest time that the lanes of a new monitor show
	minMargin = 10 * time.Minute // what the lanes of an incident show at least, before and after it
)

// ReadTraffic returns the test messages and the figures of some services of the present configuration. If the monitor
// began to test them within the range, the result begins then.
func (rs *Records) ReadTraffic(services []string, r api.Range) (api.Traffic, error) {
	t, err := rs.newTraffic(services, r)
	if err != nil {
		return api.Traffic{}, err
	}

	meter := rs.NewMeter(time.Now())
	incidents, err := rs.IncidentsBetween(t.From.Add(-downtime.Lead), t.To.Add(downtime.Lead))
	if err != nil {
		return api.Traffic{}, err
	}

	for _, name := range services {
		// This comes first, because it brings the summaries up to date.
		spans, err := meter.Measure(name, t.From.Add(-downtime.Lead), t.To.Add(downtime.Lead))
		if err != nil {
			return api.Traffic{}, err
		}
		s, err := rs.readService(name, t.Range, incidents)
		if err != nil {
			return api.Traffic{}, err
		}

		spans = downtime.Clip(meter.Terms.Assign(spans, name, incidents), t.From, t.To)
		if t.IsEarliest && len(spans) > 0 && spans[0].State == downtime.Unknown {
			spans = spans[1:] // the time before the first measurement is not a gap in the monitoring
		}
		if t.Directions[name], err = rs.readDirection(s, t.Range, spans); err != nil {
			return api.Traffic{}, err
		}
	}

	groups := groupReader{rs, meter, t.Range, incidents, meter.Terms.Between(t.From, t.To).FindMoves()}
	for _, name := range services {
		if groups.needsPeers(name, t.Directions[name]) {
			if t.Groups[name], err = groups.read(meter.Terms.At(t.To).ListPeers(name)); err != nil {
				return api.Traffic{}, err
			}
		}
	}
	return t, nil
}

// newTraffic returns the traffic of some services without their messages. If the monitor began to test them within the
// range, it begins then.
func (rs *Records) newTraffic(services []string, r api.Range) (api.Traffic, error) {
	first := r.To
	for _, name := range services {
		began, err := rs.History.ReadFirstSent(name)
		if err != nil {
			return api.Traffic{}, err
		}
		if first = instant.Min(first, cmp.Or(began, first)); first.Before(r.From) {
			break
		}
	}

	t := api.Traffic{
		Range:      r,
		IsEarliest: !first.Before(r.From),
		Directions: map[string]api.DirectionTraffic{},
		Groups:     map[string]api.GroupTraffic{},
	}
	if isOverBeforeFirst := first.Equal(r.To) && time.Since(r.To) > minDrawn; t.IsEarliest && !isOverBeforeFirst {
		lead := r.To.Sub(first) / 100 // leaves room for the first bar
		t.From = instant.Max(r.From, instant.Min(first.Add(-lead), r.To.Add(-minDrawn)))
	}
	t.IsPruned = time.Since(t.From) > max(rs.Keep, history.ResolvedAfter) && first.Before(r.To)
	return t, nil
}

func (rs *Records) readDirection(s traffic.Service, r api.Range, spans []downtime.Span) (api.DirectionTraffic, error) {
	lanes := traffic.NewLanes(r)
	counter := traffic.Counter{Service: s}
	sampler := traffic.Sampler{Step: traffic.SlotOf(r), Interval: rs.Node.Roster.IntervalOf(s.Name)}
	err := rs.History.ReadWithScans(s.Name, r.From, r.To, func(c downtime.Canary) {
		lanes.Add(s, c)
		counter.Add(c)
		sampler.Add(c)
	})

	t, drawn := counter.Count(r, spans), lanes.Draw()
	t.Lanes, t.Slot = drawn.Lanes, drawn.Slot
	t.Samples = sampler.Samples()
	return t, err
}

// ReadFigures returns the figures of all services of the present configuration, as ReadTraffic has them for the last
// day and the last 30 days.
func (rs *Records) ReadFigures(now time.Time) (map[string]api.ServiceFigures, error) {
	day, monthAgo := api.Range{From: now.Add(-roster.Day), To: now}, now.Add(-30*roster.Day)
	incidents, err := rs.IncidentsBetween(monthAgo.Add(-downtime.Lead), now.Add(downtime.Lead))
	if err != nil {
		return nil, err
	}

	meter := rs.NewMeter(now)
	if err := meter.LoadAll(monthAgo.Add(-downtime.Lead), now); err != nil {
		return nil, err
	}

	all := map[string]api.ServiceFigures{}
	for _, service := range rs.Node.Roster.Services {
		spans, err := meter.Measure(service.Name, monthAgo.Add(-downtime.Lead), now)
		if err != nil {
			return nil, err
		}

		s := traffic.Service{Watch: downtime.Watch{Now: now}}
		if s.Watch.Lanes, err = rs.ReadLanes(service.Name, day.From, now); err != nil {
			return nil, err
		}
		counter := traffic.Counter{Service: s}
		if err := rs.History.ReadScheduled(service.Name, day.From, now, counter.Add); err != nil {
			return nil, err
		}

		spans = meter.Terms.Assign(spans, service.Name, incidents)
		f := api.ServiceFigures{
			Day:   counter.Count(day, downtime.Clip(spans, day.From, now)),
			Month: traffic.AddUp(downtime.Clip(spans, monthAgo, now)),
		}

		s.Name, s.Incidents = service.Name, incidents
		regions := quorum.For(rs.Node.Roster, service.Name).Size()
		confirmed := s.CountConfirmed(f.Day.Mail, day, spans, regions, s.Watch.CountScheduled)
		f.Unconfirmed = confirmed.Unknown - f.Day.Mail.Unknown
		all[service.Name] = f
	}
	return all, nil
}

func (rs *Records) readService(name string, r api.Range, incidents []api.Incident) (s traffic.Service, err error) {
	s = traffic.Service{Name: name, Watch: downtime.Watch{Now: time.Now()}, Incidents: incidentsOf(name, incidents)}
	s.Watch.Lanes, err = rs.ReadLanes(name, r.From, r.To.Add(roster.TrackedFor))
	return s, err
}

func incidentsOf(service string, all []api.Incident) (own []api.Incident) {
	for i := range all {
		if all[i].Affects(service) {
			own = append(own, all[i])
		}
	}
	return own
}

// ReadIncidentTraffic returns the lanes of an incident's services by their direction, from a little before its onset
// until a little after its trouble. Of a very large incident it reads only the beginning, as a report does.
func (rs *Records) ReadIncidentTraffic(in api.Incident) (api.Traffic, error) {
	now := time.Now()
	t := api.Traffic{IsCut: in.Mail.Sent > MaxDetailed, Directions: map[string]api.DirectionTraffic{}}
	if in.Level == api.LevelContent { // the history of a service has only its plain test messages
		return t, nil
	}

	end := cmp.Or(detailedUntil(in), in.Closed, now)
	if in.IsDelivery() && !t.IsCut {
		end = instant.Max(end, cmp.Or(in.Recovering, in.Closed, now))
	}
	margin := max(minMargin, end.Sub(in.Onset)/8)
	t.From, t.To = in.Onset.Add(-margin), instant.Min(end.Add(margin), now)

	newLanes := traffic.NewLanes
	if len(in.Inferred) > 0 {
		newLanes = traffic.NewCoarseLanes
	}

	log := rs.Terms()
	byDirection := map[roster.Direction]*traffic.Lanes{}
	for _, name := range in.AllServices() {
		s, err := rs.readService(name, t.Range, []api.Incident{in})
		if err != nil {
			return api.Traffic{}, err
		}

		_, direction := in.DomainOfService(name)
		if byDirection[direction] == nil {
			byDirection[direction] = newLanes(t.Range)
		}
		add := func(c downtime.Canary) {
			if !log.WasElsewhere(name, in.Provider, c.Sent) {
				byDirection[direction].Add(s, c)
			}
		}
		if err := rs.History.ReadWithScans(name, t.From, t.To, add); err != nil {
			return api.Traffic{}, err
		}
	}

	for direction, lanes := range byDirection {
		t.Directions[string(direction)] = lanes.Draw()
	}
	return t, nil
}

// ReadMessage returns the test message of a service that has an ID, and was sent within the second in which sent lies.
// The service may have been removed since. It returns api.ErrNotFound if the history has no such message.
func (rs *Records) ReadMessage(service string, sent time.Time, id probes.ID) (api.Message, error) {
	var row history.Row
	second := sent.Truncate(time.Second)
	_, err := rs.History.ReadCanaries(service, second, second.Add(time.Second), func(r history.Row) {
		if r.ID == id {
			row = r
		}
	})
	if err != nil {
		return api.Message{}, err
	}
	if row.Service == "" {
		return api.Message{}, fmt.Errorf("%w: the history has no such test message. It keeps them for %d days, "+
			"and those of incidents for longer", api.ErrNotFound, max(rs.Keep, history.ResolvedAfter)/roster.Day)
	}

	dayBefore := api.Range{From: second.Add(-roster.Day), To: second}
	incidents, err := rs.IncidentsBetween(dayBefore.From, second.Add(downtime.Lead))
	if err != nil {
		return api.Message{}, err
	}
	s, err := rs.readService(service, dayBefore, incidents)
	if err != nil {
		return api.Message{}, err
	}
	counter := traffic.Counter{Service: s}
	if err := rs.History.ReadOutcomes(service, dayBefore.From, dayBefore.To, counter.Add); err != nil {
		return api.Message{}, err
	}

	c := downtime.NewCanary(row.Region, row.Canary)
	m := api.Message{Canary: s.Describe(c), Details: row.Canary, IsThinned: row.IsThinned, Usual: counter.Usual()}
	for _, in := range s.Incidents {
		if c.IsInTrouble(service, []api.Incident{in}) {
			m.Incident = in.ID
		}
	}
	m.Path = rs.Terms().At(c.Sent).PathOf(service)
	m.Owners = findOwners(m.Path, row.Canary)

	earlier, later, err := rs.History.ReadNeighbours(service, c)
	m.Earlier, m.Later = s.Describe(earlier), s.Describe(later)
	return m, err
}

// findOwners returns the provider that runs the server of each of a canary's hops, or the zero value.
func findOwners(path *roster.Path, c probes.Canary) []roster.Provider {
	providers := make([]roster.Provider, len(c.Hops))
	for i, owner := range blame.FindOwners(path, c.Route, c.Hops) {
		if owner.Provider != blame.Nobody {
			providers[i] = path.Providers[owner.Provider]
		}
	}
	return providers
}
