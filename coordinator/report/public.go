package report

import (
	"slices"
	"time"

	"mailquorum/internal/api"
)

// NewPublicSLAReport presents what the users of some services had. titles has these services, by name; the other
// accounts are left out. It names no provider, contract, route, region or incident.
func NewPublicSLAReport(period api.Period, all []api.SLA, titles map[string]string) Document {
	d := Document{
		Title: "Service levels of " + period.Begin.Format("January 2006"),
		About: "Measured with test mails. A minute that nobody measured is unknown, and makes the availability a range.",
	}
	if period.Months > 1 {
		d.Title += " to " + period.Begin.AddDate(0, period.Months-1, 0).Format("January 2006")
	}
	if slices.ContainsFunc(all, func(a api.SLA) bool { return a.Incomplete }) {
		d.About += " Some figures may still be missing."
	}

	minutes := newTableSection("Minutes",
		"service", "from", "availability", "up", "degraded", "down", "down, not counted", "maintenance", "unknown")
	var shown []api.SLA
	var runs []account
	for _, a := range all {
		if titles[a.Service] == "" || a.Unknown == a.Minutes {
			continue
		}

		availability, _, since := describeAvailability(a)
		if since.IsZero() {
			since = a.From
		}

		a.Service = titles[a.Service]
		unknown := a.Unknown - int(since.Sub(a.From)/time.Minute)
		minutes.addRow(a.Service, since.Format("2 Jan"), availability, a.Up, a.Degraded, a.Down, a.Brief, a.Maintenance, unknown)
		shown = append(shown, a)
		runs = append(runs, account{SLA: a})
	}
	if shown == nil {
		minutes.Text = []string{"Nothing was measured in that time."}
		d.Sections = []Section{minutes}
		return d
	}

	periods := runSection(runs)
	periods.Table = periods.Table.with("service", "from", "until", "minutes", "counts as")
	d.Sections = []Section{minutes, periods, mailSection(shown)}
	return d
}

// with returns a table of only these columns, which t must have.
func (t Table) with(columns ...string) Table {
	out := Table{Head: columns}
	for _, row := range t.Rows {
		var cells []string
		for _, name := range columns {
			cells = append(cells, row[slices.Index(t.Head, name)])
		}
		out.Rows = append(out.Rows, cells)
	}
	return out
}
