package incident

import (
	"cmp"
	"fmt"
	"time"

	"mailquorum/internal/instant"
	"mailquorum/internal/wording"
)

// An incident closes when the verdict has the proof that new mail arrives again (verdict.Proof), the held mail has come,
// and all has stayed well for the hold-down.

// closeBlocker says why a recovering incident cannot close yet. It returns what it waits for in words, such as the next
// canary, or "" if it waits only for the time until.
func (o *outage) closeBlocker() (blocker string, until time.Time) {
	until = instant.Max(o.holdDownEnd(), instant.Max(o.backlogEnd(), o.triesEnd()))
	for _, x := range o.Members {
		v := o.verdict(x.Service)
		switch {
		case !o.isWatched(x.Service):
		case v.IsBlind(), v.LacksSecondNetwork():
			return wording.NextTestMessage(o.flowOf(x.Service).Direction), until
		case v.Proof.Lacks(o.now) && !o.now.Before(until):
			return "more test messages for " + o.flowsOf([]string{v.Service}).String(), until
		}
	}
	return "", until
}

// holdDownEnd returns the time until which mail must keep working before the incident may close.
func (o *outage) holdDownEnd() (end time.Time) {
	for _, x := range o.Members {
		end = instant.Max(end, o.course(x.Service).holdDownEnd())
		if o.hasShareHoldDown(x) {
			end = instant.Max(end, x.ShareSeen.Add(o.timing.Scale(shareHoldDown)))
		}
	}

	least := o.timing.Scale(firstHoldDown)
	return instant.Max(cmp.Or(end, o.Back.Add(least)), o.leftSeen.Add(least))
}

// hasShareHoldDown reports whether a service has had a failing share that is a part of the incident: see hasShare.
func (o *outage) hasShareHoldDown(x *member) bool {
	return !x.ShareSeen.IsZero() && !(x.IsSlight && o.hasAlerted())
}

// backlogEnd returns until when the incident stays open for mail that was held and has not arrived, or zero.
func (o *outage) backlogEnd() (end time.Time) {
	for _, x := range o.Members {
		for _, b := range o.course(x.Service).blockages {
			end = instant.Max(end, b.Backlog)
		}
	}
	return end
}

// mayStillBeDown reports whether a service has alerted, and lacks both a finding and its proof. Other mail that is only
// degraded must not lower the alert meanwhile.
func (o *outage) mayStillBeDown(x *member) bool {
	return x.Level == "" && x.IsUnproven && x.AlertNumber > 0 && o.isWatched(x.Service)
}

// proofPatience is how long the proof may take before the alert says that mail seems to work again.
const proofPatience = 2 * time.Minute

// lacksProof reports whether too few new canaries have arrived for the incident to close, and whether one has failed.
func (o *outage) lacksProof() (lacks, hasSetback bool) {
	for _, x := range o.Members {
		if p := o.verdict(x.Service).Proof; o.isWatched(x.Service) {
			lacks, hasSetback = lacks || p.Lacks(o.now), hasSetback || p.HasSetback
		}
	}
	return lacks, hasSetback
}

// announceWait updates the alert once if all new mail has arrived since the recovery, but its proof has to wait for
// scheduled canaries.
func (m *Machine) announceWait() []Transition {
	s := &m.s
	lacks, hasSetback := s.lacksProof()
	isWaiting := s.ToldRecovering && lacks && !hasSetback && m.now.Sub(s.Back) >= m.timing.Scale(proofPatience)
	if !isWaiting || s.ToldUnproven || s.Alerts == 0 {
		return nil
	}

	s.ToldUnproven = true
	n := m.announce(TransitionEased, time.Time{}, wording.News{})
	n.Revision = fmt.Sprint("unproven-", s.Relapses)
	return []Transition{n}
}

// announceRelapse returns the transition for mail that fails again. It updates an alert that says otherwise.
func (m *Machine) announceRelapse() Transition {
	n := m.announce(TransitionReopened, time.Time{}, wording.News{})
	if m.s.ToldUnproven {
		m.s.ToldUnproven = false
		n.IsCorrection, n.Revision = true, fmt.Sprint("relapse-", m.s.Relapses)
	}
	return n
}
