package config

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/duration"
	"mailquorum/internal/providers"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// The daily limits of an account whose file sets none, unless its provider's is lower. They stay below what
// real providers allow an ordinary user: docs/providers/README.md has their figures.
const (
	defaultLimit = 700  // Microsoft's strict outbound spam policy blocks a user at 800
	outsideLimit = 500  // both to send and to receive
	relayLimit   = 1000 // of an account without a mailbox, and of mail straight to the MX
)

const (
	// usableShare of a limit is for canaries. The rest is left for `mailquorum check` and for tickets by mail.
	usableShare = 0.98

	// scheduledShare of that is for the schedule. The rest is the reserve, which pays for follow-up canaries.
	scheduledShare = 2.0 / 3

	// contentShare of a limit is the most that content canaries take. It comes out of the reserve, so that they never
	// slow down the plain ones.
	contentShare = 0.05

	// minReserve is the smallest reserve with which a region can confirm anything.
	minReserve = 2

	// freeReserve is each region's reserve where an account has no limit. It only stops a runaway.
	freeReserve = 10000
)

// When a limit binds, the streams on it share it by these weights. Internal mail seldom fails alone, and
// mail past the gateway matters only once other mail has failed.
const (
	internalWeight = 1.0 / 4
	witnessWeight  = 1.0 / 16
)

// stream is one schedule: that of a service, of its route past the gateway, or of its content canaries.
type stream struct {
	service   *Service
	routes    []*Route
	isContent bool
	weight    float64
	perDay    float64 // canaries of all regions
	isFixed   bool    // its rate is final: a tighter limit has already been applied
	slowedBy  *limit  // nil if it is as fast as the file asks for
}

// limit is what one login may send, or receive, in a day. Providers count their limits for each login.
type limit struct {
	account string
	verb    string // "sends" or "receives"
	login   string // "canary@example.com at smtp.example.com"
	perDay  int    // 0: there is none

	shares  map[*stream]float64 // the part of each stream that counts against it
	streams []*stream           // the keys of shares, in the order of the file
	routes  map[*Route]bool
	regions map[string]bool
}

// scheduled returns how many scheduled canaries a day count against the limit, if no stream that is not
// fixed yet has more than level times its weight. It leaves out content canaries.
func (l *limit) scheduled(level float64) (sum float64) {
	for _, s := range l.streams {
		if s.isContent {
			continue
		}

		perDay := s.perDay
		if !s.isFixed {
			perDay = min(perDay, level*s.weight)
		}
		sum += l.shares[s] * perDay
	}
	return sum
}

// level returns the highest level at which the schedule stays within its share of the limit.
func (l *limit) level() float64 {
	allowed := float64(l.perDay) * usableShare * scheduledShare
	if l.perDay == 0 || l.scheduled(math.Inf(1)) <= allowed {
		return math.Inf(1)
	}

	low := 0.0
	high := float64(roster.Day/roster.MinInterval) / witnessWeight
	for range 50 {
		if middle := (low + high) / 2; l.scheduled(middle) <= allowed {
			low = middle
		} else {
			high = middle
		}
	}
	return low
}

// usual returns how many canaries a day the schedules take of the limit.
func (l *limit) usual() int { return int(math.Ceil(l.scheduled(math.Inf(1)) + l.content() - 1e-9)) }

// content returns how many content canaries a day count against the limit.
func (l *limit) content() (sum float64) {
	for _, s := range l.streams {
		if s.isContent {
			sum += l.shares[s] * s.perDay
		}
	}
	return sum
}

// slowContent slows down the content streams alike, until they fit their share of the limit.
func (l *limit) slowContent() {
	factor := float64(l.perDay) * contentShare / l.content()
	for _, s := range l.streams {
		if s.isContent && l.perDay > 0 && factor < 1 {
			s.perDay = float64(roster.Day) / float64(roundInterval(s.perDay*factor))
		}
	}
}

// reserve returns how many follow-up canaries each of its regions may send in a day.
func (l *limit) reserve() int {
	if l.perDay == 0 {
		return freeReserve
	}
	return (int(float64(l.perDay)*usableShare) - l.usual()) / len(l.regions)
}

// listStreams returns the schedules of all services, each as fast as the file asks for.
func (f *File) listStreams() (streams []*stream) {
	for _, s := range f.Services {
		interval := f.Timing.Interval
		main := &stream{service: s, weight: 1}
		if s.Path != nil {
			d := f.Domains[s.Path.Domain]
			interval = cmp.Or(d.Interval, interval)
			if s.Path.Direction == roster.Internal && len(d.Outside) > 0 {
				main.weight = internalWeight
			}
		}

		main.perDay = float64(roster.Day) / float64(interval)
		streams = append(streams, main)
		for _, r := range s.Routes {
			if r.IsWitness {
				streams = append(streams, &stream{service: s, routes: []*Route{r}, weight: witnessWeight, perDay: main.perDay})
			} else {
				main.routes = append(main.routes, r)
			}
		}

		if s.ContentInterval > 0 {
			perDay := float64(roster.Day) / float64(s.ContentInterval)
			streams = append(streams, &stream{service: s, routes: main.routes, isContent: true, perDay: perDay, isFixed: true})
		}
	}
	return streams
}

// listLimits returns the limits against which the streams count, sorted by login.
func (f *File) listLimits(streams []*stream) (limits []*limit) {
	isOutside := map[string]bool{}
	for _, d := range f.Domains {
		for _, name := range d.Outside {
			isOutside[name] = true
		}
	}

	byKey := map[string]*limit{}
	for _, s := range streams {
		regions := f.Voters(s.service)
		for _, region := range regions {
			for _, r := range s.routes {
				add := func(account, verb, server string, perDay int) {
					login := f.Accounts[account].loginOf(region)
					name := strings.ToLower(cmp.Or(login.Username, login.Address) + " at " + server)
					l := cmp.Or(byKey[name+" "+verb], &limit{account: account, verb: verb, login: name})
					byKey[name+" "+verb] = l
					l.addUse(s, r, region, 1/float64(len(regions)*len(s.routes)), perDay)
				}

				from := f.Accounts[r.From]
				add(r.From, "sends", cmp.Or(r.MX, hostOf(from.SendServer())), f.sendingLimit(r, region, isOutside[r.From]))
				if isOutside[r.To] && !f.isRegions(r.To) {
					add(r.To, "receives", hostOf(f.Accounts[r.To].ReadServer()), f.ownLimit(r.To, outsideLimit))
				}
			}
		}
	}

	for _, key := range sortedNames(byKey) {
		limits = append(limits, byKey[key])
	}
	return limits
}

// addUse counts one region's turns on one route. If several accounts name one login, the lowest limit counts.
func (l *limit) addUse(s *stream, r *Route, region string, share float64, perDay int) {
	if l.shares == nil {
		l.shares = map[*stream]float64{}
		l.routes = map[*Route]bool{}
		l.regions = map[string]bool{}
	}
	if l.shares[s] == 0 {
		l.streams = append(l.streams, s)
	}

	l.shares[s] += share
	l.routes[r] = true
	l.regions[region] = true
	if perDay > 0 && (l.perDay == 0 || perDay < l.perDay) {
		l.perDay = perDay
	}
}

// sendingLimit returns the limit of the login with which a region submits on a route, or 0 for none.
func (f *File) sendingLimit(r *Route, region string, isOutside bool) int {
	from := f.Accounts[r.From]
	usual := defaultLimit
	switch {
	case r.MX != "": // it does not use the account's server
		return f.ownLimit(r.From, relayLimit)
	case from.IsRelay():
		usual = relayLimit
	case isOutside:
		usual = outsideLimit
	}

	known := providers.DailyLimit(hostOf(from.SendServer()), from.loginOf(region).Username)
	return f.ownLimit(r.From, min(usual, cmp.Or(known, usual)))
}

// ownLimit returns an account's daily_limit, or usual if the file gives none.
func (f *File) ownLimit(account string, usual int) int {
	if f.doc.has(entry("accounts", account) + ".daily_limit") {
		return int(min(f.Accounts[account].DailyLimit, math.MaxInt32))
	}
	return usual
}

// planPaces gives each service its interval, and each route its reserves. The tightest limit comes first,
// and what its streams cannot use of other limits goes to the other streams there.
func (c checker) planPaces() {
	streams := c.f.listStreams()
	c.f.limits = c.f.listLimits(streams)

	levels := map[*limit]float64{}
	for _, l := range c.f.limits {
		l.slowContent()
		levels[l] = l.level()
	}
	byLevel := func(a, b *limit) int { return cmp.Compare(levels[a], levels[b]) }
	for _, l := range slices.SortedStableFunc(slices.Values(c.f.limits), byLevel) {
		level := l.level()
		for _, s := range l.streams {
			if !s.isFixed && s.perDay > level*s.weight {
				s.perDay = float64(roster.Day) / float64(roundInterval(level*s.weight))
				s.slowedBy = l
			}
			s.isFixed = s.isFixed || !math.IsInf(level, 1)
		}
	}

	for _, s := range streams {
		interval := time.Duration(float64(roster.Day) / s.perDay).Round(time.Millisecond)
		switch {
		case s.isContent:
			s.service.ContentInterval = interval
		case s.routes[0].IsWitness:
			s.routes[0].Pace.Interval = interval
		default:
			s.service.Interval = interval
		}
	}

	for _, l := range c.f.limits {
		c.assignReserve(l)
	}
}

// roundInterval returns the shortest round interval that stays within a number of canaries a day.
func roundInterval(perDay float64) time.Duration {
	const longest = 365 * roster.Day
	exact := time.Duration(min(float64(roster.Day)/perDay, float64(longest)))

	step := time.Second
	switch {
	case exact > 10*time.Minute:
		step = time.Minute
	case exact > time.Minute:
		step = 10 * time.Second
	}
	return (exact + step - 1).Truncate(step)
}

func (c checker) assignReserve(l *limit) {
	reserve := roster.Reserve{Name: l.name(), Size: l.reserve()}
	if reserve.Size < minReserve {
		needed := math.Ceil(float64((minReserve+1)*len(l.regions)) / (usableShare * (1 - scheduledShare)))
		c.errorf(entry("accounts", l.account),
			"%s %s at most %d messages a day, which is too few to confirm a failure: set daily_limit to at least %.0f",
			l.login, l.verb, l.perDay, needed)
	}

	for r := range l.routes {
		// Regions with their own logins may have different limits. The lowest counts for all.
		if i := slices.IndexFunc(r.Pace.Reserves, func(old roster.Reserve) bool { return old.Name == reserve.Name }); i >= 0 {
			r.Pace.Reserves[i].Size = min(r.Pace.Reserves[i].Size, reserve.Size)
		} else {
			r.Pace.Reserves = append(r.Pace.Reserves, reserve)
		}
	}
}

// DailyLimit returns how many messages an account may send or receive in a day, with all its logins. name is
// that of a roster.Reserve, such as "inside sends". It returns 0 if there is no limit.
func (f *File) DailyLimit(name string) (perDay int) {
	for _, l := range f.limits {
		if l.name() == name {
			perDay += l.perDay
		}
	}
	return perDay
}

func (l *limit) name() string { return l.account + " " + l.verb }

// describeVolume says how much a login sends or receives.
func (l *limit) describeVolume() string {
	if l.perDay == 0 {
		return fmt.Sprintf("%s %s a day, and more to confirm a failure; it has no limit",
			l.verb, wording.Count(l.usual(), "message"))
	}
	most := l.usual() + l.reserve()*len(l.regions)
	return fmt.Sprintf("%s %s a day, and at most %d; its daily_limit is %d",
		l.verb, wording.Count(l.usual(), "message"), most, l.perDay)
}

// intervalOf returns the time between the scheduled canaries of one route, from all regions together.
func (f *File) intervalOf(s *Service, r *Route) time.Duration {
	if r.IsWitness {
		return r.Pace.Interval
	}
	return s.Interval * time.Duration(roster.Service{Routes: s.paces()}.TurnRoutes())
}

// AlertsWithin estimates how long after its start an outage of a service alerts at the latest, if mail usually
// takes seconds. A scheduled canary must meet the outage, which takes half of the interval on average.
func (f *File) AlertsWithin(s *Service) time.Duration { return f.alertsWithin(s, s.Interval) }

func (f *File) alertsWithin(s *Service, interval time.Duration) time.Duration {
	// Held mail takes longest: the first canary must be overdue, then those that confirm it, or the last one.
	confirmed := 3*f.Timing.Overdue + 5*f.Timing.FollowUp
	lasted := *s.Alerts.For + f.Timing.Overdue + 5*f.Timing.FollowUp
	return interval + max(confirmed, lasted)
}

// DescribeAlert says how soon an outage of one of the file's services is reported, as the end of a sentence:
// "raises an alert after about 3m40s, and within 5m5s".
func (f *File) DescribeAlert(s *Service) string { return f.describeAlertAt(s, s.Interval) }

func (f *File) describeAlertAt(s *Service, interval time.Duration) string {
	latest := f.alertsWithin(s, interval)
	return fmt.Sprintf("raises an alert after about %s, and within %s",
		duration.FormatSetting((latest - interval/2 - f.Timing.Overdue/2).Round(10*time.Second)),
		duration.FormatSetting(latest.Round(time.Second)))
}

// describeSpeed says how soon an outage of a service alerts.
func (f *File) describeSpeed(s *Service) string {
	every := duration.FormatSetting(s.Interval)
	isSlowed := func(l *limit) bool {
		return slices.ContainsFunc(l.streams, func(st *stream) bool {
			return st.service == s && st.slowedBy == l && !st.routes[0].IsWitness
		})
	}
	if slices.ContainsFunc(f.limits, isSlowed) {
		every += " (an account's daily_limit allows no more)"
	}
	if len(f.Voters(s)) > 1 {
		every += ", from the regions in turn"
	}
	return fmt.Sprintf("a test message every %s; an outage %s", every, f.DescribeAlert(s))
}

// listGroups returns the services whose mail crosses the same companies in the same direction, if they are several.
func (f *File) listGroups() (groups [][]*Service) {
	var r roster.Roster
	for _, s := range f.Services {
		r.Services = append(r.Services, roster.Service{Name: s.Name, Provider: s.Provider, Path: s.Path, Routes: s.paces()})
	}

	for _, indexes := range r.Groups() {
		var group []*Service
		for _, i := range indexes {
			group = append(group, f.Services[i])
		}
		if len(group) > 1 {
			groups = append(groups, group)
		}
	}
	return groups
}

// describeGroups says how soon an outage alerts that hits all domains of a provider.
func (f *File) describeGroups() (facts []string) {
	for _, group := range f.listGroups() {
		perDay := 0.0
		for _, s := range group {
			perDay += float64(roster.Day) / float64(s.Interval)
		}

		s := group[0]
		facts = append(facts, fmt.Sprintf("provider %s: an outage of the %s mail of all %s %s",
			s.Provider, s.Path.Direction, wording.Count(len(group), "domain"), f.describeAlertAt(s,
				time.Duration(float64(roster.Day)/perDay))))
	}
	return facts
}

// notableInterval is the longest to which a limit slows a domain's external mail without a warning.
const notableInterval = 15 * time.Minute

// warnAboutLimits warns once for each account whose limit makes an outage take long to notice.
func (c adviser) warnAboutLimits() {
	c.warnAboutMailedCustomers()

	warned := map[string]bool{} // by account
	for _, l := range c.f.limits {
		var slowest *Service
		for _, s := range l.streams {
			isSlow := s.weight == 1 && s.service.Interval > max(notableInterval, c.f.Timing.Interval)
			if s.slowedBy == l && isSlow && (slowest == nil || s.service.Interval > slowest.Interval) {
				slowest = s.service
			}
		}

		if slowest != nil && !warned[l.account] {
			warned[l.account] = true
			c.warnf(entry("accounts", l.account),
				"%s %s at most %d messages a day, so an outage of %s alone %s. If your plan allows more, set daily_limit",
				l.login, l.verb, l.perDay, slowest.Name, c.f.describeAlertAt(slowest, slowest.Interval))
		}
	}
}

// warnAboutMailedCustomers warns if the outside accounts together cannot keep room for one alert to each customer who gets
// that by mail. Only they can reach a customer whose own mail is stuck.
func (c adviser) warnAboutMailedCustomers() {
	counts := c.f.CountMailedCustomers()
	var tightest *limit
	var customers, room int
	for _, l := range c.f.limits {
		isInbound := func(s *stream) bool { return s.service.Path != nil && s.service.Path.Direction == roster.Inbound }
		if n := counts[l.name()]; n > 0 && slices.ContainsFunc(l.streams, isInbound) {
			room += roster.Reserve{Size: l.reserve()}.MostKept() * len(l.regions)
			if n > customers {
				tightest, customers = l, n
			}
		}
	}

	if customers > room {
		c.warnf(entry("accounts", tightest.account), "%d customers get their alerts by mail, but the outside accounts can keep room "+
			"for only %d such messages a day: raise daily_limit, or give them a chat room or a pager", customers, room)
	}
}

// paces returns roster.Service.Routes.
func (s *Service) paces() (routes []roster.Route) {
	for _, r := range s.Routes {
		pace := r.Pace
		pace.Name = r.Name
		routes = append(routes, pace)
	}
	return routes
}
