package web

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/view"
	"mailquorum/internal/api"
	"mailquorum/internal/typed"
	"mailquorum/internal/wording"
)

// statusPage is the overview, or the page of one domain.
type statusPage struct {
	frame
	Status        api.Status
	Answers       []answer
	Announcements []callout
	Pauses        []callout     // the silences and maintenance
	Overview      *overviewPart // if the page has several domains
	Domain        *domainPart   // if the page has only one domain
	PublicView    publicLink    // of that domain
	Reporting     []string      // the nodes with a fresh report

	MonitorProblem string
	Acknowledgers  map[string]string // by incident
}

// callout tells of something that is in force. ID is that of the remark, if a form can end it.
type callout struct{ Text, ID string }

// IsAtTop reports whether an incident has one of the page's Answers.
func (p statusPage) IsAtTop(id string) bool {
	return slices.ContainsFunc(p.Answers, func(a answer) bool { return a.Incident != nil && a.Incident.ID == id })
}

// table has a row for each domain, or in the public view of one domain for each direction of its mail. It leaves out a
// column that would be empty.
type table struct{ Rows []row }

// HasUptime reports whether some row has an uptime.
func (t table) HasUptime() bool {
	return slices.ContainsFunc(t.Rows, func(r row) bool { return r.Days.Uptime != "" })
}

// HasTimes reports whether some row has a delivery time.
func (t table) HasTimes() bool {
	return slices.ContainsFunc(t.Rows, func(r row) bool { return r.Usual > 0 || r.Last > 0 })
}

// Days returns how many days each row shows.
func (t table) Days() (most int) {
	for _, r := range t.Rows {
		most = max(most, r.Days.Days)
	}
	return most
}

// row is the line of a domain, or of one direction of its mail.
type row struct {
	look
	Name, Link string
	Title      string // beside the name; may be empty
	Detail     string
	Days       daysChart

	Usual time.Duration
	Last  time.Duration // the latency of the last message, while mail is slow or Usual is not known yet

	services []api.Service
}

// maxDomainIncidents is how many incidents the status of one domain lists.
const maxDomainIncidents = 20

// queriedDomain returns the domain that the query names, however it was typed, or "".
func queriedDomain(r *http.Request) string { return typed.Name(r.URL.Query().Get("domain")) }

// readStatus returns the status of all domains, or of the one that the query names. That has nothing of another.
func (s *server) readStatus(r *http.Request) (api.Status, error) {
	domain := queriedDomain(r)
	st, err := readOverview(s.source, domain)
	if err != nil || domain == "" {
		return st, err
	}

	reader := newReader(s.source, st, domain)
	st.Incidents = nil
	for _, in := range s.source.Incidents() {
		if len(st.Incidents) >= maxDomainIncidents && !in.HasRecentBacklog(st.Now) {
			continue
		}
		if own, ok := reader.ForOperator(in); ok {
			if isShared := len(own.Services) < len(in.AllServices()); isShared && st.WithRecovery(own).IsClosing() {
				own.IsOpenElsewhere = !s.source.Overview().WithRecovery(in).IsClosing()
			}
			st.Incidents = append(st.Incidents, own)
		}
	}

	st.Silences = reader.SelectRemarks(st.Silences)
	st.Announcements = reader.SelectRemarks(st.Announcements)
	return st, nil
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

	if r.FormValue("domain") != "" {
		st.Services = view.WithRecoveries(st.Services, st.Incidents)
	}

	viewed, err := parseViewedTime(r, st.Now)
	if err != nil {
		return err
	}

	domains := st.Domains()
	p := statusPage{frame: s.newFrame(r, st), Status: st}
	p.Answers = s.answerStatus(p.frame, st, domains)
	p.Title = p.Answers[0].Headline
	p.Tone = p.Answers[0].Tone
	p.Refresh = min(max(2, len(domains)/25), 10) // the page of many domains is large
	p.Buttons = s.Buttons
	p.Acknowledgers = s.nameAcknowledgers(st.Incidents)
	p.addCallouts(r, domains)

	if len(domains) == 1 {
		p.Domain = s.describeDomain(p.frame, st, domains[0], viewed)
		p.Domain.OwnTitle = s.ownTitle(domains[0])
		p.PublicView = s.linkPublicView(p.Root, domains[0].Name)
		if warnings := wording.DomainWarnings(domains[0]); !strings.Contains(p.Answers[0].Detail, warnings) {
			p.Domain.Warnings = warnings
		}
	} else {
		p.Overview = s.describeOverview(p.frame, st, domains, viewed, r.FormValue("view") == "table")
		for i := range p.Answers {
			p.Answers[i].IsBrief = true
		}
	}
	p.HistoryProblem = s.HistoryProblem()
	return renderTemplate(w, http.StatusOK, "status.tmpl", p)
}

// nameAcknowledgers looks up the whole incidents, because one domain's part of an incident lacks the alerts.
func (s *server) nameAcknowledgers(incidents []api.Incident) map[string]string {
	names := map[string]string{}
	for _, in := range incidents {
		if in.AcknowledgedBy != "" {
			whole, _ := s.source.Incident(in.ID)
			names[in.ID] = wording.NameAcknowledgers(whole)
		}
	}
	return names
}

// listUptimes returns the table of the overview.
func (s *server) listUptimes(st api.Status, domains []api.Domain) *table {
	services := serviceNames(st.Services)
	days := sinceFirstDay(s.source.Days(services), services)

	t := &table{}
	for _, d := range domains {
		line := newRow(d, days, false)
		line.Detail = wording.DomainState(d)
		line.Title = s.ownTitle(d)
		line.Link = "?domain=" + d.Name
		t.Rows = append(t.Rows, line)
	}
	return t
}

// addCallouts adds what a reader must know beside the state of the mail.
func (p *statusPage) addCallouts(r *http.Request, domains []api.Domain) {
	p.MonitorProblem = wording.MonitorProblem(p.Status)
	next, later := p.Status.NextSilences()
	for _, q := range next {
		c := callout{Text: describePause(domains, q, p.Now), ID: endableID(q)}
		if isConfirmed := p.Done != "" && q.ID == r.FormValue("id"); isConfirmed {
			p.DoneID = c.ID
		} else {
			p.Pauses = append(p.Pauses, c)
		}
	}
	if later > 0 {
		p.Pauses = append(p.Pauses, callout{Text: "This page leaves out " + wording.Count(later, "later window") + "."})
	}
	for _, r := range p.Status.Announcements {
		text := wording.Announcement(domains, r, formatMinute(r.Made, p.Now))
		p.Announcements = append(p.Announcements, callout{Text: text, ID: r.ID})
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

		services: d.Services,
	}
	if worst.State == api.Degraded || worst.State == api.Up && line.Usual == 0 {
		line.Last = worst.Latency
	}
	return line
}
