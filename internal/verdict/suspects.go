package verdict

import (
	"slices"

	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
)

// Suspects returns the parties that the regions in trouble name. It takes a quorum of them to clear a
// party, so one region can neither clear the culprit nor have another charged alone.
func (v Verdict) Suspects() (named roster.PartySet) {
	naming := slices.DeleteFunc(v.downBallots(), func(b *Ballot) bool { return b.Vote.Suspects == 0 })
	var all roster.PartySet
	for party := range 8 {
		suspecting := 0
		for _, b := range naming {
			if b.Vote.Suspects.Has(party) {
				suspecting++
			}
		}

		if suspecting > 0 {
			all |= 1 << party
		}
		if suspecting > 0 && len(naming)-suspecting < v.Q {
			named |= 1 << party
		}
	}

	if named == 0 { // each region names another
		return all
	}
	return named
}

// IsMXUnchanged reports whether a quorum has found the domain's MX records unchanged since the trouble began.
func (v Verdict) IsMXUnchanged() bool {
	return len(slices.DeleteFunc(v.downBallots(), func(b *Ballot) bool { return !b.Vote.MXUnchanged })) >= v.Q
}

// Changes returns the changes that a quorum of regions reports, the oldest first. Each has the time at
// which the last region of that quorum noticed it.
func (v Verdict) Changes() (agreed []vote.Change) {
	for _, b := range v.Ballots {
		for _, c := range b.Changes {
			if reports := v.reportsOf(c); len(reports) >= v.Q && !slices.ContainsFunc(agreed, c.IsSame) {
				slices.SortStableFunc(reports, compareChanges)
				agreed = append(agreed, reports[v.Q-1])
			}
		}
	}
	slices.SortStableFunc(agreed, compareChanges)
	return agreed
}

func compareChanges(a, b vote.Change) int { return a.At.Compare(b.At) }

// reportsOf returns a change as each region that has seen it tells it.
func (v Verdict) reportsOf(c vote.Change) (reports []vote.Change) {
	for _, b := range v.Ballots {
		if i := slices.IndexFunc(b.Changes, c.IsSame); i >= 0 {
			reports = append(reports, b.Changes[i])
		}
	}
	return reports
}
