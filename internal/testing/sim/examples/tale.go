package main

import (
	"fmt"
	"time"

	"mailquorum/coordinator"
	"mailquorum/coordinator/history"
	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/report"
	"mailquorum/coordinator/sla"
	"mailquorum/coordinator/store"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/scenario"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

// tale is a story with the details that the simulation lacks.
type tale struct {
	story    string
	provider string
	rule     string       // preset of its SLA
	zone     string       // of its contract
	remarks  []api.Remark // that people made
}

// tales are the stories in docs/examples.
var tales = []tale{
	{story: "mimecast-2013", provider: "mimecast", rule: "mimecast", zone: "UTC", remarks: []api.Remark{
		{Kind: api.Acknowledged, Incident: "delivery/mimecast/1", At: time.Date(2013, 5, 16, 12, 15, 0, 0, time.UTC), Author: "jane", Text: "first post on Twitter"},
	}},
	{story: "reflexion", provider: "reflexion", rule: "plain", zone: "UTC"},
}

// example is a document with the name of its file.
type example struct {
	name string
	report.Document
}

// examples runs every tale.
func examples() ([]example, error) {
	stories, err := scenario.LoadStories()
	if err != nil {
		return nil, err
	}
	var out []example
	for _, t := range tales {
		for _, s := range stories {
			if s.Name != t.story {
				continue
			}
			all, err := t.tell(s)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", t.story, err)
			}
			out = append(out, all...)
		}
	}
	return out, nil
}

// tell runs the story and reports its first outage, and its month.
func (t tale) tell(s *scenario.Scenario) ([]example, error) {
	s.Keep = true
	s.Roster.Cluster = "example"
	for i := range s.Roster.Services {
		s.Roster.Services[i].Provider = t.provider
	}
	r := s.Run()
	if err := r.Err(); err != nil {
		return nil, err
	}
	st := t.buildStore(s, r)
	month, err := t.month(s, r, st)
	if err != nil {
		return nil, err
	}
	out := []example{{t.story + "-sla", report.NewSLAReport(s.Begin.Format("2006-01"), month)}}
	all := st.Incidents(1000)
	for i := len(all) - 1; i >= 0; i-- { // the oldest first
		if all[i].WorstLevel() == api.LevelOutage {
			return append(out, example{t.story, report.NewIncidentReport(incidentReport(s, r, all[i]))}), nil
		}
	}
	return nil, fmt.Errorf("it has no outage")
}

// buildStore saves the first coordinator's notices as a coordinator does. There is no paging service
// in a simulation: pages are taken to be accepted after a second.
func (t tale) buildStore(s *scenario.Scenario, r *scenario.Result) *store.Store {
	st := store.NewInMemory()
	for _, n := range r.Said {
		if n.Coordinator != 1 {
			continue
		}
		was, _ := st.Incident(api.IncidentID(n.Subject, n.First))
		in := coordinator.ApplyNotice(was, n.Notice)
		if n.Kind == incident.NoticeOpened {
			in.Voted = firstDownVote(s, r, in)
		}
		st.Note(store.Change{Incident: &in, Events: coordinator.TimelineEvents(n.Notice)})
		if action := map[incident.NoticeKind]store.Action{incident.NoticeOpened: store.Trigger, incident.NoticeReturned: store.Trigger, incident.NoticeClosed: store.Resolve}[n.Kind]; n.Page && action != "" {
			st.Note(store.Change{Receipts: []store.Receipt{{State: store.Sent, Attempt: 1, At: n.At.Add(time.Second),
				ReceiptID: store.ReceiptID{JobID: store.JobID{Alert: n.Alert, Action: action}, Destination: "pagerduty", Coordinator: s.Roster.Coordinators()[0].Name}}}})
		}
	}
	counter := report.Counter{Timing: s.Roster.Timing.WithDefaults(), Read: r.ReadOutcomes}
	for _, in := range st.Incidents(1000) {
		in.Tally, _ = counter.CountMail(in, s.End, nil) // reading a result cannot fail
		st.UpdateIncident(in.ID, func(api.Incident) api.Incident { return in })
	}
	for i, m := range t.remarks {
		m.ID, m.Made = fmt.Sprint(i), m.At
		st.Note(store.Change{Remark: &store.Remark{Remark: m}})
	}
	return st
}

// firstDownVote is when the first region voted down.
func firstDownVote(s *scenario.Scenario, r *scenario.Result, in api.Incident) time.Time {
	for _, v := range r.Votes {
		if s.Roster.Services[v.Service].Name == in.Services[0] && v.Question == wire.Delivery && v.Opinion.String() == "down" && !v.At.Before(in.Onset) {
			return v.At
		}
	}
	return time.Time{}
}

// incidentReport answers from the canaries of the story.
func incidentReport(s *scenario.Scenario, r *scenario.Result, in api.Incident) api.Report {
	a := report.NewFindings(in)
	for _, c := range r.Canaries {
		if c.Service == in.Services[0] && !c.Sent.Before(in.Onset) && c.Sent.Before(in.MailUntil) {
			a.Add(history.Row{Region: c.Region, Canary: c.Canary})
		}
	}
	var voters []string
	for _, g := range s.Roster.VotingRegions(in.Services[0]) {
		voters = append(voters, g.Name)
	}
	out := a.BuildReport(voters)
	out.Cluster, out.Node, out.Now = s.Roster.Cluster, s.Roster.Coordinators()[0].Name, s.End
	timing := s.Roster.Timing.WithDefaults()
	out.Quorum, out.Interval, out.Deadline = roster.QuorumSize(len(voters)), timing.Interval, timing.Deadline
	return out
}

// month computes the story's month. Time outside the story counts as up.
func (t tale) month(s *scenario.Scenario, r *scenario.Result, st *store.Store) ([]api.SLA, error) {
	rule, ok := sla.FindPreset(t.rule)
	zone, err := time.LoadLocation(t.zone)
	if err != nil || !ok {
		return nil, fmt.Errorf("preset %q, zone %q: %w", t.rule, t.zone, err)
	}
	rule.Zone = zone
	from, to := rule.Month(s.Begin.Year(), s.Begin.Month())
	timing := s.Roster.Timing.WithDefaults()
	var out []api.SLA
	for i, service := range s.Roster.Services {
		var canaries []sla.Canary
		well := func(from, to time.Time) {
			for at := from; at.Before(to); at = at.Add(timing.Interval) {
				for _, g := range s.Roster.VotingRegions(service.Name) {
					for _, route := range s.Routes[i] {
						canaries = append(canaries, sla.Canary{Region: g.Name, Route: route, Sent: at, Outcome: probes.Delivered})
					}
				}
			}
		}
		well(from, s.Begin)
		for _, c := range r.Canaries {
			if c.Service == service.Name && !c.Sent.Before(s.Begin) {
				canaries = append(canaries, sla.Canary{Region: c.Region, Route: c.Route, Sent: c.Sent, Outcome: c.Outcome})
			}
		}
		well(s.End, to)
		period := history.Period{Canaries: canaries}
		for _, c := range canaries {
			period.Count.Put(c.Outcome, 1)
		}
		if err := (report.Counter{Read: r.ReadOutcomes}).MarkDelayed(&period, service.Name, from, to, st.Incidents(1000)); err != nil {
			return nil, err
		}
		account, err := coordinator.ServiceMonth{
			Service: service, Year: from.Year(), Month: from.Month(), Now: to,
			Quorum: roster.QuorumSize(len(s.Roster.VotingRegions(service.Name))), Carry: 2 * timing.Interval,
			Rules: map[string]sla.Rule{t.provider: rule}, Incidents: st.Incidents(1000),
			Read:        func(_, _ time.Time) (history.Period, error) { return period, nil },
			Maintenance: func(string) []sla.Span { return nil },
		}.Evaluate()
		if err != nil {
			return nil, err
		}
		out = append(out, account)
	}
	return out, nil
}
