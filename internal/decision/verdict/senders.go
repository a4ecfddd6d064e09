package verdict

import (
	"iter"
	"slices"

	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Many domains share an outside account. When that works again, its reserve cannot pay for a new canary to each of
// them, so their old failures stand for hours. This file notices the repair from the mail to any of those domains.

// sender is an outside account in one region. The roster knows an account only by the reserve of its daily limit. One
// without a limit needs none of this, since it can try each domain again at once.
type sender struct {
	reserve string
	region  int
}

// listSenders returns the outside accounts with which a region sends a domain's inbound mail, and their newest results.
func (s *scope) listSenders(region int) iter.Seq2[sender, *sample] {
	return func(yield func(sender, *sample) bool) {
		for _, route := range s.routes.Members() {
			reserves, c := s.service().Routes[route].Reserves, s.regions[region].lanes[route].newest()
			if len(reserves) > 0 && c != nil && !yield(sender{reserves[0].Name, region}, c) {
				return
			}
		}
	}
}

// failedAtSender reports whether a canary failed before its recipient was named, which says nothing about its domain.
func (c *sample) failedAtSender() bool {
	return c.IsUnsubmitted() && c.Stage <= probes.StageAuth && !c.IsScan
}

// isHindered reports whether the region has no result because of the monitor's own accounts.
func (b *Ballot) isHindered() bool {
	return b.Vote.Reason == vote.OutsideFails || b.Vote.Reason == vote.OwnAccount
}

// setSenderRepaired sets IsSenderRepaired in one ballot. It replaces the verdict if that changes, since earlier results
// share it.
func setSenderRepaired(verdicts []*Verdict, service, ballot int, isRepaired bool) {
	if v := verdicts[service]; v.Ballots[ballot].IsSenderRepaired != isRepaired {
		changed := *v
		changed.Ballots = slices.Clone(v.Ballots)
		changed.Ballots[ballot].IsSenderRepaired = isRepaired
		verdicts[service] = &changed
	}
}

// markRepairedSenders sets Ballot.IsSenderRepaired anew, for the canaries that have failed at their sender.
func (j *Judge) markRepairedSenders(verdicts []*Verdict) {
	if !slices.ContainsFunc(verdicts, func(v *Verdict) bool { return v.Count((*Ballot).isHindered) > 0 }) {
		return
	}

	for service, v := range verdicts {
		for i := range v.Ballots {
			setSenderRepaired(verdicts, service, i, false)
		}
	}

	inbound := j.listInbound()
	newest := findNewestBySender(inbound)
	for _, s := range inbound {
		for i, region := range s.voters.Members() {
			isHindered := verdicts[s.services[0]].Ballots[i].isHindered()
			for from, c := range s.listSenders(region) {
				if isHindered && c.failedAtSender() && newest[from].kind == arrived {
					setSenderRepaired(verdicts, s.services[0], i, true)
				}
			}
		}
	}
}

// listInbound returns the scope of each domain's inbound mail.
func (j *Judge) listInbound() (inbound []*scope) {
	for _, f := range j.families {
		for _, d := range f.directions {
			if p := d.model.Path; p != nil && p.Direction == roster.Inbound {
				inbound = append(inbound, d.domains...)
			}
		}
	}
	return inbound
}

// findNewestBySender returns each sender's newest canary that has either arrived, or failed at that sender.
func findNewestBySender(inbound []*scope) map[sender]*sample {
	newest := map[sender]*sample{}
	for _, s := range inbound {
		for _, region := range s.voters.Members() {
			for from, c := range s.listSenders(region) {
				isNewer := newest[from] == nil || c.at.After(newest[from].at)
				if isNewer && (c.kind == arrived || c.failedAtSender()) {
					newest[from] = c
				}
			}
		}
	}
	return newest
}
