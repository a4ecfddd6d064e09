package report

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/wording"
)

// NewIncidentReport explains what went wrong, when, who was responsible, whether mail was lost, and what is unknown.
func NewIncidentReport(r api.Report) Document {
	r.Now = r.Now.In(api.LoadZone(r.Zone))
	in := r.Incident
	d := Document{
		Title: wording.Title(in),
		About: fmt.Sprintf("Report on incident %s, as of %s. Times are %s.",
			in.ID, formatLocalTime(r, r.Now), r.Now.Location()),
		Figures: incidentFigures(r),
		Links:   incidentLinks(r),
	}

	clock := func(t time.Time) string { return formatLocalTime(r, t) }
	d.Summary = []Section{{Title: "What happened", List: wording.IncidentCourse(in, r.Now)}}
	if cause := wording.IncidentCause(r, clock); len(cause) > 0 {
		d.Summary = append(d.Summary, Section{Title: "Who was responsible", List: cause})
	}
	if chart, ok := backlogSection(r); ok && !in.IsOutvoted() {
		d.Summary = append(d.Summary, chart)
	}
	d.Summary = append(d.Summary, monthSections(localizeRuns(r.Month))...)

	d.Details = incidentDetails(r)
	return d
}

// monthSections gives the providers' standing in each month of an incident of one domain, and the downtime that
// maintenance has taken out of that.
func monthSections(all []api.SLA) (sections []Section) {
	domains := groupByDomain(all)
	if len(domains) != 1 {
		return nil
	}

	for _, accounts := range groupAccounts(all, byMonth) {
		if month := newDomainAccounts(domains[0].name, accounts); month.hasTarget() {
			s := month.providerSection()
			s.Title = "SLA for " + accounts[0].From.Format("January 2006")
			sections = append(sections, s)
		}
	}
	return append(sections, excusedSections(domains[0])...)
}

// incidentFigures returns the numbers that a manager reads first.
func incidentFigures(r api.Report) []Figure {
	in := r.Incident
	onset := in.Onset.In(r.Now.Location())
	figures := []Figure{{"Started", onset.Format("15:04 MST"), onset.Format("Monday, 2 January 2006")}}
	if f := in.Longest(); f.Downtime > 0 {
		figure := Figure{Label: "Downtime", Value: duration.Format(f.Downtime, duration.Short)}
		switch {
		case !f.Left.IsZero():
			figure.Note = "until the configuration was changed"
		case f.Recovered.IsZero():
			figure.Note = "so far"
		case f.Unknown > 0:
			figure.Note = "and " + duration.Format(f.Unknown, duration.Short) + " not monitored"
		case !in.HasOneDowntime():
			figure.Note = "of " + wording.EmailInIncident(in, f.Service)
		}
		figures = append(figures, figure)
	}
	if figure, ok := backlogFigure(r); ok {
		figures = append(figures, figure)
	}

	m := in.Mail
	if m.Counted() == 0 {
		return figures
	}
	figures = append(figures, Figure{
		Label: "Test messages delivered",
		Value: fmt.Sprintf("%d of %d", m.OnTime+m.Delayed, m.Counted()),
		Note:  strings.TrimPrefix(wording.Undelivered(m)+"; follow-ups included", "; "),
	})
	if m.Delayed > 0 {
		figure := Figure{Label: "Longest delay", Value: duration.Format(m.Longest, duration.Precise)}
		if m.NotArrived() > m.Abandoned && !in.Settled {
			figure.Note = "so far"
		} else if m.Usual > 0 {
			figure.Note = "usually " + duration.Format(m.Usual, duration.Precise)
		}
		figures = append(figures, figure)
	}
	return figures
}

func incidentLinks(r api.Report) []Link {
	id := r.Incident.ID
	links := []Link{
		{"Status page", ""},
		{"Text for a support case", WithDomain("support/"+id, r.Domain)},
		{"Test messages as CSV", WithDomain("api/v1/canaries/"+id, r.Domain)},
	}
	if r.Incident.IsOutvoted() { // the provider's mail works
		links = slices.Delete(links, 1, 2)
	}
	if r.Domain != "" {
		months := r.Incident.Months(r.Now, r.Now.Location())
		for i := range months.Months {
			month, title := api.MonthOf(months.Begin.AddDate(0, i, 0)), "SLA report"
			if months.Months > 1 {
				title += " for " + wording.PeriodName(month)
			}
			links = append(links, Link{title, WithDomain("sla/"+month.String(), r.Domain)})
		}
		return links
	}

	domains, _ := r.Incident.AffectedDomains()
	for _, domain := range domains {
		links = append(links, Link{"For " + domain + " only", WithDomain("reports/"+id, domain)})
	}
	return links
}

// WithDomain adds the query that asks for one domain to a path of the status page or the API. "" adds none.
func WithDomain(path, domain string) string {
	if domain == "" {
		return path
	}
	return path + "?domain=" + url.QueryEscape(domain)
}

func incidentDetails(r api.Report) (details []Section) {
	in := r.Incident
	if domains := in.ShownDomains(); len(domains) > 1 && !in.IsOutvoted() {
		details = append(details, domainSection(r, domains))
	}
	details = append(details, failureSection(r))
	if evidence := wording.IncidentEvidence(r); len(evidence) > 0 {
		details = append(details, Section{Title: "Further evidence", List: evidence})
	}
	if len(r.Changes) > 0 {
		details = append(details, changeSection(r))
	}
	if len(in.Notices) > 0 {
		details = append(details, noticeSection(r))
	}
	if traces := traceSection(r); len(traces.Table.Rows) > 0 && !in.IsOutvoted() {
		details = append(details, traces)
	}
	details = append(details, timelineSection(r), mailTableSection(r))

	unknown := Section{Title: "What is not known", List: slices.Clone(r.NotKnown)}
	if in.ProviderConfirmed.IsZero() && len(in.Notices) == 0 && in.MeasuredLevel() == api.LevelOutage {
		unknown.List = append(unknown.List, "Nobody has noted whether the provider confirmed the problem.")
	}
	if len(r.NotKnown) == 0 && in.Mail.Sent > 0 {
		unknown.Text = []string{"Every test message of that time is accounted for."}
	}
	if len(unknown.Text)+len(unknown.List) > 0 {
		details = append(details, unknown)
	}

	if len(r.Missing) > 0 {
		details = append(details, missingSection(r))
	}
	if in.VoteTable != "" {
		details = append(details, Section{
			Title:        "What each region saw when the incident was opened",
			Preformatted: in.VoteTable,
		})
	}
	return append(details, Section{Title: "How it was measured", List: wording.IncidentMethod(r)})
}

// domainSection has a row for each domain whose own test messages show an incident, and one for all others.
func domainSection(r api.Report, domains []string) Section {
	in := r.Incident
	s := newTableSection("Affected domains", "Domain", "Downtime", "Test messages",
		"On time", "Late", "Refused, not arrived or lost")

	mail := map[string]api.Mail{} // by domain; "" stands for all that have no row of their own
	down := map[string]time.Duration{}
	for _, service := range in.CountedServices() {
		domain, _ := in.DomainOfService(service)
		if !slices.Contains(domains, domain) {
			domain = ""
		}
		mail[domain] = mail[domain].Plus(in.MailByService[service])
		if slices.Contains(in.Services, service) { // the incident has no spans of the others
			down[domain] = max(down[domain], in.FiguresOf(service).Downtime)
		}
	}

	addRow := func(name, domain string) {
		m, downtime := mail[domain], "inferred"
		if length, isMeasured := down[domain]; isMeasured {
			downtime = formatMinutes(int(length / time.Minute))
		}
		s.addRow(name, downtime, m.Counted(), m.OnTime, m.Delayed, m.Counted()-m.OnTime-m.Delayed)
	}
	for _, domain := range domains {
		addRow(domain, domain)
		s.linkRow(WithDomain("reports/"+in.ID, domain))
	}
	if _, exist := mail[""]; exist {
		addRow("The other domains with the same providers", "")
	}
	return s
}

func changeSection(r api.Report) Section {
	s := newTableSection("What had changed", "Noticed", "Change")
	s.Text = []string{"These changes on the path of the mail were noticed from a day before the first failure on."}
	for _, e := range r.Changes {
		s.addRow(formatLocalTime(r, e.At), e.Text)
	}
	return s
}

func noticeSection(r api.Report) Section {
	s := newTableSection("What the provider said", "First post", "Provider", "Notice", "Address")
	s.Text = []string{
		"The monitor has matched these notices by their provider and time. They change no figure of this report.",
	}
	for _, n := range r.Incident.Notices {
		s.addRow(formatLocalTime(r, n.Posted), n.ProviderTitle(), n.Title, n.Link)
	}
	return s
}

// formatLocalTime formats a time in the location of r.Now. It adds the abbreviation of another zone
// than UTC, because the report may span a change of the clocks.
func formatLocalTime(r api.Report, t time.Time) string {
	if t.IsZero() || r.Now.Location() == time.UTC {
		return formatTime(t)
	}
	return t.In(r.Now.Location()).Format("2006-01-02 15:04:05 MST")
}

func failureSection(r api.Report) Section {
	s := newTableSection("What went wrong",
		"Region", "What happened", "Test messages", "First sent", "Last sent", "Server reply")
	saw := r.Incident.RegionsHit()
	for _, f := range r.Findings {
		back := r.Incident.Recovering
		again := r.Incident.State != api.IncidentOpen && !back.IsZero() && f.First.After(back)
		if f.Outcome.Open() && (again || !slices.Contains(saw, f.Region)) {
			continue // on its way, as some mail always is
		}

		said := f.Reply
		if said == "" && f.QueueID != "" {
			said = "accepted, the first as " + f.QueueID
		}
		what := wording.FailureKind(f)
		if len(r.Incident.Services) > 1 {
			what = wording.EmailInIncident(r.Incident, f.Service) + ": " + what
		}
		s.addRow(f.Region, what, f.Canaries, formatLocalTime(r, f.First), formatLocalTime(r, f.Last), said)
	}
	if more := len(s.Table.Rows) - maxFindings; more > 0 {
		s.Table.Rows = s.Table.Rows[:maxFindings]
		const cut = "This table has the first %d of %d rows. The CSV lists each test message."
		s.List = []string{fmt.Sprintf(cut, maxFindings, maxFindings+more)}
	}

	switch m := r.Incident.Mail; {
	case r.Incident.OnlyUnreadable:
		s.Text = []string{"The mailbox could not be read, so deliveries could not be checked. Sending worked throughout."}
	case m.Sent+m.SetAside == 0:
		s.Text = []string{"The history has no data for this incident."}
	case m.OnTime == m.Sent:
		s.Text = []string{"Each test message that counts arrived on time."}
	}
	return s
}

func timelineSection(r api.Report) Section {
	s := newTableSection("Timeline", "Time", "After", "Event")
	for _, e := range r.Incident.Milestones() {
		after := api.DurationBetween(r.Incident.Onset, e.At)
		if after >= time.Hour { // it is shown without seconds, so it is rounded like a downtime
			after = api.Span{From: r.Incident.Onset, To: e.At}.Length()
		}
		s.addRow(formatLocalTime(r, e.At), duration.Format(after, duration.Short), wording.ReportMilestone(e))
	}
	return s
}

// fateColumns are the heads of the figures of fateCells.
var fateColumns = []string{"On time", "Late", "Not arrived", "Refused", "Lost", "Not counted"}

func fateCells(m api.Mail) []any {
	return []any{m.OnTime, m.Delayed, m.NotArrived(), m.Failed, m.Lost, m.NotCounted()}
}

func mailTableSection(r api.Report) Section {
	in := r.Incident
	s := newTableSection("What became of the test messages", append([]string{"Region"}, fateColumns...)...)
	s.Text = []string{fmt.Sprintf("These test messages were sent from %s until %s, follow-ups included.",
		formatLocalTime(r, in.Onset), formatLocalTime(r, in.MailUntil))}

	add := func(name string, m api.Mail) { s.addRow(append([]any{name}, fateCells(m)...)...) }
	for _, region := range slices.Sorted(maps.Keys(in.MailByRegion)) {
		add(region, in.MailByRegion[region])
	}
	add("all", in.Mail)

	if c := r.Slowest; c != nil {
		slowest := fmt.Sprintf("The slowest took %s. It was sent from %s at %s",
			duration.Format(c.Latency, duration.Precise), c.Region, formatLocalTime(r, c.Sent))
		if c.QueueID != "" {
			slowest += ", and accepted as " + c.QueueID
		}
		s.List = []string{"The median delay was " + duration.Format(r.Median, duration.Precise) + ".", slowest + "."}
	}
	return s
}

// missingSection lists the mail to ask the provider about.
func missingSection(r api.Report) Section {
	s := newTableSection("Test messages that have not arrived", "Sent", "Region", "Test message", "Accepted as", "State")
	if n := r.Incident.Mail.Lost + r.Incident.Mail.NotArrived(); n > len(r.Missing) {
		s.Text = []string{fmt.Sprintf("These are the first %d of %d.", len(r.Missing), n)}
	}
	for _, c := range r.Missing {
		s.addRow(formatLocalTime(r, c.Sent), c.Region, c.ID.String(), c.QueueID, wording.FateWord(c.Fate))
	}
	return s
}
