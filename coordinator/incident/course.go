package incident

import (
	"slices"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/verdict"
)

// course sums up a service's recent blockages: whether they have lasted long enough to page, and how long mail must
// flow before the incident closes. It depends on the verdict alone, so a coordinator that has missed them, or has just
// started, finds the same as the others.
type course struct {
	// blockages follow each other so closely that no incident closed between them. The last is the newest.
	blockages []verdict.Blockage

	added    []verdict.Blockage // those that count towards a page: within Timing.AddUp, and not paged in an earlier incident
	isDue    bool               // they have added up to the service's For
	relapses int                // how often the trouble has come back within Timing.Reopen
	hold     time.Duration      // how long mail must flow after the newest

	paged []verdict.Blockage // all that were due, also in earlier incidents
}

// followCourse goes through a service's blockages, oldest first. pagedBeside are those of the domain's other services that
// were due. A domain's services share a page, so a blockage during one of those has paged too.
func followCourse(all, pagedBeside []verdict.Blockage, pageAfter time.Duration, t roster.Timing) (c course) {
	sharesPage := func(b verdict.Blockage) bool {
		return slices.ContainsFunc(pagedBeside, func(other verdict.Blockage) bool {
			return !b.From.After(other.Until) && !other.From.After(b.Until)
		})
	}

	var h hold
	for i, b := range all {
		if i > 0 {
			lull := time.Duration(0)
			if ended := all[i-1].Ended; !ended.IsZero() {
				lull = b.From.Sub(ended)
			}

			if lull > c.hold { // the incident closed in between; blockages that have paged do not count again
				if c.isDue || slices.ContainsFunc(c.blockages, sharesPage) {
					c.added = nil
				}
				c.blockages = nil
				c.isDue = false
			}
			h.relapse(lull, t)
		}

		c.blockages = append(c.blockages, b)
		c.added = append(c.added, b)
		for b.From.Sub(c.added[0].Until) > t.AddUp {
			c.added = c.added[1:]
		}

		var sum time.Duration
		for _, added := range c.added {
			sum += added.Length()
		}
		c.isDue = c.isDue || sum >= pageAfter
		if c.isDue {
			c.paged = append(c.paged, b)
		}
		c.relapses = h.Relapses
		c.hold = h.duration(t.Hold, t)
	}
	return c
}

// newest returns the newest blockage, or nil.
func (c course) newest() *verdict.Blockage {
	if len(c.blockages) == 0 {
		return nil
	}
	return &c.blockages[len(c.blockages)-1]
}

// holdEnd returns when the hold after the newest blockage is over, or zero while that lasts.
func (c course) holdEnd() time.Time {
	if b := c.newest(); b != nil && !b.Ended.IsZero() {
		return b.Ended.Add(c.hold)
	}
	return time.Time{}
}

// hold is the rule by which incidents of all kinds close: all must stay well for a time that grows when
// the trouble comes back.
type hold struct {
	Relapses int           // how often it came back
	Lull     time.Duration // the longest time for which it seemed to be over
}

// relapse records that the trouble is back after a lull. After Timing.Reopen, it is new trouble.
func (h *hold) relapse(lull time.Duration, t roster.Timing) {
	if lull >= t.Reopen {
		*h = hold{}
		return
	}

	h.Relapses++
	if lull <= t.MaxHold { // a longer lull is ignored, since the hold is never that long
		h.Lull = max(h.Lull, lull)
	}
}

// duration returns how long all must stay well. Each relapse doubles the first hold, and it covers twice
// the longest lull, up to Timing.MaxHold.
func (h hold) duration(first time.Duration, t roster.Timing) time.Duration {
	return min(max(first<<min(uint(h.Relapses), 5), 2*h.Lull), t.MaxHold)
}
