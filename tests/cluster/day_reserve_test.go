//go:build !race

package cluster

import (
	"slices"
	"time"

	agentpace "mailquorum/agent/pace"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// lastShare is the part of a reserve that may not be spent to measure a blockage (docs/design/pace.md).
const lastShare = 0.45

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

// isUsedUp reports whether a region could pay for no further follow-up to measure a blockage.
func (r reserveUse) isUsedUp(region string, at time.Time) bool {
	left := r.size
	for _, m := range r.followUps {
		if m.region == region && (window{at.Add(-roster.Day), at}).contains(m.Sent) {
			left--
		}
	}
	return float64(left-1) < lastShare*float64(r.size)
}

// isAfterLastSign reports whether a minute of an outage may be unknown, because no message has failed from then until the
// repair. Follow-ups keep that time short, unless most regions have used them up.
func (s serviceTruth) isAfterLastSign(reserve reserveUse, minute window) bool {
	i := slices.IndexFunc(s.standstills(), minute.overlaps)
	if i < 0 {
		return false
	}

	o := s.standstills()[i]
	gap := s.timing.Deadline // mail that has vanished is waited for
	for _, m := range s.messages {
		if m.HasFailed && (window{minute.until, o.until}).contains(m.Sent) {
			return false
		}
		if m.HasFailed && o.contains(m.Sent) && (m.Outcome == probes.Failed || m.Outcome == probes.Policy) {
			gap = time.Minute
		}
	}

	canTest := slices.DeleteFunc(slices.Clone(allRegions), func(region string) bool { return reserve.isUsedUp(region, minute.until) })
	return o.until.Sub(minute.until) <= max(gap, o.until.Sub(o.from)/10) || len(canTest) < quorum.Size(len(allRegions))
}
