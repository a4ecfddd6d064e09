package report

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/view"
	"mailquorum/internal/api"
	"mailquorum/probes"
)

// newInferredOutage has seven domains, of which the first few have confirmed the incident.
func newInferredOutage(confirmed int) *outage {
	o := newOutage("a.example", "b.example", "c.example", "d.example", "e.example", "f.example", "g.example")
	in := &o.incident
	in.Services, in.Suspicions, in.DomainCount = in.Services[:confirmed], in.Suspicions[:confirmed], 7
	for i := range o.roster.Services {
		o.roster.Services[i].Provider = in.Provider
	}
	return o
}

func TestAnIncidentCountsTheMailOfItsInferredDomains(t *testing.T) {
	all, _ := newInferredOutage(7).report(t, "")
	r, csv := newInferredOutage(5).report(t, "")
	if got, want := r.Incident.Mail, all.Incident.Mail; got != want || strings.Count(csv, "\n") != 1+want.Sent {
		t.Errorf("the count is %+v, and the CSV has %d lines, want %+v", got, strings.Count(csv, "\n"), want)
	}
	if got, want := r.Incident.Backlog().Accepted, all.Incident.Backlog().Accepted; got != want {
		t.Errorf("the backlog has %d messages, want %d", got, want)
	}
	wantTexts(t, "the report", markdownOf(NewIncidentReport(r)), "g.example | inferred | 30")
}

func TestNothingIsInferredFromFourDomainsOrAfterTheLastCount(t *testing.T) {
	counted := newInferredOutage(5)
	counted.incident.Final = true
	for domains, o := range map[int]*outage{4: newInferredOutage(4), 5: counted} {
		if r, _ := o.report(t, ""); r.Incident.Mail.Sent != 30*domains {
			t.Errorf("the incident of %d domains counts %d messages, want 30 of each", domains, r.Incident.Mail.Sent)
		}
	}
}

func TestAnInferredDomainHasItsOwnReport(t *testing.T) {
	r, csv := newInferredOutage(5).report(t, "g.example")
	facts, _ := json.Marshal(r)
	support, err := WriteSupportCase(r, "")
	if err != nil || r.Incident.Mail.Delayed != 24 {
		t.Errorf("got the error %v and the count %+v, want 24 late messages", err, r.Incident.Mail)
	}
	wantNoTexts(t, "all formats", string(facts)+csv+support+markdownOf(NewIncidentReport(r)), "a.example", "f.example")
}

func TestOneDomainsOwnFaultIsNotInferredForTheOthers(t *testing.T) {
	o := newInferredOutage(5)
	for i := range o.rows {
		if c := &o.rows[i]; c.Service == "a.example-inbound" && c.Sent.After(at(11, 30, 0)) {
			c.Outcome, c.HasFailed = probes.InFlight, true
		}
	}

	r, _ := o.report(t, "")
	const other = "g.example-inbound"
	if from := r.Incident.TestedFor(other); from == "a.example-inbound" || from == other {
		t.Errorf("the outage of %s is inferred from %s", other, from)
	}
	if b := r.Incident.BacklogsOf([]string{other})[other]; !r.Incident.HasBacklog() || !b.IsOver() {
		t.Errorf("the backlog of %s is %+v, want only a.example to have one", other, b)
	}
}

// repair lets a domain's mail through from a time on.
func (o *outage) repair(domain string, from time.Time) {
	for i := range o.rows {
		if c := &o.rows[i]; c.Service == domain+"-inbound" && c.HasFailed {
			c.HasFailed, c.Latency = c.Sent.Before(from), max(0, from.Sub(c.Sent))+3*time.Second
			c.Seen = c.Sent.Add(c.Latency)
		}
	}
}

func TestASparedDomainIsNotAffected(t *testing.T) {
	o := newInferredOutage(5)
	o.repair("g.example", at(11, 0, 0))
	r, _ := o.report(t, "")
	if in := r.Incident; in.Affects("g.example-inbound") || !in.Affects("f.example-inbound") {
		t.Errorf("the incident is inferred for %v, want only f.example", in.Inferred)
	}
	wantTexts(t, "the report", markdownOf(NewIncidentReport(r)), "It affected 6 domains.")
}

func TestNobodyIsSparedBeforeTheHistoryShowsTheTrouble(t *testing.T) {
	o := newInferredOutage(5)
	for _, s := range o.roster.Services {
		o.repair(s.Path.Domain, at(11, 0, 0))
	}
	if r, _ := o.report(t, ""); len(r.Incident.Inferred) != 2 {
		t.Errorf("the incident is inferred for %v, want both other domains", r.Incident.Inferred)
	}
}

func TestADomainThatIsRepairedEarlyHasItsOwnDowntimeAndBacklog(t *testing.T) {
	o := newInferredOutage(5)
	o.repair("g.example", at(11, 30, 0))
	for i := range o.rows {
		if c := &o.rows[i]; c.HasFailed && c.Service < "f" {
			c.Outcome = probes.InFlight
		}
	}
	r, _ := o.report(t, "")

	for domain, want := range map[string]struct {
		downtime   time.Duration
		hasBacklog bool
	}{"f.example": {50 * time.Minute, true}, "g.example": {18 * time.Minute, false}} {
		s, _ := o.roster.Service(domain + "-inbound")
		reader := view.Reader{Domain: domain, Status: api.Status{Services: []api.Service{{Name: s.Name, Path: s.Path}}}}
		own, _ := reader.ForOperator(r.Incident)
		if got := own.Longest().Downtime; got != want.downtime || own.HasBacklog() != want.hasBacklog {
			t.Errorf("%s was down for %v, with the backlog %+v, want %+v", domain, got, own.Backlog(), want)
		}
	}
}

// Just after a reload, a host may know only the present configuration, which can lack some of an incident's domains.
func TestACountWithTheWrongRosterIsNotKept(t *testing.T) {
	o := newInferredOutage(5)
	all := o.roster.Services
	o.roster.Services = all[1:]
	r, _ := o.report(t, "")

	stored, _ := json.Marshal(r.Incident.Tally)
	if err := json.Unmarshal(stored, &o.incident.Tally); err != nil {
		t.Fatal(err)
	}
	o.roster.Services = all
	if r, _ = o.report(t, ""); r.Incident.Mail.Sent != 7*30 {
		t.Errorf("the next count has %d messages, want those of all seven domains", r.Incident.Mail.Sent)
	}
}
