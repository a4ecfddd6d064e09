package incident

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// addUpWindow is the time within which short blockages add up to an alert.
const addUpWindow = 30 * time.Minute

// Before an incident closes, all must stay well for a time that is called its hold.
const (
	firstHoldDown  = time.Minute      // after a first blockage
	ticketHoldDown = 5 * time.Minute  // after the trouble of a region or route
	shareHoldDown  = 15 * time.Minute // after a failing share
	maxHoldDown    = 30 * time.Minute // the longest that relapses can make it

	relapseWindow = time.Hour // trouble that comes back within this time is a relapse, which lengthens the hold
)

// course sums up a service's recent blockages: whether they have lasted long enough to alert, and how long mail must
// flow before the incident closes. It follows from the verdict, so a coordinator that has missed them, or has just
// started, finds the same as the others. Only their suspects are remembered. A coordinator that lacks those may find a
// longer hold, which then ends with the others' close.
type course struct {
	// blockages follow each other so closely that no incident closed between them. The last is the newest.
	blockages []verdict.Blockage

	added     []verdict.Blockage // those that count towards an alert: within addUpWindow, and not alerted in an earlier incident
	isDue     bool               // they have added up to the service's For
	isRelapse bool               // the newest follows an alert with a suspect in common, so its hold has grown
	holdDown  time.Duration      // how long mail must flow after the newest

	due []verdict.Blockage // all that were due, also in earlier incidents
}

// course returns that of a service.
func (o *outage) course(service string) course {
	all := o.verdict(service).Blockages
	c := o.followCourse(service, nil)
	if len(all) < 2 || len(c.due) == len(all) { // the domain's other services can add nothing
		return c
	}

	var alertedBeside []verdict.Blockage
	for _, sibling := range o.siblings[service] {
		if sibling != service {
			alertedBeside = append(alertedBeside, o.followCourse(sibling, nil).due...)
		}
	}
	return o.followCourse(service, alertedBeside)
}

// followCourse goes through a service's blockages, oldest first. alertedBeside are those of the domain's other services that
// were due. A domain's services share an alert, so a blockage during one of those has alerted too.
func (o *outage) followCourse(service string, alertedBeside []verdict.Blockage) (c course) {
	sharesAlert := func(b verdict.Blockage) bool {
		return slices.ContainsFunc(alertedBeside, func(other verdict.Blockage) bool {
			return !b.From.After(other.Until) && !other.From.After(b.Until)
		})
	}

	all := o.verdict(service).Blockages
	var alerted []verdict.Blockage // with an alert of their own, or a shared one
	var h holdDown
	for i, b := range all {
		var lull time.Duration
		if i > 0 && !all[i-1].Ended.IsZero() {
			lull = b.From.Sub(all[i-1].Ended)
		}

		followsLastClose := i > 0 && all[i-1].Until.Before(o.Closed) && b.Until.After(o.Closed)
		if lull > c.holdDown || followsLastClose { // the incident closed in between; blockages that have alerted do not count again
			if c.isDue || slices.ContainsFunc(c.blockages, sharesAlert) {
				c.added = nil
			}
			c.blockages = nil
			c.isDue = false
		}

		if c.isRelapse = o.isRelapse(service, b, alerted); c.isRelapse {
			h.relapse(lull, o.timing)
		} else {
			h = holdDown{}
		}
		c.holdDown = h.duration(o.timing.Scale(firstHoldDown), o.timing)

		c.add(b, o.service(service).For, o.timing)
		if c.isDue || sharesAlert(b) {
			alerted = append(alerted, b)
		}
	}
	return c
}

// clearLull is for how long mail must flow between two blockages before the first is clearly over.
const clearLull = time.Minute

// add takes the next blockage, and finds out whether it makes the course due.
func (c *course) add(b verdict.Blockage, alertAfter time.Duration, t roster.Timing) {
	c.blockages = append(c.blockages, b)
	c.added = append(c.added, b)
	for b.From.Sub(c.added[0].Until) > t.Scale(addUpWindow) {
		c.added = c.added[1:]
	}

	var sum time.Duration
	for _, added := range c.added {
		sum += added.Length()

		// The last messages of an interruption arrive before they are overdue. So one that is clearly over counts until
		// mail arrived again.
		if !added.Ended.IsZero() && b.From.Sub(added.Ended) >= t.Scale(clearLull) {
			sum += min(added.Ended.Sub(added.Until), t.Overdue)
		}
	}
	c.isDue = c.isDue || sum >= alertAfter
	if c.isDue {
		c.due = append(c.due, b)
	}
}

// isRelapse reports whether a blockage has begun within relapseWindow of one that alerted, and has a suspect in common with it.
// Where no suspects are known, as on a single route, anybody may be at fault.
func (o *outage) isRelapse(service string, b verdict.Blockage, alerted []verdict.Blockage) bool {
	for _, earlier := range slices.Backward(alerted) {
		if b.From.Sub(cmp.Or(earlier.Ended, earlier.Until)) >= o.timing.Scale(relapseWindow) {
			break
		}

		former, present := o.suspectsOf(service, earlier), o.suspectsOf(service, b)
		isFormer := func(p roster.Provider) bool { return slices.Contains(former, p) }
		if former == nil || present == nil || slices.ContainsFunc(present, isFormer) {
			return true
		}
	}
	return false
}

// suspectsOf returns the providers that were named for most of a blockage, or nil. One that was only inferred for the
// service has the suspects of the services that were tried.
func (o *outage) suspectsOf(service string, b verdict.Blockage) (suspects []roster.Provider) {
	services := []string{service}
	if b.IsInferred(service) {
		services = b.Tried
	}

	var longest time.Duration
	for _, d := range slices.Concat(o.Earlier, o.Suspicions) {
		if !slices.Contains(services, d.Service) {
			continue
		}
		if overlap := instant.Min(cmp.Or(d.To, o.now), b.Until).Sub(instant.Max(d.From, b.From)); overlap >= longest {
			longest = overlap
			suspects = d.Suspects
		}
	}
	return suspects
}

// newest returns the newest blockage, or nil.
func (c course) newest() *verdict.Blockage {
	if len(c.blockages) == 0 {
		return nil
	}
	return &c.blockages[len(c.blockages)-1]
}

// holdDownEnd returns when the hold after the newest blockage is over, or zero while that lasts.
func (c course) holdDownEnd() time.Time {
	if b := c.newest(); b != nil && !b.Ended.IsZero() {
		return b.Ended.Add(c.holdDown)
	}
	return time.Time{}
}

// hold is the rule by which incidents of all kinds close: all must stay well for a time that grows when
// the trouble comes back.
type holdDown struct {
	Relapses int           `json:"Relapses"` // how often it came back
	Lull     time.Duration `json:"Lull"`     // the longest time for which it seemed to be over
}

// relapse records that the trouble is back after a lull. After relapseWindow, it is new trouble.
func (h *holdDown) relapse(lull time.Duration, t roster.Timing) {
	if lull >= t.Scale(relapseWindow) {
		*h = holdDown{}
		return
	}

	h.Relapses++
	if lull <= t.Scale(maxHoldDown) { // a longer lull is ignored, since the hold is never that long
		h.Lull = max(h.Lull, lull)
	}
}

// duration returns how long all must stay well. Each relapse doubles the first hold, and it covers twice
// the longest lull, up to maxHoldDown.
func (h holdDown) duration(first time.Duration, t roster.Timing) time.Duration {
	return min(max(first<<min(uint(h.Relapses), 5), 2*h.Lull), t.Scale(maxHoldDown))
}
