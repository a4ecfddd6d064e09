package api

import (
	"slices"
	"time"
)

// LastAlert returns the number of the incident's newest alert that a destination has accepted, from 1, and when the
// first one accepted it. The number is 0 if there is none.
func (in Incident) LastAlert() (number int, raised time.Time) {
	for _, e := range in.Timeline {
		if n := max(1, e.AlertNumber); e.What == Alerted && (n > number || n == number && e.At.Before(raised)) {
			number, raised = n, e.At
		}
	}
	return number, raised
}

// HasOpenAlert reports whether a destination has accepted an alert of the incident, and the incident has not closed.
func (in Incident) HasOpenAlert() bool { return !in.Alerted.IsZero() && in.Closed.IsZero() }

// AlertedThrough returns those of the destinations that have accepted an alert of the incident, or nil.
func (in Incident) AlertedThrough(destinations []string) []string {
	return filter(destinations, func(name string) bool {
		return slices.ContainsFunc(in.Timeline, func(e Event) bool { return e.What == Alerted && e.Via == name })
	})
}

// IsFromPager reports whether the event is an acknowledgement that a pager has reported.
func (e Event) IsFromPager() bool { return e.What == Acknowledged && e.LastAlert == 0 }

// FindAcknowledgement returns the first acknowledgement of one of the incident's alerts, given its number, from 1, and
// when a destination first accepted it. The acknowledgement of a ticket, or of an earlier alert, does not count.
func (in Incident) FindAcknowledgement(number int, raised time.Time) (first Event, ok bool) {
	const clockError = time.Minute // a pager gives no number, and the time by its own clock
	for _, e := range in.Timeline {
		covers := e.LastAlert >= number || e.IsFromPager() && e.At.After(raised.Add(-clockError))
		if e.What == Acknowledged && covers && (!ok || e.At.Before(first.At)) {
			first, ok = e, true
		}
	}
	return first, ok
}
