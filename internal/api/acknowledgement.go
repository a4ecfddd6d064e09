package api

import (
	"cmp"
	"math"
	"slices"
	"time"

	"mailquorum/internal/instant"
)

const (
	clockError = time.Minute      // a pager gives no alert's number, and the time by its own clock
	sameWave   = time.Minute      // destinations that are tried this soon after the first were due together with it
	turnWait   = 20 * time.Second // a due alert may wait this long for a coordinator's turn
)

// LastAlert returns the number of the incident's newest alert that a destination has accepted, from 1, and when the
// first one accepted it. The number is 0 if there is none.
func (in Incident) LastAlert() (number int, raised time.Time) { return in.lastAlertUpTo(math.MaxInt) }

func (in Incident) lastAlertUpTo(limit int) (number int, raised time.Time) {
	for _, e := range in.Timeline {
		n := max(1, e.AlertNumber)
		if e.What == Alerted && n <= limit && (n > number || n == number && e.At.Before(raised)) {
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

// FindAcknowledgement returns the first acknowledgement that covers one of the incident's alerts at a destination,
// given the alert's number, from 1, and when any destination first accepted it. The acknowledgement of a ticket or of
// an earlier alert does not count, and neither does one from before the alert was due at this destination.
func (in Incident) FindAcknowledgement(destination string, number int, raised time.Time) (first Event, ok bool) {
	tried := in.findFirstAttempt(destination, number)
	for _, e := range in.Timeline {
		isOfAlert := e.LastAlert >= number || e.IsFromPager() && e.At.After(raised.Add(-clockError))
		wasDue := tried.Before(raised.Add(sameWave)) || tried.Before(e.At.Add(turnWait))
		isOfDestination := e.OnlyAt == nil || slices.Contains(e.OnlyAt, destination)
		if e.What == Acknowledged && isOfAlert && wasDue && isOfDestination && (!ok || e.At.Before(first.At)) {
			first, ok = e, true
		}
	}
	return first, ok
}

// findFirstAttempt returns when an alert was first sent to a destination that has accepted it since, or zero.
func (in Incident) findFirstAttempt(destination string, number int) (first time.Time) {
	for _, e := range in.Timeline {
		if e.What == Alerted && e.Via == destination && max(1, e.AlertNumber) == number {
			tried := cmp.Or(e.FirstAttempt, e.At)
			first = instant.Min(cmp.Or(first, tried), tried)
		}
	}
	return first
}

// ListUnacknowledged returns the destinations that have an alert which no acknowledgement covers, sorted.
func (in Incident) ListUnacknowledged() (destinations []string) {
	for _, e := range in.Timeline {
		if e.What != Alerted {
			continue
		}
		number, raised := in.lastAlertUpTo(max(1, e.AlertNumber))
		if _, ok := in.FindAcknowledgement(e.Via, number, raised); !ok {
			destinations = append(destinations, e.Via)
		}
	}
	slices.Sort(destinations)
	return slices.Compact(destinations)
}

// SelectRinging returns those of the pagers that have an alert which no pager's acknowledgement covers, or nil.
func (in Incident) SelectRinging(pagers []string) []string {
	in.Timeline = filter(in.Timeline, func(e Event) bool { return e.What == Alerted || e.IsFromPager() })
	ringing := in.ListUnacknowledged()
	return filter(pagers, func(name string) bool { return slices.Contains(ringing, name) })
}
