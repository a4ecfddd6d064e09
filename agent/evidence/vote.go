package evidence

import (
	"cmp"
	"time"

	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// Vote returns the route's answer to "is something wrong with the provider?", before Local.FilterVote.
// Down covers slow mail too: coordinators distinguish an outage from a delay by the vote's reason and
// times. Refused credentials vote down with stage auth, which counts only if two credential domains
// agree.
func (r *Route) Vote(now time.Time) vote.Vote {
	n := r.offset(now)
	v, found := r.strongestVote(now, rejected, scanFailed, failing, loginRefused, scanLoginRefused)
	s, _ := r.strongestVote(now, slow)
	if s.Opinion == vote.Down && v.Opinion != vote.Down {
		v = s
	}
	if r.IsAlarmed() {
		r.lastAlarm = n
	}

	awaitsFirstTurn := r.takesTurns && r.arrivals == 0 &&
		n-max(r.started, r.forgotten) < r.timing.Interval+r.timing.Deadline
	switch {
	case v.Opinion == vote.Down:
		v.Routes = []string{r.name}
	case r.IsStarting(now):
		v = vote.Vote{Reason: vote.Starting, Weight: v.Weight, Since: cmp.Or(r.wallTime(now, r.started), now).Add(r.warmup)}
	case awaitsFirstTurn && !found:
		v = vote.Vote{Reason: vote.Starting, Since: r.wallTime(now, r.started).Add(r.timing.Interval)}
	case r.unscanned || n-max(r.arrived, r.forgotten) > 2*r.timing.Interval+r.timing.Deadline:
		v = vote.Vote{Reason: vote.NoData, Weight: v.Weight}
	case found && v.Weight >= r.threshold/2: // suspect
	case r.alarmed[failing] || r.alarmed[loginRefused], // recovering
		s.Weight >= strictThreshold/2 && n-r.lastAlarm < r.timing.Interval: // the overdue mail has arrived, but late
		v = vote.Vote{Weight: v.Weight}
	default:
		v = vote.Vote{Opinion: vote.Up, Weight: v.Weight}
	}

	v.Arrived = r.wallTime(now, r.arrived)
	v.Blocked = r.blockedFor(n)
	return v
}

// AccountVote returns the route's answer to "is something wrong with our own
// account?": credentials, throttling, policy or junk. It is Down with enough
// evidence, Unsettled with reason OwnAccount if the newest attempt was refused,
// and Up otherwise.
func (r *Route) AccountVote(now time.Time) vote.Vote {
	n := r.offset(now)
	out := vote.Vote{Opinion: vote.Up}
	for _, s := range []signal{accountRefused, scanLoginRefused, scanLimited} {
		v, found := r.strongestVote(now, s)
		sum := &r.weighCanaries(n).sums[s]
		if !found || out.Opinion == vote.Down {
			continue
		}

		isStillRefused := sum.inRun > 0 && r.isCurrent(n, sum.cause)
		if v.Opinion == vote.Down || isStillRefused {
			out = v
			out.Reason = vote.OwnAccount
			if s != accountRefused {
				out.Stage = probes.StageRetrieve
			}
		}
	}
	return out
}

// strongestVote updates the alarms of the signals. It returns the first down vote,
// or else the heaviest evidence without an opinion; false if there is none. A
// signal votes down from its threshold until it falls below half of that.
func (r *Route) strongestVote(now time.Time, list ...signal) (best vote.Vote, found bool) {
	n := r.offset(now)
	w := r.weighCanaries(n)
	for _, s := range list {
		sum := &w.sums[s]
		limit := r.thresholdOf(s)
		weight := sum.weight
		if s <= failing && weight > 0 && weight < limit {
			weight = max(weight, r.pooledWeight(now, s))
		}

		isRecovering := r.alarmed[s] && sum.debt > 0
		r.alarmed[s] = weight >= limit || isRecovering
		if sum.cause == nil || best.Opinion == vote.Down {
			continue
		}

		hasEvidence := r.alarmed[s] && weight >= limit/2
		down := hasEvidence && r.isCurrent(n, sum.cause) && !r.IsStarting(now)
		if !down && weight <= best.Weight {
			continue
		}

		found = true
		best = describeFailure(s, sum.cause)
		best.Weight = weight
		best.Since = r.wallTime(now, sum.since)
		best.Last = r.wallTime(now, sum.cause.sent)
		if s >= scanFailed { // lasts until a scan succeeds
			best.Last = now
		}
		if down {
			best.Opinion = vote.Down
		}
	}
	return best, found
}

// isCurrent reports whether a failure was observed within two intervals.
func (r *Route) isCurrent(now time.Duration, c *canary) bool {
	known := c.known
	if c.Outcome.Open() {
		known = c.sent + r.overdueAge(now, c)
	}
	return now-known <= 2*r.timing.Interval
}

// describeFailure returns a vote with the reason, stage and reply of a failure.
func describeFailure(s signal, c *canary) vote.Vote {
	isUnanswered := isConnecting(c.Stage) || c.Reply.Code == 0
	v := vote.Vote{Reason: vote.Refused, Stage: c.Stage, Code: c.Reply.Code, Enhanced: c.Reply.Enhanced}
	switch {
	case s == slow:
		return vote.Vote{Reason: vote.Slow, Stage: probes.StageTransit}
	case c.Outcome == probes.Lost:
		return vote.Vote{Reason: vote.Missing, Stage: probes.StageTransit}
	case c.Outcome.Open() && c.Reply.Code >= 400: // refused after DATA, and not delivered all the same
		v.Stage = probes.StageData
		v.Reply = c.Reply.String()
	case s == failing: // one refusal among delays is not enough to call the mail refused
		return vote.Vote{Reason: vote.Overdue, Stage: probes.StageTransit}
	case c.Outcome == probes.Bounced:
		v.Reason = vote.BouncedBack
		v.Stage = probes.StageTransit
	case c.Stage == probes.StageRetrieve:
		v.Reason = vote.Unreadable
	case c.Outcome == probes.Failed && isUnanswered:
		v.Reason = vote.Unreachable
	}

	isRefusal := c.Outcome == probes.Failed && v.Reason == vote.Refused
	if isRefusal || c.Outcome == probes.Bounced {
		v.Reply = c.Reply.String()
		v.Remote = c.Remote
		v.Reporter = c.Reporter
	}

	// In a vote, the stage auth means refused credentials and nothing else.
	if c.Outcome == probes.AuthFailed {
		v.Stage = probes.StageAuth
	} else if c.Outcome == probes.Failed && c.Stage == probes.StageAuth {
		v.Stage = probes.StageConnect
	}
	return v
}

func isConnecting(s probes.Stage) bool {
	return s == probes.StageResolve || s == probes.StageConnect || s == probes.StageTLS
}

// IsStarting reports whether the route is too new to vote. It can vote once two
// canaries have arrived, or one if it takes turns, or else after two intervals.
func (r *Route) IsStarting(now time.Time) bool {
	needed := 2
	if r.takesTurns {
		needed = 1
	}
	if r.arrivals >= needed {
		return false
	}
	return r.started == never || r.offset(now)-r.started < r.warmup
}

// IsAlarmed reports whether the route has had enough evidence to vote down, and
// had not recovered at the last Vote.
func (r *Route) IsAlarmed() bool {
	mailFails := r.alarmed[rejected] || r.alarmed[failing] || r.alarmed[slow]
	accessFails := r.alarmed[scanFailed] || r.alarmed[loginRefused] || r.alarmed[scanLoginRefused]
	return mailFails || accessFails
}

// IsSuspicious reports whether all regions should probe now: a canary or scan has
// failed, or a canary is later than 99 % of the mail and none has overtaken it.
// Trouble older than Timing.Deadline is known already, and needs no confirmation.
func (r *Route) IsSuspicious(now time.Time) bool {
	n := r.offset(now)
	w := r.weighCanaries(n)
	sum := &w.sums[failing]
	scan := &w.sums[scanFailed]

	switch {
	case scan.weight >= suspectFailure:
		return n-scan.since < r.timing.Deadline
	case r.alarmed[failing] && sum.weight >= r.threshold && n-sum.since >= r.timing.Deadline:
		return false
	case w.absence > r.baseline.suspectAfter():
		return true
	case sum.cause == nil || !r.isCurrent(n, sum.cause):
		return false
	case sum.weight >= suspectFailure:
		return true
	}
	return sum.cause.Outcome.Open() && sum.weight >= suspectOverdue
}
