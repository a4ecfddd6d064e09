package report

import (
	"slices"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// NewPublicSLAReport presents what the users of one domain had. titles has its services, by name; the other
// accounts are left out. It names no provider, contract, route, region or incident, and counts only the failures that a
// quorum saw.
func NewPublicSLAReport(period api.Period, all []api.SLA, titles map[string]string) Document {
	all = localizeRuns(all)
	var shown []api.SLA
	for _, a := range all {
		if titles[a.Service] != "" {
			a.Service = titles[a.Service]
			a.Direction = ""
			a.Charges = nil
			a.Count = a.Confirmed
			a.Runs = slices.Clone(a.Runs)
			for i := range a.Runs {
				a.Runs[i].Inferred = false // that tells of other domains
			}
			shown = append(shown, a)
		}
	}

	domain := newDomainAccounts("", shown)
	d := Document{Title: "Uptime report for " + wording.PeriodName(period), About: describeBasis(domain.accounts)}
	d.Links = []Link{{"Email status", ""}}
	if !slices.ContainsFunc(shown, isMeasured) {
		d.Summary = []Section{{Title: "Overview", Text: []string{"Nothing was measured in that time."}}}
		return d
	}

	uptimes := newTableSection("Uptime", "Mail", labelUptime(shown), "Downtime", "Maintenance", "Not monitored")
	uptimes.Notes = []string{wording.UptimeNote}
	for _, total := range addUpServices(domain.accounts) {
		uptimes.addRow(total.Service, formatPercent(total), formatMinutes(total.Down),
			formatMinutes(total.Maintenance), formatMinutes(total.Unknown))
	}

	rows := domain.listRows()
	periods := periodSection(rows)
	periods.Table = periods.Table.with("Mail", "From", "Until", "Minutes", "Counts as")

	d.Figures = domain.listUsersFigures()
	d.Summary = []Section{uptimes, domain.chartSection(period)}
	for _, s := range windowSections(domain) {
		s.Table = s.Table.with("From", "Until", "Left out", "Down meanwhile")
		d.Details = append(d.Details, s)
	}
	d.Details = append(d.Details, periods, mailSection(rows))
	return d
}

// with returns a table of only these columns, which t must have.
func (t Table) with(columns ...string) Table {
	out := Table{Head: columns, Paths: t.Paths}
	for _, row := range t.Rows {
		var cells []string
		for _, name := range columns {
			cells = append(cells, row[slices.Index(t.Head, name)])
		}
		out.Rows = append(out.Rows, cells)
	}
	return out
}
