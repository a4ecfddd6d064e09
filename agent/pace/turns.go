package pace

import (
	"cmp"
	"hash/fnv"
	"slices"
	"time"

	"mailquorum/agent/observer"
	"mailquorum/internal/decision/verdict"
)

// schedule is one regular series of canaries: those of a service, of its route past the gateway, or its content
// canaries. Its turns follow the wall clock, so all regions count them alike without asking each other.
type schedule struct {
	service   int
	routes    []int
	regions   []int
	mailboxes int // how many test mailboxes take turns
	isContent bool
	interval  time.Duration
	phase     time.Duration // how long after each multiple of the interval a turn is due

	// rank is the domain's index in its group. It offsets the rotation, so that the domains do not all start in one
	// region.
	rank int64

	next time.Time
	turn int64 // the number of the turn that is due at next

	// watched is the time of another region's turn that this region must repeat if it brings no result, or zero.
	watched time.Time

	// missed is set on a monitor of one region if its newest turn came while its network or the mailbox was down. It is
	// the route to try again.
	missed *lane
}

// planTurns spreads the domains of each group evenly over their interval. Their order is that of a hash,
// so that the domains of one customer do not follow each other.
func (p *Pacer) planTurns(now time.Time) {
	for _, group := range p.roster.Groups() {
		name := func(service int) string { return p.roster.Services[service].Name }
		offset := hashFraction(name(group[0]))
		slices.SortFunc(group, func(a, b int) int { return cmp.Compare(hashFraction(name(a)), hashFraction(name(b))) })

		for rank, service := range group {
			s := &p.roster.Services[service]
			if p.lanes[service] == nil {
				continue
			}

			add := func(st *schedule) {
				phase := (offset + float64(rank)) / float64(len(group))
				st.service = service
				st.regions = p.roster.Senders(*s)
				st.rank = int64(rank)
				st.phase = time.Duration(phase * float64(st.interval))
				st.advance(now)
				p.schedules = append(p.schedules, st)
			}

			routes := verdict.Set(1<<s.TurnRoutes() - 1).Members()
			add(&schedule{interval: s.Interval, routes: routes, mailboxes: len(s.Mailboxes)})
			for route := s.TurnRoutes(); route < len(s.Routes); route++ {
				add(&schedule{interval: s.Routes[route].Interval, routes: []int{route}})
			}
			if s.ContentInterval > 0 {
				add(&schedule{interval: s.ContentInterval, routes: routes, isContent: true})
			}
		}
	}
}

func hashFraction(s string) float64 {
	h := fnv.New64a()
	h.Write([]byte(s))
	x := h.Sum64() * 0x9e3779b97f4a7c15 // FNV alone gives short names similar high bits
	return float64(x>>11) / (1 << 53)
}

// advance moves on to the first turn after now.
func (st *schedule) advance(now time.Time) {
	since := time.Duration(now.UnixNano()) - st.phase
	st.turn = int64(since/st.interval) + 1
	st.next = now.Add(st.interval - since%st.interval)
}

// assign returns the region and the route of the present turn. Over time, each region uses every route and mailbox.
func (st *schedule) assign() (region int, route observer.Route) {
	turn := st.turn + st.rank
	n := int64(len(st.regions))
	route = observer.Route{Service: st.service, Route: st.routes[(turn%n+turn/n)%int64(len(st.routes))]}
	route.IsContent = st.isContent
	if m := int64(st.mailboxes); m > 0 {
		// The second term keeps a mailbox from always falling to the same region.
		route.Mailbox = int((turn + turn/(m*n)) % m)
	}
	return st.regions[turn%n], route
}

// takeTurns sends the region's own scheduled canaries, and replaces those of a region or route that is known to fail.
func (p *Pacer) takeTurns(now time.Time, result *verdict.Result, plan *Plan) {
	for _, st := range p.schedules {
		if !st.next.After(now) {
			region, route := st.assign()
			v := result.Verdicts[st.service]
			isLeftOut := v != nil && (st.isContent && v.IsHourFull || now.Before(v.RestsUntil))
			if l := p.lane(route); region == p.region && l != nil && !isLeftOut {
				l.sent = now
				plan.Canaries = append(plan.Canaries, Due{Route: l.Route})
				st.missed = nil
				if len(st.regions) == 1 && !st.isContent && !p.isUseful(l.Route) {
					st.missed = l
				}
			}
			p.replaceTurn(now, st, v, plan)
			st.advance(now)
		}
		p.repeatTurn(now, st, result.Verdicts[st.service], plan)
		p.repeatMissedTurn(now, st, plan)
		plan.WakeBy(st.next)
	}
}

// repeatMissedTurn has a monitor of one region send a canary as soon as its network is back. Otherwise it would have no
// result until its next turn, and would notice a stop only then.
func (p *Pacer) repeatMissedTurn(now time.Time, st *schedule, plan *Plan) {
	if st.missed != nil && p.isUseful(st.missed.Route) &&
		p.sendFollowUp(now, []*lane{st.missed}, replacementSpare, -1, plan) != postponed {
		st.missed = nil
	}
}

// replaceTurn sends a further canary if the scheduled one uses a region, route or mailbox that fails by itself. The
// scheduled one is still sent, since only it can show that the fault is over. For any other turn, one region is chosen
// to check that a result comes, and to repeat the turn if none does.
func (p *Pacer) replaceTurn(now time.Time, st *schedule, v *verdict.Verdict, plan *Plan) {
	st.watched = time.Time{}
	region, route := st.assign()
	if v == nil || st.isContent || now.Before(v.RestsUntil) || route.Route >= p.roster.Services[st.service].TurnRoutes() {
		return
	}

	others := slices.DeleteFunc(slices.Clone(st.regions), func(r int) bool { return r == region || v.UnfitRegions.Has(r) })
	isSubstitute := len(others) > 0 && others[st.turn/int64(len(st.regions))%int64(len(others))] == p.region
	switch {
	case v.UnfitRegions.Has(region):
		if isSubstitute {
			p.sendReplacement(now, st, v, plan)
		}
	case v.UnfitRoutes.Has(route.Route), v.UnfitMailboxes.Has(route.Mailbox):
		if region == p.region {
			p.sendReplacement(now, st, v, plan)
		}
	case isSubstitute:
		st.watched = st.next
	}
}

// repeatTurn sends a canary if another region's scheduled one has brought no result in time. That region may have
// failed in a way that nobody has noticed yet.
func (p *Pacer) repeatTurn(now time.Time, st *schedule, v *verdict.Verdict, plan *Plan) {
	if st.watched.IsZero() {
		return
	}

	due := st.watched.Add(p.timing.Report)
	if v.Tested.After(st.watched.Add(-p.timing.Negligible)) { // allow for clocks that differ a little
		if v.ResultDue.IsZero() {
			st.watched = time.Time{}
			return
		}
		due = v.ResultDue
	}

	if due = due.Add(p.timing.Negligible); due.After(now) {
		plan.WakeBy(due)
		return
	}
	st.watched = time.Time{}
	p.sendReplacement(now, st, v, plan)
}

func (p *Pacer) sendReplacement(now time.Time, st *schedule, v *verdict.Verdict, plan *Plan) {
	fit := verdict.Doubt{
		Services:  []int{st.service},
		Routes:    verdict.Set(1<<len(st.routes)-1) &^ v.UnfitRoutes,
		Mailboxes: ^v.UnfitMailboxes,
	}
	p.sendFollowUp(now, p.selectLanes(fit), replacementSpare, -1, plan)
}
