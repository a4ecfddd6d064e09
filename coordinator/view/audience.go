package view

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
)

// ForNotification returns the part of an incident that a destination for some domains may hear of, with the count of
// their own test messages. It returns false if the incident has none of the services.
func ForNotification(in api.Incident, services []api.Service) (api.Incident, bool) {
	r := Reader{Status: api.Status{Services: services}}
	in = r.withInferred(in)
	if !slices.ContainsFunc(in.Services, r.has) {
		return api.Incident{}, false
	}

	own := r.narrow(in)
	own.Attribution = nil             // it has lost its author
	if in.State == api.IncidentOpen { // the backlog that is inferred for it is that of the domains which still fail
		for service, b := range own.Backlogs {
			b.IsInferred = false
			own.Backlogs[service] = b
		}
	}
	if !in.IsDelivery() {
		own.Impacts = nil
	}
	sumUpServices(&own) // even an incident that names no other domain counts the mail of those for which it is inferred
	if own.State != api.IncidentOpen && !in.HadShare && len(own.Suspicions) > 0 && len(own.Services) < len(in.Services) {
		own.Recovering = findRecovery(own.Suspicions)
	}
	return own, true
}

// WithFiguresOf returns a result of ForNotification with the start, the downtime and the counts of the same domains' report.
// The stored counts are of the whole incident's time, in which a domain's mail may mostly have worked.
func WithFiguresOf(report, own api.Incident) api.Incident {
	own.Onset = cmp.Or(report.Onset, own.Onset)
	own.Mail, own.MailByService = report.Mail, report.MailByService
	own.Spans = append(filter(own.Spans, func(s api.Span) bool { return len(report.SpansOf(s.Service)) == 0 }), report.Spans...)
	return own
}

// findRecovery returns when the last of some outages ended, or zero if one lasts.
func findRecovery(suspicions []api.Suspicion) (end time.Time) {
	for _, d := range suspicions {
		if d.To.IsZero() {
			return time.Time{}
		}
		end = instant.Max(end, d.To)
	}
	return end
}
