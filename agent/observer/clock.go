package observer

import (
	"slices"
	"time"

	"mailquorum/internal/instant"
)

// endBy removes the periods that begin after now, and ends those at now that reach further into the future than ahead.
// They were recorded before the clock was set back, and must not excuse failures that are still to come.
func (all *spans) endBy(now time.Time, ahead time.Duration) {
	*all = slices.DeleteFunc(*all, func(s span) bool { return s.From.After(now) })
	for i, s := range *all {
		if s.To.Sub(now) > ahead {
			(*all)[i].To = now
		}
	}
}

// forgetFuture removes the restored excuses that lie in the future.
func (o *Observer) forgetFuture(now time.Time) {
	(*spans)(&o.local.Faults).endBy(now, o.timing.Controls)
	o.ends.Listened = instant.Min(o.ends.Listened, now)
	for _, from := range o.ends.Sources {
		from.Unreached.endBy(now, o.timing.Scale(hostBackoff))
		from.Avoiding.endBy(now, o.timing.Scale(hostBackoff))
		from.Holding.endBy(now, forever)
	}
	for _, a := range o.accounts.byName {
		a.forgetFuture(now)
	}
}

// ForgetFuture sets the time of each change that lies in the future to now. Call it after loading the facts, since the
// clock may have been set back.
func (f *Facts) ForgetFuture(now time.Time) {
	f.OldMXSeen = instant.Min(f.OldMXSeen, now)
	for _, known := range f.Values {
		known.At = instant.Min(known.At, now)
	}
}
