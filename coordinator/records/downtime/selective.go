package downtime

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/decision/reach"
	"mailquorum/probes"
)

// findSelective returns the troubles of a group that hit some of its domains and spare others.
func (m *mail) findSelective() []reach.Selective {
	if !slices.ContainsFunc(m.canaries, m.isSlowOrLost) {
		return nil
	}

	names, voters := m.quorum.Names(), m.quorum.Voters().Members()
	results := make([]reach.Result, 0, len(m.canaries))
	for _, c := range m.canaries {
		voter := slices.Index(names, c.region)
		if voter < 0 || !c.IsTimely() && !m.isSlowOrLost(c) {
			continue
		}

		r := reach.Result{Service: c.service, Region: voters[voter], Sent: time.UnixMilli(c.sent)}
		if c.Outcome.HasArrived() {
			r.Arrived = time.UnixMilli(c.arrival())
		}
		switch {
		case c.IsTimely():
		case c.isLost(), c.latency > m.timing.Deadline.Milliseconds():
			r.Fate = reach.Stopped
		default:
			r.Fate = reach.Late
		}
		results = append(results, r)
	}
	return reach.FindSelective(results, m.quorum, m.timing)
}

// addCourse adds what a domain's own canaries show of a selective trouble.
func (m *mail) addCourse(f *findings, t reach.Selective, c reach.Course, group findings) {
	end := time.UnixMilli(m.window.to)
	convert := func(all ...reach.Period) (converted periods) {
		for _, p := range all {
			converted.add(p.From.UnixMilli(), cmp.Or(p.To, t.Replaced, end).UnixMilli())
		}
		return converted
	}

	f.stopped = union(f.stopped, convert(c.Stops...))
	if c.Assumed != (reach.Period{}) {
		f.assumed = union(f.assumed, convert(c.Assumed))
	}

	// Held mail would show a repair by arriving. After a refusal, nobody knows until the domain's next turn.
	if !c.Unrepaired.IsZero() {
		since := convert(reach.Period{From: c.Unrepaired})
		isHeld := func(c canary) bool { return c.Outcome == probes.Lost && !c.MayHaveBounced() }
		if slices.ContainsFunc(m.sentIn(period{c.Unrepaired.UnixMilli(), m.window.to}), isHeld) {
			f.assumed = union(f.assumed, since)
		}
		f.silent = union(f.silent, since)
	}

	// An arrival says nothing about trouble that begins after this one.
	trouble := union(f.down, group.down, group.degraded, group.silent).keep(func(p period) bool {
		return p.from <= t.Until.UnixMilli()
	})
	f.working = union(f.working, trouble.within(convert(c.Works...)))

	// The other domains speak for this one only in the downtime with which the trouble began. Later it may work already.
	isFirst := func(p period) bool { return p.from <= t.From.Add(m.timing.Deadline).UnixMilli() }
	for _, w := range c.Works {
		from, doubted := t.From.UnixMilli(), trouble
		for _, earlier := range m.sentIn(period{from, w.From.UnixMilli()}) {
			if earlier.HasFailed {
				from, doubted = max(from, earlier.arrival(), earlier.sent+m.scale(signLength)), periods{m.window}
			}
		}
		var wait periods
		wait.add(from, w.From.UnixMilli())
		f.unsure = union(f.unsure, wait.within(doubted).without(group.down.keep(isFirst)))
	}
}
