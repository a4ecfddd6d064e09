package web

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// statusPage is the overview, or the page of one domain.
type statusPage struct {
	frame
	Status        api.Status
	Answers       []answer
	Announcements []string
	Pauses        []string // the silences and maintenance
	Rows          []row
	Counts        string      // of the domains by state, if there are several
	Domain        *domainPart // if the page has only one domain
	Reporting     []string    // the nodes with a fresh report

	MonitorProblem string
}

// IsAtTop reports whether an incident has one of the page's Answers.
func (p statusPage) IsAtTop(id string) bool {
	return slices.ContainsFunc(p.Answers, func(a answer) bool { return a.Incident != nil && a.Incident.ID == id })
}

// row is the line of a domain, or of one direction of its mail.
type row struct {
	look
	Name, Link string
	Detail     string
	Days       daysChart

	Usual time.Duration
	Last  time.Duration // the latency of the last message, while mail is slow or Usual is not known yet
}

// domainPart is what only the page of one domain has.
type domainPart struct {
	Name     string
	Warnings string // unless the top of the page has them
	Paths    []domainPath
	Services []serviceCard // the troubled ones first
	Periods  []chartPeriod
	Chart    *latencyChart
	IsUnread bool // the history has not answered for the chart
}

// chartPeriod is a choice of the chart.
type chartPeriod struct {
	Days     int
	Name     string
	IsChosen bool
}

var chartPeriods = []chartPeriod{{Days: 1, Name: "Day"}, {Days: 7, Name: "Week"}, {Days: 90, Name: "90 days"}}

// serviceCard shows what each region sees of a service.
type serviceCard struct {
	api.Service
	Title  string
	Now    time.Time
	Recent timeAxis
	Rows   []regionRow
}

type regionRow struct {
	api.Region
	look
	Marks []mark
}

// maxDomainIncidents is how many incidents the status of one domain lists.
const maxDomainIncidents = 20

// readStatus returns the status of all domains, or of the one that the query names. That has nothing of another.
func (s *server) readStatus(r *http.Request) (api.Status, error) {
	domain := r.FormValue("domain")
	st, err := readOverview(s.source, domain)
	if err != nil || domain == "" {
		return st, err
	}

	a := audience{status: st, domain: domain, days: s.source.Days(serviceNames(st.Services))}
	st.Incidents = nil
	for _, in := range s.source.Incidents() {
		in = a.withInferred(in)
		hasRoom := len(st.Incidents) < maxDomainIncidents || in.HasRecentBacklog(st.Now)
		if slices.ContainsFunc(in.Services, a.has) && hasRoom {
			st.Incidents = append(st.Incidents, a.reduceForAdministrator(in))
		}
	}

	st.Silences = a.keepOwnRemarks(st.Silences)
	st.Announcements = a.keepOwnRemarks(st.Announcements)
	return st, nil
}

// keepOwnRemarks returns the remarks that cover one of the audience's services, without the other services.
func (a audience) keepOwnRemarks(all []api.Remark) (own []api.Remark) {
	for _, r := range all {
		if len(r.Services) == 0 || slices.ContainsFunc(r.Services, a.has) {
			r.Services = a.keepOwn(r.Services)
			own = append(own, r)
		}
	}
	return own
}

func serviceNames(services []api.Service) (names []string) {
	for _, v := range services {
		names = append(names, v.Name)
	}
	return names
}

// showStatus shows all domains, or the one that the query names.
func (s *server) showStatus(w http.ResponseWriter, r *http.Request) error {
	st, err := s.readStatus(r)
	if err != nil {
		return err
	}

	domains := st.Domains()
	p := statusPage{frame: newFrame(r, st), Status: st}
	p.Answers = s.answerStatus(p.frame, st, domains)
	p.Title = p.Answers[0].Headline
	p.Tone = p.Answers[0].Tone
	p.Refresh = 2
	p.Buttons = s.Buttons
	p.addCallouts(r, domains)

	days := s.source.Days(serviceNames(st.Services))
	if len(domains) == 1 {
		p.Rows = listDirections(domains[0], days)
		p.Domain = s.describeDomain(r, st, domains[0])
		if warnings := wording.DomainWarnings(domains[0]); !strings.Contains(p.Answers[0].Detail, warnings) {
			p.Domain.Warnings = warnings
		}
		return renderTemplate(w, http.StatusOK, "status.tmpl", p)
	}

	p.Counts = wording.CountDomains(domains)
	for _, d := range domains {
		line := newRow(d, days, false)
		line.Detail = wording.DomainState(d)
		line.Link = "?domain=" + d.Name
		p.Rows = append(p.Rows, line)
	}
	return renderTemplate(w, http.StatusOK, "status.tmpl", p)
}

// addCallouts adds what a reader must know beside the state of the mail.
func (p *statusPage) addCallouts(r *http.Request, domains []api.Domain) {
	p.MonitorProblem = wording.MonitorProblem(p.Status)
	next, later := p.Status.NextSilences()
	for _, q := range next {
		if isConfirmed := p.Done != "" && q.ID == r.FormValue("id"); !isConfirmed {
			p.Pauses = append(p.Pauses, describePause(domains, q, p.Now))
		}
	}
	if later > 0 {
		p.Pauses = append(p.Pauses, "This page leaves out "+wording.Count(later, "later window")+".")
	}
	for _, r := range p.Status.Announcements {
		p.Announcements = append(p.Announcements, wording.Announcement(domains, r, formatMinute(r.Made, p.Now)))
	}
	for _, n := range p.Status.Nodes {
		if n.Fresh {
			p.Reporting = append(p.Reporting, n.Name)
		}
	}
}

// newRow returns a domain's line.
func newRow(d api.Domain, days map[string][]api.Day, isPublic bool) row {
	var all [][]api.Day
	for _, v := range d.Services {
		all = append(all, days[v.Name])
	}

	worst := d.Worst()
	line := row{
		look:  look{toneOf(worst), wording.StateLabel(worst)},
		Name:  d.Name,
		Days:  drawDays(all, isPublic),
		Usual: d.Flow().Usual,
	}
	if worst.State == api.Degraded || worst.State == api.Up && line.Usual == 0 {
		line.Last = worst.Latency
	}
	return line
}

// listDirections returns a line for each service of a domain.
func listDirections(d api.Domain, days map[string][]api.Day) (rows []row) {
	for _, v := range d.Services {
		rows = append(rows, newRow(api.Domain{Name: nameLine(v), Services: []api.Service{v}}, days, false))
	}
	return rows
}

// nameLine names a service where its domain is known.
func nameLine(v api.Service) string { return cmp.Or(wording.MailName(v.Direction()), v.Name) }

func (s *server) describeDomain(r *http.Request, st api.Status, d api.Domain) *domainPart {
	part := &domainPart{Name: d.Name, Paths: drawCurrentPath(d), Periods: slices.Clone(chartPeriods)}
	for _, v := range api.SortByUrgency([]api.Domain{d}) {
		recent := api.RecentIntervals * max(st.Interval, v.Interval)
		card := serviceCard{
			Service: v,
			Title:   nameLine(v),
			Now:     st.Now,
			Recent:  timeAxis{st.Now.Add(-recent), st.Now},
		}
		for _, g := range v.Regions {
			sight := look{sightTones[v.SightOf(g)], wording.RegionSight(v, g)}
			card.Rows = append(card.Rows, regionRow{g, sight, card.Recent.drawMarks(g.Recent)})
		}
		part.Services = append(part.Services, card)
	}

	isAsked := func(p chartPeriod) bool { return strconv.Itoa(p.Days) == r.FormValue("days") }
	period := &part.Periods[max(0, slices.IndexFunc(part.Periods, isAsked))]
	period.IsChosen = true

	lines, isRead := s.readSeries(d, period.Days)
	part.IsUnread = !isRead
	part.Chart = drawLatency(lines, period.Days, downtimeOf(d, st.Incidents), st.Now)
	return part
}

// readSeries returns the delivery times of each direction. The last day of a single route has those of each region.
func (s *server) readSeries(d api.Domain, days int) (lines []series, isRead bool) {
	isRead = true
	for _, v := range d.Services {
		switch {
		case days > 1:
			samples, ok := s.source.Latencies(v.Name, days)
			isRead = isRead && ok
			lines = append(lines, series{nameLine(v), samples})
		case v.Path == nil:
			for _, g := range v.Regions {
				lines = append(lines, series{g.Name, g.Samples})
			}
		default:
			lines = append(lines, series{nameLine(v), v.Samples})
		}
	}
	return lines, isRead
}
