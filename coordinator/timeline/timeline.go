// Package timeline turns a service's canaries and incidents into spans and counts. Day bars and SLA
// accounts only add them up, and an incident's downtime is its spans. It is pure, so coordinators
// with the same books give the same figures.
//
// A moment is down if an incident has recorded that. It is also down if the newest canaries have failed in
// most regions, which covers times without a coordinator. What too few regions have measured is unknown.
package timeline

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

// State is what is known of a service's mail at some time.
type State uint8

// The states.
const (
	Unknown State = iota
	Up
	Degraded
	Down
	states
)

// Span is a time [From, To) with one state.
type Span struct {
	From, To time.Time
	State    State
	Incident string         // the ID of the delivery incident in which it lies, or ""
	Suspects []roster.Party // that the incident has named for it, if it is down
	Inferred bool           // it is down because other domains of its gateway were, while it was not tried
}

// Era is how a service was watched from some time on.
type Era struct {
	From     time.Time
	Service  roster.Service
	Voters   []string      // none: it was not watched
	Interval time.Duration // between the canaries of one route and region; a result stands for two

	// Peers are the services in whose place it is not tried, because they take turns with it.
	Peers []string
}

// Input is all that is known of a service.
type Input struct {
	Service   string
	From, To  time.Time
	Eras      []Era  // at least one, oldest first; the first also holds before its time
	Lanes     []Lane // from two intervals before From on
	Incidents []api.Incident

	// Share is the share of the regions with a result, above which their failures count. Default: half.
	Share float64
}

// Timeline is a service's past.
type Timeline struct {
	Spans  []Span             // from Input.From to Input.To, without gaps
	Count  wire.Count         // of the scheduled canaries
	Routes []api.RouteMinutes // by route and region
}

// Build returns the timeline. Its cost grows with the number of runs and incidents, not with the time.
func Build(in Input) Timeline {
	b := builder{Input: in, from: in.From.UnixMilli(), to: in.To.UnixMilli()}
	b.Share = cmp.Or(b.Share, 0.5)
	for _, incident := range in.Incidents {
		first := len(b.marks)
		b.addIncident(incident)
		for i := first; i < len(b.marks) && incident.IsFalseAlarm(); i++ {
			b.marks[i] = mark{from: b.marks[i].from, to: b.marks[i].to, kind: overruled}
		}
	}

	t := Timeline{Routes: []api.RouteMinutes{}}
	for i, l := range in.Lanes {
		t.Routes = append(t.Routes, b.addLane(i, l, &t.Count))
	}
	b.markUntested()
	t.Spans = b.sweep()
	return t
}

// builder holds times as Unix milliseconds.
type builder struct {
	Input
	from, to int64
	changes  []change
	marks    []mark
	delays   []api.Incident // that have delayed the service's mail
	blindAt  []int64        // when the monitor became unable to test
	due      []int64        // when a lane's next result was due, but may not have come
	untested []period       // sorted; see markUntested
}

// change is the moment from which a lane has a state, or at which a mark or an era begins or ends.
type change struct {
	at    int64
	lane  int // or noLane
	state State
}

const noLane = -1

// mark is what an incident says about a time.
type mark struct {
	from, to int64
	kind     markKind
	incident string
	suspects []roster.Party
}

// markKind orders marks: the greatest decides.
type markKind uint8

const (
	unmarked markKind = iota
	inIncident
	excused   // the monitor was blind, or an outside provider in trouble: failures and delays prove nothing
	overruled // a person has said that the test messages show nothing about the domain
	inferred
	certified
)

func (b *builder) eraAt(t int64) *Era {
	i := len(b.Eras) - 1
	for i > 0 && b.Eras[i].From.UnixMilli() > t {
		i--
	}
	return &b.Eras[i]
}

func (b *builder) addMark(kind markKind, incident string, from, to time.Time, suspects []roster.Party) {
	m := mark{
		from:     from.UnixMilli(),
		to:       cmp.Or(to, b.To).UnixMilli(),
		kind:     kind,
		incident: incident,
		suspects: suspects,
	}
	if m.from < b.to && m.to > b.from {
		b.marks = append(b.marks, m)
		b.changes = append(b.changes, change{at: m.from, lane: noLane}, change{at: m.to, lane: noLane})
	}
}

func (b *builder) addIncident(in api.Incident) {
	isOutside := slices.ContainsFunc(in.Suspects, func(p roster.Party) bool { return p.Kind == roster.Outside })
	if in.IsDelivery() {
		b.inferDowntime(in)
	}

	switch {
	case !slices.Contains(in.Services, b.Service):
	case in.IsDelivery():
		b.addMark(inIncident, in.ID, in.Onset, in.Closed, nil)
		for _, d := range in.DowntimeOf(b.Service) {
			if d.IsExcused() {
				b.addMark(overruled, in.ID, d.From, d.To, nil)
			} else {
				b.addMark(certified, in.ID, d.From, d.To, d.Suspects)
			}
		}
		if in.MailByService[b.Service].Delayed > 0 {
			b.delays = append(b.delays, in)
		}
	case isOutside || in.Subject.Kind() == api.SubjectBlind:
		b.addMark(excused, "", in.Onset, in.Closed, nil)
		if in.Subject.Kind() == api.SubjectBlind {
			b.blindAt = append(b.blindAt, in.Onset.UnixMilli())
		}
	}
}

// inferDowntime marks the times in which two peers were down at parties of this service's path, unless
// a canary of its own that was sent then has arrived in time.
func (b *builder) inferDowntime(in api.Incident) {
	era := b.eraAt(in.Onset.UnixMilli())
	if era.Peers == nil || era.Service.Path == nil {
		return
	}

	isForeign := func(p roster.Party) bool { return !slices.Contains(era.Service.Path.Parties, p) }
	var shared []api.Downtime
	for _, d := range in.Downtime {
		if d.Suspects != nil && !d.IsExcused() && !slices.ContainsFunc(d.Suspects, isForeign) && slices.Contains(era.Peers, d.Service) {
			d.To = cmp.Or(d.To, b.To)
			shared = append(shared, d)
		}
	}

	for _, d := range findOverlaps(shared) {
		if !b.hasArrival(d.From.UnixMilli(), d.To.UnixMilli(), in.Mail.DelayedAfter) {
			b.addMark(inferred, in.ID, d.From, d.To, d.Suspects)
		}
	}
}

// findOverlaps returns the times that at least two of the downtimes cover.
func findOverlaps(all []api.Downtime) (overlaps []api.Downtime) {
	slices.SortStableFunc(all, func(a, b api.Downtime) int { return a.From.Compare(b.From) })
	var reach time.Time // of the earlier ones
	for _, d := range all {
		end := slices.MinFunc([]time.Time{reach, d.To}, time.Time.Compare)
		reach = slices.MaxFunc([]time.Time{reach, d.To}, time.Time.Compare)

		last := len(overlaps) - 1
		switch {
		case !end.After(d.From):
		case last < 0 || overlaps[last].To.Before(d.From):
			overlaps = append(overlaps, api.Downtime{From: d.From, To: end, Suspects: d.Suspects})
		case !end.After(overlaps[last].To):
		case slices.Equal(d.Suspects, overlaps[last].Suspects):
			overlaps[last].To = end
		default:
			overlaps = append(overlaps, api.Downtime{From: overlaps[last].To, To: end, Suspects: d.Suspects})
		}
	}
	return overlaps
}

// hasArrival reports whether a canary was sent in [from, to) that arrived within a latency, and before to.
func (b *builder) hasArrival(from, to int64, within time.Duration) bool {
	return slices.ContainsFunc(b.Lanes, func(l Lane) bool {
		return slices.ContainsFunc(l.Runs, func(r Run) bool {
			isTimely := r.Outcome.HasArrived() && r.Latency <= within.Milliseconds()
			return isTimely && r.countBefore(to-within.Milliseconds()) > r.countBefore(from)
		})
	})
}

// outcomeOf returns a run's outcome, which is late if an incident has delayed it.
func (b *builder) outcomeOf(r Run) probes.Outcome {
	isDelayed := func(in api.Incident) bool {
		isDuring := r.Last >= in.Onset.UnixMilli() && r.First < in.MailUntil.UnixMilli()
		return isDuring && r.Latency > in.MailByService[b.Service].DelayedAfter.Milliseconds()
	}
	if r.Outcome.HasArrived() && slices.ContainsFunc(b.delays, isDelayed) {
		return probes.Late
	}
	return r.Outcome
}

// stateOf returns Unknown for open outcomes and for trouble with our own account. It also does for inbound
// mail that an outside provider has not accepted, which never came near the domain.
func stateOf(o probes.Outcome, path *roster.Path) State {
	switch {
	case o == probes.Late:
		return Degraded
	case o.HasArrived():
		return Up
	case o == probes.Failed && path != nil && path.Direction == roster.Inbound:
		return Unknown
	case o == probes.Failed || o == probes.Bounced || o == probes.Lost:
		return Down
	}
	return Unknown
}

// addLane adds a lane's changes and counts its canaries. Each canary stands until the next, for two intervals at most.
func (b *builder) addLane(lane int, l Lane, count *wire.Count) api.RouteMinutes {
	var sums [states]int64
	for i, r := range l.Runs {
		outcome := b.outcomeOf(r)
		count.Put(outcome, uint32(r.countBefore(b.to)-r.countBefore(b.from)))

		next := b.to
		if i+1 < len(l.Runs) {
			next = min(next, l.Runs[i+1].First)
		}

		era := b.eraAt(r.First)
		state := stateOf(outcome, era.Service.Path)
		stands := 2 * era.Interval.Milliseconds()
		failsAgain := i+1 < len(l.Runs) && stateOf(l.Runs[i+1].Outcome, era.Service.Path) == Down

		add := func(first, last int64) {
			end := min(last+stands, next)
			if state != Unknown {
				b.due = append(b.due, last+era.Interval.Milliseconds())
			}
			if state == Up {
				end = min(end, b.nextBlindness(last))
			}
			if end <= max(first, b.from) {
				return
			}

			// A failure stands as downtime only as far as it was seen.
			failedUntil := end
			if state == Down && !(end == next && failsAgain) {
				failedUntil = last
			}

			unseen := end - max(failedUntil, first, b.from)
			sums[state] += end - max(first, b.from) - unseen
			sums[Degraded] += unseen
			b.changes = append(b.changes, change{first, lane, state})
			if failedUntil < end {
				b.changes = append(b.changes, change{max(first, failedUntil), lane, Degraded})
			}
			b.changes = append(b.changes, change{end, lane, Unknown})
		}

		if r.gap() <= stands {
			add(r.First, r.Last)
			continue
		}
		for k := range r.N {
			add(r.First+k*r.gap(), r.First+k*r.gap())
		}
	}

	minutes := func(ms int64) int { return int((ms + 30_000) / 60_000) }
	m := api.RouteMinutes{Route: l.Route, Region: l.Region, Down: minutes(sums[Down])}
	m.Degraded = minutes(sums[Down]+sums[Degraded]) - m.Down
	m.Up = minutes(sums[Down]+sums[Degraded]+sums[Up]) - m.Down - m.Degraded
	m.Unknown = minutes(b.to-b.from) - m.Up - m.Degraded - m.Down
	return m
}

// sweep goes through the changes, and judges the time between each two.
func (b *builder) sweep() (spans []Span) {
	for _, era := range b.Eras {
		b.changes = append(b.changes, change{at: era.From.UnixMilli(), lane: noLane})
	}
	b.changes = append(b.changes, change{at: b.to, lane: noLane})
	slices.SortStableFunc(b.changes, func(x, y change) int { return cmp.Compare(x.at, y.at) })

	lanes := make([]State, len(b.Lanes))
	at := b.from
	top := b.markAt(at)
	for _, c := range b.changes {
		if end := min(c.at, b.to); end > at {
			spans = appendSpan(spans, b.judge(at, end, lanes, top))
			at = end
		}

		if c.lane == noLane {
			top = b.markAt(at)
		} else {
			lanes[c.lane] = c.state
		}
	}
	return spans
}

// markAt returns the mark that decides at t.
func (b *builder) markAt(t int64) (top mark) {
	for _, m := range b.marks {
		winsTie := m.kind == top.kind && m.incident < top.incident
		isAbove := m.kind > top.kind || winsTie
		if m.from <= t && t < m.to && isAbove {
			top = m
		}
	}
	return top
}

func (b *builder) judge(from, to int64, lanes []State, m mark) Span {
	s := Span{
		From:     time.UnixMilli(from).UTC(),
		To:       time.UnixMilli(to).UTC(),
		State:    b.measure(b.eraAt(from), lanes),
		Incident: m.incident,
	}

	switch {
	case m.kind >= inferred:
		s.State = Down
		s.Suspects = m.suspects
		s.Inferred = m.kind == inferred
	case m.kind == overruled, m.kind == excused && s.State != Up:
		s.State = Unknown
	case s.State == Up && b.isUntested(from):
		s.State = Unknown
	}
	return s
}

// measure returns the state that the voters' newest canaries show.
func (b *builder) measure(era *Era, lanes []State) State {
	var regions [states]int
	for _, region := range era.Voters {
		regions[b.regionState(region, lanes)]++
	}

	known := len(era.Voters) - regions[Unknown]
	limit := b.Share * float64(known)
	switch {
	case known < roster.QuorumSize(len(era.Voters)):
		return Unknown
	case float64(regions[Down]) > limit:
		return Down
	case float64(regions[Down]+regions[Degraded]) > limit:
		return Degraded
	}
	return Up
}

// regionState returns the state of a region's best route.
func (b *builder) regionState(region string, lanes []State) (state State) {
	for i, s := range lanes {
		switch {
		case s == Unknown || b.Lanes[i].Region != region:
		case state == Unknown:
			state = s
		default:
			state = min(state, s)
		}
	}
	return state
}

// appendSpan adds the next span, or extends the last one.
func appendSpan(spans []Span, s Span) []Span {
	if len(spans) == 0 {
		return append(spans, s)
	}

	last := &spans[len(spans)-1]
	isAlike := last.State == s.State && last.Incident == s.Incident && last.Inferred == s.Inferred
	if !isAlike || !slices.Equal(last.Suspects, s.Suspects) {
		return append(spans, s)
	}
	last.To = s.To
	return spans
}

// Days adds up the spans by days, from the first span on. That must begin at a midnight, UTC.
func (t Timeline) Days() (days []api.Day) {
	const length = 24 * time.Hour
	for _, s := range t.Spans {
		for start := s.From.Truncate(length); start.Before(s.To); start = start.Add(length) {
			if len(days) == 0 || days[len(days)-1].Start.Before(start) {
				days = append(days, api.Day{Start: start, State: api.Unknown})
			}

			begin := max(api.DurationBetween(start, s.From), 0)
			end := min(api.DurationBetween(start, s.To), length)
			addToDay(&days[len(days)-1], s, end-begin)
		}
	}
	return days
}

func addToDay(d *api.Day, s Span, lasted time.Duration) {
	if s.State != Unknown {
		d.Watched += lasted
	}

	switch {
	case s.State == Down:
		d.Down += lasted
		d.State = api.Down
		d.Incident = cmp.Or(s.Incident, d.Incident)
	case s.Incident != "" && d.State != api.Down:
		d.State = api.Degraded
		d.Incident = cmp.Or(d.Incident, s.Incident)
	case s.State != Unknown && d.State == api.Unknown:
		d.State = api.Up
	}
}
