package incident

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// Before an incident closes, mail must keep working for a time that is called its hold-down.
const (
	firstHoldDown  = time.Minute      // after a first blockage
	ticketHoldDown = 5 * time.Minute  // after the trouble of a region or route
	shareHoldDown  = 15 * time.Minute // after a failing share
	maxHoldDown    = 30 * time.Minute // the longest that it grows to when trouble keeps coming back

	relapseWindow = time.Hour // trouble that comes back within this time is a relapse
)

// course sums up a service's recent blockages: whether they have lasted long enough to alert, and how long mail must
// flow before the incident closes.
//
// It is derived anew from the verdict at each step. So a coordinator that has missed the blockages, or has just
// started, finds the same as the others. Only the suspects of earlier blockages come from memory. A coordinator that
// lacks those may find a longer hold-down, and then closes the incident when the others do.
type course struct {
	// blockages are those that followed each other so closely that no incident closed between them, oldest first.
	blockages []verdict.Blockage

	added     []verdict.Blockage // the blockages that add up to an alert: recent, and not alerted before
	isDue     bool               // together they have lasted as long as the setting alerts.for
	isRelapse bool               // the newest began soon after an alert that had a suspect in common
	holdDown  time.Duration      // how long mail must flow after the newest

	due []verdict.Blockage // all blockages that alerted, also in earlier incidents
}

// course sums up the recent blockages of a service.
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

// followCourse goes through a service's blockages, oldest first, adds up their lengths, and works out the hold-down.
// alertedBeside are the blockages of the domain's other services that have alerted. A domain's services share an alert,
// so a blockage during one of those has alerted too.
func (o *outage) followCourse(service string, alertedBeside []verdict.Blockage) (c course) {
	sharesAlert := func(b verdict.Blockage) bool {
		return slices.ContainsFunc(alertedBeside, func(other verdict.Blockage) bool {
			return !b.From.After(other.Until) && !other.From.After(b.Until)
		})
	}

	all := o.verdict(service).Blockages
	var alerted []verdict.Blockage // the blockages that have alerted, alone or with another service
	var h holdDown
	for i, b := range all {
		var lull time.Duration
		if i > 0 && !all[i-1].Ended.IsZero() {
			lull = b.From.Sub(all[i-1].Ended)
		}

		followsLastClose := i > 0 && all[i-1].Until.Before(o.Closed) && b.Until.After(o.Closed)
		// The incident closed in between. Blockages that have alerted do not add up to another alert.
		if lull > c.holdDown || followsLastClose {
			if c.isDue || slices.ContainsFunc(c.blockages, sharesAlert) {
				c.added = nil
			}
			c.blockages = nil
			c.isDue = false
		}

		// A stop can show both in the service and in its group. That is one stop, and not a relapse.
		if i == 0 || b.From.After(all[i-1].Until) {
			if c.isRelapse = o.isRelapse(service, b, alerted); c.isRelapse {
				h.relapse(lull, o.timing)
			} else {
				h = holdDown{}
			}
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

// add takes the next blockage, and finds out whether the blockages of the last half hour now add up to an alert.
func (c *course) add(b verdict.Blockage, alertAfter time.Duration, t roster.Timing) {
	c.blockages = append(c.blockages, b)
	c.added = append(c.added, b)
	for b.From.Sub(c.added[0].Until) > t.Scale(verdict.AddUpWindow) {
		c.added = c.added[1:]
	}

	var sum time.Duration
	for _, added := range c.added {
		sum += added.Length()

		// The last canaries of a short blockage arrive before they are overdue, so its measured length is too short. One that
		// is clearly over therefore counts until mail arrived again.
		if !added.Ended.IsZero() && b.From.Sub(added.Ended) >= t.Scale(clearLull) {
			sum += min(added.Ended.Sub(added.Until), t.Overdue)
		}
	}
	c.isDue = c.isDue || sum >= alertAfter
	if c.isDue {
		c.due = append(c.due, b)
	}
}

// isRelapse reports whether a blockage has begun within relapseWindow of one that alerted, and has a suspect in common
// with it. If either has no suspects, they may have the same cause, so it counts as a relapse too.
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

// suspectsOf returns the providers that were suspected for most of a blockage, or nil. If the service's domain was not
// tested, it returns those of the tested domains of its group.
func (o *outage) suspectsOf(service string, b verdict.Blockage) (suspects []roster.Provider) {
	services := []string{service}
	if b.IsInferred(service) {
		services = b.Tried
	}

	var longest time.Duration
	for _, all := range [][]api.Suspicion{o.Earlier, o.Suspicions} {
		for i := range all {
			d := &all[i]
			if d.From.After(b.Until) || !slices.Contains(services, d.Service) {
				continue
			}
			if overlap := instant.Min(cmp.Or(d.To, o.now), b.Until).Sub(instant.Max(d.From, b.From)); overlap >= longest {
				longest = overlap
				suspects = d.Suspects
			}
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

// holdDownEnd returns when the hold-down after the newest blockage is over, or zero while mail is still blocked.
func (c course) holdDownEnd() time.Time {
	if b := c.newest(); b != nil && !b.Ended.IsZero() {
		return b.Ended.Add(c.holdDown)
	}
	return time.Time{}
}

// holdDown works out how long all must stay well before an incident of any kind closes. That time grows when the
// trouble keeps coming back.
type holdDown struct {
	Relapses int           `json:"Relapses"` // how often the trouble has come back
	Lull     time.Duration `json:"Lull"`     // the longest time for which it seemed to be over
}

// relapse records that the trouble is back after it seemed to be over for the time lull. If that is relapseWindow or
// more, it is new trouble, and the count begins again.
func (h *holdDown) relapse(lull time.Duration, t roster.Timing) {
	if lull >= t.Scale(relapseWindow) {
		*h = holdDown{}
		return
	}

	h.Relapses++
	if lull <= t.Scale(maxHoldDown) { // a longer lull is ignored, since no hold-down could cover it
		h.Lull = max(h.Lull, lull)
	}
}

// duration returns how long all must stay well. Each relapse doubles the time first, and the result is at least twice
// the longest lull, up to maxHoldDown. If mail fails again after five good minutes, it must then work for ten.
func (h holdDown) duration(first time.Duration, t roster.Timing) time.Duration {
	return min(max(first<<min(uint(h.Relapses), 5), 2*h.Lull), t.Scale(maxHoldDown))
}
