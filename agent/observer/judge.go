package observer

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"time"

	"mailquorum/internal/cluster/roster"
	"mailquorum/internal/decision/blame"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/decision/verdict"
	"mailquorum/probes"
)

// Observations are forgotten after some hours, but reports are written months later. So the region also stores with each
// canary what only it can know: whether the canary has failed, or was set aside as the region's own trouble. This file
// turns each observation into that judgement.

// TakeJudged returns the canaries whose judgement has changed since the last call, and the records of failed looks that
// are new or have grown. The caller must store them, in this order.
func (o *Observer) TakeJudged() []probes.Canary {
	changed := o.rejudged
	o.rejudged = nil
	return changed
}

// WithJudgement returns the newest state of a canary with its judgement so far. Each state that the caller
// stores must pass through it.
func (o *Observer) WithJudgement(c probes.Canary) probes.Canary {
	if known := o.judged[observationID(c)]; known != nil {
		c.HasFailed, c.SetAside = known.HasFailed, known.SetAside
		*known = c
	}
	return c
}

// beginJudging keeps a canary's newest state, and returns the state that the other regions are to hear of. That
// leaves out the time for which the canary may have waited for our own port, so it takes as long as the one before.
func (o *Observer) beginJudging(route Route, c probes.Canary) probes.Canary {
	r := o.routes[route]
	c = o.WithJudgement(c)

	if !o.isReplayed(c) { // else it keeps its judgement
		hasWaited := c.Outcome.HasArrived() && c.Latency-r.latency > o.timing.Negligible
		if hasWaited && o.MayHaveMetClosedPort(c.Seen, route, c) {
			c.SetAside = probes.ExcusePort
		}
		o.judged[observationID(c)] = new(c)
	}

	if c.SetAside == probes.ExcusePort && c.Outcome.HasArrived() && c.Latency > r.latency {
		c.Waited += c.Latency - r.latency
		c.Latency = r.latency
		c.Outcome = probes.Delivered
	}
	return c
}

// isReplayed reports whether a canary had its outcome before this process began.
func (o *Observer) isReplayed(c probes.Canary) bool {
	return !c.Outcome.Open() && c.Resolved.Before(o.ends.started)
}

// judge updates the judgement of the canary or the look that an observation is about.
func (o *Observer) judge(seen *observation.Observation) {
	if seen.Outcome == probes.AuthFailed {
		o.loginRefused[seen.Service] = seen.Known
	}
	if seen.IsLook {
		o.judgeLook(seen)
		return
	}

	c := o.judged[seen.ID]
	if c == nil {
		return
	}

	hadFailed, excuse := c.HasFailed, c.SetAside
	limit := max(seen.Overdue, o.routes[routeOf(seen)].timing.Overdue)
	if c.Outcome.HasArrived() {
		o.judgeArrival(c, seen, limit)
	} else {
		o.judgeAbsence(c, seen, limit)
	}
	o.setSetupAside(c, seen)

	if c.HasFailed != hadFailed || c.SetAside != excuse {
		o.rejudged = append(o.rejudged, *c)
	}
	if c.Outcome.HasArrived() && !c.HasFailed && c.SetAside == "" && !hadFailed && excuse == "" {
		delete(o.judged, seen.ID) // nothing can change that
	}
}

// judgeAbsence judges a canary that has not arrived. An excuse stays once it is found.
func (o *Observer) judgeAbsence(c *probes.Canary, seen *observation.Observation, limit time.Duration) {
	isRefused := !seen.Outcome.Open() && seen.Outcome != probes.Unknown
	isOverdue := seen.Outcome.Open() && seen.Known.Sub(seen.Sent) > limit
	wasNotSent := seen.Outcome == probes.Unknown && seen.Stage > probes.StageNone && seen.Stage < probes.StageTransit

	if isRefused || isOverdue || wasNotSent {
		c.SetAside = cmp.Or(c.SetAside, o.findExcuse(seen))
		setFailed(c, true)
	}
}

// judgeArrival judges a canary that has arrived. The mailbox's server dates an arrival, so a delay counts even if the
// region had trouble meanwhile, unless the mail had to wait for the region or for an outside provider.
func (o *Observer) judgeArrival(c *probes.Canary, seen *observation.Observation, limit time.Duration) {
	isLate := c.Latency > limit
	endsAtMonitor := o.roster.Services[seen.Service].Path.EndsAtMonitor(seen.Route)

	switch {
	case !isLate:
		c.SetAside = ""
	case c.SetAside == probes.ExcuseOutside, c.SetAside != "" && endsAtMonitor:
	case o.isAtOutsider(seen):
		c.SetAside = probes.ExcuseOutside
	default:
		c.SetAside = ""
	}
	setFailed(c, isLate)
}

// setSetupAside keeps a canary that has failed or was late from counting, if its direction was being set up.
func (o *Observer) setSetupAside(c *probes.Canary, seen *observation.Observation) {
	isLate := c.Outcome.HasArrived() && !c.IsContent && c.Latency > o.roster.Services[seen.Service].SetupLimit(o.timing)
	if c.IsSetup && (c.HasFailed || isLate && c.SetAside == "") {
		c.HasFailed = false
		c.SetAside = probes.ExcuseSetup
	}
}

// setFailed sets HasFailed of a canary that has its excuse. A port that closes cannot undo that mail was overdue before.
func setFailed(c *probes.Canary, isFailure bool) {
	hadFailedBefore := c.HasFailed && c.SetAside == probes.ExcusePort
	c.HasFailed = isFailure && (c.SetAside == "" || hadFailedBefore)
}

// findExcuse returns the trouble of our own that may explain a failure, or "".
func (o *Observer) findExcuse(seen *observation.Observation) probes.Excuse {
	path := o.roster.Services[seen.Service].Path

	// Servers slow down a client that guesses passwords, until its logins time out.
	isPenalty := seen.Stage == probes.StageAuth && seen.Sent.Sub(o.loginRefused[seen.Service]) <= o.timing.Scale(verdict.LoginPenalty)
	isGreylisted := seen.Outcome == probes.Unknown && seen.Reply.Code != 0

	switch {
	case seen.IsExcused:
		return o.local.excuse(seen)
	case seen.Outcome.Weight() == probes.WeightAccount, isPenalty, isGreylisted:
		return probes.ExcuseAccount
	case seen.RefusesLogin && path == nil: // a single route has no suspects, so its provider would be charged
		return probes.ExcuseAccount
	case seen.Outcome == probes.Unknown:
		return probes.ExcuseHost
	case path.EndsAtMonitor(seen.Route) && seen.Refusers == path.OwnEnd(seen.Route):
		return probes.ExcusePort
	case o.isAtOutsider(seen):
		return probes.ExcuseOutside
	}
	return ""
}

// isAtOutsider reports whether our relay or outside account may have caused a failure or a delay.
func (o *Observer) isAtOutsider(seen *observation.Observation) bool {
	s := &o.roster.Services[seen.Service]

	// A server whose mailbox cannot be read may not have accepted mail either.
	if s.Path != nil && s.Path.Direction == roster.Outbound && !s.Path.EndsAtMonitor(seen.Route) {
		isInTransit := seen.Outcome.IsAccepted() && seen.Outcome != probes.Bounced
		if isInTransit && o.routes[routeOf(seen)].lookFailed.After(seen.Sent) {
			return true
		}
	}

	// A sender may refuse the mail for a domain that does not exist.
	isMXBroken := o.facts[seen.Service].stateOfMX(seen.Known, seen.Sent, o.timing) == blame.Broken
	return verdict.IsAtOutsider(s, seen) && !isMXBroken
}

// lookSavePeriod is how often the record of a mailbox that stays unreadable is stored anew.
const lookSavePeriod = 30 * time.Second

// judgeLook keeps a record of a run of failed looks at one of the domain's own mailboxes. Servers drop connections all
// the time, so a short run gets none.
func (o *Observer) judgeLook(seen *observation.Observation) {
	s := &o.roster.Services[seen.Service]
	length := max(seen.Latency, seen.Known.Sub(seen.Sent))
	isOutsiders := s.Path != nil && s.Path.Direction == roster.Outbound
	if isOutsiders || seen.IsContent || s.Routes[seen.Route].IsWitness() || length < o.timing.Negligible {
		return
	}

	id := sha256.Sum256(fmt.Append(nil, o.roster.Regions[o.region].Name, " ", seen.ID))
	look := probes.Canary{
		ID:       probes.ID(id[:probes.IDSize]),
		Service:  s.Name,
		Route:    s.Routes[seen.Route].Name,
		IsLook:   true,
		Sent:     seen.Sent,
		Latency:  length,
		Outcome:  probes.Failed,
		Stage:    probes.StageRetrieve,
		Reply:    seen.Reply,
		SetAside: o.findExcuse(seen),
	}
	if seen.Mailbox > 0 {
		look.Mailbox = s.Mailboxes[seen.Mailbox]
	}

	if seen.IsSetup {
		look.SetAside = cmp.Or(look.SetAside, probes.ExcuseSetup)
	}

	stored := cmp.Or(o.judged[seen.ID], &probes.Canary{})
	look.SetAside = cmp.Or(stored.SetAside, look.SetAside)
	look.HasFailed = look.SetAside == ""

	hasGrown := length-stored.Latency >= o.timing.Scale(lookSavePeriod) || seen.Latency > stored.Latency
	if !stored.IsLook || hasGrown || look.SetAside != stored.SetAside {
		o.judged[seen.ID] = &look
		o.rejudged = append(o.rejudged, look)
	}
}
