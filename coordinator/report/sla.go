package report

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/sla"
	"mailquorum/internal/api"
)

// NewSLAReport presents the accounts of a period, such as "2026-11", "2026-Q4" or "2026".
func NewSLAReport(period string, all []api.SLA) Document {
	d := Document{
		Title: "Service levels of " + period,
		About: "Every minute of a month is counted in exactly one column. Credits are estimates: the contract prevails.",
	}
	if slices.ContainsFunc(all, func(a api.SLA) bool { return a.Incomplete }) {
		d.About = api.CatchingUp + " " + d.About
	}

	unnamed := withCharges(all)
	if p, _ := api.ParsePeriod(period); p.Months > 1 {
		all = withMonths(all)
		d.Sections = []Section{totalSection(unnamed)}
	}
	if len(all) == 0 {
		d.Sections = []Section{{Title: "Overview", Text: []string{"Nothing was measured in that time."}}}
		return d
	}

	accounts := withCharges(all)
	d.Sections = append(d.Sections, overviewSection(accounts), minuteSection(accounts))
	if shared := sharedSection(accounts); len(shared.Table.Rows) > 0 {
		d.Sections = append(d.Sections, shared)
	}
	d.Sections = append(d.Sections, routeSection(all), runSection(accounts), mailSection(all))
	return addRules(d, accounts)
}

// totalSection adds up the months of each service and provider. Months before the first measurement do not count.
func totalSection(accounts []account) Section {
	s := newTableSection("All months",
		"service", "provider", "availability", "minutes", "down", "shared", "maintenance", "unknown", "promises broken")
	s.Text = []string{"Availability is of the time since the first measurement. Promises and credits are by the month: see below."}

	var totals []api.SLA
	broken := map[int]int{}
	for _, a := range accounts {
		i := slices.IndexFunc(totals, func(t api.SLA) bool { return t.Service == a.Service && t.Provider == a.Provider })
		if i < 0 && a.Unknown == a.Minutes {
			continue
		}
		if i < 0 {
			i = len(totals)
			totals = append(totals, api.SLA{Service: a.Service, Provider: a.Provider, From: a.From, Runs: a.Runs})
		}

		t := &totals[i]
		t.Minutes += a.Minutes
		t.Down += a.Down
		t.Shared += a.Shared
		t.Maintenance += a.Maintenance
		t.Unknown += a.Unknown
		if a.Verdict == string(sla.Broken) {
			broken[i]++
		}
	}

	for i, t := range totals {
		t.Low, t.High = availabilityRange(t)
		availability, _, _ := describeAvailability(t)
		s.addRow(t.Service, t.Provider, availability, t.Minutes, t.Down, t.Shared, t.Maintenance, t.Unknown, broken[i])
	}
	return s
}

// withMonths returns the accounts with their month in the name of their service, without months that were not measured.
func withMonths(all []api.SLA) (named []api.SLA) {
	for _, a := range all {
		a.Service += a.From.Format(" in January")
		a.Charges = withMonths(a.Charges)
		if a.Unknown < a.Minutes {
			named = append(named, a)
		}
	}
	return named
}

// wholePath stands for the provider of a service whose mail crosses several.
const wholePath = "whole path"

// account is a row of the report.
type account struct {
	api.SLA
	isCharge bool
}

// withCharges returns each account, followed by its charges.
func withCharges(all []api.SLA) (accounts []account) {
	for _, a := range all {
		if len(a.Charges) > 0 {
			a.Provider = wholePath
		}
		accounts = append(accounts, account{SLA: a})
		for _, charge := range a.Charges {
			accounts = append(accounts, account{SLA: charge, isCharge: true})
		}
	}
	return accounts
}

func overviewSection(accounts []account) Section {
	s := newTableSection("Overview",
		"service", "provider", "availability", "nines, at least", "promised", "the promise was", "may be due")
	for _, a := range accounts {
		promise := ""
		if a.Promise > 0 {
			promise = formatPercent(a.Promise)
		}
		if a.Provider == wholePath {
			a.Verdict = ""
			s.Text = []string{`The row "` + wholePath + `" is what the domain's users had: it counts every outage, ` +
				"whoever caused it. Each provider below it is charged only with the minutes for which it alone was named. " +
				"Do not add up its credits: several services are often down in the same minutes."}
		}

		availability, nines, since := describeAvailability(a.SLA)
		s.addRow(a.Service, a.Provider, availability, nines, promise, a.Verdict, a.Due)

		note := fmt.Sprintf("%s was measured from %s on. Its availability is of that time; the promise is for the whole month.",
			a.Service, formatMinute(since))
		if !since.IsZero() && !slices.Contains(s.List, note) {
			s.List = append(s.List, note)
		}
	}
	return s
}

func minuteSection(accounts []account) Section {
	s := newTableSection("Minutes",
		"service", "provider", "all", "up", "degraded", "down", "shared", "down, not counted", "maintenance", "unknown")
	for _, a := range accounts {
		s.addRow(a.Service, a.Provider, a.Minutes, a.Up, a.Degraded, a.Down, a.Shared, a.Brief, a.Maintenance, a.Unknown)
	}
	return s
}

// sharedSection lists each period of shared minutes once, with the providers that may have to answer for it.
func sharedSection(accounts []account) Section {
	s := newTableSection("Shared minutes: one party or the other",
		"service", "from", "until", "minutes", "incident", "whom to ask")
	s.Text = []string{"Mail was down, and the test mails do not show that one party alone was at fault. " +
		"Nobody is charged with these minutes. " +
		"The incident's report has the queue IDs with which each provider's support can settle it."}

	const last = 5
	for _, a := range accounts {
		for _, r := range a.Runs[:min(len(a.Runs), runsShown)] {
			if r.State != string(sla.ClassShared) {
				continue
			}

			period := []string{a.Service, formatMinute(r.From), formatMinute(r.To)}
			hasPeriod := func(row []string) bool { return slices.Equal(row[:len(period)], period) }
			if i := slices.IndexFunc(s.Table.Rows, hasPeriod); i >= 0 {
				s.Table.Rows[i][last] += " and " + a.Provider
			} else {
				s.addRow(period[0], period[1], period[2], int(r.To.Sub(r.From)/time.Minute), r.Incident, a.Provider)
			}
		}
	}
	return s
}

func routeSection(all []api.SLA) Section {
	s := newTableSection("Routes, each as one region saw it",
		"service", "route", "from", "up", "degraded", "down", "unknown")
	s.Text = []string{"These minutes follow the latest test mail of each route, without a quorum or a rule. " +
		"A route can be down while its service is up, and mail that an outage delayed counts as degraded here. " +
		"Only the tables above count against the promise."}

	for _, a := range all {
		for _, r := range a.Routes {
			s.addRow(a.Service, r.Route, r.Region, r.Up, r.Degraded, r.Down, r.Unknown)
		}
	}

	if len(s.Table.Rows) == 0 {
		s.Text = []string{"No test mail is known."}
	}
	return s
}

func mailSection(all []api.SLA) Section {
	s := newTableSection("Test mails",
		"service", "sent", "on time", "delayed", "not accepted or returned", "lost", "not known", "resolution")
	s.Text = []string{"Delayed mail missed its deadline, or came far later than usual during an incident. " +
		"The resolution is the time between two test mails while all is well. Trouble that is shorter may go unnoticed.",
		"An outage counts from the first failure that most regions confirm to the last one, so it may have lasted longer, but not less long. " +
			"If only a part of the mail is refused or lost, that time counts as down in full once the part is clearly above an eighth, and as degraded below that."}

	for _, a := range all {
		c := a.Count
		interval := api.FormatDuration(a.Interval)
		s.addRow(a.Service, c.Sent, c.Delivered, c.Late, c.Failed, c.Lost, c.Pending+c.Unknown, interval)
	}
	return s
}

// runsShown limits the periods that are listed per service.
const runsShown = 100

func runSection(all []account) Section {
	s := newTableSection("When it was not up", "service", "provider", "from", "until", "minutes", "counts as", "incident")
	for _, a := range all {
		for _, r := range a.Runs[:min(len(a.Runs), runsShown)] {
			isRepeated := r.State == string(sla.ClassShared) || r.State == string(sla.ClassUnknown) && a.isCharge
			if r.Inferred {
				r.State += ", inferred"
				s.Text = []string{"Inferred: for a part of that time the domain was not tried, and at least two others were down at parties of its path."}
			}
			if !isRepeated {
				minutes := int(r.To.Sub(r.From) / time.Minute)
				s.addRow(a.Service, a.Provider, formatMinute(r.From), formatMinute(r.To), minutes, r.State, r.Incident)
			}
		}
		if more := len(a.Runs) - runsShown; more > 0 {
			s.List = append(s.List, fmt.Sprintf("%s has %d more periods, which are not listed.", a.Service, more))
		}
	}

	if len(s.Table.Rows) == 0 {
		s.Text = []string{"Never."}
	}
	return s
}

// formatMinute keeps the time zone of the rule.
func formatMinute(t time.Time) string { return t.Format("2006-01-02 15:04 MST") }

// addRules adds each rule once, with the services that it is applied to.
func addRules(d Document, all []account) Document {
	keyOf := func(a account) string { return strings.Join(a.Rule, "\n") + a.From.String() }
	services := map[string][]string{}
	var order []account
	for _, a := range all {
		key := keyOf(a)
		if services[key] == nil {
			order = append(order, a)
		}
		if a.isCharge {
			a.Service += " at " + a.Provider
		}
		services[key] = append(services[key], a.Service)
	}

	for _, a := range order {
		d.Sections = append(d.Sections, Section{
			Title: "The rule for " + strings.Join(services[keyOf(a)], ", "),
			Text:  []string{fmt.Sprintf("From %s until %s.", formatMinute(a.From), formatMinute(a.To))},
			List:  a.Rule,
		})
	}
	return d
}

// describeAvailability returns a range if some minutes are unknown or shared. It leaves out those before the
// month's first measurement, and then returns the time of that.
func describeAvailability(a api.SLA) (availability, nines string, since time.Time) {
	if a.Unknown == a.Minutes {
		return "not measured", "", since
	}

	if len(a.Runs) > 0 && a.Runs[0].State == string(sla.ClassUnknown) && a.Runs[0].From.Equal(a.From) {
		since = a.Runs[0].To
		before := int(since.Sub(a.From) / time.Minute)
		a.Minutes -= before
		a.Unknown -= before
		a.Low, a.High = availabilityRange(a)
	}

	availability = formatPercent(a.High)
	if a.Low < a.High {
		availability = formatPercent(a.Low) + " to " + availability
	}
	return availability, formatNines(a), since
}

func availabilityRange(a api.SLA) (low, high float64) {
	counted := sla.Account{Minutes: a.Minutes, Down: a.Down, Shared: a.Shared, Maintenance: a.Maintenance, Unknown: a.Unknown}
	return counted.AvailabilityRange()
}

// formatPercent rounds down, so that a broken promise never looks kept.
func formatPercent(f float64) string {
	s := fmt.Sprintf("%.4f", math.Floor(f*1e4+1e-6)/1e4)
	return strings.TrimSuffix(strings.TrimRight(s, "0"), ".") + " %"
}

// formatNines returns the lowest possible number of nines: 2 for 99 %, 2.3 for 99.5 %.
func formatNines(a api.SLA) string {
	if a.Low >= 100 {
		return "no downtime"
	}
	return fmt.Sprintf("%.1f", math.Floor(-10*math.Log10(1-a.Low/100)+1e-9)/10)
}
