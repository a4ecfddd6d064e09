package verdict

import "mailquorum/internal/decision/vote"

// Condition is the one word that people read for a direction's mail, in alerts, pages, reports and dashboards.
type Condition string

// The conditions.
const (
	Working       Condition = "working"
	Delayed       Condition = "delayed"        // mail arrives, but late
	PartlyFailing Condition = "partly failing" // some mail arrives, and some is refused or does not
	Stuck         Condition = "stuck"          // mail is accepted, and none arrives
	Refused       Condition = "refused"        // no mail is accepted, or all of it bounces
	Unreadable    Condition = "cannot be read" // its mailbox
	NotKnown      Condition = "unknown"
)

// ConditionOfFailure returns the condition of mail that all fails for one reason.
func ConditionOfFailure(reason vote.Reason) Condition {
	switch {
	case reason == vote.Slow:
		return Delayed
	case reason.IsDelay():
		return Stuck
	case reason == vote.Unreadable:
		return Unreadable
	}
	return Refused
}

// Condition returns the word for the service's Trouble, or "" if it has none.
func (v *Verdict) Condition() Condition {
	switch {
	case v.Blockage() != nil:
		return ConditionOfFailure(v.Blockage().Cause.Reason)
	case v.Share != nil:
		return v.Share.Condition()
	}
	return ""
}

// Condition returns the word for the share. It is delayed only if mail has been seen to arrive late.
func (s *Share) Condition() Condition {
	if s.BlockedMailboxes == 0 && s.Late > 0 && s.Late >= s.Lost {
		return Delayed
	}
	return PartlyFailing
}
