package scenario

import (
	"slices"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

// currentVotes returns the agent's current votes.
func (g *region) currentVotes() []wire.Vote {
	w := g.w
	now := w.now
	g.logic.Local().SetBadClock(now, g.skew < -500*time.Millisecond || g.skew > 500*time.Millisecond)
	g.logic.Local().SetStarved(now, w.is(g.i, "starved") != nil)
	var out []wire.Vote
	g.lookUpMX(0)
	for _, a := range g.logic.Votes(now) {
		s := a.Service
		if a.NeedsLookup {
			g.lookUpMX(s)
		}
		for q, v := range []vote.Vote{a.Delivery, a.Account, a.Routes} {
			q := wire.Question(q)
			if lie := w.is(g.i, "lies"); lie != nil && q == wire.Delivery {
				v = vote.Vote{Opinion: opinionNamed(lie.Value), Reason: vote.Missing, Stage: probes.StageTransit, Since: now, Weight: 10}
			}
			if q == wire.Account && v.Reason != vote.OwnAccount || q == wire.Routes && v.Opinion != vote.Down {
				v = vote.Vote{}
			}
			if said := &g.spoken[s*len(questions)+int(q)]; *said != v.Opinion {
				*said = v.Opinion
				w.result.Votes = append(w.result.Votes, Voted{now, g.i, s, q, v.Opinion})
			}
			if v.Reason == vote.None && q != wire.Delivery {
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
	g.planStep() // a vote can change the pace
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
