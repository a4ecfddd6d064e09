package incident

import (
	"time"

	"mailquorum/internal/roster"
)

// timing is the roster's timing with the times that this package derives from it. The figures in the
// comments are those of the default timing.
type timing struct{ roster.Timing }

func timingOf(ro *roster.Roster) timing { return timing{ro.Timing.WithDefaults()} }

// hour is an hour that shrinks with the timing, as it does in tests.
func (t timing) hour() time.Duration { return 60 * t.Control }

// resultLifetime is how long the result of a canary stands: 2 min.
func (t timing) resultLifetime() time.Duration { return 2 * t.Interval }

// stallAfter is how long no mail may arrive before it counts as blocked: 2 min, or up to 5 if mail is slow.
func (t timing) stallAfter(slowest time.Duration) time.Duration {
	return min(2*max(t.Interval, slowest), t.Deadline)
}

// drainTime is how long after a blockage delayed mail still counts as its backlog: 30 s.
func (t timing) drainTime() time.Duration { return t.CloseHold / 2 }

// outageGap is the pause after which a blockage is a new outage: 20 min. A lone incident would have closed by then.
func (t timing) outageGap() time.Duration { return 2 * t.Linger }

// addUpWindow is the time within which interruptions add up: 30 min.
func (t timing) addUpWindow() time.Duration { return t.Reopen / 2 }

// spellTail is how long a spell is taken to have gone on after its last canary: 15 s.
func (t timing) spellTail() time.Duration { return t.Drought / 4 }

// joinWait is how long an update waits, so that services that fail together make one: 15 s.
func (t timing) joinWait() time.Duration { return t.CloseHold / 4 }

// backoff is the wait before a change that was announced n times before: 30 s, 2 min, 8 min, 32 min,
// and then an hour.
func (t timing) backoff(n int) time.Duration {
	return min(t.CloseHold/2<<(2*min(uint(n), 5)), t.Reopen)
}

// renameBackoff is the backoff for an alert that names other parties: from 5 s to 10 min.
func (t timing) renameBackoff(n int) time.Duration { return t.backoff(n) / 6 }

// suspectHold is how long mail must keep failing before new suspects replace the old: 10 s.
func (t timing) suspectHold() time.Duration { return t.CloseHold / 6 }

// guessWindow is the start of a downtime in which new suspects only correct an early guess: 3 min.
func (t timing) guessWindow() time.Duration { return 2*t.Interval + t.Drought }

// partialHold replaces Timing.CloseHold for trouble with a part of the mail, which takes longer to show again: 5 min.
func (t timing) partialHold() time.Duration { return 5 * t.CloseHold }

// backlogPatience is how long absent canaries keep an incident open after their number last changed: 10 min.
func (t timing) backlogPatience() time.Duration { return max(t.Deadline, t.Linger) }

// minorityPatience is how long after the recovery a minority's votes and backlog keep an incident open: an hour.
func (t timing) minorityPatience() time.Duration { return 6 * t.Linger }

// blindWhileFailing replaces Timing.Blind while canaries fail in a quorum of regions: 3 min.
func (t timing) blindWhileFailing() time.Duration { return t.Blind * 3 / 10 }

// blindWhileRefused replaces a long Timing.Blind while our account is refused in a quorum of regions: 5 min.
func (t timing) blindWhileRefused() time.Duration { return t.Linger / 2 }
