package evidence

import (
	"cmp"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// Local answers "is it me?". An agent has one, and passes every vote through it.
type Local struct {
	timing roster.Timing
	model  model
	epoch  time.Time // the first round of controls; zero without controls

	controls       cusum     // evidence that the controls fail
	failingSince   time.Time // start of the current or last local fault
	failed, passed time.Time // the newest round of each kind

	badClockSince, starvedSince time.Time // zero while all is well
}

// NewLocal returns a Local without controls. Zero fields of t get their defaults.
func NewLocal(t roster.Timing) *Local {
	t = t.WithDefaults()
	return &Local{timing: t, model: newModel(minFailureRate, t.Tau)}
}

// RecordControls records one round of control probes, and reports whether most of
// them failed. The caller must then call ExcuseFailures on all routes. Rounds
// should be at most Timing.Control/4 apart. A total of 0 switches controls off.
func (l *Local) RecordControls(now time.Time, passed, total int) (fault bool) {
	if total == 0 {
		l.epoch = time.Time{}
		l.failed = time.Time{}
		l.controls = cusum{}
		return false
	}

	setSince(&l.epoch, now, true)
	if 2*passed >= total {
		l.controls.addSuccess(l.model)
		l.passed = now
		return false
	}

	if !l.HasFailingControls(now) {
		l.failingSince = now
	}
	l.controls.addFailure(l.model, &canary{sent: now.Sub(l.epoch)}, 0)
	l.failed = now
	return true
}

// HasFailingControls reports whether the controls fail, or failed within Timing.Control.
func (l *Local) HasFailingControls(now time.Time) bool {
	if l.failed.IsZero() {
		return false
	}
	return l.passed.Before(l.failed) || now.Sub(l.failed) < l.timing.Control
}

// NeedsControls reports whether v is about servers that stopped answering after the newest round of
// controls. The caller should run a round now, because FilterVote withholds the vote until then.
func (l *Local) NeedsControls(v vote.Vote) bool {
	isUnanswered := v.Reason == vote.Unreachable || v.Reason == vote.Unreadable
	return !l.epoch.IsZero() && isUnanswered && l.passed.Before(v.Since)
}

// SetBadClock records whether this node's clock disagrees with most of its peers.
func (l *Local) SetBadClock(now time.Time, bad bool) { setSince(&l.badClockSince, now, bad) }

// SetStarved records whether the process or its mesh links are overloaded.
func (l *Local) SetStarved(now time.Time, starved bool) { setSince(&l.starvedSince, now, starved) }

func setSince(since *time.Time, now time.Time, on bool) {
	if !on {
		*since = time.Time{}
	} else if since.IsZero() {
		*since = now
	}
}

// minExcess is by how many nats a down vote must outweigh the controls' failures.
const minExcess = 3

// FilterVote returns v, without its opinion if the fault may be this host's own.
func (l *Local) FilterVote(now time.Time, v vote.Vote) vote.Vote {
	abstain := func(why vote.Reason, since time.Time) vote.Vote {
		return vote.Vote{
			Opinion: vote.Abstain,
			Reason:  why,
			Since:   since,
			Weight:  v.Weight,
			Arrived: v.Arrived,
			Blocked: v.Blocked,
		}
	}

	hasBadClock := !l.badClockSince.IsZero()
	isStarved := !l.starvedSince.IsZero()
	isUnwell := hasBadClock || isStarved
	switch {
	case isUnwell && l.HasFailingControls(now): // a dead network stalls the mesh links too
		return abstain(vote.ControlFails, l.failingSince)
	case hasBadClock && !isPlainRefusal(v):
		return abstain(vote.BadClock, l.badClockSince)
	case isStarved:
		return abstain(vote.Starved, l.starvedSince)
	case l.epoch.IsZero(), v.Opinion == vote.Up && now.Sub(v.Arrived) <= 2*l.timing.Interval:
		return v // mail that arrives proves more than controls do
	case l.HasFailingControls(now):
		return abstain(vote.ControlFails, l.failingSince)
	case v.Opinion != vote.Down:
		return v
	case l.controls.weight > 0 && v.Weight-l.controls.weight < minExcess,
		isConnecting(v.Stage) && now.Sub(l.passed) > l.timing.Control/2:
		return abstain(vote.ControlFails, now)
	case l.NeedsControls(v):
		v.Opinion = vote.Unsettled
	}
	return v
}

// isPlainRefusal reports whether v is a down vote that a wrong clock cannot have caused. It can make
// certificates and tokens invalid, and hide mail from a search.
func isPlainRefusal(v vote.Vote) bool {
	isRefused := v.Reason == vote.Refused || v.Reason == vote.BouncedBack || v.Reason == vote.Unreachable
	mayBeClock := v.Stage == probes.StageTLS || v.Stage == probes.StageAuth
	if !isRefused || mayBeClock {
		return false
	}
	return v.Opinion == vote.Down && v.Blocked > 0
}

// deliveryVote returns the region's vote on the delivery of a service with these routes.
func (l *Local) deliveryVote(now time.Time, how roster.Combine, routes []*Route) vote.Vote {
	var deliveries, unrefused []vote.Vote
	for _, r := range routes {
		v := l.FilterVote(now, r.Vote(now))
		own := r.AccountVote(now)
		deliveries = append(deliveries, v)

		// A throttled route still votes up for some minutes, on mail that arrived before.
		if isStale := v.Opinion == vote.Up && own.Opinion == vote.Down && v.Arrived.Before(own.Last); !isStale {
			unrefused = append(unrefused, v)
		}
	}
	if how == roster.All && len(unrefused) > 0 {
		deliveries = unrefused
	}

	delivery := vote.CombineRoutes(how, deliveries)
	if how != roster.All && delivery.Reason.IsDelay() {
		for _, v := range deliveries { // a dead route must not hide behind slow ones
			if v.Opinion == vote.Down && v.Reason.IsDelay() && now.Sub(v.Arrived) > l.timing.Deadline {
				v.Routes = delivery.Routes
				delivery = v
			}
		}
	}

	since := cmp.Or(delivery.Since, now.Add(-2*l.timing.Interval))
	for _, r := range routes {
		delivery.Recent = delivery.Recent.Add(r.recentCanaries(r.offset(now), r.offset(since)))
	}
	return delivery
}
