package api

import (
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
)

// Sight is what one region sees of a service, as people read it.
type Sight string

// The sights.
const (
	SightDown       Sight = "down"
	SightSlow       Sight = "slow"
	SightChecking   Sight = "checking"
	SightImpaired   Sight = "impaired" // its last mail arrived, but its own host has a fault
	SightCannotTest Sight = "cannot test"
	SightSilent     Sight = "silent"
	SightRecovering Sight = "recovering"
	SightOutdated   Sight = "not retested" // its last mail arrived, but that was before the trouble
	SightUp         Sight = "up"
	SightWaiting    Sight = "waiting"
)

// SightOf returns what one of the service's regions sees. The vote alone would mislead: down also stands for slow
// mail, and up stands until the region's next result.
func (s Service) SightOf(g Region) Sight {
	v := g.Vote
	switch {
	case !g.Fresh:
		return SightSilent
	case v.Opinion == vote.Up:
		return s.qualifyUp(g)
	case v.Opinion == vote.Abstain, v.Reason == vote.OwnAccount,
		v.Reason == vote.CannotReceive, v.Reason == vote.OutsideFails:
		return SightCannotTest
	case s.State == Recovering && !v.Arrived.Before(v.Last):
		return SightRecovering
	case v.Opinion == vote.Down && (v.Reason == vote.Slow || s.State == Degraded && v.Reason.IsDelay()):
		return SightSlow
	case v.Opinion == vote.Down:
		return SightDown
	case v.IsSuspicious():
		return SightChecking
	case g.Fault != "", g.Reply != "":
		return SightCannotTest
	}
	return SightWaiting
}

// CountFailingRegions returns how many of the service's regions see its mail fail, or arrive late.
func (s Service) CountFailingRegions() (n int) {
	for _, g := range s.Regions {
		if sight := s.SightOf(g); sight == SightDown || sight == SightSlow {
			n++
		}
	}
	return n
}

// qualifyUp returns SightUp for an up vote only if nothing newer speaks against it.
func (s Service) qualifyUp(g Region) Sight {
	votesUp := 0
	for _, other := range s.Regions {
		if other.Fresh && other.Vote.Opinion == vote.Up {
			votesUp++
		}
	}

	switch {
	case g.Fault != "":
		return SightImpaired
	case g.FailingSince.After(g.Vote.Arrived):
		return SightChecking
	case (s.IsFailing() || s.State == NotConfirmed) && !g.Vote.Arrived.After(s.Onset):
		return SightOutdated
	case s.IsSenderReplaced:
		return SightCannotTest
	case s.IsFailing() && quorum.IsMajority(votesUp, len(s.Regions)):
		return SightChecking
	}
	return SightUp
}

// OverallCondition returns how the service's mail fares by the verdict of all regions. Unlike the field Condition, it
// is never empty. The metrics have it as a label, so its values never change.
func (s Service) OverallCondition() verdict.Condition {
	switch s.State {
	case Down, Degraded:
		return s.Condition
	case Up, Recovering, Regional:
		return verdict.Working
	}
	return verdict.NotKnown
}

// ConditionIn returns how the service's mail fares for one of its regions.
func (s Service) ConditionIn(g Region) verdict.Condition {
	switch s.SightOf(g) {
	case SightUp, SightRecovering:
		return verdict.Working
	case SightSlow, SightDown:
		// A region's own few messages do not show a share.
		if s.Condition == verdict.Delayed || s.Condition == verdict.PartlyFailing {
			return s.Condition
		}
		return verdict.ConditionOfFailure(g.Vote.Reason)
	}
	return verdict.NotKnown
}
