package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/records/sla"
	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/wording"
)

// NewSLAReport presents the accounts of a period. Those of several domains get one row for each. Those of one domain
// get a page for a manager, and the details.
func NewSLAReport(period api.Period, all []api.SLA) Document {
	all = localizeRuns(all)
	d := Document{Title: "SLA report for " + wording.PeriodName(period), About: describeBasis(all)}
	domains := groupByDomain(all)
	switch {
	case !slices.ContainsFunc(all, isMeasured):
		d.Summary = []Section{{Title: "Overview", Text: []string{"Nothing was measured in that time."}}}
	case len(domains) > 1:
		d.Summary = []Section{overviewSection(period, domains, labelUptime(all))}
	default:
		domain := domains[0]
		d.Title = domain.name + ": " + d.Title
		d.Figures = domain.listFigures()
		d.Summary = []Section{domain.providerSection(), domain.chartSection(period), domain.incidentSection(incidentsShown)}
		d.Details = domain.listDetails()
	}
	d.Summary = append(d.Summary, excusedSections(domains...)...)
	if len(domains) > 1 {
		d.Details = windowSections(domains...)
	}
	d.Summary = append(d.Summary, falseAlarmSections(domains)...)
	return d
}

func describeBasis(all []api.SLA) string {
	isIncomplete := slices.ContainsFunc(all, func(a api.SLA) bool { return a.Incomplete })
	return wording.SLABasis(findEarlyEnd(all), isIncomplete)
}

// OfferPeriods adds the links of an SLA report, and a form that offers the last 24 months, with their quarters and
// years. domain is the one that was asked for, or "".
func (d *Document) OfferPeriods(chosen api.Period, domain string, now time.Time) {
	d.Links = []Link{{"Status page", ""}}
	if domain != "" {
		d.Links = append(d.Links, Link{"All domains", "sla/" + chosen.String()})
	}

	var periods []api.Period
	for _, months := range []int{1, 3, 12} {
		for age := range 24 {
			begin := api.MonthOf(now).Begin.AddDate(0, -age, 0)
			if int(begin.Month()-1)%months == 0 {
				periods = append(periods, api.Period{Begin: begin, Months: months})
			}
		}
	}
	if !slices.Contains(periods, chosen) {
		periods = append(periods, chosen)
	}

	d.Chooser = &Chooser{Domain: domain}
	for _, p := range periods {
		d.Chooser.Periods = append(d.Chooser.Periods, Choice{wording.PeriodName(p), p.String(), p == chosen})
	}
}

// overviewSection has one row for each domain, the lowest uptime first.
func overviewSection(period api.Period, domains []domainAccounts, uptimeLabel string) Section {
	s := newTableSection("Domains", "Domain", uptimeLabel, "Downtime",
		"Test messages delivered", "SLA target", "SLA met?", "Credit", errorBudgetColumn)
	s.Notes = []string{
		wording.UptimeNote + " The share of test messages is without follow-ups.",
		"Each domain has a report of its own, with a chart and its incidents: mailquorum report sla DOMAIN.",
	}
	hasTarget := slices.ContainsFunc(domains, domainAccounts.hasTarget)
	if hasTarget {
		s.Notes[1] += " " + wording.CreditNote
	}

	slices.SortStableFunc(domains, func(a, b domainAccounts) int {
		x, _ := uptimeOf(findWorst(a.accounts))
		y, _ := uptimeOf(findWorst(b.accounts))
		return cmp.Compare(x, y)
	})
	hasUnclear := false
	for _, d := range domains {
		worst := findWorst(d.accounts)
		share, _ := wording.DeliveredShare(d.countMail())
		standings := d.listStandings()
		hasUnclear = hasUnclear || standings.HasUnclear()

		s.addRow(d.name, formatUptime(worst)+wording.Unmeasured(d.unmeasured), formatMinutes(worst.Down),
			share, standings.Targets(), standings.Met(), standings.Credits(), standings.ErrorBudgets())
		s.linkRow(WithDomain("sla/"+period.String(), d.name))
	}

	if hasUnclear {
		s.Notes = append(s.Notes, wording.UnclearNote)
	}
	s.Table = fitStandings(s.Table, hasTarget)
	if slices.Contains(s.Table.Head, errorBudgetColumn) {
		s.Notes = append(s.Notes, wording.RunningMonthNote)
	}
	s.Notes = append(s.Notes, wording.HowToDecide(listUndecided(domains...))...)
	return s
}

const errorBudgetColumn = "Error budget"

// fitStandings takes a table whose last columns begin with the SLA target. Without a target it drops those. It drops
// the error budget at their end if no row has one, as for a month that is over.
func fitStandings(t Table, hasTarget bool) Table {
	if !hasTarget {
		return t.with(t.Head[:slices.Index(t.Head, "SLA target")]...)
	}

	i := slices.Index(t.Head, errorBudgetColumn)
	if i >= 0 && !slices.ContainsFunc(t.Rows, func(row []string) bool { return row[i] != emptyCell }) {
		return t.with(t.Head[:i]...)
	}
	return t
}

func formatMinutes(n int) string {
	if n == 0 {
		return "none"
	}
	return duration.Format(time.Duration(n)*time.Minute, duration.Short)
}

// listUsersFigures returns the figures that name no provider.
func (d domainAccounts) listUsersFigures() []Figure {
	worst := findWorst(d.accounts)
	uptime := Figure{Label: labelUptime(d.accounts), Value: formatPercent(worst), Note: "no downtime"}
	if worst.Down > 0 {
		uptime.Note = formatMinutes(worst.Down) + " of downtime"
	}
	if excused := d.countExcused(); excused > 0 {
		uptime.Note += " outside maintenance, and " + formatMinutes(excused) + " during it"
	}
	if worst.Unknown > 0 {
		uptime.Note += "; " + formatMinutes(worst.Unknown) + " not monitored"
	}
	uptime.Note += wording.Unmeasured(d.unmeasured)

	share, count := wording.DeliveredShare(d.countMail())
	return []Figure{uptime, {"Test messages delivered", share, count}}
}

func (d domainAccounts) listFigures() []Figure {
	if !d.hasTarget() {
		return d.listUsersFigures()
	}

	standings := d.listStandings()
	met, by := standings.MetFigure()
	credit, from := standings.CreditFigure()
	return append(d.listUsersFigures(), Figure{"SLA met?", met, by}, Figure{"Credit", credit, from})
}

// providerSection has a row for each provider, with the downtime that it answers for.
func (d domainAccounts) providerSection() Section {
	s := newTableSection("Providers", "Provider", labelUptime(d.accounts), "Downtime",
		"SLA target", "SLA met?", "Credit", errorBudgetColumn)
	var unclear, unmonitored int
	for _, owed := range groupAccounts(d.listOwed(), byProvider) {
		worst := findRange(owed)
		standing := judge(owed)
		for _, total := range addUpServices(owed) {
			unclear = max(unclear, total.Shared)
			if standing.IsUnclear() {
				unmonitored = max(unmonitored, total.Unknown)
			}
		}
		s.addRow(standing.Provider, d.formatUptime(worst), formatDowntime(worst),
			standing.FormatTarget(), standing.Met(), standing.Credit(), standing.ErrorBudget())
	}

	isByPerson := func(t incidentTime) bool { return slices.ContainsFunc(t.runs, wording.IsPersonsDecision) }
	s.Notes = []string{wording.ProviderNote(wording.ProviderCaveats{
		Unclear:     time.Duration(unclear) * time.Minute,
		Unmonitored: time.Duration(unmonitored) * time.Minute,
		HasDecision: slices.ContainsFunc(d.listTroubles(), isByPerson),
		HasTarget:   d.hasTarget(),
		IsRunning:   slices.ContainsFunc(d.accounts, isRunning),
		WasRemoved:  slices.ContainsFunc(d.accounts, func(a api.SLA) bool { return a.WasRemoved }),
	})}
	s.Notes = append(s.Notes, wording.HowToDecide(listUndecided(d))...)
	s.Table = fitStandings(s.Table, d.hasTarget())
	return s
}

// chartSection draws the downtime of each day of a month, or of each month of a longer period.
func (d domainAccounts) chartSection(period api.Period) Section {
	title, format, months, days := "Downtime per day", "2", 0, 1
	if period.Months > 1 {
		title, format, months, days = "Downtime per month", "Jan", 1, 0
	}
	chart := Chart{
		Description: title,
		Unit:        " min",
		Legend:      []Series{{"Working", "ok"}, {"Degraded", "slow"}, {"Downtime", "bad"}, {"Not monitored", "none"}},
	}

	begin := period.BeginIn(d.accounts[0].From.Location())
	for from := begin; from.Before(begin.AddDate(0, period.Months, 0)); from = from.AddDate(0, months, days) {
		column := d.drawColumn(from, from.AddDate(0, months, days))
		column.Label = from.Format(format)
		chart.Columns = append(chart.Columns, column)
	}
	return Section{Title: title, Chart: &chart}
}

func (d domainAccounts) drawColumn(from, to time.Time) Column {
	var down, degraded, monitored time.Duration
	for _, a := range d.accounts {
		covered := max(0, min(a.To.Sub(from), to.Sub(from))-max(0, a.From.Sub(from)))
		monitored += covered - overlap(a.Runs, sla.ClassUnknown, from, to)
		degraded += overlap(a.Runs, sla.ClassDegraded, from, to) + overlap(a.Runs, sla.ClassBrief, from, to)
		down = max(down, overlap(a.Runs, sla.ClassDown, from, to)+lostIn(a.Runs, from, to))
	}

	switch {
	case down > 0:
		return Column{Strip: "bad", Bars: []Bar{{"bad", down.Minutes()}}, Top: fmt.Sprint(int(down.Minutes()))}
	case degraded > 0:
		return Column{Strip: "slow"}
	case monitored > 0:
		return Column{Strip: "ok"}
	}
	return Column{Strip: "none"}
}

// incidentsShown is how many incidents the first page has room for.
const incidentsShown = 5

// incidentSection lists the incidents, or the longest ones if there are more than limit.
func (d domainAccounts) incidentSection(limit int) Section {
	s := newTableSection("Incidents", "Started", "Affected", "Duration", "Responsible")
	troubles := d.listTroubles()
	if len(troubles) == 0 {
		s.Text = []string{"No incident has affected the uptime."}
		if d.countExcused() > 0 {
			s.Text = []string{"Mail was down only during maintenance, which the uptime leaves out."}
		}
	}
	if len(troubles) > limit {
		s.Notes = []string{
			fmt.Sprintf("These are the %d longest of %d incidents. The details list all.", limit, len(troubles)),
		}
		slices.SortStableFunc(troubles, func(a, b incidentTime) int {
			return cmp.Or(cmp.Compare(b.down, a.down), cmp.Compare(b.degraded, a.degraded))
		})
		troubles = troubles[:limit]
		slices.SortStableFunc(troubles, func(a, b incidentTime) int { return a.from.Compare(b.from) })
	}

	for _, t := range troubles {
		length := "down for " + duration.Format(t.down, duration.Short)
		if t.down == 0 {
			length = "degraded for " + duration.Format(t.degraded, duration.Short)
		}
		if t.incident == "" {
			length += " in total, outside recorded incidents"
		}

		s.addRow(t.from.Format("2 Jan 15:04 MST"), wording.EmailOfAccounts(t.services),
			length, wording.RunsCause(t.runs, t.services[0].Provider))
		if t.incident != "" && slices.ContainsFunc(t.runs, func(r api.Run) bool { return !r.Inferred }) {
			s.linkRow(WithDomain("reports/"+t.incident, d.name))
		}
	}
	return s
}

// account is a row of the details.
type account struct {
	api.SLA
	email    string // "Inbound mail"
	provider string // "Mimecast"
	isCharge bool
}

// listRows returns each account, followed by its charges.
func (d domainAccounts) listRows() (rows []account) {
	hasMonths := len(groupAccounts(d.accounts, byMonth)) > 1
	for _, a := range d.accounts {
		email := wording.EmailOfAccounts([]api.SLA{a})
		if hasMonths {
			email += a.From.Format(" in January")
		}

		provider := "all providers"
		if a.Provider != "" {
			provider = titleOf(a.Provider)
		}
		rows = append(rows, account{SLA: a, email: email, provider: provider})
		for _, charge := range a.Charges {
			rows = append(rows, account{SLA: charge, email: email, provider: titleOf(charge.Provider), isCharge: true})
		}
	}
	return rows
}

func (d domainAccounts) listDetails() []Section {
	rows := d.listRows()
	own := filter(rows, func(a account) bool { return !a.isCharge })

	details := []Section{d.directionSection(rows), minuteSection(rows)}
	if n := len(d.listTroubles()); n > incidentsShown {
		all := d.incidentSection(n)
		all.Title = "All incidents"
		details = append(details, all)
	}
	details = append(details, windowSections(d)...)
	details = append(details, periodSection(rows), mailSection(own))
	return append(details, ruleSections(rows)...)
}

func (d domainAccounts) directionSection(rows []account) Section {
	s := newTableSection("Uptime by direction", "Mail", "Provider", labelUptime(d.accounts),
		"SLA target", "SLA met?", "Credit")
	s.Notes = []string{wording.UptimeNote}
	for _, a := range rows {
		if a.Provider == "" {
			s.addRow(a.email, a.provider, d.formatUptime(a.SLA), "", "", "")
			s.Text = []string{`A row for "all providers" is what the users had: it counts all downtime, whoever caused it.`}
			continue
		}

		uptime := d.formatUptime(a.SLA)
		if a.isCharge {
			uptime = formatPercent(a.SLA) // the row for all providers has the unknown time
		}
		standing := judge([]api.SLA{a.SLA})
		s.addRow(a.email, a.provider, uptime, standing.FormatTarget(), standing.Met(), standing.Credit())
	}

	if d.hasTarget() && s.Text != nil {
		s.Text[0] += " Do not add up a provider's credits, because several directions are often down in the same minutes."
	}
	s.Table = fitStandings(s.Table, d.hasTarget())
	return s
}

func minuteSection(rows []account) Section {
	s := newTableSection("Minutes",
		"Mail", "Provider", "Total", "Up", "Degraded", "Down", "Down, undecided",
		"Down, not counted", "Maintenance", "Not monitored")
	s.Text = []string{"Every minute is counted in exactly one column."}
	for _, a := range rows {
		s.addRow(a.email, a.provider, a.Minutes, a.Up, a.Degraded, a.Down, a.Shared, a.Brief, a.Maintenance, a.Unknown)
	}
	return s
}

func mailSection(rows []account) Section {
	s := newTableSection("Test messages", slices.Concat([]string{"Mail"}, fateColumns, []string{"Sent every"})...)
	s.Notes = wording.SamplingNotes

	counted := map[string]bool{} // a month has a row for each provider that the service had, and each has all canaries
	for _, a := range rows {
		a.Count.Awaited = 0 // as in the share at the top of the report
		if !counted[a.email] {
			s.addRow(slices.Concat([]any{a.email}, fateCells(a.Count), []any{duration.Format(a.Interval, duration.Short)})...)
		}
		counted[a.email] = true
	}
	if slices.ContainsFunc(rows, func(a account) bool { return a.Count.Abandoned > 0 }) {
		s.Text = []string{"When mail was removed from the monitor, its missing test messages were no longer looked for."}
	}
	return s
}

// formatMinute keeps the time zone: see localizeRuns.
func formatMinute(t time.Time) string { return t.Format("2006-01-02 15:04 MST") }

// ruleSections gives the sentences that all rules share once, with those on how providers are charged, and then the
// others of each provider.
func ruleSections(rows []account) []Section {
	common := filter(rows[0].Rule, func(sentence string) bool {
		return !slices.ContainsFunc(rows, func(a account) bool { return !slices.Contains(a.Rule, sentence) })
	})
	if slices.ContainsFunc(rows, func(a account) bool { return a.isCharge }) {
		common = append(common, sla.ChargeRule...)
	}
	sections := []Section{{Title: "How downtime is counted", List: common}}

	for _, a := range rows {
		own := Section{
			Title: "Terms for " + a.provider,
			List:  filter(a.Rule, func(sentence string) bool { return !slices.Contains(common, sentence) }),
		}
		if a.Provider == "" {
			own.Title = "Terms for the domain's own uptime"
		}
		isCovered := func(s Section) bool {
			return strings.HasPrefix(s.Title, own.Title) &&
				len(filter(own.List, func(l string) bool { return !slices.Contains(s.List, l) })) == 0
		}
		if len(own.List) == 0 || slices.ContainsFunc(sections, isCovered) {
			continue
		}

		if slices.ContainsFunc(sections, func(s Section) bool { return s.Title == own.Title }) {
			own.Title += " (" + a.email + ")"
		}
		sections = append(sections, own)
	}
	return sections
}
