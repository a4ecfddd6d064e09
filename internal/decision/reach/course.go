package reach

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/instant"
)

// Period is the time [From, To). A zero To is open.
type Period struct{ From, To time.Time }

// Course is what a domain's own canaries show of a selective trouble. At other times than these, nothing is known.
type Course struct {
	// Stops are the times in which its mail was held or refused. Each lasts until held mail arrived, or else until the
	// last canary that failed.
	Stops []Period

	// Assumed is the time from the beginning of the trouble to the domain's first canary, if that began a stop.
	Assumed Period

	// Unrepaired is the end of the last stop, if none of the domain's mail has arrived since.
	Unrepaired time.Time

	// Works are the times from an arrival to the next failure. The last is open if the domain has not failed since.
	Works []Period

	// IsSpared is set if the trouble did not hit the domain when it began. Works then begins with the trouble.
	IsSpared bool
}

// WorkingSince returns since when the domain's mail has been working, or zero if that is not its newest result.
func (c Course) WorkingSince() time.Time {
	if n := len(c.Works); n > 0 && c.Works[n-1].To.IsZero() {
		return c.Works[n-1].From
	}
	return time.Time{}
}

// followDomains sets the trouble's Courses. margin is how long it may take to notice that some domains work.
//
// A domain whose first canary arrives may have been spared, or repaired before its turn. It was spared if some mail has
// got through from the start, and no domain was repaired until well after that canary.
func (t *Selective) followDomains(results []Result, margin time.Duration) {
	byService := map[string][]Result{}
	for _, r := range results {
		byService[r.Service] = append(byService[r.Service], r)
	}

	t.Courses = map[string]Course{}
	unrepaired := t.Until.Add(margin)
	for service, own := range byService {
		c := t.followDomain(own)
		t.Courses[service] = c
		if own[0].Fate != Timely && c.Works != nil {
			unrepaired = instant.Min(unrepaired, c.Works[0].From.Add(-margin))
		}
	}

	isEarlyArrival := func(r Result) bool { return r.Fate == Timely && r.Sent.Sub(t.From) < margin }
	if !slices.ContainsFunc(results, isEarlyArrival) {
		return
	}
	for service, c := range t.Courses {
		if first := byService[service][0]; first.Fate == Timely && first.Sent.Before(unrepaired) {
			c.IsSpared, c.Works[0].From = true, t.From
			t.Courses[service] = c
		}
	}
}

// followDomain goes through one domain's results, from each run of failures to the arrivals after it.
func (t *Selective) followDomain(own []Result) (c Course) {
	if own[0].Fate == Stopped {
		c.Assumed = Period{t.From, own[0].Sent}
	}

	for len(own) > 0 {
		failures, through := cutAtArrival(own)
		own = own[len(failures):]

		// Mail that is only slow arrives too, but the next canary is late again.
		relapse := slices.IndexFunc(own, func(r Result) bool { return r.Fate != Timely })
		stop := findStop(failures, through)
		if stop.From.Before(stop.To) && !stop.From.After(t.Until) {
			c.Stops = append(c.Stops, stop)
		}
		switch {
		case through.IsZero():
			if t.Replaced.IsZero() && !stop.From.After(t.Until) && failures[len(failures)-1].Arrived.IsZero() {
				c.Unrepaired = stop.To
			}
		case relapse < 0:
			c.Works, own = append(c.Works, Period{From: through}), nil
		case relapse > 0:
			c.Works, own = append(c.Works, Period{through, own[relapse].Sent}), own[relapse:]
		default:
			for len(own) > 0 && own[0].Fate != Timely {
				own = own[1:]
			}
		}
	}
	return c
}

// cutAtArrival returns the failures before a domain's mail first got through, and when it did, or zero. That is when a
// timely canary was sent, or when one arrived that had been held.
func cutAtArrival(own []Result) (failures []Result, through time.Time) {
	for i, r := range own {
		switch {
		case !through.IsZero() && !r.Sent.Before(through):
			return own[:i], through
		case r.Fate == Timely:
			return own[:i], r.Sent
		case r.Fate == Stopped && !r.Arrived.IsZero():
			through = instant.Min(cmp.Or(through, r.Arrived), r.Arrived)
		}
	}
	return own, through
}

// findStop returns for how long some failures in a row show that mail had stopped. Mail got through again at through.
func findStop(failures []Result, through time.Time) (stop Period) {
	for _, r := range failures {
		if r.Fate != Stopped {
			continue
		}
		stop = Period{cmp.Or(stop.From, r.Sent), r.Sent}
		if !r.Arrived.IsZero() {
			return Period{stop.From, through}
		}
	}
	return stop
}
