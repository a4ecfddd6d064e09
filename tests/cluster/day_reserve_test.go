//go:build !race

package cluster

import (
	"slices"
	"testing"
	"time"

	agentpace "mailquorum/agent/pace"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// lastShare is the part of a reserve that may not be spent to see that a blockage is over (docs/design/pace.md).
const lastShare = 0.1

// reserveUse is what the regions have spent of one reserve. It is counted from their journals, and not taken from
// status, so that a monitor gains nothing by wrongly believing that its reserve is empty. Control messages are left
// out, which can only make the checks stricter.
type reserveUse struct {
	size      int // in each region
	followUps []sentMessage
}

// readReserveUse takes all messages of the day, since directions can share a reserve.
func (d *dayTale) readReserveUse(service string, messages []sentMessage) reserveUse {
	reserves := map[string]roster.Reserve{}
	for _, s := range d.roster().Services {
		if len(s.Routes) != 1 || len(s.Routes[0].Reserves) != 1 {
			d.Fatalf("the test is wrong: it expects %s to have one route, with one reserve", s.Name)
		}
		reserves[s.Name] = s.Routes[0].Reserves[0]
	}

	use := reserveUse{size: reserves[service].Size}
	for _, m := range messages {
		if reserves[m.Service].Name == reserves[service].Name && agentpace.HasUsedReserve(m.Canary) {
			use.followUps = append(use.followUps, m)
		}
	}
	return use
}

// isUsedUp reports whether a region could pay for no further follow-up to see that a blockage is over.
func (r reserveUse) isUsedUp(region string, at time.Time) bool {
	left := r.size
	for _, m := range r.followUps {
		if m.region == region && (window{at.Add(-roster.Day), at}).contains(m.Sent) {
			left--
		}
	}
	return float64(left-1) < lastShare*float64(r.size)
}

// awaitsSchedule reports whether a minute falls under a limit of promise 5: when the follow-ups are used up, a refusal
// counts as downtime until the next scheduled messages show its end.
//
// So the fault must have refused mail of this direction, and too few regions for a quorum can have known of its end. A
// region can know once it has sent or received a message, or if it has follow-ups left. That takes a round at most.
func (s serviceTruth) awaitsSchedule(f providerFault, reserve reserveUse, minute window) bool {
	wasRefused := func(m sentMessage) bool {
		isRefusal := m.Outcome == probes.Failed || m.Outcome == probes.Policy || m.Outcome == probes.Bounced
		return isRefusal && m.HasFailed && f.contains(m.Sent)
	}
	isInRound := window{f.until, f.until.Add(s.round)}.covers(minute)
	if f.service != s.service || !isInRound || !slices.ContainsFunc(s.messages, wasRefused) {
		return false
	}

	sinceRepair := window{f.until, minute.until}
	canKnow := 0
	for _, region := range allRegions {
		hasNews := slices.ContainsFunc(s.messages, func(m sentMessage) bool {
			return m.region == region && (sinceRepair.contains(m.Sent) || sinceRepair.contains(m.Seen))
		})
		if hasNews || !reserve.isUsedUp(region, minute.until) {
			canKnow++
		}
	}
	return canKnow < quorum.Size(len(allRegions))
}

// TestARefusalMayOutlastItsRepairOnlyWithoutFollowUps checks the search's own allowance. A fault ends at minute 60, and the
// regions' next turns come in the minutes 70, 86 and 102.
func TestARefusalMayOutlastItsRepairOnlyWithoutFollowUps(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2000, 1, 1, 0, minute, 0, 0, time.UTC) }
	fault := providerFault{window{at(10), at(60)}, "tenant", Internal}

	for _, row := range []struct {
		name    string
		outcome probes.Outcome // of each region's message during the fault
		seen    time.Time      // when those arrived
		left    [3]int         // of each region's 78 follow-ups
		turns   []int
		want    int // minutes
	}{
		{name: "all reserves are used up", outcome: probes.Failed, left: [3]int{8, 8, 8}, turns: []int{70, 86, 102}, want: 26},
		{name: "each region has one follow-up left", outcome: probes.Failed, left: [3]int{9, 9, 9}, turns: []int{70, 86, 102}},
		{name: "two regions have follow-ups left", outcome: probes.Failed, left: [3]int{0, 50, 50}, turns: []int{70, 86, 102}},
		{name: "one region has follow-ups left", outcome: probes.Failed, left: [3]int{0, 0, 50}, turns: []int{70, 86, 102}, want: 10},
		{name: "the schedule has stopped", outcome: probes.Failed, want: 48},
		{name: "mail was held", outcome: probes.Late, seen: at(60), turns: []int{70, 86, 102}},
		{name: "mail was dropped", outcome: probes.Lost, turns: []int{70, 86, 102}},
	} {
		truth := serviceTruth{service: Internal, round: 48 * time.Minute}
		reserve := reserveUse{size: 78}
		for i, region := range allRegions {
			failed := sentMessage{probes.Canary{Sent: at(20), Seen: row.seen, Outcome: row.outcome, HasFailed: true}, region}
			truth.messages = append(truth.messages, failed)

			followUp := sentMessage{probes.Canary{Sent: at(5)}, region}
			reserve.followUps = append(reserve.followUps, slices.Repeat([]sentMessage{followUp}, reserve.size-row.left[i])...)
		}
		for i, turn := range row.turns {
			truth.messages = append(truth.messages, sentMessage{probes.Canary{Sent: at(turn)}, allRegions[i]})
		}

		got := slices.DeleteFunc(minutesOf(at(0), at(180)), func(m window) bool { return !truth.awaitsSchedule(fault, reserve, m) })
		if want := minutesOf(at(60), at(60+row.want)); !slices.Equal(got, want) {
			t.Errorf("%s: %s are allowed, want %s", row.name, formatMinutes(got), formatMinutes(want))
		}
	}
}
