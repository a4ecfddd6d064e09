package downtime

import "time"

// A minute is down only if canaries show it: it lies between two that failed, or held mail was still waiting in it. The
// wait from the last such sign to the next arrival is unknown. It is long where canaries are rare.

// signLength is for how long a canary that is refused or never arrives shows a stop. Reports count whole minutes.
const signLength = time.Minute

// findUnshown returns the end of each past downtime that none of the mail's canaries shows. A downtime that still lasts
// has no such end yet.
func (m *mail) findUnshown(down periods) (ends periods) {
	for _, p := range down {
		shown := p.from
		for _, c := range m.sentIn(p) {
			if c.HasFailed {
				shown = max(shown, c.arrival(), c.sent+m.scale(signLength))
			}
		}
		if p.to < m.window.to && p.to-shown > m.timing.Overdue.Milliseconds() { // the next canary takes a moment to arrive
			ends.add(shown, p.to)
		}
	}
	return ends
}

// forget makes some of the downtime unknown. It keeps the time in which the mailbox could not be read, since the failed
// scans show that.
func (f *findings) forget(unshown periods) {
	unshown = unshown.without(f.unreadable)
	f.down, f.assumed, f.silent = f.down.without(unshown), f.assumed.without(unshown), union(f.silent, unshown)
}
