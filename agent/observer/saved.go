package observer

import (
	"maps"
	"slices"
	"time"

	"mailquorum/internal/decision/observation"
	"mailquorum/internal/instant"
)

// Saved is what an observer cannot rebuild from the canaries in the journal. It is saved as JSON.
type Saved struct {
	Faults   []span                               `json:"Faults"`
	Scans    map[string][]observation.Observation `json:"Looks"` // by route name, since indexes can change
	Ends     SavedEnds                            `json:"Ends"`
	Pluses   map[string]string                    `json:"Pluses"`   // the plus address in use, by route name
	Dropping map[string]time.Time                 `json:"Dropping"` // since when a route's plain address gets no mail

	Accounts map[string]account `json:"Accounts"` // by account name
	Stays    map[string]stay    `json:"Stays"`    // by service name
}

// Save returns the state for Restore.
func (o *Observer) Save(now time.Time) Saved {
	saved := Saved{
		Faults:   slices.Clone(o.local.Faults),
		Scans:    map[string][]observation.Observation{},
		Ends:     o.ends.save(now),
		Accounts: o.accounts.save(),
		Stays:    o.stays,
	}
	saved.Pluses, saved.Dropping = o.saveAddresses()
	for _, e := range o.feed.After(0) {
		if e.IsScan {
			name := o.routeName(routeOf(e.Observation))
			saved.Scans[name] = append(saved.Scans[name], *e.Observation)
		}
	}
	return saved
}

// maxScanBreak is the longest restart across which a mailbox is assumed to have stayed unreadable.
const maxScanBreak = 2 * time.Minute

// Restore loads the result of Save from before a restart. Call it after UseAccounts and UsePassword, and before any
// other method. recipient is the address at which the region's port 25 gets mail, or "".
func (o *Observer) Restore(now time.Time, saved Saved, recipient string) {
	o.local.Faults = saved.Faults
	o.ends.restore(now, saved.Ends, recipient)
	o.accounts.restore(saved.Accounts)
	o.restoreStays(now, saved.Stays)
	o.forgetFuture(now)
	for _, route := range o.order {
		if a := o.addresses.routes[route]; a != nil {
			a.plus = saved.Pluses[o.routeName(route)]
			a.old.dropping = instant.Min(saved.Dropping[o.routeName(route)], now)
		}

		for _, scan := range saved.Scans[o.routeName(route)] {
			isInFuture := scan.Known.After(now) // the clock was set back
			if isInFuture || o.IsBeforeMove(route, scan.Sent) {
				continue
			}

			scan.Region = o.region
			scan.Service = route.Service
			scan.Route = route.Route
			scan.Variant = route.Variant
			o.migrateScan(&scan)
			if scan.Latency == 0 && now.Sub(scan.Known) <= o.timing.Scale(maxScanBreak) {
				o.routes[route].scan = &scan
				o.routes[route].unreadableSince = scan.Sent
			} else if scan.Latency == 0 { // the host was off for long, so the period ends with its last scan
				scan.Latency = max(scan.Known.Sub(scan.Sent), time.Millisecond)
			}
			o.feed.Put(scan)
		}
	}
}

// stay says since when a service has had its provider. Since is zero if it never had another.
type stay struct {
	Provider string    `json:"Provider"`
	Since    time.Time `json:"Since,omitzero"`
}

// restoreStays notes which services have got another provider. It remembers removed ones, which may come back.
func (o *Observer) restoreStays(now time.Time, saved map[string]stay) {
	o.stays = map[string]stay{}
	maps.Copy(o.stays, saved)
	for _, s := range o.roster.Services {
		before, isKnown := saved[s.Name]
		since := instant.Min(before.Since, now) // the clock may have been set back
		if isKnown && before.Provider != s.Provider {
			since = now
		}
		o.stays[s.Name] = stay{s.Provider, since}
	}
}

// IsBeforeMove reports whether a route's service still had another provider at some time. The history keeps the
// results of that time, but the verdict does not get them.
func (o *Observer) IsBeforeMove(route Route, at time.Time) bool {
	return at.Before(o.stays[o.roster.Services[route.Service].Name].Since)
}
