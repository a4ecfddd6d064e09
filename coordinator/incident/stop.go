package incident

import (
	"cmp"
	"time"

	"mailquorum/internal/instant"
	"mailquorum/internal/wording"
)

// This file dates a stop from its own start. An incident can be open for days because a little mail is late, and the
// time at which that began is of no use to somebody who calls the provider about a stop.

// stop is the newest series of a service's blockages, between which its mail has not worked for the hold-down. It is
// saved, because the verdict forgets the start of a long one.
type stop struct {
	Onset time.Time `json:"Onset,omitzero"` // its first failure, or zero if the service's trouble began with it
	Until time.Time `json:"Until"`          // its newest failure
}

// dateStops records the start of each service's present stop, and of the first that is due for an alert.
func (o *outage) dateStops() {
	for _, x := range o.Members {
		c, v := o.course(x.Service), o.verdict(x.Service)
		if c.newest() == nil {
			continue
		}

		first, earlier := c.blockages[0].First, cmp.Or(x.Stop.Onset, x.Onset, o.Onset)
		hasWorked := v.Arrived.After(earlier) && !v.Own.HasOnlyFailedSince(earlier)
		if first.After(x.Stop.Until) && first.Sub(earlier) > o.timing.Scale(wording.SameOnset) && hasWorked {
			x.Stop.Onset = first.Truncate(time.Second).UTC()
		}
		x.Stop.Until = instant.Max(x.Stop.Until, c.newest().Until)
	}

	if !o.FirstStop.IsZero() {
		return
	}
	for _, x := range o.Members {
		if o.severityOf(x) == stopped && o.verdict(x.Service).IsBlocked() {
			onset := cmp.Or(x.Stop.Onset, x.Onset, o.Onset).Truncate(time.Second).UTC()
			o.FirstStop = instant.Min(cmp.Or(o.FirstStop, onset), onset)
		}
	}
}

// laterStop returns when mail first stopped, or zero unless the incident had begun with lesser trouble.
func (o *outage) laterStop() time.Time {
	if o.FirstStop.After(o.Onset) {
		return o.FirstStop
	}
	return time.Time{}
}
