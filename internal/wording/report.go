package wording

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// This file has the sentences of an incident report. Its readers may not know the monitor.

var reportAdjectives = map[roster.Direction]string{roster.Inbound: "incoming", roster.Outbound: "outgoing", roster.Internal: "internal"}

// EmailOfDomain names a service within a sentence: "incoming email of example.com". A single route has no direction,
// and keeps its name.
func EmailOfDomain(domain string, direction roster.Direction) string {
	if direction == "" {
		return domain
	}
	return reportAdjectives[direction] + " email of " + domain
}

// EmailInIncident is EmailOfDomain for one of an incident's services. It leaves out the domain if the incident has only one.
func EmailInIncident(in api.Incident, service string) string {
	domain, direction := in.DomainOfService(service)
	isOfOther := func(other string) bool {
		name, _ := in.DomainOfService(other)
		return name != domain
	}
	if direction == "" || slices.ContainsFunc(in.Services, isOfOther) {
		return EmailOfDomain(domain, direction)
	}
	return reportAdjectives[direction] + " email"
}

// IncidentCourse tells a manager what happened, in at most eight sentences. clock formats a time.
func IncidentCourse(in api.Incident, now time.Time, clock func(time.Time) string) []string {
	after := func(t time.Time) string {
		return fmt.Sprintf("%s, %s after the first failure", clock(t), FormatDuration(api.DurationBetween(in.Onset, t)))
	}

	out := []string{"The first failure was at " + clock(in.Onset) + "."}
	if in.WorstLevel() == api.LevelBlind {
		out[0] = "From " + clock(in.Onset) + " on, too few regions could send and read test messages."
	}
	out = append(out, describeExtent(in, now)...)

	if !in.Recovering.IsZero() {
		out = append(out, "It worked again at "+after(in.Recovering)+onlyIf(in.HasFailedAgain(), ", and failed again")+".")
	}
	switch {
	case in.Closed.IsZero() && in.State != api.IncidentRecovering:
		out = append(out, "The incident is still open: "+strings.TrimSuffix(Headline(in), ".")+".")
	case in.Closed.IsZero():
		out = append(out, "Email is working now. The incident stays open until it is clear that this lasts.")
	case in.HasFailedAgain():
		out = append(out, "It was finally over by "+after(in.Closed)+".")
	case !in.Recovering.IsZero() && in.LastDelayed.After(in.Recovering):
		out = append(out, "The last delayed test message arrived at "+after(in.LastDelayed)+".")
	}
	return append(out, "Test messages: "+MailSummary(in.Tally)+".")
}

// describeExtent says which email was down for how long, or which domains were affected if there are many.
func describeExtent(in api.Incident, now time.Time) (sentences []string) {
	const mostServices = 3
	domains, affected := in.AffectedDomains()
	switch {
	case affected > len(domains):
		return []string{fmt.Sprintf("It affected %d domains. Test messages confirmed that for %s.", affected, someOf(domains))}
	case len(in.Services) > mostServices:
		return []string{fmt.Sprintf("It affected %s: %s.", Count(affected, "domain"), someOf(domains))}
	case in.WorstLevel() != api.LevelOutage:
		return nil
	}

	for _, service := range in.Services {
		email := EmailInIncident(in, service)
		if _, direction := in.DomainOfService(service); direction != "" {
			email = Capitalize(email)
		}

		down := in.DowntimeOf(service)
		length := FormatDuration(api.LongestDowntime(down, now))
		switch {
		case len(down) == 0:
			sentences = append(sentences, email+" was degraded, but not down.")
		case down[len(down)-1].To.IsZero():
			sentences = append(sentences, email+" has been down for "+length+".")
		default:
			sentences = append(sentences, email+" was down for "+length+".")
		}
	}

	const rule = "Downtime is counted from the first to the last failed test message, and the SLA rounds it to whole minutes."
	isHeld := in.Mail.Delayed > 0 && in.Mail.Failed == 0 && !in.OnlyUnreadable
	return append(sentences, onlyIf(isHeld, "Mail was accepted but not delivered in that time. ")+rule)
}

// Undelivered says in a few words what became of the test messages that have not arrived: "1 lost, 2 pending".
func Undelivered(t api.Tally) string {
	var parts []string
	add := func(n int, what string) {
		if n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", what))
		}
	}
	add(t.Mail.Lost, "lost")
	add(t.Mail.Missing, "missing")
	add(t.Mail.Failed, "not accepted or bounced")
	add(t.Mail.Awaited, "pending")
	add(t.Mail.Unknown, "unknown")

	switch {
	case parts != nil:
		return strings.Join(parts, ", ")
	case t.Final:
		return "none lost"
	}
	return "none known to be lost"
}

// IncidentCause says who was responsible, how that is known, and when the provider admitted it. It names no person.
func IncidentCause(r api.Report, clock func(time.Time) string) (sentences []string) {
	in := r.Incident
	if in.IsFalseAlarm() {
		return []string{falseAlarm}
	}
	if in.Attribution != nil {
		sentences = append(sentences, Attribution(*in.Attribution, false))
	}
	sentences = append(sentences, describeSuspicion(in, r.Now)...)
	if hasOtherSuspects(in) {
		sentences = append(sentences, "For the email that is still slow or partly failing, the test messages point to "+FormatParties(in.Suspects)+".")
	}

	if m := r.Bypass; m.Sent > 0 {
		const bypass = "Of the test messages that bypassed the gateway in that time, %d of %d arrived on time."
		sentences = append(sentences, fmt.Sprintf(bypass, m.OnTime, m.Sent))
	}

	if !in.Acknowledged.IsZero() {
		since := FormatDuration(api.DurationBetween(in.Onset, in.Acknowledged))
		since = onlyIf(in.Acknowledged.After(in.Onset), ", "+since+" after the first failure")
		sentences = append(sentences, "The provider acknowledged it at "+clock(in.Acknowledged)+since+".")
	} else if len(in.Notices) > 0 && in.Opened.Before(in.Onset) { // it was detected in another domain
		sentences = append(sentences, in.Notices[0].ProviderTitle()+" posted a notice at "+clock(in.Notices[0].Posted)+".")
	} else if len(in.Notices) > 0 {
		sentences = append(sentences, DescribeAcknowledgement(in, clock)+". That is the time of the first post of its notice.")
	}
	return sentences
}

// hasOtherSuspects reports whether an outage has given way to degraded email, with a suspect that no downtime has.
func hasOtherSuspects(in api.Incident) bool {
	var ofDowntime []roster.Party
	for _, d := range in.Downtime {
		ofDowntime = append(ofDowntime, d.Suspects...)
	}

	isOther := func(p roster.Party) bool { return !slices.Contains(ofDowntime, p) }
	isStillDegraded := isLasting(in) && in.Level == api.LevelDegraded
	return isStillDegraded && ofDowntime != nil && slices.ContainsFunc(in.Suspects, isOther)
}

// describeSuspicion says whom the test messages point to, for the downtime that was not attributed afterwards.
func describeSuspicion(in api.Incident, now time.Time) (sentences []string) {
	downtime := in.Downtime
	if !slices.ContainsFunc(downtime, func(d api.Downtime) bool { return len(d.Suspects) > 0 }) && in.Attribution == nil {
		downtime = []api.Downtime{{Suspects: in.Suspects}}
	}

	var named, possible []roster.Party
	var unclear []api.Downtime
	for _, d := range downtime {
		switch {
		case d.IsDecided:
		case len(d.Suspects) == 1:
			named = append(named, d.Suspects...)
		case len(d.Suspects) > 1:
			possible = append(possible, d.Suspects...)
			unclear = append(unclear, d)
		}
	}

	if named != nil {
		sentences = append(sentences, "The test messages point to "+someOf(nameProviders(named))+".")
	}
	wait, hasWait := in.LongestWait()
	candidates := Or(api.Shorten(nameProviders(possible), "one of %d more"))
	switch {
	case possible == nil:
	case named == nil && in.Attribution == nil && hasWait:
		sentences = append(sentences, Suggestion(wait), "That is what the Received headers suggest. "+nobodyIsCharged)
	case named == nil && in.Attribution == nil:
		sentences = append(sentences, "The fault was at "+candidates+". The test messages do not show at which, so no provider is charged.")
	default:
		length := FormatDuration(api.LongestDowntime(unclear, now))
		sentences = append(sentences, "For "+length+" of the downtime, the fault may have been at "+candidates+". No provider is charged for that time.")
	}
	return sentences
}

// nameProviders names each once, in the order in which inbound mail meets them.
func nameProviders(parties []roster.Party) (names []string) {
	for _, p := range slices.SortedFunc(slices.Values(parties), roster.Party.Compare) {
		if !slices.Contains(names, p.String()) {
			names = append(names, p.String())
		}
	}
	return names
}

// IncidentEvidence returns the details behind IncidentCause: who decided what, which server held the mail, and
// which regions saw it.
func IncidentEvidence(r api.Report) (sentences []string) {
	in := r.Incident
	if a := in.Attribution; a != nil && a.Author != "" {
		sentences = append(sentences, Attribution(*a, true))
	}
	if wait, ok := in.LongestWait(); ok {
		sentences = append(sentences, describeWait(wait)+" "+Suggestion(wait))
	}
	sentences = append(sentences, in.Hosts...)

	saw := in.RegionsHit()
	spared := slices.DeleteFunc(slices.Sorted(maps.Keys(in.MailByRegion)), func(region string) bool {
		m := in.MailByRegion[region]
		return m.OnTime < m.Sent || slices.Contains(saw, region) || slices.Contains(in.Uncounted, region)
	})

	switch {
	case len(saw) == 0 || in.WorstLevel() == api.LevelBlind:
		return sentences
	case len(spared) > 0:
		return append(sentences, fmt.Sprintf("It was seen from %s; mail from %s arrived on time.", And(saw), And(spared)))
	case len(saw) > 1 && len(saw) == r.Voters:
		return append(sentences, "It was seen from all regions: "+And(saw)+".")
	}
	return append(sentences, "It was seen from "+And(saw)+".") // the history may lack the other regions
}

// FailureKind says in a few words how some test messages failed.
func FailureKind(f api.Finding) string {
	at := onlyIf(f.Stage != probes.StageNone, " ("+f.Stage.String()+")")
	switch f.Outcome {
	case probes.Late:
		return "delayed"
	case probes.Lost:
		return "accepted, and did not arrive"
	case probes.Bounced:
		return "accepted, and bounced"
	case probes.InFlight:
		return "accepted, still pending"
	case probes.Ambiguous:
		return "perhaps accepted, still pending"
	case probes.Unknown:
		return "unknown" + at
	case probes.AuthFailed:
		return "login refused"
	case probes.Throttled, probes.Policy:
		return "refused by policy" + at
	}

	if f.Stage == probes.StageResolve || f.Stage == probes.StageConnect || f.Stage == probes.StageTLS {
		return "server not reached" + at
	}
	return "not accepted" + at // or no answer came
}

// bareMilestones are the lines of a timeline from which the texts were removed.
var bareMilestones = map[api.EventKind]string{
	api.EventOpened:     "The monitor opened an incident.",
	api.Acknowledged:    "The provider acknowledged the incident.",
	api.EventRecovering: "Mail was flowing again.",
	api.EventClosed:     "The monitor closed the incident.",
}

// ReportMilestone words an event of Incident.Milestones for a report.
func ReportMilestone(e api.Event) string {
	switch e.What {
	case api.Began, api.Voted, api.Drained:
		return Capitalize(e.Text) + "."
	case api.Paged:
		return "An alert was sent " + e.Text + "."
	case api.Ticketed:
		return "A ticket was sent " + e.Text + "."
	}

	if bare, ok := bareMilestones[e.What]; ok && e.Text == "" {
		return bare
	}
	switch e.What {
	case api.Acknowledged, api.Answered, api.Note, api.Update:
		return strings.TrimSuffix(Capitalize(string(e.What))+": "+e.Text, ": ")
	}
	return cmp.Or(e.Text, Capitalize(string(e.What)))
}

// ReportArguments returns those by which `mailquorum report` selects the same incident and domain.
func ReportArguments(r api.Report) string {
	return r.Incident.ID + onlyIf(r.Domain != "", " --domain "+r.Domain)
}

// IncidentMethod explains how the figures of a report were measured.
func IncidentMethod(r api.Report) (sentences []string) {
	in := r.Incident
	if r.Voters > 0 {
		quorum := fmt.Sprintf("%d of the %d regions", r.Quorum, r.Voters)
		if len(in.Services) > 1 { // each may have its own regions
			quorum = "most regions"
		}

		sentences = []string{
			fmt.Sprintf("The monitor sends test messages from %s, at least every %s and more often after a failure. "+
				"It tracks each for seven days. Test messages are a sample: other mail may have fared better or worse.",
				Count(r.Voters, "region"), FormatDuration(r.Interval)),
			"An outage must be seen from " + quorum + " at the same time. A region whose own network fails is left out, " +
				"and the test messages that it cannot send count as unknown.",
			"Downtime runs from the first failure that those regions confirm to the last one. Between two test messages nothing is known, " +
				"so the outage may have lasted longer. While clearly more than an eighth of the mail is refused or lost, the time counts in full.",
			"An accepted message is missing if a full scan of the mailbox does not find it after " + FormatDuration(r.Deadline) +
				". If it is still missing after the incident, it counts as lost.",
		}
	}

	for _, service := range api.Shorten(slices.Sorted(maps.Keys(in.MailByService)), "%d") {
		if m, ok := in.MailByService[service]; ok {
			rule := fmt.Sprintf("For %s, a test message is delayed if it takes more than %s.", EmailInIncident(in, service), FormatLatency(m.DelayedAfter))
			sentences = append(sentences, rule+onlyIf(m.Usual > 0, " Before the incident, the median of its slowest route was "+FormatLatency(m.Usual)+"."))
		}
	}

	return append(sentences, "The figures count the scheduled test messages from the start of the incident to the last affected one. "+
		"This command lists them, and the extra ones that were sent to confirm a failure: mailquorum report incident "+ReportArguments(r)+" --format csv")
}
