package downtime

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// Lead is how long before its onset an incident's trouble can have begun. The regions need a while to agree.
const Lead = time.Hour

// Assign returns a service's spans with their incidents and suspects. It changes no state, with two exceptions that a
// person has decided: the trouble of a false alarm is unknown, and so is downtime that our own relay or hosts have caused.
//
// An incident has the time from its onset to its close, and the trouble that runs into its onset. Where two overlap,
// the earlier one keeps its time, so a later incident never changes it. The spans should begin Lead before the time
// of interest.
func Assign(spans []Span, service roster.Service, incidents []api.Incident) []Span {
	incidents = slices.DeleteFunc(slices.Clone(incidents), func(in api.Incident) bool {
		return !in.IsDelivery() || findModel(in, service) == ""
	})
	slices.SortFunc(incidents, func(a, b api.Incident) int { return cmp.Or(a.Opened.Compare(b.Opened), cmp.Compare(a.ID, b.ID)) })

	for _, in := range incidents {
		if len(spans) == 0 {
			break
		}
		first, end := spans[0].From, spans[len(spans)-1].To
		from, to := findStart(spans, in), cmp.Or(findEnd(spans, in), end)
		if !from.Before(instant.Min(to, end)) || !to.After(first) {
			continue
		}

		assigned := Clip(spans, first, from)
		for _, s := range Clip(spans, from, to) {
			assigned = Append(assigned, assignSpan(s, service, in)...)
		}
		spans = Append(assigned, Clip(spans, to, end)...)
	}
	return spans
}

// findModel returns the service whose suspects hold for this one: itself if the incident has it, or else the same mail of
// another domain. It returns "" if there is none.
func findModel(in api.Incident, service roster.Service) string {
	if slices.Contains(in.Services, service.Name) {
		return service.Name
	}
	if service.Path == nil || service.Provider != in.Provider {
		return ""
	}

	for _, other := range in.Services {
		_, direction := in.DomainOfService(other)
		isOffPath := func(s api.Suspicion) bool {
			return slices.ContainsFunc(s.Suspects, func(p roster.Provider) bool { return p.Kind != roster.DNS && !service.Path.MaySuspect(p) })
		}
		if direction == service.Path.Direction && !slices.ContainsFunc(in.SuspicionsOf(other), isOffPath) {
			return other
		}
	}
	return ""
}

// findStart returns when the trouble began that runs into an incident's onset, unless an earlier incident has that.
func findStart(spans []Span, in api.Incident) time.Time {
	start := in.Onset
	for _, s := range slices.Backward(Clip(spans, in.Onset.Add(-Lead), in.Onset)) {
		if s.Incident != "" || !isTroubleOf(in, s) {
			break
		}
		start = s.From
	}
	return start
}

// findEnd returns when an incident closed, or zero if it is open. If new downtime had begun by then, which the regions had
// not agreed on yet, it returns the start of that: it is the next incident's. If the incident was closed because other
// suspects had begun an outage, the downtime since its own suspects recovered is that outage's too.
func findEnd(spans []Span, in api.Incident) time.Time {
	end := in.Closed
	for _, s := range slices.Backward(Clip(spans, cmp.Or(in.Recovering, in.Closed), in.Closed)) {
		if s.State != Down || !s.To.Equal(end) {
			return end
		}
		end = s.From
	}
	if in.WasSuperseded {
		return end
	}
	return in.Closed
}

// isTroubleOf reports whether a span is of the kind of trouble that an incident has seen. The failures of a short outage
// may later turn out to be part of a share, and that must not change it.
func isTroubleOf(in api.Incident, s Span) bool {
	return s.State == Down || in.HadShare && (s.State == Degraded || s.State == Losing)
}

// assignSpan gives a span to the incident in whose time it lies. It divides the span where the suspects change.
func assignSpan(s Span, service roster.Service, in api.Incident) (parts []Span) {
	model := findModel(in, service)
	isTrouble := isTroubleOf(in, s)

	switch isOfAll := s.IsInferred || in.DomainCount > 0; {
	case s.Incident != "", model != service.Name && !(isTrouble && isOfAll), !isTrouble && s.State > Up:
		return []Span{s}
	case isTrouble && in.IsFalseAlarm():
		return []Span{{From: s.From, To: s.To, Incident: in.ID}}
	case in.IsFalseAlarm():
		return []Span{s}
	}

	s.Incident = in.ID
	if !isTrouble {
		return []Span{s}
	}

	suspicions := in.SuspicionsOf(model)
	if len(suspicions) == 0 {
		suspicions = []api.Suspicion{{Suspects: in.Suspects}}
	}

	// Each suspicion holds until the next begins, and the first also holds before its time.
	for i, suspicion := range suspicions {
		from, to := suspicion.From, s.To
		if i == 0 {
			from = s.From
		}
		if i+1 < len(suspicions) {
			to = suspicions[i+1].From
		}

		for _, part := range Clip([]Span{s}, from, to) {
			parts = append(parts, withSuspects(part, suspicion, service.Path))
		}
	}
	return parts
}

func withSuspects(s Span, suspicion api.Suspicion, path *roster.Path) Span {
	if suspicion.IsExcused() {
		return Span{From: s.From, To: s.To, Incident: s.Incident}
	}

	s.Suspects = slices.Clone(suspicion.Suspects)
	for i, p := range s.Suspects {
		if p.Kind == roster.DNS && path != nil { // it may be that of the model
			s.Suspects[i].Name = path.Domain
		}
	}
	return s
}

// SpansOf returns what an incident's reports show of a service's assigned spans: the times in which its mail was down,
// degraded or unknown. One that reaches until now has no end.
func SpansOf(in api.Incident, service string, spans []Span, now time.Time) (shown []api.Span) {
	states := map[State]api.State{Unknown: api.Unknown, Degraded: api.Degraded, Losing: api.Degraded, Down: api.Down}

	for _, s := range spans {
		if s.Incident != in.ID || s.State == Up {
			continue
		}

		next := api.Span{Service: service, From: s.From, State: states[s.State], IsInferred: s.IsInferred, IsUnreadable: s.IsUnreadable}
		if n := len(shown); n == 0 || !shown[n-1].IsContinuedBy(next) {
			shown = append(shown, next)
		}

		last := &shown[len(shown)-1]
		last.To = s.To
		last.Minutes += s.Minutes()
		if s.State >= Losing {
			last.Down += s.Minutes()
		}
	}

	if n := len(shown); n > 0 && in.Closed.IsZero() && !shown[n-1].To.Before(now.Truncate(time.Millisecond)) {
		shown[n-1].To = time.Time{}
	}
	return shown
}

// Days adds up assigned spans by days, from the first span on. That must begin at a midnight, UTC. The time before
// the first measurement is not counted as unknown.
func Days(spans []Span) (days []api.Day) {
	const length = 24 * time.Hour
	for i, whole := range spans {
		for start := whole.From.Truncate(length); start.Before(whole.To); start = start.Add(length) {
			if len(days) == 0 || days[len(days)-1].Start.Before(start) {
				days = append(days, api.Day{Start: start, State: api.Unknown})
			}
			if i > 0 || whole.State != Unknown {
				addToDay(&days[len(days)-1], Clip([]Span{whole}, start, start.Add(length))[0])
			}
		}
	}
	return days
}

func addToDay(d *api.Day, s Span) {
	lasted := time.Duration(s.Minutes()) * time.Minute
	if s.State == Unknown {
		d.Unknown += lasted
		return
	}

	d.Watched += lasted
	if s.State >= Losing {
		d.Down += lasted
	}

	switch {
	case s.State == Down:
		d.State = api.Down
		d.Incident = cmp.Or(s.Incident, d.Incident)
	case (s.State != Up || s.Incident != "") && d.State != api.Down:
		d.State = api.Degraded
		d.Incident = cmp.Or(d.Incident, s.Incident)
	case d.State == api.Unknown:
		d.State = api.Up
	}
}
