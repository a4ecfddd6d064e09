package wording

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/duration"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// This file has the sentences of an incident report. Its readers may not know the monitor.

// EmailOfDomain names a service within a sentence: "inbound mail of example.com". A single route has no direction,
// and keeps its name.
func EmailOfDomain(domain string, direction roster.Direction) string {
	if direction == "" {
		return domain
	}
	return operators.name(direction) + " of " + domain
}

// EmailInIncident is EmailOfDomain for one of an incident's services. It leaves out the domain if the incident has only
// one.
func EmailInIncident(in api.Incident, service string) string {
	domain, direction := in.DomainOfService(service)
	isOfOther := func(other string) bool {
		name, _ := in.DomainOfService(other)
		return name != domain
	}
	if direction == "" || slices.ContainsFunc(in.Services, isOfOther) {
		return EmailOfDomain(domain, direction)
	}
	return operators.name(direction)
}

// IncidentCourse tells a manager what happened, in a few short paragraphs. Its times are in the location of now.
func IncidentCourse(in api.Incident, now time.Time) []string {
	out := IncidentFigures(in, now)
	if in.IsOutvoted() {
		out = slices.Insert(out, 0, OutvotedCourse(in))
	}

	switch {
	case in.Closed.IsZero() && in.State != api.IncidentRecovering:
		out = append(out, "The incident is still open: "+strings.TrimSuffix(Headline(in), ".")+".")
	case in.Closed.IsZero():
		out = append(out, "Mail is working now. The incident stays open until it is clear that this lasts.")
	case in.Mail.NotArrived()+in.Mail.Lost > 0:
	case !in.Recovering.IsZero() && in.LastDelayed.Truncate(time.Minute).After(in.Recovering):
		out = append(out, "The backlog had been delivered by "+clockSince(in.Onset, in.LastDelayed, now)+".")
	}
	if in.HasBacklog() {
		out = append(out, DescribeBacklog(in, now))
	}
	if in.Mail.Abandoned > 0 {
		out = append(out, AbandonedMail(in.Mail))
	}
	return append(out, "Test messages: "+MailSummary(in.Tally)+".")
}

// clockSince words a time of an incident in the location of now: "11:05". It has its date too, unless that is the date
// of the start.
func clockSince(start, t, now time.Time) string {
	start, t = start.In(now.Location()), t.In(now.Location())
	if start.Format(time.DateOnly) != t.Format(time.DateOnly) {
		return t.Format("15:04 on 2 January")
	}
	return t.Format("15:04")
}

// IncidentFigures says what happened to each kind of email, or to the one that was down longest if there are many.
// Its times are in the location of now.
func IncidentFigures(in api.Incident, now time.Time) (sentences []string) {
	const mostServices = 3
	clock := func(t time.Time) string { return clockSince(in.Onset, t, now) }
	domains, affected := in.AffectedDomains()

	switch {
	case in.IsOutvoted(): // it has affected no mail
	case affected > len(domains):
		sentences = []string{
			fmt.Sprintf("It affected %d domains. Test messages first showed it for %s.", affected, someOf(domains)),
		}
	case len(in.Services) > mostServices:
		sentences = []string{fmt.Sprintf("It affected %s: %s.", Count(affected, "domain"), someOf(domains))}
	}

	until := onlyIf(!in.Recovering.IsZero(), " It worked again at "+clock(in.Recovering)+".")
	switch {
	case in.WorstLevel() == api.LevelBlind:
		return append(sentences, "From "+clock(in.Onset)+" on, too few regions could send and read test messages."+until)
	case !in.Longest().IsMeasured:
		return append(sentences,
			"The first failure was at "+clock(in.Onset)+"."+until+onlyIf(in.WorstLevel() == api.LevelOutage, " "+noDowntime(in)))
	case sentences != nil:
		return append(sentences, describeFigures(in, in.Longest(), now)+" No other email was down for longer.")
	}

	for _, service := range in.Services {
		sentences = append(sentences, describeFigures(in, in.FiguresOf(service), now))
	}
	return sentences
}

func noDowntime(in api.Incident) string {
	if in.IsFalseAlarm() {
		return "No downtime is counted, because the incident was marked as a false alarm."
	}
	if unknown := in.Longest().Unknown; unknown > 0 {
		return "For " + duration.Format(unknown, duration.Words) + ", too few regions could tell whether email was down."
	}
	if in.Mail.Sent == 0 {
		return "The downtime has not been measured."
	}
	return "The test messages show no downtime of a minute or more" + onlyIf(in.Closed.IsZero(), " so far") + "."
}

// describeFigures says what happened to one service of an incident: "Inbound mail was stuck from 10:53 to 11:05 (12
// minutes)." Its times are in the location of now.
func describeFigures(in api.Incident, f api.Figures, now time.Time) string {
	email := EmailInIncident(in, f.Service)
	if _, direction := in.DomainOfService(f.Service); direction != "" {
		email = Capitalize(email)
	}
	unknown := onlyIf(f.Unknown > 0, "For "+duration.Format(f.Unknown, duration.Words)+", the test messages could not tell.")
	if !f.IsMeasured {
		return paragraphOf(email+" had some failures, but no downtime of a minute or more was seen.", unknown)
	}

	from := clockSince(in.Onset, f.Start, now)
	end := cmp.Or(f.Recovered, f.Left)
	isOver := !end.IsZero()
	left := onlyIf(!f.Left.IsZero(), "It had not been seen to work again when it was "+departure(in, f.Service)+".")
	fared := email + " " + predicate(conditionThroughout(in, f.Service), isOver)
	when := " from " + from + " to " + clockSince(in.Onset, end, now)
	if !isOver {
		fared = strings.NewReplacer(" is ", " has been ", " cannot be read", " has been impossible to read").Replace(fared)
		when = " since " + from
	}

	if f.Interruptions == 0 {
		share := onlyIf(f.Share > 0,
			"The share that was refused or never arrived counts as "+duration.Format(f.Share, duration.Words)+" of downtime.")
		return paragraphOf(fared+when+".", share, unknown, left)
	}

	// One interruption explains itself, if its two times give its length.
	length := api.Span{From: f.Start, To: cmp.Or(end, now)}.Length()
	sentence := fared + when + " (" + duration.Format(f.Downtime, duration.Words) + ")."
	if !isOver && f.Interruptions == 1 && f.Unknown+f.Share == 0 && length-f.Downtime <= time.Minute {
		length = f.Downtime // it was measured a moment ago
	}
	if length != f.Downtime {
		sentence = fared + " for " + duration.Format(f.Downtime, duration.Words) +
			onlyIf(f.Interruptions > 1, fmt.Sprintf(" in %d interruptions,", f.Interruptions)) +
			strings.Replace(strings.Replace(when, " from ", " between ", 1), " to ", " and ", 1) + "."
	}

	return paragraphOf(sentence,
		onlyIf(f.Unreadable > 0 && f.Unreadable < f.Downtime,
			"For "+duration.Format(f.Unreadable, duration.Words)+" of that, the mailbox could not be read."),
		onlyIf(f.Share > 0, Capitalize(duration.Format(f.Share, duration.Words))+
			" of that stand for the share that failed while other email arrived."),
		onlyIf(f.Inferred > 0,
			"For "+duration.Format(f.Inferred, duration.Words)+
				" of that, its own test messages were too few, so the downtime is inferred from other domains with the same "+
				"providers."),
		unknown, left, describeGoodMail(f, func(t time.Time) string { return clockSince(in.Onset, t, now) }))
}

// describeGoodMail says between which test messages some downtime has begun and ended, or returns "".
func describeGoodMail(f api.Figures, clock func(time.Time) string) string {
	switch {
	case f.LastGood.IsZero():
		return onlyIf(!f.FirstGood.IsZero(), "The first good test message after it arrived at "+clock(f.FirstGood)+".")
	case f.FirstGood.IsZero():
		return "The last good test message before it was sent at " + clock(f.LastGood) + "."
	}
	return "The last good test message before it was sent at " + clock(f.LastGood) + ", and the first after it arrived at " +
		clock(f.FirstGood) + "."
}

// departure says how a service has left an incident.
func departure(in api.Incident, service string) string {
	if in.IsRemoved(service) {
		return "removed from the configuration"
	}
	return "moved to another provider"
}

// conditionThroughout returns how a service has fared from the start of its trouble. That is just "down" if it has
// failed in several ways, so that none of them is true of the whole time.
func conditionThroughout(in api.Incident, service string) verdict.Condition {
	condition, f, m := in.ConditionOf(service), in.FiguresOf(service), in.MailByService[service]
	wasAlsoHeld := condition == verdict.Refused && 4*(m.Delayed+m.NotArrived()) > m.Sent
	if wasAlsoHeld || f.Unreadable > 0 && f.Unreadable < f.Downtime {
		return "down"
	}
	return condition
}

// Undelivered says in a few words what became of the test messages that have not arrived: "1 lost, 2 refused". It
// returns "" if all have.
func Undelivered(m api.Mail) string {
	var parts []string
	for _, c := range CountFates(m) {
		if c.N > 0 && (c.Fate == api.FateLost || c.Fate == api.FateMissing || c.Fate == api.FateFailed) {
			parts = append(parts, fmt.Sprint(c.N, " ", FateWord(c.Fate)))
		}
	}
	return strings.Join(parts, ", ")
}

// IncidentCause says who was responsible, how that is known, and when the provider admitted it. It names no person.
func IncidentCause(r api.Report, clock func(time.Time) string) (sentences []string) {
	in := r.Incident
	if in.IsFalseAlarm() {
		return []string{falseAlarm}
	}
	if in.IsOutvoted() {
		return []string{"Most likely the monitor's own network in " + nameRegions(OutvotedRegions(in)) + "."}
	}
	if in.Attribution != nil {
		sentences = append(sentences, Attribution(*in.Attribution, false))
	}
	sentences = append(sentences, describeSuspicion(in)...)
	if hasOtherSuspects(in) {
		sentences = append(sentences,
			"For the mail that is still delayed or partly failing, the test messages point to "+FormatProviders(in.Suspects)+".")
	}

	if m := r.Bypass; m.Sent > 0 {
		const bypass = "Of the test messages that bypassed the gateway in that time, %d of %d arrived on time."
		sentences = append(sentences, fmt.Sprintf(bypass, m.OnTime, m.Sent))
	}

	if !in.ProviderConfirmed.IsZero() {
		since := duration.Format(api.DurationBetween(in.Onset, in.ProviderConfirmed), duration.Short)
		since = onlyIf(in.ProviderConfirmed.After(in.Onset), ", "+since+" after the first failure")
		sentences = append(sentences, "The provider confirmed it at "+clock(in.ProviderConfirmed)+since+".")
	} else if len(in.Notices) > 0 && in.Opened.Before(in.Onset) { // it was detected in another domain
		sentences = append(sentences, in.Notices[0].ProviderTitle()+" posted a notice at "+clock(in.Notices[0].Posted)+".")
	} else if len(in.Notices) > 0 {
		sentences = append(sentences, DescribeConfirmation(in, clock)+". That is the time of the first post of its notice.")
	}
	return sentences
}

// hasOtherSuspects reports whether an outage has given way to degraded email, with a suspect that no downtime has.
func hasOtherSuspects(in api.Incident) bool {
	var ofDowntime []roster.Provider
	for _, d := range in.Suspicions {
		ofDowntime = append(ofDowntime, d.Suspects...)
	}

	isOther := func(p roster.Provider) bool { return !slices.Contains(ofDowntime, p) }
	isStillDegraded := isLasting(in) && in.Level == api.LevelDegraded
	return isStillDegraded && ofDowntime != nil && slices.ContainsFunc(in.Suspects, isOther)
}

// describeSuspicion says whom the test messages point to, for the downtime that was not attributed afterwards.
func describeSuspicion(in api.Incident) (sentences []string) {
	suspicions := api.LastingSuspicions(in.Suspicions)
	if !slices.ContainsFunc(suspicions, func(d api.Suspicion) bool { return len(d.Suspects) > 0 }) &&
		in.Attribution == nil {
		suspicions = []api.Suspicion{{Suspects: in.Suspects}}
	}

	var named, possible []roster.Provider
	for _, d := range suspicions {
		switch {
		case d.IsDecided:
		case len(d.Suspects) == 1:
			named = append(named, d.Suspects...)
		case len(d.Suspects) > 1:
			possible = append(possible, d.Suspects...)
		}
	}

	if named != nil {
		sentences = append(sentences, "The test messages point to "+someOf(nameProviders(named))+
			onlyIf(possible != nil, ", but not for the whole time")+".")
	}
	wait, hasWait := in.LongestWait()
	candidates := Or(api.Shorten(nameProviders(possible), "one of %d more"))
	switch {
	case possible == nil:
	case named == nil && in.Attribution == nil && hasWait:
		sentences = append(sentences, Suggestion(wait), "That is what the Received headers suggest. "+nobodyIsCharged)
	case named == nil && in.Attribution == nil:
		sentences = append(sentences,
			"The fault was at "+candidates+". The test messages do not show at which, so no provider is charged.")
	default:
		sentences = append(sentences,
			"For a part of the downtime, the fault may have been at "+candidates+". No provider is charged for that time.")
	}
	return sentences
}

// nameProviders names each once, in the order in which inbound mail meets them.
func nameProviders(providers []roster.Provider) (names []string) {
	for _, p := range slices.SortedFunc(slices.Values(providers), roster.Provider.Compare) {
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
	if f.SetAside != "" {
		return "not counted: " + excuse.Describe(f.SetAside)
	}

	switch f.Outcome {
	case probes.Late:
		return "late"
	case probes.Lost:
		return "lost"
	case probes.InFlight:
		return "not arrived"
	case probes.Bounced:
		return "refused: it came back as a bounce"
	case probes.Ambiguous:
		return "not arrived: it may not have been accepted"
	case probes.Unknown:
		if f.Stage == probes.StageTransit {
			return "not arrived"
		}
		return "not counted" + at
	case probes.AuthFailed:
		return "refused at the login"
	case probes.Throttled, probes.Policy:
		return "refused by policy" + at
	}

	if f.Stage == probes.StageResolve || f.Stage == probes.StageConnect || f.Stage == probes.StageTLS {
		return "refused: the server was not reached" + at
	}
	return "refused" + at // or no answer came
}

// bareMilestones are the lines of a timeline from which the texts were removed.
var bareMilestones = map[api.EventKind]string{
	api.EventOpened:       "The monitor opened an incident.",
	api.EventLasting:      "An alert or a ticket was due.",
	api.ProviderConfirmed: "The provider confirmed the problem.",
	api.EventRecovering:   "Mail was working again.",
	api.EventClosed:       "The monitor closed the incident.",
}

// remarkVerbs introduce the words of a person.
var remarkVerbs = map[api.EventKind]string{api.Update: "told the users", api.Note: "noted"}

const forUsersOf = ", for the users of "

// UpdateEvent adds to the timeline's line for an update who reads it. readers are as from NameReaders.
func UpdateEvent(e api.Event, readers string) string {
	return "by " + e.By + forUsersOf + readers + strings.TrimPrefix(e.Text, "by "+e.By)
}

// ReportMilestone words an event of Incident.Milestones for a report.
func ReportMilestone(e api.Event) string {
	switch e.What {
	case api.Began, api.Voted, api.Drained:
		return Capitalize(e.Text) + "."
	case api.Alerted:
		return "Alert sent " + e.Text + "."
	case api.Ticketed:
		return "Ticket sent " + e.Text + "."
	}

	if bare, ok := bareMilestones[e.What]; ok && e.Text == "" {
		return bare
	}
	if words, ok := strings.CutPrefix(e.Text, "by "+e.By+forUsersOf); ok && e.What == api.Update {
		return e.By + " told the users of " + words
	}
	if words, ok := strings.CutPrefix(e.Text, "by "+e.By+": "); ok && remarkVerbs[e.What] != "" {
		return e.By + " " + remarkVerbs[e.What] + ": " + words
	}
	switch e.What {
	case api.ProviderConfirmed:
		return "Confirmed " + e.Text
	case api.Acknowledged:
		return strings.TrimSpace("Alert acknowledged " + e.Text)
	case api.Note, api.Update:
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
		quorum := fmt.Sprintf("%d of the %d regions have each", r.Quorum, r.Voters)
		switch {
		case r.Voters == 1:
			quorum = "the monitor has"
		case len(in.Services) > 1: // each may have its own regions
			quorum = "most regions have each"
		}

		sentences = []string{
			fmt.Sprintf("The monitor sends test messages from %s, at least every %s and more often after a failure. "+
				"It tracks each for seven days. Test messages are a sample: other mail may have fared better or worse.",
				Count(r.Voters, "region"), duration.Format(r.Interval, duration.Short)),
			"Email is down while " + quorum +
				" had two test messages in a row that were refused or did not arrive in time, or cannot read the mailbox, " +
				"if that lasts a minute. It counts from the first failure until a message arrives again, in whole minutes as a " +
				"clock shows them. Between two test messages nothing is known, so the outage may have begun a little earlier.",
			"If only a share of the email is refused or never arrives, that share of the time counts as downtime.",
			"A test message is not counted if the monitor's own network, port or account may explain its failure. " +
				"Time in which too few regions could tell is neither up nor down.",
			"An accepted message counts as lost only after those seven days, and only if the monitor would have seen it " +
				"arrive or bounce. A backlog counts as cleared when all its messages but one, or 97 % of them, have arrived.",
		}
	}

	for _, service := range api.Shorten(slices.Sorted(maps.Keys(in.MailByService)), "%d") {
		if m, ok := in.MailByService[service]; ok {
			rule := fmt.Sprintf("For %s, a test message is late if it takes more than %s, "+
				"or much longer than its region expects.",
				EmailInIncident(in, service), duration.Format(m.DelayedAfter, duration.Precise))
			sentences = append(sentences, rule+onlyIf(m.Usual > 0,
				" Before the incident, the median of its slowest route was "+duration.Format(m.Usual, duration.Precise)+"."))
		}
	}

	return append(sentences,
		"The counts are of all test messages from the start of the incident to the last affected one, "+
			"including the follow-ups, which are sent to confirm a failure. This command lists them: mailquorum "+
			"report incident "+
			ReportArguments(r)+" --format csv")
}
