package traffic

import (
	"slices"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

// CountConfirmed takes the count of a service's scheduled test messages in a range, and returns it as users are told of it
// (promise 8). A message that was refused or has not arrived is not counted, unless it was sent while a quorum saw trouble.
// spans are those of the range, and regions is how many make a quorum. count counts a part of the range.
func (s Service) CountConfirmed(
	all api.Mail, r api.Range, spans []downtime.Span, regions int, count func(from, to time.Time) api.Mail,
) api.Mail {
	if regions <= 1 || all.Failed+all.NotArrived()+all.Lost == 0 {
		return all
	}

	var seen api.Mail
	from := r.From
	for _, trouble := range s.listConfirmed(spans) {
		from = instant.Max(from, trouble.From)
		if to := instant.Min(trouble.To, r.To); from.Before(to) {
			seen = seen.Plus(count(from, to))
			from = to
		}
	}

	for _, n := range [][2]*int{
		{&all.Failed, &seen.Failed}, {&all.Awaited, &seen.Awaited}, {&all.Missing, &seen.Missing}, {&all.Lost, &seen.Lost},
	} {
		unconfirmed := max(0, *n[0]-*n[1])
		*n[0] -= unconfirmed
		all.Unknown += unconfirmed
	}
	all.Abandoned = min(all.Abandoned, all.NotArrived())
	return all
}

// listConfirmed returns the times in which a quorum saw trouble, by their start. They may overlap. An incident also has
// the messages that were too far apart to show the minutes between them.
func (s Service) listConfirmed(spans []downtime.Span) (times []api.Range) {
	const margin = time.Minute // the messages at either end of a span belong to it
	for _, span := range spans {
		if span.State > downtime.Up {
			times = append(times, api.Range{From: span.From.Add(-margin), To: span.To.Add(margin)})
		}
	}
	for i := range s.Incidents {
		if in := &s.Incidents[i]; in.IsDelivery() && in.Affects(s.Name) && !in.IsFalseAlarm() && in.UnconfirmedFates() == nil {
			times = append(times, api.Range{From: in.Onset, To: in.MailUntil})
		}
	}

	slices.SortFunc(times, func(a, b api.Range) int { return a.From.Compare(b.From) })
	return times
}
