package scenario

import (
	"slices"
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/coordinator/incident"
	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

// currentVotes returns the agent's current votes.
func (g *region) currentVotes() []wire.Vote {
	w := g.w
	now := w.now
	g.local.SetBadClock(now, g.skew < -500*time.Millisecond || g.skew > 500*time.Millisecond)
	g.local.SetStarved(now, w.is(g.i, "starved") != nil)
	var out []wire.Vote
	for s, a := range g.answers() {
		for q, v := range []vote.Vote{a.Delivery, a.Account} {
			q := wire.Question(q)
			if lie := w.is(g.i, "lies"); lie != nil && q == wire.Delivery {
				v = vote.Vote{Opinion: opinionNamed(lie.Value), Reason: vote.Missing, Stage: probes.StageTransit, Since: now, Weight: 10}
			}
			if q == wire.Account && v.Reason != vote.OwnAccount {
				v = vote.Vote{}
			}
			if said := &g.spoken[s*len(questions)+int(q)]; *said != v.Opinion {
				*said = v.Opinion
				w.result.Votes = append(w.result.Votes, Voted{now, g.i, s, q, v.Opinion})
			}
			if v.Reason == vote.None && q == wire.Account {
				continue
			}
			if !v.Since.IsZero() {
				v.Since = v.Since.Add(g.skew)
			}
			rec := g.record
			var c wire.Count
			if q == wire.Delivery && rec.Open() {
				c = g.count(s, rec.OnsetTime())
			}
			out = append(out, wire.MakeVote(q, s, rec.VotingEpoch(), v, c))
		}
	}
	return out
}

// count counts the scheduled canaries since a time.
func (g *region) count(service int, since time.Time) (c wire.Count) {
	for _, r := range g.routes[service] {
		isWitness := g.w.s.isWitness(service, r.place)
		for _, f := range r.flights {
			if f.confirm || f.sent.Before(since) || isWitness {
				continue
			}
			c.Put(f.outcome, 1)
		}
	}
	return c
}

// updateVotes recomputes the votes, and reports a change at once.
func (g *region) updateVotes() {
	was := append([]vote.Opinion(nil), g.spoken...)
	g.currentVotes()
	for i := range was {
		if was[i] == g.spoken[i] {
			continue
		}
		g.w.stirred = g.w.now
		if g.w.asleep {
			g.w.wake()
		} else {
			g.w.sendReport(g)
		}
		break
	}
	if !g.ticking && !g.hasStableVotes() {
		g.ticking = true
		g.after(g.w.timing.Alert, func() { g.ticking = false; g.tick() })
	}
}

// tick runs the agent's work for one second.
func (g *region) tick() {
	for s, routes := range g.routes {
		for _, r := range routes {
			if !g.isInIncident(r) && r.evidence.IsSuspicious(g.w.now) {
				g.requestConfirmation(s)
				if g.local.NeedsControls(g.local.FilterVote(g.w.now, r.evidence.Vote(g.w.now))) {
					g.checkControls()
				}
			}
		}
	}
	g.updateVotes()
}

// hasStableVotes reports whether the region can wait for its next canary or round of controls.
func (g *region) hasStableVotes() bool {
	for _, r := range g.all {
		overdue := func(f *flight) bool { return f.outcome.Open() && g.w.now.Sub(f.sent) >= g.w.timing.Drought/6 }
		if !g.isInIncident(r) && (r.evidence.IsSuspicious(g.w.now) || slices.ContainsFunc(r.flights, overdue)) {
			return false
		}
	}
	return true
}

// requestConfirmation has all regions probe the service now, and once more.
func (g *region) requestConfirmation(service int) {
	w := g.w
	pause := w.timing.Interval / 4
	if w.now.Sub(g.asked[service]) < pause || g.local.HasFailingControls(w.now) {
		return
	}
	g.asked[service] = w.now
	g.probe(service)
	for _, x := range w.regions {
		if x == g || x.stopped || !w.canHear(x.name, g.name) || w.now.Sub(x.heard[service][g.i]) < pause {
			continue
		}
		x.heard[service][g.i] = w.now
		x.probe(service)
	}
}

// probe sends two confirm canaries on each route of a service, if the budget
// allows.
func (g *region) probe(service int) {
	w := g.w
	for _, r := range evidence.SelectConfirming(g.all, func(r *route) bool { return r.service == service }) {
		for _, wait := range []time.Duration{0, w.timing.Confirm} {
			r.tokens = min(roster.ConfirmBurst, r.tokens+float64(w.now.Sub(r.refilled))/float64(w.timing.Interval*5/6))
			r.refilled = w.now
			if r.tokens < 1 || g.isInIncident(r) {
				break
			}
			r.tokens--
			g.after(wait, func() { g.send(r, true) })
		}
	}
}

// countCanaries adds up all regions' canaries of a notice's services.
func (w *world) countCanaries(n incident.Notice) (c wire.Count) {
	for i, s := range w.s.Roster.Services {
		for _, g := range w.regions {
			if slices.Contains(n.Services, s.Name) && i < len(g.routes) {
				c = c.Add(g.count(i, n.Onset))
			}
		}
	}
	return c
}
