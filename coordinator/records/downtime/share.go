package downtime

import (
	"slices"
	"time"

	"mailquorum/probes"
)

// A region is troubled from the first to the last of at least troubledBursts failures, as long as no more than
// troubledGap good canaries lie between two of them. That finds most of a time in which a tenth of the mail fails, and
// hardly ever the odd failure of a healthy day.
const (
	troubledBursts = 3
	troubledGap    = 20

	burstLength = time.Minute   // failures in a row within this time are one burst
	maxBurstGap = 2 * time.Hour // bursts that are further apart do not belong together
)

// findShares returns when mail was degraded: a quorum kept having failures or delays, and it was not down. losing
// is the part of that time that counts as downtime, because canaries were refused or never arrived in a quorum.
//
// Each lost canary counts for the time since the canary before it. So if a tenth of the mail is lost for 100 minutes,
// about 10 count, although follow-ups come faster after a failure.
func (m *mail) findShares(down periods) (degraded, losing periods) {
	if !slices.ContainsFunc(m.canaries, m.isSlowOrLost) {
		return nil, nil
	}

	sample := make([]canary, 0, len(m.canaries))
	for _, c := range m.canaries {
		isAnothersTrouble := c.isLocal && m.isGroup
		if (c.IsTimely() || c.HasFailed) && !isAnothersTrouble && !down.contains(c.sent) {
			sample = append(sample, c)
		}
	}

	var slowOrLossy, lossy []periods
	for _, region := range m.quorum.Names() {
		slowOrLossy = append(slowOrLossy, m.findTroubled(sample, region, m.isSlowOrLost))
		lossy = append(lossy, m.findTroubled(sample, region, canary.isLost))
	}
	degraded = agreed(m.quorum, slowOrLossy).keep(m.isWidespread)

	for i, c := range sample {
		if c.isLost() && i > 0 {
			losing.add(max(sample[i-1].sent, c.sent-m.interval), c.sent)
		}
	}
	return degraded, losing.within(degraded).within(agreed(m.quorum, lossy))
}

// isLost reports whether a canary was refused, or has not arrived by its deadline.
func (c canary) isLost() bool {
	mayHaveArrived := c.Outcome.Open() || c.Outcome == probes.Unknown && !c.MayHaveBounced()
	return c.HasFailed && !c.Outcome.HasArrived() && !mayHaveArrived
}

// isSlowOrLost reports whether a canary counts towards a failing share.
func (m *mail) isSlowOrLost(c canary) bool {
	return c.HasFailed && (!c.Outcome.HasArrived() || c.latency > m.slow)
}

func (m *mail) findTroubled(sample []canary, region string, isBad func(canary) bool) (troubled periods) {
	var first, burst int64
	bursts, good := 0, 0

	for _, c := range sample {
		switch {
		case c.region != region:
			continue
		case !isBad(c):
			good++
			continue
		case bursts == 0, good > troubledGap, c.sent-burst > m.scale(maxBurstGap):
			first, burst, bursts = c.sent, c.sent, 1
		case good > 0, c.sent-burst >= m.scale(burstLength):
			burst = c.sent
			bursts++
		}

		good = 0
		if bursts >= troubledBursts {
			troubled.add(first, c.sent+1)
		}
	}
	return troubled
}

// isWidespread reports whether the failures of a period are not just those of one outside account or mailbox, or of a
// few domains of a group.
func (m *mail) isWidespread(p period) bool {
	canaries := slices.Clone(m.sentIn(p))
	for i := range canaries {
		canaries[i].isLocal = canaries[i].isLocal && m.isGroup
	}

	routeOf := func(c canary) string { return c.route }
	return m.failsInParts(m.fewParts(), canaries) && !m.failsMostlyAtOne(canaries, routeOf) &&
		!m.failsMostlyAtOne(canaries, m.partOf)
}

// failsMostlyAtOne reports whether more than three quarters of the failures are on one route, mailbox or domain,
// although the canaries went to several. attribute says which of the three is meant.
func (m *mail) failsMostlyAtOne(canaries []canary, attribute func(canary) string) bool {
	failures := map[string]int{}
	all, most := 0, 0
	for _, c := range canaries {
		switch value := attribute(c); {
		case c.IsTimely():
			failures[value] += 0
		case m.isSlowOrLost(c) && !c.isLocal:
			failures[value]++
			all++
			most = max(most, failures[value])
		}
	}
	return len(failures) > 1 && 4*most > 3*all
}
