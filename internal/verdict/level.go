package verdict

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/vote"
)

// A down vote only means that something is wrong. The methods in this file report whether mail still
// gets through. Each takes a quorum, so one region cannot turn a delay into an outage.

// QuorumOnset returns since when a quorum has been in trouble, or At without one.
func (v Verdict) QuorumOnset() time.Time {
	times := v.sortedTimes(v.downBallots(), func(x vote.Vote) time.Time { return x.Since })
	if len(times) < v.Q {
		return v.At
	}
	return times[v.Q-1]
}

// FirstFailure returns when the first of the regions that vote down got into
// trouble. It ignores times before limit, and returns At if none is left.
func (v Verdict) FirstFailure(limit time.Time) time.Time {
	for _, t := range v.sortedTimes(v.downBallots(), func(x vote.Vote) time.Time { return x.Since }) {
		if !t.Before(limit) {
			return t
		}
	}
	return v.At
}

// LastFailure returns until when mail was sent that is in trouble in a quorum, or zero.
func (v Verdict) LastFailure() time.Time {
	last, _ := v.latestOfQuorum(v.downBallots(), func(x vote.Vote) time.Time { return x.Last })
	return last
}

// BlockedUntil reports whether mail does not get through in a quorum of regions:
// it is refused or unreadable, or nothing sent after stalledSince has arrived. It
// also returns the last moment at which the quorum saw that.
func (v Verdict) BlockedUntil(stalledSince time.Time) (time.Time, bool) {
	blocked := slices.DeleteFunc(v.downBallots(), func(b *Ballot) bool {
		stillArrives := b.Vote.Reason.IsDelay() && b.Vote.Arrived.After(stalledSince)
		return b.Vote.Reason == vote.Slow || stillArrives
	})
	return v.latestOfQuorum(blocked, func(x vote.Vote) time.Time {
		if x.Reason.IsDelay() {
			return v.At
		}
		return x.Last
	})
}

// BlockedFor returns for how long the canaries of a quorum show an unbroken blockage, or 0.
func (v Verdict) BlockedFor() time.Duration {
	return v.longestOfQuorum(func(x vote.Vote) time.Duration { return x.Blocked })
}

// QuorumDelay returns the longest delay that a quorum has seen lately, or 0.
func (v Verdict) QuorumDelay() time.Duration {
	return v.longestOfQuorum(func(x vote.Vote) time.Duration { return x.Recent.Delay })
}

// longestOfQuorum returns the longest duration that a quorum of the down votes has reached.
func (v Verdict) longestOfQuorum(field func(vote.Vote) time.Duration) time.Duration {
	var all []time.Duration
	for _, b := range v.downBallots() {
		all = append(all, field(b.Vote))
	}
	if len(all) < v.Q {
		return 0
	}

	slices.Sort(all)
	return all[len(all)-v.Q]
}

// IsAlone reports whether too few regions are heard to tell the provider's trouble from our own.
func (v Verdict) IsAlone() bool {
	heard := 0
	for _, b := range v.Ballots {
		if b.Fresh {
			heard++
		}
	}
	return heard < v.Q
}

// HasArrivals reports whether the newest canary of some region has arrived, and was sent within that
// time before the region's report.
func (v Verdict) HasArrivals(within time.Duration) bool {
	return slices.ContainsFunc(v.Ballots, func(b Ballot) bool {
		reported := v.At
		if b.signed.report != nil { // the region's clock may be wrong
			reported = time.UnixMilli(b.signed.report.Wall)
		}

		isNewest := b.Vote.Blocked == 0 && !b.Vote.Last.After(b.Vote.Arrived)
		return b.Fresh && isNewest && reported.Sub(b.Vote.Arrived) <= within+b.Vote.Recent.Slowest
	})
}

// DelayedUntil reports whether a quorum sees delayed mail, and until when mail was
// sent that is delayed in a quorum.
func (v Verdict) DelayedUntil() (time.Time, bool) {
	delayed := slices.DeleteFunc(v.downBallots(), func(b *Ballot) bool { return !b.Vote.Reason.IsDelay() })
	return v.latestOfQuorum(delayed, func(x vote.Vote) time.Time { return x.Last })
}

// Shares of lost mail.
const (
	OutageLoss  = 0.2 // begins an outage
	LastingLoss = 0.1 // keeps it open
)

// IsLosingMail reports whether at least this share of the mail that all regions sent
// within Timing.Linger is missing after its deadline. A quorum must see half of that
// share, and twice the share in a quorum suffices: so a liar's numbers decide nothing.
func (v Verdict) IsLosingMail(share float64) bool {
	if v.Recent.Lost == 0 {
		return false
	}

	loses := func(r vote.Recent, share float64) bool { return r.Lost > 0 && float64(r.Lost) >= share*float64(r.Due) }
	inQuorum := func(share float64) bool {
		isOnlyDelayed := func(b *Ballot) bool { return b.Vote.Reason.IsDelay() && !loses(b.Vote.Recent, share) }
		return v.isQuorum(slices.DeleteFunc(v.downBallots(), isOnlyDelayed))
	}
	return inQuorum(share/2) && (loses(v.Recent, share) || inQuorum(2*share))
}

// IsOnlyUnreadable reports whether all regions that vote down can send mail, and
// only fail to read it.
func (v Verdict) IsOnlyUnreadable() bool {
	failsOtherwise := func(b Ballot) bool { return b.IsDown() && b.Vote.Reason != vote.Unreadable }
	return v.Down > 0 && !slices.ContainsFunc(v.Ballots, failsOtherwise)
}

// latestOfQuorum returns the latest time that a quorum of the ballots has reached.
func (v Verdict) latestOfQuorum(ballots []*Ballot, field func(vote.Vote) time.Time) (time.Time, bool) {
	if !v.isQuorum(ballots) {
		return time.Time{}, false
	}
	return v.sortedTimes(ballots, field)[len(ballots)-v.Q], true
}

// sortedTimes returns one time of each ballot, ascending. Unknown and future times become At.
func (v Verdict) sortedTimes(ballots []*Ballot, field func(vote.Vote) time.Time) (out []time.Time) {
	for _, b := range ballots {
		t := cmp.Or(field(b.Vote), v.At)
		if t.After(v.At) {
			t = v.At
		}
		out = append(out, t)
	}
	slices.SortFunc(out, time.Time.Compare)
	return out
}
