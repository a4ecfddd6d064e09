package verdict

import (
	"slices"
	"time"

	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
)

// This file finds a failing share that lacks only a second network. Each region's own vote shows a stop, but a share
// shows only in the canaries of all regions together. So while only the regions of one network can test, the same rules
// judge the mail once more, as if each region were a network of its own.

// addUnconfirmedShares sets Verdict.Unconfirmed. It replaces the verdicts that change, since earlier results share
// them.
func (j *Judge) addUnconfirmedShares(now time.Time, log *observation.Log, verdicts []*Verdict) {
	var shares []*Share
	for _, f := range j.families {
		for _, d := range f.directions {
			for _, service := range d.members {
				if !d.quorum.HasDominantNetwork() || !verdicts[service].ReliesOnOneNetwork() {
					continue
				}
				if shares == nil {
					shares = j.findSharesWithoutNetworks(now, log)
				}
				if v := *verdicts[service]; v.Unconfirmed != shares[service] {
					v.Unconfirmed = shares[service]
					v.countBallots()
					verdicts[service] = &v
				}
			}
		}
	}
}

// findSharesWithoutNetworks returns each service's failing share, or nil, if a majority is enough to find one.
func (j *Judge) findSharesWithoutNetworks(now time.Time, log *observation.Log) (shares []*Share) {
	if j.withoutNetworks == nil {
		j.withoutNetworks = NewJudge(dropNetworks(*j.roster))
	}
	for _, v := range j.withoutNetworks.Judge(now, log, j.states, j.settingUp).Verdicts {
		shares = append(shares, v.Share)
	}
	return shares
}

func dropNetworks(r roster.Roster) *roster.Roster {
	r.Regions = slices.Clone(r.Regions)
	for i := range r.Regions {
		r.Regions[i].Domain = ""
	}
	return &r
}

// IsLosingUnconfirmed reports whether so much mail is lost that it would be an outage, if a second network could tell.
func (v *Verdict) IsLosingUnconfirmed() bool {
	return v.Unconfirmed != nil && !v.Unconfirmed.LosingSince.IsZero()
}
