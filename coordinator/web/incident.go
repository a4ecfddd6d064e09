package web

import (
	"cmp"
	"net/http"
	"slices"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

type incidentPage struct {
	frame
	Answer   answer
	Paths    []domainPath
	Report   api.Report
	Listed   bool // the history has answered
	Fates    []fateList
	Decision *decisionForm // nil if there is no provider to choose

	Traffic    api.Traffic
	Axis       timeAxis
	Directions []incidentDirection
	Legend     legend

	Slowest   api.Message // the test message that was delayed longest, if there is a Waterfall
	Waterfall []leg
}

// incidentDirection has the lanes of one direction of mail, for all domains of an incident together.
type incidentDirection struct {
	Title string
	Chart lanesChart
}

// fateList is the list behind one number of the tally. A report may hold only its beginning.
type fateList struct {
	Fate     api.Fate
	Count    int
	Canaries []api.Canary
}

// showIncident shows the incident without its canaries if the history cannot be read.
func (s *server) showIncident(w http.ResponseWriter, r *http.Request) error {
	st := s.source.Overview()
	in, ok := s.source.Incident(r.PathValue("id"))
	if !ok {
		return api.ErrNoIncident
	}

	p := incidentPage{frame: s.newFrame(r, st), Report: api.Report{Incident: in}}
	if s.Reports != nil {
		p.Report, p.Listed = s.Reports.ListMail(in)
	}
	if t, ok := s.source.IncidentTraffic(in); ok {
		p.addLanes(in, t)
	}
	if c := p.Report.Slowest; c != nil {
		if m, err := s.source.Message(c.Service, c.Sent, c.ID); err == nil {
			p.Slowest, p.Waterfall = m, drawWaterfall(m, p.Now)
		}
	}

	p.Answer = s.answerIncident(p.frame, st, in)
	if !in.IsOutvoted() { // no provider on the path is at fault
		p.Paths = drawIncidentPaths(st.Domains(), in)
	}
	p.Decision = s.newDecisionForm(p.Root, in)
	p.Title = p.Answer.Headline
	p.Tone = p.Answer.Tone
	p.Refresh = 10
	p.addFates(p.Report)
	p.HistoryProblem = s.HistoryProblem()
	return renderTemplate(w, http.StatusOK, "incident.tmpl", p)
}

// addLanes draws each direction that the incident has affected. It marks the downtime of the domain that had the most.
func (p *incidentPage) addLanes(in api.Incident, t api.Traffic) {
	drawer := newLaneDrawer(p.frame, t, in.AlertTimes())
	p.Traffic, p.Axis = t, drawer.timeAxis
	if _, affected := in.AffectedDomains(); affected > 1 {
		drawer.origin = func(c api.Canary) string {
			domain, _ := in.DomainOfService(c.Service)
			return domain
		}
	}

	for _, d := range append([]roster.Direction{""}, api.Directions...) {
		traffic := t.Directions[string(d)]
		if len(traffic.Lanes) == 0 {
			continue
		}

		own := in
		own.Services = slices.DeleteFunc(slices.Clone(in.Services), func(service string) bool {
			_, direction := in.DomainOfService(service)
			return direction != d
		})
		longest := own.Longest().Service
		for _, span := range in.SpansOf(longest) {
			traffic.Spans = append(traffic.Spans, api.IncidentSpan{Span: span})
		}

		chart := drawer.draw(traffic, nil, listAlertsAbout(in, longest), p.Now)
		p.Legend.add(chart, traffic.Slot)
		p.Directions = append(p.Directions, incidentDirection{cmp.Or(wording.MailName(d), own.ServiceNames()), chart})
	}
}

// maxListedMessages is how many test messages of one fate an incident's page lists. The CSV has all.
const maxListedMessages = 100

func (p *incidentPage) addFates(r api.Report) {
	for _, count := range wording.CountFates(r.Incident.Mail) {
		list := fateList{Fate: count.Fate, Count: count.N, Canaries: r.Canaries}
		if count.Fate == api.FateLost || count.Fate == api.FateMissing {
			list.Canaries = r.Missing
		}

		hasOtherFate := func(c api.Canary) bool { return wording.FateWord(c.Fate) != wording.FateWord(count.Fate) }
		if count.N > 0 {
			list.Canaries = slices.DeleteFunc(slices.Clone(list.Canaries), hasOtherFate)
			list.Canaries = list.Canaries[:min(len(list.Canaries), maxListedMessages)]
			p.Fates = append(p.Fates, list)
		}
	}
}
