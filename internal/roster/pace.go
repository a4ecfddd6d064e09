package roster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Day is the period of a daily limit. Providers count the last 24 hours, not the calendar day.
const Day = 24 * time.Hour

// SubmitsAtOnce is how many submissions of one account may be under way. That is Microsoft 365's limit.
const SubmitsAtOnce = 3

// Route is one way of a service's mail, as the schedule sees it.
type Route struct {
	Name string `json:"name"`

	// Interval is set only if the route leads past the gateway. Such a route takes no turns with the
	// others, and has one canary in each Interval, from all regions together.
	Interval time.Duration `json:"interval,omitempty"`

	// Reserves pay for its follow-up canaries. Each canary costs one message of each.
	Reserves []Reserve `json:"reserves,omitempty"`

	// MaySuppress is set if a relay sends its mail, which may drop all mail to an address that has bounced once.
	MaySuppress bool `json:"may_suppress,omitempty"`
}

// IsWitness reports whether the route leads past the gateway. It helps to name the provider at fault, and
// has no part in the verdict on its service.
func (r Route) IsWitness() bool { return r.Interval > 0 }

// Variant is how a canary differs from the others of its route. The zero value is plain mail to the first mailbox.
type Variant struct {
	Mailbox   int  `json:"Mailbox"`   // index into Service.Mailboxes
	IsContent bool `json:"IsContent"` // it has HTML, a link and an attachment; such mail goes only to the first mailbox
}

// MaxMailboxes is how many test mailboxes a domain may have.
const MaxMailboxes = 16

// ListVariants returns the variants that the canaries of a route have, the plain one first.
func (s Service) ListVariants(route int) []Variant {
	variants := []Variant{{}}
	if route >= s.TurnRoutes() {
		return variants
	}

	for mailbox := 1; mailbox < len(s.Mailboxes); mailbox++ {
		variants = append(variants, Variant{Mailbox: mailbox})
	}
	if s.ContentInterval > 0 {
		variants = append(variants, Variant{IsContent: true})
	}
	return variants
}

// SlowOf returns Slow for plain mail. For content canaries it returns their deadline, since sandboxes may be slow.
func (s Service) SlowOf(v Variant, t Timing) time.Duration {
	if v.IsContent {
		return max(t.Deadline, t.Sandbox)
	}
	return s.Slow
}

// SetupLimit returns the time within which one message must arrive to show that the service has been set up. That is
// Slow, but no less than a delay that bothers nobody. t has its defaults.
func (s Service) SetupLimit(t Timing) time.Duration { return max(s.Slow, t.Negligible) }

// Reserve is the part of an account's daily limit that the schedule leaves to one region.
type Reserve struct {
	Name string `json:"name"` // routes with the same name draw on the same reserve
	Size int    `json:"size"` // messages in any Day
}

// MostKept returns how much of the reserve may be kept for the alerts that go to customers by mail.
func (r Reserve) MostKept() int { return r.Size / 3 }

// IsForSending reports whether the reserve is of what an account may send, and not of what it may receive.
func (r Reserve) IsForSending() bool { return strings.HasSuffix(r.Name, " sends") }

// RouteIndex returns the index in Routes of the route with that name, or -1.
func (s Service) RouteIndex(name string) int {
	return slices.IndexFunc(s.Routes, func(r Route) bool { return r.Name == name })
}

// TurnRoutes returns how many routes take turns. They come first in Routes.
func (s Service) TurnRoutes() int {
	if i := slices.IndexFunc(s.Routes, Route.IsWitness); i >= 0 {
		return i
	}
	return len(s.Routes)
}

// Senders returns the indexes in Regions of the regions that take turns at a service. That includes those that are
// joining, and have no vote yet.
func (r *Roster) Senders(s Service) (regions []int) {
	for i, g := range r.Regions {
		if len(s.Regions) == 0 || slices.Contains(s.Regions, g.Name) {
			regions = append(regions, i)
		}
	}
	return regions
}

// IntervalOf returns the longest time between two scheduled canaries of any of the services, and at least
// Timing.Interval.
func (r *Roster) IntervalOf(services ...string) time.Duration {
	interval := cmp.Or(r.Timing.Interval, DefaultInterval)
	if len(services) == 1 {
		if s, _ := r.Service(services[0]); s.Interval > 0 {
			return s.Interval
		}
	}

	for _, name := range services {
		s, _ := r.Service(name)
		interval = max(interval, s.Interval)
	}
	return interval
}

// TurnOf returns the time between two scheduled canaries of one region on a service.
func (r *Roster) TurnOf(service string) time.Duration {
	s, _ := r.Service(service)
	return r.PeriodOf(service) / time.Duration(max(1, s.TurnRoutes()))
}

// PeriodOf returns the time between two scheduled canaries of one region on one route of a service.
func (r *Roster) PeriodOf(service string) time.Duration {
	s, _ := r.Service(service)
	return r.IntervalOf(service) * time.Duration(max(1, len(r.Senders(s))*s.TurnRoutes()))
}

// GroupKey identifies the service's group. It stays the same when other domains join or leave that.
func (s *Service) GroupKey() string {
	if s.Path == nil {
		return s.Name
	}
	return fmt.Sprint(s.Path.Direction, " ", s.Provider, " ", s.Path.Companies(), s.TurnRoutes())
}

// Groups sorts the services into groups, as indexes into Services. The services of a group differ only in
// their domain: their mail crosses the same companies in the same direction, so one fault can stop them all.
func (r *Roster) Groups() (groups [][]int) {
	byKey := map[string]int{}
	for i, s := range r.Services {
		key := s.GroupKey()
		group, exists := byKey[key]
		if !exists {
			group = len(groups)
			byKey[key] = group
			groups = append(groups, nil)
		}
		groups[group] = append(groups[group], i)
	}
	return groups
}
