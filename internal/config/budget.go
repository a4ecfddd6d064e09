package config

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
)

// sender is one login at one server. Providers count their limits for each.
type sender struct {
	account string
	login   string   // "canary@example.com at smtp.example.com"
	limit   int      // messages a day; 0: none is known
	routes  []*Route // once for each region in which the login sends on it
}

// senders returns the logins that send, sorted.
func (f *File) senders() (out []*sender) {
	byLogin := map[string]*sender{}
	for _, s := range f.Services {
		for _, region := range f.Voters(s) {
			for _, r := range s.Routes {
				from := f.Accounts[r.From]
				login := from.loginOf(region)
				key := cmp.Or(login.Username, login.Address) + " at " + cmp.Or(r.MX, hostOf(from.SendServer()))
				if byLogin[key] == nil {
					byLogin[key] = &sender{account: r.From, login: key}
				}
				byLogin[key].addRoute(r, f.dailyLimit(r, login))
			}
		}
	}

	for _, key := range sortedNames(byLogin) {
		out = append(out, byLogin[key])
	}
	return out
}

// addRoute adds a route. If several accounts name one login, the lowest limit counts.
func (s *sender) addRoute(r *Route, limit int) {
	s.routes = append(s.routes, r)
	isLowest := s.limit == 0 || limit < s.limit
	if limit > 0 && isLowest {
		s.limit = limit
	}
}

// dailyLimit returns the limit of the login with which a route submits, or 0.
func (f *File) dailyLimit(r *Route, login Login) int {
	from := f.Accounts[r.From]
	switch {
	case r.MX != "": // it does not use the account's server
		return 0
	case f.doc.has(entry("accounts", r.From) + ".daily_limit"):
		return int(min(from.DailyLimit, math.MaxInt32))
	}
	return providers.DailyLimit(hostOf(from.SendServer()), login.Username)
}

// share returns the canaries a day for each of its routes in each region. A fiftieth of the limit is
// left for `mailquorum check`, and for tickets by mail.
func (s *sender) share() int { return (s.limit - s.limit/50) / len(s.routes) }

// planPaces slows the routes of each login that has a daily limit, and no others.
func (c checker) planPaces() {
	senders := slices.DeleteFunc(c.f.senders(), func(s *sender) bool { return s.limit == 0 })
	slices.SortStableFunc(senders, func(a, b *sender) int { return cmp.Compare(a.share(), b.share()) })

	for _, s := range senders {
		if s.share() < roster.MinShare {
			c.errorf(entry("accounts", s.account),
				"%s may send %d messages a day, but its routes need %d at the least: use more accounts, or raise daily_limit",
				s.login, s.limit, roster.MinShare*len(s.routes))
			continue
		}

		for _, r := range s.routes {
			if r.Pace.Reserve == 0 { // regions may have logins with different shares
				c.f.limitPace(r, s.share())
			}
		}
	}
}

// limitPace keeps a route within its share of a daily limit.
func (f *File) limitPace(r *Route, share int) {
	t := f.Timing
	t.Interval = r.unlimited
	pace, isLimited := roster.PlanPace(t, share)
	if r.Pace.Turns && !isLimited { // it leaves its turns while its mail fails
		pace = roster.Pace{Interval: t.Interval, Reserve: share - roster.PerDay(t.Interval)}
	} else if !isLimited {
		return
	}

	r.Pace.Interval = pace.Interval
	r.Pace.Reserve = pace.Reserve
	if r.Pace.Turns {
		r.Pace.Account = r.From
	}
}

// IntervalOf returns the time between a route's scheduled canaries in each region.
func (f *File) IntervalOf(r *Route) time.Duration { return cmp.Or(r.Pace.Interval, f.Timing.Interval) }

// paces returns roster.Service.Paces.
func (s *Service) paces() map[string]roster.Pace {
	var paces map[string]roster.Pace
	for _, r := range s.Routes {
		if r.Pace.Interval == 0 {
			continue
		}
		if paces == nil {
			paces = map[string]roster.Pace{}
		}
		paces[r.Name] = r.Pace
	}
	return paces
}

// notableInterval is the longest interval to which a limit slows routes without a warning.
const notableInterval = 5 * time.Minute

func (c checker) warnAboutLimits() {
	warned := map[string]bool{} // an account may have a login in each region
	for _, s := range c.f.senders() {
		at := entry("accounts", s.account)
		interval := c.f.IntervalOf(s.routes[0])
		known, _ := providers.Find(hostOf(c.f.Accounts[s.account].SendServer()))

		switch {
		case warned[s.account] || c.has(at+".daily_limit") || s.routes[0].MX != "":
			continue
		case interval > max(s.routes[0].unlimited, notableInterval):
			c.warnf(at, "%s may send %d messages a day, which slows its routes to one canary in %s. If your plan allows more, set daily_limit",
				s.login, s.limit, formatDuration(interval))
		case known.Name != "" && len(known.Limits) == 0:
			c.warnf(at, "the daily limit of %s is not known: look up that of your plan, and set daily_limit", known.Name)
		}
		warned[s.account] = true
	}
}

// describeVolume says how much a login sends.
func (f *File) describeVolume(s *sender) string {
	var usual, most int
	takesTurns := false
	for _, r := range s.routes {
		scheduled := roster.PerDay(f.IntervalOf(r))
		usual += scheduled
		switch {
		case r.Pace.Reserve > 0:
			most += scheduled + r.Pace.Reserve
		case r.Pace.Turns:
			takesTurns = true
		default:
			t := f.Timing
			t.Interval = f.IntervalOf(r)
			most += t.MostPerDay()
		}
	}

	limit := "it has no known limit"
	if s.limit > 0 {
		limit = fmt.Sprintf("its limit is %d", s.limit)
	}

	if takesTurns { // its further canaries come from its provider's budget
		return fmt.Sprintf("sends %d messages a day, and more to confirm a failure; %s", usual, limit)
	}
	return fmt.Sprintf("sends %d messages a day, and at most %d; %s", usual, most, limit)
}

// Intervals returns the interval of the services' routes for people: "1m", or "1m to 12m".
func (f *File) Intervals(services ...*Service) string {
	fastest, slowest := f.intervalRange(services...)
	if fastest == slowest {
		return formatDuration(fastest)
	}
	return formatDuration(fastest) + " to " + formatDuration(slowest)
}

func (f *File) intervalRange(services ...*Service) (fastest, slowest time.Duration) {
	var intervals []time.Duration
	for _, s := range services {
		for _, r := range s.Routes {
			if !r.IsWitness {
				intervals = append(intervals, f.IntervalOf(r))
			}
		}
	}
	return slices.Min(intervals), slices.Max(intervals)
}

// KnownWithin estimates how soon an outage of a service is known, if its mail usually takes seconds.
// Some region's canary must meet the outage, and then all confirm it.
func (f *File) KnownWithin(s *Service) (refused, held time.Duration) {
	fastest, _ := f.intervalRange(s)
	return f.knownWithin(s, fastest)
}

func (f *File) knownWithin(s *Service, interval time.Duration) (refused, held time.Duration) {
	wait := interval / time.Duration(max(1, len(f.Voters(s))))
	return wait + f.Timing.Drought/2, wait + f.Timing.Drought*3/2
}

// describeSpeed says how soon an outage of a service is known.
func (f *File) describeSpeed(s *Service) string {
	refused, held := f.KnownWithin(s)
	outage := "an outage"
	if s.Routes[0].Pace.Turns {
		outage = "an outage of this domain alone"
	}

	return fmt.Sprintf("a canary every %s from each region; %s is known within about %s if mail is refused, or %s if it is held; it pages once it has lasted %s",
		f.Intervals(s), outage, formatDuration(refused.Round(time.Second)), formatDuration(held.Round(time.Second)),
		formatDuration(*s.Alerts.For))
}
