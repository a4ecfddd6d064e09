package evidence

import (
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Domains that take turns share a small budget, so a failure that hits them all is confirmed on a few.
// These samples stand for the others, whose turns go on, but count only if their mail arrives.
// docs/design/turns.md has the reasons.

// rota holds the routes of different domains that take turns on the same way: from one outside provider
// through one gateway to one mailbox provider, for example.
type rota struct {
	lanes   []*lane
	arrived time.Time // when the newest canary was sent that has arrived in good time
	resumed time.Time // when such a canary last ended a failure of all
	streak  int       // such canaries in a row
	usual   *baseline // of all its routes
}

// turn is a route's part in a rota.
type turn struct {
	rota       *rota // nil unless it takes turns
	wasSample  bool  // it has failed for the whole rota, and recovers with it
	hasYielded bool  // it left out its last turn
}

const (
	maxSamples = 5 // domains on which a failure is confirmed, while no other's mail arrives
	minFailing = 2 // of those, for the failure to be that of all

	// adoptBelow is from how many canaries on a route learns only from its own.
	adoptBelow = 60
)

// formRotas joins the routes that take turns, and cross the same companies in the same direction.
func (g *Region) formRotas() {
	rotas := map[string]*rota{}
	for _, l := range g.lanes {
		if !l.takesTurns {
			continue
		}

		path := l.service.Path
		way, _ := path.Route(l.name)
		key := fmt.Sprint(l.service.Provider, path.Direction)
		for _, party := range way.Crosses {
			if p := path.Parties[party]; p.Kind != roster.DNS {
				key += " " + p.Name
			}
		}

		if rotas[key] == nil {
			rotas[key] = &rota{usual: newBaseline(l.timing)}
		}
		l.rota = rotas[key]
		l.rota.lanes = append(l.rota.lanes, l)
	}
}

// isSample reports whether the route was asked to confirm a suspicion, and no mail of its rota has arrived since.
func (l *lane) isSample() bool { return l.askedSince.After(l.rota.arrived) }

// state reports whether the rota has enough samples, and whether they show that it fails.
func (r *rota) state() (isFull, isDown bool) {
	samples := 0
	failing := 0
	for _, l := range r.lanes {
		if l.isSample() {
			samples++
		}
		if l.isSample() && l.IsAlarmed() {
			failing++
		}
	}
	return samples >= maxSamples, samples >= maxSamples && failing >= minFailing
}

// isCovered reports whether other routes confirm the failure that this one may meet.
func (l *lane) isCovered() bool {
	if !l.takesTurns || l.isSample() || l.IsAlarmed() {
		return false
	}
	isFull, _ := l.rota.state()
	return isFull
}

// takesRequest reports whether the route helps to confirm a suspicion of a service. Regions choose their
// last samples at the same time, so they follow each other until the failure is certain.
func (l *lane) takesRequest(s *watched) bool {
	if !l.isCovered() {
		return true
	}
	_, isDown := l.rota.state()
	return l.service == s && !isDown
}

// followSamples has a covered route forget its failures, once the samples have confirmed them. Its last
// result then stands, and it has nothing to recover from.
func (l *lane) followSamples(now time.Time) {
	if !l.takesTurns {
		return
	}
	if l.askedSince.IsZero() && l.IsAlarmed() { // it was asked before a restart
		l.askedSince = l.Vote(now).Since
	}

	_, isDown := l.rota.state()
	if isDown && l.isSample() {
		l.wasSample = true
	}
	if isDown && l.isCovered() {
		l.forgetFailures(now)
	}
}

// forgetFailures removes the canaries that are in trouble. Their outcomes will be ignored.
func (r *Route) forgetFailures(now time.Time) {
	r.history = slices.DeleteFunc(r.history, func(c *canary) bool { return r.isTrouble(c.Observation) })
	r.forgotten = r.beginUpdate(now)
}

// isForgotten reports whether an observation is of trouble that forgetFailures has removed.
func (r *Route) isForgotten(o Observation) bool {
	isKept := func(c *canary) bool { return c.ID == o.ID }
	return r.offset(o.Sent) <= r.forgotten && r.isTrouble(o) && !slices.ContainsFunc(r.history, isKept)
}

// isTrouble reports whether a canary has not arrived in good time, and our own account is not the cause.
func (r *Route) isTrouble(o Observation) bool {
	return !r.isTimely(o) && o.Outcome.Weight() != probes.WeightAccount
}

func (r *Route) isTimely(o Observation) bool {
	return o.Outcome.HasArrived() && o.Outcome != probes.Late && o.Latency <= r.baseline.slowAfter()
}

// yieldTurn reports whether a covered route leaves out its turn, to pay for a canary of the samples.
// It never does so twice in a row, since only its turns can show that its own mail arrives.
func (l *lane) yieldTurn(now time.Time) bool {
	l.hasYielded = !l.hasYielded && l.isCovered() && l.surge.give(now)
	return l.hasYielded
}

// recordTurn tells the rota of an outcome that the route has recorded.
func (l *lane) recordTurn(now time.Time, o Observation) {
	r := l.rota
	if !l.isTimely(o) {
		if !o.Outcome.HasArrived() && !o.Outcome.Open() && o.Sent.After(r.arrived) {
			r.streak = 0
		}
		return
	}

	_, wasDown := r.state()
	r.arrived = later(r.arrived, o.Sent)
	r.streak++
	if _, isDown := r.state(); isDown {
		r.streak = 0
	} else if wasDown {
		r.resumed = now
		r.streak = 1
	}

	for _, sample := range r.lanes {
		if sample.wasSample {
			sample.recoverWithRota()
		}
	}
	if !o.Confirm {
		l.learnWithRota(o)
	}
}

// recoverWithRota ends a sample's trouble after one good canary, once the rota has had as many in a row as
// a lone route needs.
func (l *lane) recoverWithRota() {
	l.wakeNow()
	if l.rota.streak >= recoveryRun && l.clearTrouble() {
		l.wasSample = false
	}
}

// clearTrouble ends all evidence of failed canaries if the newest has arrived in good time, and reports whether it has.
func (r *Route) clearTrouble() bool {
	if len(r.history) == 0 {
		return false
	}

	newest := r.history[len(r.history)-1]
	newest.clears = newest.Outcome == probes.Delivered && !newest.slow
	r.cache.valid = false
	return newest.clears
}

// learnWithRota lets a young route adopt the latency of its rota, unless its own mail is slower than that.
// By itself it would need hours of turns to learn when mail is overdue.
func (l *lane) learnWithRota(o Observation) {
	usual := l.rota.usual
	isAlike := o.Latency <= usual.slowAfter()
	usual.learnOutcome(o)

	if isAlike && l.baseline.Canaries < min(adoptBelow, usual.Canaries) {
		l.baseline.learned = usual.learned
		l.baseline.rebuildTables()
	}
}

// replayTurn is Region.Replay's part for a route that takes turns. The journal does not say which failures
// were forgotten, so only those of confirmations count.
func (l *lane) replayTurn(o Observation) {
	if !o.Confirm && l.isTrouble(o) {
		l.forgotten = max(l.forgotten, l.offset(o.Sent))
	}
	if l.isTimely(o) {
		l.rota.arrived = later(l.rota.arrived, o.Sent)
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
