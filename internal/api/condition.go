package api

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

// ConditionOf returns how one of an incident's services has fared, by its test messages and its downtime. One without test
// messages is taken to have fared like the others.
func (in Incident) ConditionOf(service string) Condition {
	m, f := in.MailByService[service], in.FiguresOf(service)
	if m.Sent == 0 {
		m = in.Mail
	}

	hasStopped := f.Interruptions > 0 || !f.IsMeasured && in.WorstLevel() == LevelOutage
	gone := m.Failed + m.Missing + m.Lost
	switch {
	case hasStopped && (in.OnlyUnreadable || f.Downtime > 0 && f.Unreadable == f.Downtime):
		return Unreadable
	case hasStopped && 2*m.Failed > m.Sent-m.OnTime:
		return Refused
	case hasStopped:
		return Stuck
	case m.Delayed > 0 && m.Delayed >= gone:
		return Delayed
	}
	return PartlyFailing
}
