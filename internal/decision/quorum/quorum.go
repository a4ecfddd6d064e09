// Package quorum says who votes on a service, how many of them must agree, and whether and since when they do. Whatever
// finds an outage, counts downtime or names a suspect asks it. The package is pure.
//
// # The rule
//
// The voters of a service are the regions that are configured to test it, apart from those that are still joining. A
// region that is off or out of contact remains a voter. Otherwise each side of a split could decide for itself.
//
// Some regions are a quorum if both of these hold:
//
//   - They are a majority, which is more than half of the voters.
//   - They are in at least two networks, unless all voters share one. A region without the setting "network" is a
//     network of its own.
//
// Bad news needs a quorum, because the fault of one cloud or carrier looks like an outage from each region in it. Good
// news needs only a majority, because no fault of a network makes mail arrive. [Rule.Majority] is the rule for that.
//
// # An example
//
// The regions a and b have "network: aws", and c is elsewhere.
//
//	a        b        c
//	fails    arrives  fails     a quorum, so this is an outage
//	fails    fails    arrives   one network's trouble: a ticket, and no downtime
//	fails    fails    is off    nobody can confirm it: an unconfirmed alert, and the time is unknown
//	arrives  arrives  is off    a majority, so mail works, and an outage has ended
//
// The files in testdata have a case on either side of each part of the rule.
package quorum

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/roster"
)

// Size returns how many regions must agree if there are that many voters. It is for texts and statistics: so many
// regions need not be a quorum, so a decision asks [Rule.Agree].
func Size(voters int) int { return voters/2 + 1 }

// IsMajority reports whether n regions are a majority of that many voters. That is enough for good news, and shows that
// a host which hears them is not the one that is cut off.
func IsMajority(n, voters int) bool { return n >= Size(voters) }

// Rule is the quorum of one service. It knows a region by its index in the roster, or in the list that [Among] was
// given. The zero value has no voters, and never agrees. A Rule does not change, so goroutines may share it.
type Rule struct {
	regions []roster.Region
	voters  roster.Set

	// dominant is the voters of the network that has a majority by itself, or empty if none has or all voters share it.
	// Any other majority spans two networks anyway.
	dominant roster.Set
}

// For returns the rule for the named service. It has no voters if the roster has no such service.
func For(r *roster.Roster, service string) Rule {
	s, exists := r.Service(service)
	if !exists {
		return Rule{}
	}

	var voters roster.Set
	for _, region := range r.Senders(s) {
		if !r.IsJoining(r.Regions[region].Name) {
			voters |= 1 << region
		}
	}
	return newRule(r.Regions, voters)
}

// Among returns the rule under which all of these regions vote. They must be at most [roster.MaxRegions], and the
// caller must not change them afterwards.
func Among(voters []roster.Region) Rule { return newRule(voters, 1<<len(voters)-1) }

func newRule(regions []roster.Region, voters roster.Set) Rule {
	r := Rule{regions: regions, voters: voters}
	for _, network := range r.Networks() {
		if network != voters && IsMajority(network.Len(), voters.Len()) {
			r.dominant = network
		}
	}
	return r
}

// Majority returns the rule for good news, such as the end of an outage. It has the same voters, and needs no second
// network.
func (r Rule) Majority() Rule {
	r.dominant = 0
	return r
}

// HasDominantNetwork reports whether a majority can fail to be a quorum, because one network has most of the voters but
// not all. If not, the rule gives the same answers as its Majority.
func (r Rule) HasDominantNetwork() bool { return r.dominant != 0 }

// AreConfined reports whether these regions lack a second network: there is a dominant one, and none of them is a voter
// outside it. More regions of that network would not make them a quorum.
func (r Rule) AreConfined(regions roster.Set) bool {
	return r.HasDominantNetwork() && regions&r.voters&^r.dominant == 0
}

// Voters returns the regions that have a vote.
func (r Rule) Voters() roster.Set { return r.voters }

// Names returns the names of the voters, in the order of their indexes.
func (r Rule) Names() (names []string) {
	for _, region := range r.voters.Members() {
		names = append(names, r.regions[region].Name)
	}
	return names
}

// Networks returns the voters of each network, by its name.
func (r Rule) Networks() map[string]roster.Set {
	networks := map[string]roster.Set{}
	for _, region := range r.voters.Members() {
		networks[r.regions[region].FailureDomain()] |= 1 << region
	}
	return networks
}

// Size returns how many of the voters must agree. Like the function [Size], it is for texts and statistics.
func (r Rule) Size() int { return Size(r.voters.Len()) }

// Agree reports whether these regions are a quorum. It ignores those that have no vote.
func (r Rule) Agree(regions roster.Set) bool {
	return IsMajority((regions&r.voters).Len(), r.voters.Len()) && !r.AreConfined(regions)
}

// Since takes the time at which each voter first saw something, or zero if it has not. It returns the time by which a
// quorum had seen it, or zero if none has. With three voters in three networks, that is the second earliest.
func (r Rule) Since(first func(region int) time.Time) time.Time {
	var seen roster.Set
	for _, region := range r.voters.Members() {
		if !first(region).IsZero() {
			seen |= 1 << region
		}
	}
	return findDeciding(r, seen, first, time.Time.Compare)
}

// Until takes the time at which each voter last saw something, or zero if it has not. It returns the time until which a
// quorum still saw it, or zero if none did. With three voters in three networks, that is the second latest.
func (r Rule) Until(last func(region int) time.Time) time.Time {
	return findDeciding(r, r.voters, last, func(a, b time.Time) int { return b.Compare(a) })
}

// Reached takes a count for each voter, such as its failures in a row. It returns the highest count that each region of
// a quorum has reached, or 0 if there are no voters.
func (r Rule) Reached(count func(region int) int) int {
	return findDeciding(r, r.voters, count, func(a, b int) int { return cmp.Compare(b, a) })
}

// findDeciding goes through some regions in the order of their values, and returns the value of the one that completes
// a quorum. It returns the zero value if all of them together are no quorum.
func findDeciding[V any](r Rule, regions roster.Set, value func(region int) V, compare func(a, b V) int) (none V) {
	order := regions.Members()
	slices.SortFunc(order, func(a, b int) int { return compare(value(a), value(b)) })

	var counted roster.Set
	for _, region := range order {
		counted |= 1 << region
		if r.Agree(counted) {
			return value(region)
		}
	}
	return none
}
