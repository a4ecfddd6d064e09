package verdict

import (
	"time"

	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Latest is what became of the newest canaries of a service and of its group, in all voting regions. It includes the
// canaries that a region has set aside as its own trouble. Those cannot show an outage, but they do not show that mail
// works either.
type Latest struct {
	Delivered time.Time // when the newest canary was sent that has arrived
	Stuck     time.Time // when the newest canary was sent that was refused, or is overdue and has not arrived
	Late      time.Time // when the newest canary was sent that arrived after it was overdue

	Arrival time.Time // when a canary last arrived
}

// WorksSince reports whether a canary that was sent after t has arrived, and none has been overdue or refused since.
func (l Latest) WorksSince(t time.Time) bool {
	return l.Delivered.After(t) && l.Delivered.After(l.Stuck)
}

// HasFailedSince reports whether a canary that was sent after t was refused or overdue, even if it arrived later.
func (l Latest) HasFailedSince(t time.Time) bool { return l.Stuck.After(t) || l.Late.After(t) }

func (s *scope) findLatest() (l Latest) {
	for _, c := range s.samples {
		switch {
		case !s.voters.Has(c.Region) || !s.routes.Has(c.Route):
		case c.HasWaited: // it waited for our own port, so it may have passed the provider long ago
			l.Arrival = instant.Max(l.Arrival, c.Known)
		case c.kind == arrived:
			l.Delivered = c.at
			l.Arrival = instant.Max(l.Arrival, c.Known)
			if c.Latency > c.Overdue {
				l.Late = c.at
			}
		case c.isStuck():
			l.Stuck = c.at
		}
	}
	return l
}

// isStuck reports whether a sample that has not arrived was refused or is overdue, whoever is to blame. A canary that
// the monitor's own account or relay did not accept was never under way.
func (c *sample) isStuck() bool {
	isOverdue := !c.IsScan && c.Outcome.IsAccepted() && c.Known.Sub(c.Sent) > c.Overdue
	return isOverdue || c.kind == refused || c.kind == unproven || c.Outcome == probes.Bounced
}

// HostFault returns the problem of the region's own host that hinders the mail on a path, such as a closed port, or
// nil. path may be nil.
func (b Ballot) HostFault(path *roster.Path) *vote.Fault {
	endsAtRegions := path != nil && path.Crossed()&path.OfKind(roster.Monitor) != 0
	for i, f := range b.Faults {
		if f.Part == vote.PartPath || f.Part == vote.PartPort && endsAtRegions {
			return &b.Faults[i]
		}
	}
	return nil
}

// CanTellNow returns the number of regions that would notice an outage right now. Unlike CanTell, it leaves out a
// region that still votes up on an old arrival, although its host has since had a fault or its canaries or logins have
// begun to fail.
func (v *Verdict) CanTellNow(path *roster.Path) int {
	return v.CanTell() - v.Count(func(b *Ballot) bool {
		f := b.HostFault(path)
		isHindered := f != nil && time.Unix(f.Since, 0).After(b.Vote.Arrived)
		return b.IsVouched && isHindered || b.Vote.Opinion == vote.Up && (isHindered || b.FailingSince.After(b.Vote.Arrived))
	})
}

// IsBlindNow is like IsBlind, but counts the regions as CanTellNow does. It is also true while their failures lack a
// second network. Mail must not be called working then.
func (v *Verdict) IsBlindNow(path *roster.Path) bool {
	return !quorum.IsMajority(v.CanTellNow(path), v.N) || v.LacksSecondNetwork()
}
