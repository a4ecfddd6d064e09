package wording

import (
	"cmp"
	"regexp"
	"slices"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/duration"
	"mailquorum/internal/roster"
)

// Headline says what fails while the incident is open, and is its Title afterwards. That of an outage or of degraded
// mail holds no reply, address or node, but it may name any provider.
func Headline(in api.Incident) string {
	if in.State == api.IncidentOpen && in.Summary != "" {
		return confirmedCount.ReplaceAllString(in.Summary, "")
	}
	return Title(in)
}

// confirmedCount is the alert's count of the first few domains that failed. AffectedDomains has the present one.
var confirmedCount = regexp.MustCompile(` \(\d+ confirmed\)`)

// Title names the incident by its domains, what happened, who did it and for how long: "example.com: inbound mail
// was stuck for 8 minutes at Mimecast". It names only the providers that are suspected.
func Title(in api.Incident) string {
	lasts := isLasting(in)
	if lasts && wordsByKind[in.Subject.Kind()].isTitledBySummary && in.Summary != "" {
		return in.Summary
	}
	if in.Subject.Kind() == api.SubjectRoute && in.Summary != "" { // 0.9.0 has stored none
		return inPastTense.Replace(in.Summary) // without a duration, since other trouble may have kept the ticket open
	}

	services := titleServices(in, lasts)
	flows := incidentFlows(in, services)
	subject := incidentSubject(in, services)
	if lasts && len(services) < min(len(in.Services), verdict.MaxTried) { // the outage of the whole group is over
		subject = flows.subject()
	}
	if in.IsFalseAlarm() {
		return subject + ": false alarm about " + flows.name()
	}
	if in.WasMistaken {
		return subject + ": " + flows.name() + " seemed to be stuck, but the monitor's own account was blocked"
	}
	return subject + ": " + titleClause(in, services, flows.name(), lasts)
}

// incidentSubject names or counts the domains of some of an incident's services, or all that it was inferred for.
func incidentSubject(in api.Incident, services []string) string {
	flows := incidentFlows(in, services)
	if confirmed, affected := in.AffectedDomains(); affected > len(confirmed) {
		return flows.count(affected)
	}
	return flows.subject()
}

func isLasting(in api.Incident) bool { return in.Closed.IsZero() && in.State != api.IncidentRecovering }

func incidentFlows(in api.Incident, services []string) (flows MailFlows) {
	for _, service := range services {
		domain, direction := in.DomainOfService(service)
		flows = append(flows, MailFlow{domain, direction})
	}
	return flows
}

// name is kind, but only "mail" for all three directions.
func (flows MailFlows) name() string {
	var directions []roster.Direction
	for _, f := range flows {
		directions = append(directions, f.Direction)
	}
	return operators.name(directions...)
}

// titleClause is the part of a title after its colon. Of the services, the one that was down longest gives the
// condition.
func titleClause(in api.Incident, services []string, mail string, lasts bool) string {
	providers := titleSuspects(in, lasts)
	suspects := FormatProviders(providers)
	span := titleSpan(in)
	if !in.IsDelivery() {
		return wordsOf(in.Subject.Kind()).title(titleFacts{mail: mail, suspects: suspects, span: span, lasts: lasts})
	}

	var worst string
	for _, service := range services {
		if worst == "" || in.FiguresOf(service).Downtime > in.FiguresOf(worst).Downtime {
			worst = service
		}
	}

	place := " at "
	if len(providers) == 1 && providers[0].Kind == roster.DNS {
		place = " because of "
	}
	return mail + " " + predicate(in.ConditionOf(worst), !lasts) + span + onlyIf(suspects != "", place+suspects)
}

// titleSpan says how long a closed incident lasted: " for 8 minutes". That is the longest downtime, unless mail was
// only degraded.
func titleSpan(in api.Incident) string {
	f := in.Longest()
	length := api.Span{From: in.Onset, To: cmp.Or(in.Recovering, in.Closed)}.Length()

	switch {
	case in.Closed.IsZero():
		return ""
	case f.Interruptions > 0 && f.Downtime > 0:
		return " for " + onlyIf(in.WasUneven(), "up to ") + duration.Format(f.Downtime, duration.Words) +
			onlyIf(f.Interruptions > 1 || f.Share > 0, " in total")
	case in.MeasuredLevel() == api.LevelOutage && !f.IsMeasured: // too briefly, or too few regions could tell
		return onlyIf(f.Unknown == 0 && in.Mail.Sent > 0, " briefly")
	case length == 0:
		return " briefly"
	}
	return " for " + duration.Format(length, duration.Words)
}

// titleSuspects returns the suspects of the downtime that the title is about. Those of the incident may be more,
// because they include the suspects for email that is only degraded.
func titleSuspects(in api.Incident, lasts bool) []roster.Provider {
	if main := in.MainSuspects(); !lasts && main != nil {
		return main
	}

	var suspects []roster.Provider
	for _, d := range in.Suspicions {
		if !lasts || d.To.IsZero() {
			suspects = append(suspects, d.Suspects...)
		}
	}

	// The view of one domain has removed the providers of other domains from the incident's suspects.
	isCleared := func(p roster.Provider) bool { return !slices.Contains(suspects, p) }
	if narrowed := slices.DeleteFunc(slices.Clone(in.Suspects), isCleared); len(narrowed) > 0 {
		return narrowed
	}
	return in.Suspects
}

// titleServices returns the services of which the title is true.
func titleServices(in api.Incident, lasts bool) []string {
	services := slices.DeleteFunc(slices.Clone(in.Services), func(service string) bool {
		if lasts {
			return !slices.ContainsFunc(in.Impacts, func(s api.Impact) bool {
				return s.Service == service && s.Level == in.Level
			})
		}
		return in.FiguresOf(service).Downtime == 0
	})
	if len(services) == 0 {
		return in.Services
	}
	return services
}
