package api

import (
	"slices"

	"mailquorum/internal/decision/verdict"
)

// ConditionOf returns how one of an incident's services has fared, by its test messages and its downtime. One without
// test messages is taken to have fared like the others.
func (in Incident) ConditionOf(service string) verdict.Condition {
	m, f := in.MailByService[service], in.FiguresOf(service)
	if m.Sent == 0 {
		m = in.Mail
	}

	hasStopped := f.Interruptions > 0 || !f.IsMeasured && in.WorstLevel() == LevelOutage && !in.wasOnlySlow()
	gone := m.Failed + m.Missing + m.Lost
	switch {
	case hasStopped && (in.OnlyUnreadable || f.Downtime > 0 && f.Unreadable == f.Downtime):
		return verdict.Unreadable
	case hasStopped && slices.Contains(in.Refused, service):
		return verdict.Refused
	case hasStopped && 2*m.Failed > m.Sent-m.OnTime && !slices.Contains(in.UnconfirmedFates(), FateFailed):
		return verdict.Refused
	case hasStopped:
		return verdict.Stuck
	case m.Delayed > 0 && m.Delayed >= gone:
		return verdict.Delayed
	}
	return verdict.PartlyFailing
}

// MeasuredLevel is WorstLevel as people are to see it. When all mail turns slow, it looks stuck until the first late
// message arrives. If the test messages then show delays and no downtime, the incident was only degraded.
func (in Incident) MeasuredLevel() Level {
	f := in.Longest()
	isDownNow := in.State == IncidentOpen && in.Level == LevelOutage
	if in.wasOnlySlow() || f.IsMeasured && f.Downtime == 0 && f.Interruptions == 0 && !isDownNow {
		return LevelDegraded
	}
	return in.WorstLevel()
}

// wasOnlySlow reports whether an incident was a slow spell that ended before the regions recognised it as one, and so
// has no spans. Most of its mail was late, none is missing, and that went on for longer than any one message took.
func (in Incident) wasOnlySlow() bool {
	m := in.Mail
	isUnmeasured := in.IsDelivery() && in.State != IncidentOpen && len(in.Spans) == 0
	return isUnmeasured && m.Delayed > m.OnTime && m.Failed+m.Missing+m.Lost == 0 && in.MailUntil.Sub(in.Onset) > m.Longest
}

// IsUnreadable reports whether a quorum of regions cannot read the mailbox of one of the incident's services now.
func (in Incident) IsUnreadable(service string) bool {
	service = in.TestedFor(service)
	return in.State == IncidentOpen &&
		slices.ContainsFunc(in.Impacts, func(s Impact) bool { return s.Service == service && s.Unreadable })
}
