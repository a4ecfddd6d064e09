package view

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
)

const (
	id    = "delivery/acme/1"
	mine  = "own.test-inbound"
	other = "other.test-inbound"
)

var (
	gateway = roster.Provider{Kind: roster.Gateway, Name: "acme"}
	path    = &roster.Path{Domain: "own.test", Direction: roster.Inbound, Providers: []roster.Provider{gateway}}
)

func readerOf(s api.Service) Reader {
	return Reader{Domain: s.Domain(), Status: api.Status{Services: []api.Service{s}}}
}

// change alters the incident that newOutage returns.
type change = func(*api.Incident)

// newOutage returns an open incident in which another domain has been down for 30 minutes.
func newOutage(changes ...change) api.Incident {
	onset := time.Date(2026, 5, 18, 12, 0, 0, 0, time.UTC)
	suspects := []roster.Provider{gateway, {Kind: roster.DNS, Name: "other.test"}}
	in := api.Incident{
		ID: id, Subject: "delivery/acme", State: api.IncidentOpen, Level: api.LevelOutage, Alerts: 1, Onset: onset,
		Services:       []string{other},
		Suspects:       suspects,
		Impacts:        []api.Impact{{Service: other, Level: api.LevelOutage, Routes: []string{other}, Suspects: suspects}},
		Suspicions:     []api.Suspicion{{Service: other, From: onset, Suspects: suspects}},
		Summary:        "other.test is down",
		AcknowledgedBy: "ann",
	}
	in.Spans = []api.Span{{Service: other, From: onset, State: api.Down, Minutes: 30, Down: 30}}
	for _, apply := range changes {
		apply(&in)
	}
	return in
}

func named(in *api.Incident) {
	in.Services = append(in.Services, mine)
	in.Impacts = append(in.Impacts, api.Impact{Service: mine, Level: api.LevelOutage})
	in.Suspicions = append(in.Suspicions, api.Suspicion{Service: mine, From: in.Onset})
	in.Spans = append(in.Spans, api.Span{Service: mine, From: in.Onset, State: api.Down, Minutes: 20, Down: 20})
}

func inferred(in *api.Incident)   { in.Inferred = map[string]api.Inference{mine: {From: other}} }
func counted(in *api.Incident)    { in.MailByService = map[string]api.Mail{mine: {Sent: 1}} }
func quiet(in *api.Incident)      { in.Alerts = 0 }
func falseAlarm(in *api.Incident) { in.FalseAlarm = &api.Remark{Kind: api.FalseAlarm} }

func closed(in *api.Incident) {
	in.State, in.Impacts = api.IncidentClosed, nil
	in.Closed = in.Onset.Add(time.Hour)
}

func delayed(in *api.Incident) {
	in.Level, in.Impacts[0].Level = api.LevelDegraded, api.LevelDegraded
	in.Suspicions, in.Spans = nil, nil
}

// storedCounts is a Counter that finds what the incident has already.
type storedCounts struct{}

func (storedCounts) CountMail(in api.Incident, _ time.Time, _ []string) (api.Tally, error) {
	return in.Tally, nil
}

func (storedCounts) FindFirstFailure(api.Incident) (time.Time, error) { return time.Time{}, nil }

func TestAllReadersAreToldTheSame(t *testing.T) {
	for name, c := range map[string]struct {
		in             api.Incident
		current, ofDay string // the incidents that the service's state and its days name
		hasReport      bool
		want           string // the state, the worst level, and the inferred of all minutes; "": not affected
	}{
		"unaffected":            {newOutage(), "", "", false, ""},
		"in another incident":   {newOutage(), "x/2", "x/2", false, ""},
		"named":                 {newOutage(named), id, id, true, "open outage 0/20"},
		"named since the count": {newOutage(inferred, named), id, id, true, "open outage 0/20"},
		"by its state":          {newOutage(), id, "", false, "open outage 30/30"},
		"with a message":        {newOutage(inferred, counted), id, "", true, "open outage 30/30"},
		"no longer hit":         {newOutage(inferred), "", "", false, "recovering outage 30/30"},
		"closed, by the tally":  {newOutage(inferred, counted, closed), "", "", true, "closed outage 30/30"},
		"closed, by its days":   {newOutage(closed), "", id, false, "closed outage 30/30"},
		"a delay":               {newOutage(delayed, inferred, counted), id, "", true, "open degraded 0/0"},
		"a delay, by its days":  {newOutage(delayed, closed), "", id, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := readerOf(api.Service{Name: mine, Path: path, Incident: c.current})
			r.Days = map[string][]api.Day{mine: {{Incident: c.ofDay}}}
			views := r.ForPublic([]api.Incident{c.in}, nil).Incidents
			own, ok := r.ForOperator(c.in)
			if ok != (c.want != "") || ok != (len(views) == 1) {
				t.Fatalf("affected = %t, with %d public incidents, want %q", ok, len(views), c.want)
			}
			if ok {
				views = append(views, own)
			}

			ro := &roster.Roster{Services: []roster.Service{{Name: mine, Path: path}}}
			own, err := ForReport(c.in, []string{"Own.test"}, ro, storedCounts{}, time.Time{})
			if c.hasReport {
				views = append(views, own)
			} else if !errors.Is(err, api.ErrNotFound) {
				t.Errorf("the report's error is %v, want that there is no report", err)
			}

			for _, v := range views {
				f := v.FiguresOf(mine)
				got := fmt.Sprintf("%s %s %v/%v", v.State, v.WorstLevel(), f.Inferred.Minutes(), f.Downtime.Minutes())
				if text, _ := json.Marshal(v); got != c.want || strings.Contains(string(text), "other.test") {
					t.Errorf("got %q, want %q and nothing of other.test: %s", got, c.want, text)
				}
			}
		})
	}
}

func TestWhatIsPublic(t *testing.T) {
	for name, c := range map[string]struct {
		in                     api.Incident
		update                 api.Remark
		incidents, falseAlarms int
	}{
		"alerted":               {newOutage(named), api.Remark{}, 1, 0},
		"too short":             {newOutage(named, quiet), api.Remark{}, 0, 0},
		"an update for all":     {newOutage(named, quiet), api.Remark{Incident: id}, 1, 0},
		"an update for another": {newOutage(named, quiet), api.Remark{Incident: id, Services: []string{other}}, 0, 0},
		"a false alarm":         {newOutage(inferred, closed, falseAlarm), api.Remark{}, 0, 1},
		"another's false alarm": {newOutage(closed, falseAlarm), api.Remark{}, 0, 0},
	} {
		p := readerOf(api.Service{Name: mine, Path: path}).ForPublic([]api.Incident{c.in}, []api.Remark{c.update})
		if len(p.Incidents) != c.incidents || len(p.FalseAlarms) != c.falseAlarms {
			t.Errorf("%s: got %+v, want %d incidents and %d false alarms", name, p, c.incidents, c.falseAlarms)
		}
	}
}

func TestTheOperatorSeesMoreThanThePublic(t *testing.T) {
	r := readerOf(api.Service{Name: other})
	for isShared, in := range map[bool]api.Incident{false: newOutage(), true: newOutage(named)} {
		if own, _ := r.ForOperator(in); own.AcknowledgedBy != "ann" || (own.Summary == "") != isShared {
			t.Errorf("shared = %t: the operator sees %+v", isShared, own)
		}
		if own := r.ForPublic([]api.Incident{in}, nil).Incidents[0]; own.AcknowledgedBy+own.Summary != "" {
			t.Errorf("shared = %t: the public sees %+v", isShared, own)
		}
	}
}

func TestACustomerGetsOnlyItsOwnCountOfMail(t *testing.T) {
	own := api.Mail{Sent: 2, Delayed: 2}
	in := newOutage(named)
	in.MailByService = map[string]api.Mail{mine: own, other: {Sent: 7, OnTime: 7}}
	in.Mail = own.Plus(in.MailByService[other])

	r := readerOf(api.Service{Name: mine, Path: path})
	forOperator, _ := r.ForOperator(in)
	for _, v := range []api.Incident{forOperator, r.ForPublic([]api.Incident{in}, nil).Incidents[0]} {
		if len(v.MailByService) != 1 || v.MailByService[mine] != own || v.Mail != own {
			t.Errorf("the customer gets %+v, and in all %+v", v.MailByService, v.Mail)
		}
	}
}

func TestThePublicHearsWhatAQuorumSawInAnyDomain(t *testing.T) {
	missing := api.Mail{Sent: 5, Missing: 5}
	for want, regions := range map[bool]map[string]api.Mail{false: {"a": missing}, true: {"a": missing, "b": missing}} {
		in := newOutage(named, closed)
		in.Votes.Ballots = []vote.Row{{Region: "a"}, {Region: "b"}, {Region: "c"}}
		in.MailByRegion = regions
		in.Backlogs = map[string]api.Backlog{mine: {Accepted: 5}}

		own := readerOf(api.Service{Name: mine}).ForPublic([]api.Incident{in}, nil).Incidents[0]
		if got := own.Confirmed().HasBacklog(); got != want {
			t.Errorf("with %d regions, backlog = %t, want %t", len(regions), got, want)
		}
	}
}

func TestThePublicHearsOfAGroupsRecoveryOnlyWithEvidence(t *testing.T) {
	recovering := func(in *api.Incident) {
		at := func(minute time.Duration) time.Time { return in.Onset.Add(minute * time.Minute) }
		in.State, in.Impacts, in.Spans = api.IncidentRecovering, nil, nil
		in.DomainCount, in.Recovering = 8, at(30)
		in.Timeline = []api.Event{
			{At: at(2), What: api.EventOpened}, {At: at(10), What: api.EventRecovering},
			{At: at(20), What: api.EventReopened}, {At: at(31), What: api.EventRecovering},
		}
	}
	small := func(in *api.Incident) { in.DomainCount = 0 }

	for name, c := range map[string]struct {
		in                api.Incident
		inbound, outbound api.State
		want              string // the minutes of the recoveries
	}{
		"its mail has arrived":           {newOutage(named, recovering), api.Recovering, api.Up, "[10 30]"},
		"only other domains' has":        {newOutage(named, recovering), api.NotConfirmed, api.Up, "[10]"},
		"unaffected mail is in doubt":    {newOutage(named, recovering), api.Recovering, api.NotConfirmed, "[10 30]"},
		"the doubt is about a later one": {newOutage(named, recovering, closed), api.NotConfirmed, api.Up, "[10 30]"},
		"no group has vouched for it":    {newOutage(named, recovering, small), api.NotConfirmed, api.Up, "[10 30]"},
	} {
		r := readerOf(api.Service{Name: mine, State: c.inbound})
		r.Status.Services = append(r.Status.Services, api.Service{Name: "own.test-outbound", State: c.outbound})

		var minutes []float64
		for _, e := range r.ForPublic([]api.Incident{c.in}, nil).Incidents[0].Milestones() {
			if e.What == api.EventRecovering {
				minutes = append(minutes, e.At.Sub(c.in.Onset).Minutes())
			}
		}
		if got := fmt.Sprint(minutes); got != c.want {
			t.Errorf("%s: email works again at the minutes %s, want %s", name, got, c.want)
		}
	}
}

func TestAnInferredServiceKeepsItsDomain(t *testing.T) {
	withNames := func(in *api.Incident) { in.DomainNames = map[string]string{other: "other.test"} }
	in := newOutage(withNames)
	own, _ := readerOf(api.Service{Name: "short-inbound", Path: path, Incident: id}).ForOperator(in)
	if domain, _ := own.DomainOfService("short-inbound"); domain != path.Domain {
		t.Errorf("domain = %q, want %q", domain, path.Domain)
	}
	if !reflect.DeepEqual(in, newOutage(withNames)) {
		t.Errorf("the stored incident has changed: %+v", in)
	}
}

func TestTheViewOfAnInferredDomainEndsWithItsMove(t *testing.T) {
	onset := time.Date(2026, 5, 18, 12, 0, 0, 0, time.UTC)
	moved := onset.Add(10 * time.Minute)
	in := api.Incident{
		ID: "delivery/acme/1", Subject: "delivery/acme", State: api.IncidentOpen, Alerts: 1, Onset: onset,
		Services:   []string{"tested"},
		Suspicions: []api.Suspicion{{Service: "tested", From: onset}},
		Departures: map[string]api.Departure{"own": {At: moved, IsMoved: true}},
	}
	in.Inferred = map[string]api.Inference{"own": {From: "tested"}}
	in.Spans = []api.Span{{Service: "tested", From: onset, State: api.Down, Minutes: 30, Down: 30}}

	own := readerOf(api.Service{Name: "own"}).ForPublic([]api.Incident{in}, nil).Incidents
	if len(own) != 1 || !own[0].Closed.Equal(moved) || !own[0].IsCutShort() || own[0].Longest().Downtime != 10*time.Minute {
		t.Errorf("incidents = %+v, want one that ends after ten minutes without a recovery", own)
	}
}

func TestARarelyTestedDomainSharesTheBacklog(t *testing.T) {
	in := api.Incident{Subject: "delivery/acme", State: api.IncidentClosed}
	in.Backlogs = map[string]api.Backlog{
		"often-inbound":   {Accepted: 20},
		"once-inbound":    {Accepted: 1},
		"arrived-inbound": {Accepted: 1, Arrived: 1},
		"refused-inbound": {},
	}
	wants := map[string]bool{
		"often-inbound": true, "once-inbound": true, "untested-inbound": true,
		"arrived-inbound": false, "refused-inbound": false, "untested-outbound": false,
	}
	for service := range wants {
		in.Services = append(in.Services, service)
	}

	for service, want := range wants {
		own, _ := readerOf(api.Service{Name: service}).ForOperator(in)
		if own.HasBacklog() != want || own.Backlog().Accepted != in.Backlogs[service].Accepted {
			t.Errorf("the view of %s has %+v, want only its own count, and a backlog = %t", service, own.Backlog(), want)
		}
	}
}

func TestADomainsPartOfATicketAboutRoutesHasItsOwnTitle(t *testing.T) {
	in := newOutage(named)
	in.Subject, in.Level, in.Summary = "route/acme", api.LevelRoute, "2 domains: mail from other.test is refused"
	for trouble, want := range map[string]string{
		"Inbound mail lands in junk. Mail from a.test is delayed.": ": inbound mail lands in junk",
		"Mail from a.test is delayed.":                             ": mail from a.test is delayed",
		"":                                                         "",
	} {
		own, _ := readerOf(api.Service{Name: mine, Path: path, RouteTrouble: trouble}).ForOperator(in)
		if got := strings.TrimPrefix(own.Summary, "own.test"); got != want {
			t.Errorf("with the trouble %q, the title is %q", trouble, own.Summary)
		}
	}
}

func TestACustomerIsNotToldOfAnothersRelapse(t *testing.T) {
	for name, c := range map[string]struct {
		isHitAgain bool
		want       string
	}{
		"only the other fails again": {false, "[opened 2 recovering 10 closed 40]"},
		"its own mail does too":      {true, "[opened 2 recovering 10 reopened 20 recovering 30 closed 40]"},
	} {
		in := newOutage(named)
		at := func(minute time.Duration) time.Time { return in.Onset.Add(minute * time.Minute) }
		in.State, in.Impacts, in.Spans, in.Recovering, in.Closed = api.IncidentClosed, nil, nil, at(30), at(40)
		in.Suspicions[1].To = at(9)
		if c.isHitAgain {
			in.Suspicions = append(in.Suspicions, api.Suspicion{Service: mine, From: at(22), To: at(29)})
		}
		in.Timeline = []api.Event{
			{At: at(2), What: api.EventOpened}, {At: at(10), What: api.EventRecovering}, {At: at(20), What: api.EventReopened},
			{At: at(30), What: api.EventRecovering}, {At: at(40), What: api.EventClosed},
		}

		var told []any
		for _, e := range readerOf(api.Service{Name: mine, State: api.Up}).ForPublic([]api.Incident{in}, nil).Incidents[0].Milestones() {
			if e.At.After(in.Onset) {
				told = append(told, e.What, e.At.Sub(in.Onset).Minutes())
			}
		}
		if got := fmt.Sprint(told); got != c.want {
			t.Errorf("%s: the timeline is %s, want %s", name, got, c.want)
		}
	}
}
