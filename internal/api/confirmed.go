package api

import (
	"maps"
	"slices"

	"mailquorum/internal/decision/quorum"
)

// One region's trouble says nothing about the provider's mail: the region may be unable to connect, or its host may
// have died with test messages under way. So users and providers hear only what a quorum of regions saw (promise 8).
// A stored incident does not have the regions' networks, so here any majority passes for a quorum.

// absentFates are the fates of a test message that was accepted, and has not arrived.
var absentFates = []Fate{FateAwaited, FateMissing, FateLost}

// UnconfirmedFates returns the fates that fewer than a quorum of regions saw in an outage or delay. Refusals are one
// kind, and messages that are pending, missing or lost are together the other. It needs the whole incident, with Votes
// and MailByRegion, and returns nil for one domain's part of it.
func (in Incident) UnconfirmedFates() (fates []Fate) {
	if in.listMinority(func(m Mail) int { return m.Failed }) != nil {
		fates = append(fates, FateFailed)
	}
	if in.MinorityMissingMail() != nil {
		fates = append(fates, absentFates...)
	}
	return fates
}

// MinorityMissingMail returns, sorted, the regions whose test messages have not arrived or are lost, if those regions
// are fewer than a quorum. Otherwise it returns nil.
func (in Incident) MinorityMissingMail() []string {
	return in.listMinority(func(m Mail) int { return m.NotArrived() + m.Lost })
}

// listMinority returns the regions for which count is not zero, or nil if they include a quorum of the voting regions.
func (in Incident) listMinority(count func(Mail) int) []string {
	hasSeen := func(region string) bool { return count(in.MailByRegion[region]) > 0 }
	voters := 0
	for _, b := range in.Votes.Ballots {
		if hasSeen(b.Region) {
			voters++
		}
	}

	if !in.IsDelivery() || len(in.Votes.Ballots) == 0 || quorum.IsMajority(voters, len(in.Votes.Ballots)) {
		return nil
	}
	return filter(slices.Sorted(maps.Keys(in.MailByRegion)), hasSeen)
}

// Confirmed returns the incident as users and providers are told of it, without its UnconfirmedFates.
func (in Incident) Confirmed() Incident { return in.WithoutFates(in.UnconfirmedFates()) }

// WithoutFates returns the incident with the test messages of some fates counted as unknown, so that no text calls them
// refused, waiting or lost, and none says that all have arrived. fates must be a result of UnconfirmedFates.
func (in Incident) WithoutFates(fates []Fate) Incident {
	if len(fates) == 0 {
		return in
	}

	hidesAbsent := slices.Contains(fates, FateMissing)
	hide := func(m Mail) Mail {
		if slices.Contains(fates, FateFailed) {
			m.Unknown += m.Failed
			m.Failed = 0
		}
		if hidesAbsent {
			m.Unknown += m.NotArrived() + m.Lost
			m.Awaited, m.Missing, m.Lost, m.Unseen, m.Abandoned = 0, 0, 0, 0, 0
		}
		return m
	}

	in.Mail = hide(in.Mail)
	in.MailByService = mapValues(in.MailByService, hide)
	in.MailByRegion = mapValues(in.MailByRegion, hide)
	if hidesAbsent {
		in.Backlogs = mapValues(in.Backlogs, func(b Backlog) Backlog {
			return Backlog{From: b.From, Until: b.Until, Accepted: b.Arrived, Arrived: b.Arrived, LastArrival: b.LastArrival}
		})
	}
	return in
}

// mapValues returns a new map with the result of change for each value.
func mapValues[V any](all map[string]V, change func(V) V) map[string]V {
	changed := maps.Clone(all)
	for key, v := range all {
		changed[key] = change(v)
	}
	return changed
}
