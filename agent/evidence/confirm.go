package evidence

import (
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// suspicion is what a thrifty route remembers, so that it sends no canary more than it needs.
type suspicion struct {
	askedSince, asked time.Time     // the first and the newest of a run of requests
	answered          time.Duration // how long that run had lasted at its newest answer

	unanswered int // canaries since the newest outcome
	confirms   int // canaries for a failure, since the newest scheduled one
}

// Limits on the canaries with which a thrifty route confirms a failure.
const (
	maxConfirms   = 8 // in an interval; five refusals after the first make a vote
	maxUnanswered = 2 // before it slows down; two absent canaries make a drought
)

func (s *suspicion) countCanary(purpose Purpose) {
	s.unanswered++
	switch purpose {
	case Scheduled:
		s.confirms = 0
	case Confirming:
		s.confirms++
	}
}

type requestKey struct {
	region  string
	service int
}

// confirmWidth is how many routes confirm a suspicion. More would add mail, but no speed.
const confirmWidth = 5

// selectConfirming returns the routes that confirm a suspicion of a service. Naming the party at fault takes
// all routes of its domain. Without a domain they are its own, filled up with the next routes of its provider.
func (g *Region) selectConfirming(s *watched) []*lane {
	if s.Path != nil {
		return g.selectLanes(func(l *lane) bool { return l.service.sharesDomain(s) })
	}

	chosen := g.selectLanes(func(l *lane) bool { return l.service == s })
	for _, l := range slices.Concat(g.lanes[chosen[0].number:], g.lanes[:chosen[0].number]) {
		if l.service != s && l.service.Provider == s.Provider && len(chosen) < confirmWidth {
			chosen = append(chosen, l)
		}
	}
	return chosen
}

// RecordRequest takes a region's request to confirm a suspicion of a service, and reports whether it was
// admitted. Each region has one request for each service in a quarter of an interval.
func (g *Region) RecordRequest(now time.Time, from string, service int) bool {
	key := requestKey{from, service}
	if now.Sub(g.requests[key]) < g.timing.Interval/4 {
		return false
	}
	g.requests[key] = now

	if s := g.services[service]; s != nil {
		for _, l := range s.confirming {
			if l.takesRequest(s) {
				g.ask(now, l)
			}
		}
	}
	return true
}

// ask has a route answer a request: with a canary now, and another one Timing.Confirm later.
//
// Most suspicions are false, and end before their second request. So a thrifty route answers a run of
// requests with one canary, and ever more rarely while the run goes on.
func (g *Region) ask(now time.Time, l *lane) {
	switch {
	case l.isInIncident:
	case !l.isThrifty():
		l.enqueue(now, Asked)
		l.enqueue(now.Add(g.timing.Confirm), Asked)
	case now.Sub(l.asked) > g.timing.Interval/3:
		l.askedSince = now
		l.answered = 0
		l.enqueue(now, Asked)
	case now.Sub(l.askedSince) >= l.baseline.timing.Negligible():
		g.askAgain(now, l)
	}
	l.asked = now
}

// askAgain has a thrifty route answer a run of requests again: after 10 s, which is late enough to witness
// for the parts that work (see Local.flowOf), and then whenever the run has grown four times as long.
func (g *Region) askAgain(now time.Time, l *lane) {
	lasted := now.Sub(l.askedSince)
	wait := max(0, l.baseline.timing.Negligible()-lasted)
	if !l.isThrifty() || l.IsAlarmed() || (lasted+wait)/4 < l.answered {
		return
	}

	l.answered = lasted + wait
	l.enqueue(now.Add(wait), Confirming)
}

// isBlocked reports whether a vote says that canaries do not get through.
func isBlocked(v vote.Vote) bool {
	isAboutMail := v.Stage != probes.StageRetrieve && v.Stage != probes.StageAuth
	return v.Opinion == vote.Down && v.Reason != vote.Slow && isAboutMail
}

// sendFollowUp sends the canary that a route's own trouble calls for, or plans to.
func (g *Region) sendFollowUp(now time.Time, l *lane, isSuspicious bool, p *Plan) {
	if l.isLoginRefused || l.scanFailing != never || g.local.HasFailingControls(now) {
		return
	}

	at, purpose, isWanted := g.nextFollowUp(now, l, isSuspicious)
	switch {
	case !isWanted:
	case at.After(now):
		l.wakeBy(at)
	case l.send(now, purpose, p):
		l.wakeBy(now.Add(g.timing.Confirm))
	default:
		l.wakeBy(now.Add(g.timing.Interval / 4))
	}
}

// nextFollowUp returns the next canary that a route's own trouble calls for, and whether there is one.
func (g *Region) nextFollowUp(now time.Time, l *lane, isSuspicious bool) (time.Time, Purpose, bool) {
	at, purpose, isWanted := g.nextConfirmation(l, isSuspicious)
	isDue := isWanted && !at.After(now)
	if isDue || !l.takesTurns || !l.IsAlarmed() {
		return at, purpose, isWanted
	}

	// Its next turn would be too late to tell how long the trouble has lasted.
	if l.wasSample && l.lastSent.Before(l.rota.resumed) {
		return now, Recovering, true
	}
	if next := l.lastSent.Add(g.timing.Interval); !isWanted || next.Before(at) {
		return next, Following, true
	}
	return at, purpose, true
}

// nextConfirmation returns the next canary that confirms a failure, its length, or its end. Routes that are not
// thrifty get the first from the requests, and the last from their faster pace.
func (g *Region) nextConfirmation(l *lane, isSuspicious bool) (at time.Time, purpose Purpose, isWanted bool) {
	switch {
	case l.isThrifty() && l.isRecovering():
		return l.lastSent.Add(g.timing.Interval / roster.OpenSpeedup), Recovering, true

	case isBlocked(l.vote):
		// A quorum's first failure may be later than this region's, so a second canary follows.
		at = l.vote.Since.Add(l.service.For)
		if !l.lastSent.Before(at) {
			at = at.Add(g.timing.Interval / 2)
		}
		return at, Lasting, l.service.For > 0 && l.lastSent.Before(at)

	case l.isThrifty() && isSuspicious && l.confirms < maxConfirms:
		pause := g.timing.Confirm
		if l.unanswered >= maxUnanswered {
			pause = g.timing.Interval / 2
		}
		return l.lastSent.Add(pause), Confirming, true
	}
	return time.Time{}, Scheduled, false
}

// isRecovering reports whether the newest canary of a route in trouble has arrived in good time.
func (l *lane) isRecovering() bool {
	if !l.IsAlarmed() || l.unanswered > 0 || len(l.history) == 0 {
		return false
	}
	newest := l.history[len(l.history)-1]
	return newest.Outcome.HasArrived() && !newest.slow
}
