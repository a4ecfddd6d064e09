package pace

import (
	"slices"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/instant"
)

// ageing returns how quickly follow-ups slow down. The gap between two is the doubt's age divided by this number: 20
// minutes into an outage, they are two minutes apart. So an outage's length is known to about a tenth, and one of hours
// costs some fifty canaries. A failing share that already has its ticket gets fewer.
func ageing(u verdict.Urgency) time.Duration {
	if u == verdict.Following {
		return 5
	}
	return 10
}

// followDoubt sends the region's next canary for a doubt, if it is due.
func (p *Pacer) followDoubt(now time.Time, d verdict.Doubt, plan *Plan) {
	lanes := p.selectLanes(d)
	if lanes == nil {
		return
	}

	last, next := p.findSlots(now, d)
	if !next.IsZero() {
		plan.WakeBy(next)
	}

	isAnswered := func(l *lane) bool { return !l.sent.Before(last) }
	if !last.IsZero() && !slices.ContainsFunc(lanes, isAnswered) {
		if p.sendFollowUp(now, lanes, spares[d.Urgency], d.Asker, plan) == unpaid && lanes[0].unpaid.Before(last) {
			lanes[0].unpaid = now
			plan.Unpaid++
		}
	}
}

// findSlots returns when this region should last have sent a follow-up for a doubt, and when it should send the next.
// Either may be zero. All regions derive the same series of times from the doubt's start, and take them in turn. The
// series ends once the ordinary schedule is as fast.
func (p *Pacer) findSlots(now time.Time, d verdict.Doubt) (last, next time.Time) {
	regions := d.Regions.Members()
	first := max(0, slices.Index(regions, d.Asker))
	scheduled := p.scheduledGap(d) / time.Duration(len(regions))

	age := time.Duration(0)
	for slot := first; ; slot++ {
		gap := max(d.MinGap, age/ageing(d.Urgency))
		if gap >= scheduled {
			return time.Time{}, time.Time{}
		}

		if regions[slot%len(regions)] == p.region {
			at := d.Since.Add(age)
			if at.After(now) {
				return last, at
			}
			last = at
		}
		age += gap
	}
}

// scheduledGap returns the time between one region's scheduled canaries on a doubt's services and routes.
func (p *Pacer) scheduledGap(d verdict.Doubt) time.Duration {
	s := &p.roster.Services[d.Services[0]]
	gap := s.Interval
	if d.IsContent {
		gap = s.ContentInterval
	} else if d.Mailboxes.Len() == 1 {
		gap *= time.Duration(max(1, len(s.Mailboxes)))
	}

	gap = gap * time.Duration(s.TurnRoutes()) / time.Duration(d.Routes.Len())
	if witness := d.Routes.Members()[0]; witness >= s.TurnRoutes() && witness < len(s.Routes) {
		gap = s.Routes[witness].Interval
	}
	return gap * time.Duration(len(p.roster.Senders(*s))) / time.Duration(len(d.Services))
}

// selectLanes returns the routes on which the region can answer a doubt, in the order in which to use them. The outside
// account that has waited longest comes first, then the domain, and then the mailbox. So the canaries vary in all
// three.
func (p *Pacer) selectLanes(d verdict.Doubt) (lanes []*lane) {
	type place struct{ service, route, mailbox int }
	byRoute := func(l *lane) place { return place{-1, l.Route.Route, -1} }
	byDomain := func(l *lane) place { return place{l.Service, l.Route.Route, -1} }
	byMailbox := func(l *lane) place { return place{l.Service, -1, l.Mailbox} }

	used := map[place]time.Time{}
	for _, service := range d.Services {
		for _, l := range p.lanes[service] {
			isInMailbox := d.Mailboxes == 0 || d.Mailboxes.Has(l.Mailbox)
			if !d.Routes.Has(l.Route.Route) || !isInMailbox || l.IsContent != d.IsContent {
				continue
			}

			lanes = append(lanes, l)
			for _, at := range [...]place{byRoute(l), byDomain(l), byMailbox(l)} {
				used[at] = instant.Max(used[at], l.sent)
			}
		}
	}

	slices.SortStableFunc(lanes, func(a, b *lane) int {
		for _, of := range [...]func(*lane) place{byRoute, byDomain, byMailbox} {
			if order := used[of(a)].Compare(used[of(b)]); order != 0 {
				return order
			}
		}
		return 0
	})
	return lanes
}

// attempt is what became of a follow-up canary.
type attempt uint8

const (
	settled   attempt = iota // it was sent, or would have shown nothing
	unpaid                   // too little is left of a reserve
	postponed                // the route or the account has sent too many just now
)

// sendFollowUp sends one canary, on the first of these routes whose reserves allow it. spared is the fraction of each
// reserve that must be left. asker is the only region that has seen a failure, or -1.
func (p *Pacer) sendFollowUp(now time.Time, lanes []*lane, spared float64, asker int, plan *Plan) attempt {
	if asker == p.region {
		asker = -1
	}

	result := settled
	for _, l := range lanes {
		if !p.isUseful(l.Route) {
			continue
		}
		if next := l.sent.Add(p.timing.FollowUp); next.After(now) { // the verdict may not know of that canary yet
			result = postponed
			plan.WakeBy(next)
			continue
		}
		if slices.ContainsFunc(l.reserves, func(r *reserve) bool { return !r.allows(now, spared, asker) }) {
			result = max(result, unpaid)
			continue
		}
		if slices.ContainsFunc(l.reserves, func(r *reserve) bool { return r.isBusy(now.Add(-p.timing.Scale(burstWindow))) }) {
			result = postponed
			plan.WakeBy(now.Add(p.timing.FollowUp))
			continue
		}

		for _, r := range l.reserves {
			r.spend(now, asker)
		}
		l.sent = now
		plan.Canaries = append(plan.Canaries, Due{Route: l.Route, IsFollowUp: true})
		return settled
	}
	return result
}
