package api

import "mailquorum/internal/decision/verdict"

// ConditionOf returns how one of an incident's services has fared, by its test messages and its downtime. One without
// test messages is taken to have fared like the others.
func (in Incident) ConditionOf(service string) verdict.Condition {
	m, f := in.MailByService[service], in.FiguresOf(service)
	if m.Sent == 0 {
		m = in.Mail
	}

	hasStopped := f.Interruptions > 0 || !f.IsMeasured && in.WorstLevel() == LevelOutage
	gone := m.Failed + m.Missing + m.Lost
	switch {
	case hasStopped && (in.OnlyUnreadable || f.Downtime > 0 && f.Unreadable == f.Downtime):
		return verdict.Unreadable
	case hasStopped && 2*m.Failed > m.Sent-m.OnTime:
		return verdict.Refused
	case hasStopped:
		return verdict.Stuck
	case m.Delayed > 0 && m.Delayed >= gone:
		return verdict.Delayed
	}
	return verdict.PartlyFailing
}
