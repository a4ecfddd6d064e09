package report

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// backlogCount works out the backlog of one service. It covers the time in which that service was in trouble, which
// may be a small part of the incident, and any canary that was held up before or after.
type backlogCount struct {
	api.Backlog
	later api.Backlog // the timely canaries since the last one in trouble, which count only if more trouble follows
}

// newBacklogCounts returns a count for each service of an incident that has its spans.
func newBacklogCounts(in api.Incident) map[string]*backlogCount {
	counts := map[string]*backlogCount{}
	for _, service := range in.CountedServices() {
		counts[service] = &backlogCount{}
		if f := in.FiguresOf(service); f.IsMeasured {
			counts[service].From, counts[service].Until = f.Start, instant.Max(f.Start, f.Recovered)
		}
	}
	return counts
}

// add takes the service's canaries in the order of sending.
func (b *backlogCount) add(c downtime.Canary, fate api.Fate) {
	if fate == api.FateAwaited && c.Outcome == probes.Ambiguous { // it may yet arrive, but no server has accepted it
		fate = api.FateFailed
	}

	one := api.Backlog{From: c.Sent, Until: c.Sent, Accepted: 1}
	if c.Outcome.HasArrived() {
		one.Arrived, one.LastArrival = 1, c.Sent.Add(c.Waited+c.Latency)
	}
	if c.Confirm {
		one.FollowUps, one.FollowUpsArrived = 1, one.Arrived
	}
	if fate == api.FateLost {
		one.Lost = 1
	}
	one.MayHaveBounced = fate == api.FateMissing && c.MayHaveBounced()

	switch {
	case hasWaited(fate, c.HasFailed):
		b.Backlog, b.later = b.Plus(b.later).Plus(one), api.Backlog{}
	case fate == api.FateFailed && b.From.IsZero():
		b.From, b.Until = c.Sent, c.Sent
	case fate != api.FateOnTime, b.From.IsZero(), c.Sent.Before(b.From):
	default:
		b.later = b.later.Plus(one)
	}
}

// hasWaited reports whether a canary was accepted, and has arrived late or not at all. One that was overdue before its
// host restarted is set aside when it arrives, since a part of its delay may be ours. It still belongs to the backlog.
func hasWaited(f api.Fate, hasFailed bool) bool {
	return f == api.FateDelayed || isAbsent(f) || f == api.FateSetAside && hasFailed
}

func isAbsent(f api.Fate) bool {
	return f == api.FateAwaited || f == api.FateMissing || f == api.FateLost
}

// queueChange is a moment at which a canary began to wait (+1), or arrived (-1).
type queueChange struct {
	at time.Time
	by int
}

// countWaiting returns how many canaries were waiting over time. It ends just after the last arrival if the backlog is
// over. Otherwise it goes on until now, or until nothing has changed for a day.
func countWaiting(in api.Incident, changes []queueChange, now time.Time) (slots []api.Slot) {
	if len(changes) == 0 {
		return nil
	}
	slices.SortStableFunc(changes, func(a, b queueChange) int { return a.at.Compare(b.at) })

	end := changes[len(changes)-1].at
	if !in.Backlog().IsOver() {
		end = instant.Max(end, instant.Min(now, end.Add(api.BacklogFollowedFor)))
	}
	step := chooseStep(end.Sub(in.Onset))
	end = instant.Max(end, instant.Min(now, end.Add(step))) // so that an empty queue shows

	waiting := 0
	for from := in.Onset.UTC().Truncate(step); !from.After(end); from = from.Add(step) {
		slot := api.Slot{From: from, To: from.Add(step), Canaries: waiting}
		for ; len(changes) > 0 && changes[0].at.Before(slot.To); changes = changes[1:] {
			waiting += changes[0].by
			slot.Canaries = max(slot.Canaries, waiting)
		}
		slots = append(slots, slot)
	}
	return slots
}

// chooseStep returns a round time of which 30 cover a length.
func chooseStep(length time.Duration) time.Duration {
	const most = 30
	for _, minutes := range []time.Duration{1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720} {
		if most*minutes*time.Minute >= length {
			return minutes * time.Minute
		}
	}
	return (length/most/roster.Day + 1) * roster.Day
}

// backlogSection draws how many test messages were waiting, and marks the downtime below that. It returns false if
// none had to wait.
func backlogSection(r api.Report) (Section, bool) {
	if len(r.Waiting) == 0 {
		return Section{}, false
	}

	format := "15:04"
	if r.Waiting[len(r.Waiting)-1].To.Sub(r.Waiting[0].From) > roster.Day {
		format = "2 Jan 15:04"
	}

	const title = "Test messages waiting"
	chart := Chart{Description: title, Legend: []Series{{"Sent, and not arrived by then", "slow"}, {"Downtime", "bad"}}}
	for _, slot := range r.Waiting {
		column := Column{Label: slot.From.In(r.Now.Location()).Format(format), Bars: []Bar{{"slow", float64(slot.Canaries)}}}
		isDown := func(s api.Span) bool {
			return s.Down > 0 && s.From.Before(slot.To) && cmp.Or(s.To, r.Now).After(slot.From)
		}
		if slices.ContainsFunc(r.Incident.Spans, isDown) {
			column.Strip = "bad"
		}
		chart.Columns = append(chart.Columns, column)
	}
	return Section{Title: title, Chart: &chart}, true
}

// backlogFigure says when an incident's backlog was cleared. It returns false if there was none, or if the trouble
// itself still lasts.
func backlogFigure(r api.Report) (Figure, bool) {
	in := r.Incident
	missing := in.Backlog().Missing()
	f := Figure{Label: "Backlog cleared", Note: fmt.Sprint(missing, " not arrived")}
	switch {
	case in.HasBacklog() && in.Settled:
		f.Value, f.Note = "Never", fmt.Sprint(missing, " not delivered in seven days")
		return f, true
	case in.HasBacklog():
		f.Value = "Not yet"
		return f, true
	case in.Mail.Abandoned > 0:
		f.Value, f.Note = "Not known", fmt.Sprint(in.Mail.Abandoned, " no longer looked for")
		return f, true
	}

	cleared := in.LastDelayed.In(r.Now.Location())
	f.Value = cleared.Format("15:04 MST")
	if cleared.YearDay() != in.Onset.In(r.Now.Location()).YearDay() {
		f.Value = cleared.Format("2 Jan, 15:04")
	}
	if missing == 0 {
		f.Note = duration.Format(api.Span{From: in.Onset, To: cleared}.Length(), duration.Short) + " after the start"
	}
	return f, in.IsDelivery() && in.State != api.IncidentOpen && !in.IsFalseAlarm() && !cleared.IsZero()
}
