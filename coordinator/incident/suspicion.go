package incident

import (
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

// suspect records that a service had an outage between two times. It extends the present outage, if there is one. It
// reopens the last one if late observations show that this lasted longer.
func (o *outage) suspect(x *member, from, until time.Time) {
	isLast := func(d api.Suspicion) bool {
		return d.Service == x.Service && d.To.Equal(x.Blocked) && (from.Before(d.To) || from.Equal(d.From))
	}
	if i := slices.IndexFunc(o.Suspicions, isLast); i >= 0 && o.openSuspicion(x.Service) == nil {
		o.Suspicions[i].To = time.Time{}
	}

	from = instant.Max(from, x.Blocked)
	if o.openSuspicion(x.Service) == nil {
		if x.Level == "" {
			x.Suspects = nil
		}
		o.Suspicions = append(o.Suspicions, api.Suspicion{Service: x.Service, From: from.UTC()})
	}
	x.Level = api.LevelOutage
	x.Blocked = instant.Max(from, until)
}

// suspectUntil records the blockages that had ended when another coordinator closed the incident, in case this one has
// missed them.
func (o *outage) suspectUntil(closed time.Time) {
	for _, x := range o.Members {
		for _, b := range o.verdict(x.Service).Blockages {
			if b.Until.After(x.Blocked) && b.Until.Before(closed) {
				if b.From.After(x.Blocked) {
					o.endSuspicion(x, x.Level)
				}
				o.suspect(x, b.From, b.Until)
			}
		}
	}
}

// endSuspicion ends a service's present outage at the time of its last failure, and gives the service a new level.
func (o *outage) endSuspicion(x *member, level api.Level) {
	if d := o.openSuspicion(x.Service); d != nil {
		d.To = instant.Max(d.From, x.Blocked).UTC()
	}
	x.Level = level
}

// chanceSuspicion is the length below which a blockage may have been chance: a few failures in a row while a share of
// the mail fails.
const chanceSuspicion = time.Minute

// dropChanceSuspicions forgets the very short outages of a service that has never alerted, once a share of its mail is
// known to fail. Before that was known, a few failures in a row looked like a blockage.
func (o *outage) dropChanceSuspicions(x *member) {
	o.Suspicions = slices.DeleteFunc(o.Suspicions, func(d api.Suspicion) bool {
		hasEnded := d.Service == x.Service && d.To.After(o.Onset)
		return hasEnded && x.AlertNumber == 0 && d.To.Sub(d.From) < o.timing.Scale(chanceSuspicion)
	})
}

// openSuspicion returns the service's present outage with its suspects, or nil.
func (o *outage) openSuspicion(service string) *api.Suspicion {
	for i, d := range slices.Backward(o.Suspicions) {
		if d.Service == service && d.To.IsZero() {
			return &o.Suspicions[i]
		}
	}
	return nil
}

// unbrokenSince returns when the outage of a service began that has had its present suspects from some time on.
func (o *outage) unbrokenSince(service string, from time.Time) time.Time {
	for _, d := range slices.Backward(o.Suspicions) {
		if d.Service == service && !from.IsZero() && d.To.Equal(from) {
			from = d.From
		}
	}
	return from
}

// presentOutageStart returns since when at least one service has had an outage without interruption, or now if none has
// one. A change of the suspects counts as a new start.
func (o *outage) presentOutageStart() time.Time {
	since := o.now
	byStart := func(a, b api.Suspicion) int { return a.From.Compare(b.From) }
	for _, d := range slices.Backward(slices.SortedFunc(slices.Values(o.Suspicions), byStart)) {
		if d.To.IsZero() || d.To.After(since) {
			since = d.From
		}
	}
	return since
}

// lastSuspicionEnd returns when the last outage of any service ended, or zero.
func (o *outage) lastSuspicionEnd() (end time.Time) {
	for _, d := range o.Suspicions {
		end = instant.Max(end, d.To)
	}
	return end
}

// recoveryTime returns when a quorum saw mail arrive again after the last outage. If that is not known, it returns the
// time of the last failure.
func (o *outage) recoveryTime() time.Time {
	end := o.lastSuspicionEnd()
	at := end
	for _, x := range o.Members {
		for _, b := range o.verdict(x.Service).Blockages {
			if b.Until.After(o.Onset) && !b.From.After(end) {
				at = instant.Max(at, b.Ended.UTC())
			}
		}
	}
	return at
}
