package region

import (
	"cmp"
	"time"

	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// A canary that a search finds in a folder which nobody has named has arrived, so it is no failure. But the mail of
// real users may be sorted away like it, and the monitor finds it only by a search, so somebody is told.

// A route's mail counts as misfiled until it has gone to the usual folders for minRefiled, and for refiledFactor times
// the longest pause between two misfiled canaries, up to a day. So a filter that takes only some mail gets one ticket.
const (
	minRefiled    = 30 * time.Minute
	refiledFactor = 4
)

// misfiling is what a route knows about its misfiled canaries. The zero value knows of none.
type misfiling struct {
	trouble Breakdown     // its reason is the folder
	last    time.Time     // when the newest was sent
	pause   time.Duration // the longest between two of them
}

// recordArrival takes a canary that has arrived.
func (m *misfiling) recordArrival(c probes.Canary, t roster.Timing) {
	quiet := c.Sent.Sub(m.last)
	if !c.IsMisfiled {
		if quiet >= min(max(t.Scale(minRefiled), refiledFactor*m.pause), roster.Day) {
			m.trouble = Breakdown{}
		}
		return
	}

	m.pause = max(m.pause, quiet)
	if quiet > roster.Day {
		m.pause = 0
	}
	m.last = instant.Max(m.last, c.Sent)
	m.trouble = Breakdown{Since: cmp.Or(m.trouble.Since, c.Sent), Reason: c.Folder}
}

// misfilingTrouble returns the trouble of the route whose mail was last misfiled in the mailbox, or zero.
func (m *mailbox) misfilingTrouble() Breakdown {
	var newest misfiling
	for _, r := range m.routes {
		if !r.misfiling.trouble.IsZero() && r.misfiling.last.After(newest.last) {
			newest = r.misfiling
		}
	}
	return newest.trouble
}
