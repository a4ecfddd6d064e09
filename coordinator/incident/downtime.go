package incident

import (
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

// book records downtime: a member's mail did not get through between two times. It extends the open downtime, if there
// is one, or the last one if late observations show that it lasted longer.
func (o *outage) book(x *member, from, until time.Time) {
	isLast := func(d api.Downtime) bool { return d.Service == x.Service && d.To.Equal(x.Blocked) && from.Before(d.To) }
	if i := slices.IndexFunc(o.Downtime, isLast); i >= 0 && o.openDowntime(x.Service) == nil {
		o.Downtime[i].To = time.Time{}
	}

	from = instant.Max(from, x.Blocked)
	if o.openDowntime(x.Service) == nil {
		if x.Level == "" {
			x.Suspects = nil
		}
		if x.Level == api.LevelDegraded && from.Sub(x.Blocked) >= 2*o.timing.Repage {
			x.Due = false // its mail had got through for so long that this is a new outage
		}
		o.Downtime = append(o.Downtime, api.Downtime{Service: x.Service, From: from.UTC()})
	}
	x.Level = api.LevelOutage
	x.Blocked = instant.Max(from, until)
}

// bookUntil records as downtime the blockages that had ended when another coordinator closed the incident.
func (o *outage) bookUntil(closed time.Time) {
	for _, x := range o.Members {
		for _, b := range o.verdict(x.Service).Blockages {
			if b.Until.After(x.Blocked) && b.Until.Before(closed) {
				if b.From.After(x.Blocked) {
					o.endDowntime(x, x.Level)
				}
				o.book(x, b.From, b.Until)
			}
		}
	}
}

// endDowntime ends a member's open downtime with its last failure, and gives it a level.
func (o *outage) endDowntime(x *member, level api.Level) {
	if d := o.openDowntime(x.Service); d != nil {
		d.To = instant.Max(d.From, x.Blocked).UTC()
	}
	if level != api.LevelOutage {
		x.NewOutage = time.Time{}
	}
	x.Level = level
}

// dropChanceDowntime removes the very short downtimes of a member that has never paged, once a share of its
// mail is known to fail. Before that was known, a few failures in a row looked like a blockage.
func (o *outage) dropChanceDowntime(x *member) {
	o.Downtime = slices.DeleteFunc(o.Downtime, func(d api.Downtime) bool {
		hasEnded := d.Service == x.Service && d.To.After(o.Onset)
		return hasEnded && x.Page == 0 && d.To.Sub(d.From) < o.timing.Glitch
	})
}

// openDowntime returns the service's downtime that still lasts, or nil.
func (o *outage) openDowntime(service string) *api.Downtime {
	for i, d := range slices.Backward(o.Downtime) {
		if d.Service == service && d.To.IsZero() {
			return &o.Downtime[i]
		}
	}
	return nil
}

// lastDowntime returns when the last downtime ended, or zero.
func (o *outage) lastDowntime() (end time.Time) {
	for _, d := range o.Downtime {
		end = instant.Max(end, d.To)
	}
	return end
}

// recoveryTime returns when a quorum saw mail arrive again after the last downtime, or else when that ended.
func (o *outage) recoveryTime() time.Time {
	end := o.lastDowntime()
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
