package terms

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/sla"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

var (
	monthStart = time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC)
	acme       = roster.Provider{Kind: roster.Gateway, Name: "acme"}
	outsider   = roster.Provider{Kind: roster.Outside, Name: "free"}

	delivered = downtime.Result{Outcome: probes.Delivered}
	lost      = downtime.Result{Outcome: probes.Lost, HasFailed: true}
)

// evaluateTenMinutes returns the account of a service each of whose routes has one outcome for ten minutes.
func evaluateTenMinutes(t *testing.T, s roster.Service, incidents []api.Incident, outcomes ...downtime.Result) api.SLA {
	t.Helper()
	a := evaluateUnder(t, Log{termsOf(monthStart, s)}, incidents, outcomes...)
	if len(a) != 1 {
		t.Fatalf("accounts: %+v", a)
	}
	return a[0]
}

// termsOf returns terms with one region, and the promise of acme.
func termsOf(from time.Time, services ...roster.Service) Terms {
	rule, _ := sla.FindPreset("mimecast")
	return new(Pool).Add(Configuration{From: from, Roster: &roster.Roster{Regions: []roster.Region{{Name: "eu"}}, Services: services}, Rules: map[string]sla.Rule{acme.Name: rule}})
}

func evaluateUnder(t *testing.T, terms Log, incidents []api.Incident, outcomes ...downtime.Result) []api.SLA {
	t.Helper()
	var canaries []downtime.Canary
	for minute := range 10 {
		for route, o := range outcomes {
			sent := monthStart.Add(time.Duration(minute) * time.Minute)
			canaries = append(canaries, downtime.Canary{Region: "eu", Route: string(rune('a' + route)), Sent: sent, Result: o})
		}
	}

	m := monthOf(terms, monthStart.Add(10*time.Minute), canaries)
	m.Incidents = incidents
	accounts, err := m.Evaluate(m.Services()[0])
	if err != nil {
		t.Fatal(err)
	}
	return accounts
}

// monthOf returns the month in which one service has had these canaries.
func monthOf(terms Log, now time.Time, canaries []downtime.Canary) Month {
	read := func(string, time.Time, time.Time) ([]downtime.Lane, error) { return downtime.Summarize(canaries), nil }
	meter := Meter{Terms: terms, Now: now, Read: read}
	return Month{Begin: monthStart, Now: now, Terms: terms, Measure: meter.Measure, Read: read}
}

// inboundThrough returns a service whose mail crosses these providers.
func inboundThrough(providers ...roster.Provider) roster.Service {
	route := roster.PathRoute{Name: "a"}
	for i := range providers {
		route.Crosses = append(route.Crosses, i)
	}
	return roster.Service{Name: "in", Interval: time.Minute, Path: &roster.Path{Direction: roster.Inbound, Providers: providers, Routes: []roster.PathRoute{route}}}
}

func TestAnOutsideProviderCostsNoMinute(t *testing.T) {
	s := inboundThrough(outsider, acme)
	setAside := downtime.Result{Outcome: probes.Failed, SetAside: excuse.Outside}

	if a := evaluateTenMinutes(t, s, nil, lost, delivered); a.Up != 10 {
		t.Errorf("one of two loses its mail: %d minutes are up", a.Up)
	}
	if a := evaluateTenMinutes(t, s, nil, setAside); a.Unknown != 10 || a.Count != (api.Mail{SetAside: 10}) {
		t.Errorf("the only one accepts no mail: %d minutes are unknown, and the count is %+v", a.Unknown, a.Count)
	}
	if a := evaluateTenMinutes(t, s, nil, lost); a.Down != 10 || a.Charges[0].Shared != 10 || a.Charges[0].Due != "" {
		t.Errorf("mail is lost, and nobody is named: %+v", a)
	}
}

// The incidents of a domain belong to its gateway, whoever is at fault.
func TestTheGatewayOfARemovedDomainPaysNotForOthers(t *testing.T) {
	tenant := roster.Provider{Kind: roster.Mailbox, Name: "tenant"}
	incidents := []api.Incident{{
		Subject: "delivery/acme", Services: []string{"in"}, Onset: monthStart,
		Suspicions: []api.Suspicion{{Service: "in", From: monthStart, Suspects: []roster.Provider{tenant}}},
	}}

	terms := Log{termsOf(monthStart, inboundThrough(outsider, acme, tenant)), termsOf(monthStart.Add(8 * time.Minute))}
	a := evaluateUnder(t, terms, incidents, lost)[0]
	if a.Minutes != 8 || len(a.Charges) != 2 || a.Charges[0].Up != 8 || a.Charges[0].Due != "" || a.Charges[1].Provider != tenant.Name || a.Charges[1].Down != 8 {
		t.Errorf("%+v", a)
	}
}

func TestAMinuteIsJudgedByTheConfigurationOfItsTime(t *testing.T) {
	first := termsOf(monthStart, inboundThrough(outsider, acme))
	first.Windows = []Window{
		{Services: []string{"in"}, From: monthStart, Until: monthStart.Add(2 * time.Minute)},
		{Services: []string{"in"}, From: monthStart.Add(7 * time.Minute), Until: monthStart.Add(time.Hour)},
	}
	want := evaluateUnder(t, Log{first}, nil, delivered)

	// Next month the file has another gateway, more regions, a weaker promise, and no window.
	later := termsOf(monthStart.AddDate(0, 1, 3), inboundThrough(outsider, roster.Provider{Kind: roster.Gateway, Name: "other"}))
	later.roster.hash[0]++
	later.roster.rest.Regions = []roster.Region{{Name: "eu"}, {Name: "us"}, {Name: "ap"}}
	later.Rules[acme.Name], _ = sla.FindPreset("google")
	if diff := cmp.Diff(want, evaluateUnder(t, Log{first, later}, nil, delivered)); diff != "" || want[0].Up != 5 {
		t.Errorf("%d minutes were up; -then +later:\n%s", want[0].Up, diff)
	}

	// The same edit after six minutes cancels the second window. Two regions of three have measured nothing since.
	later.From = monthStart.Add(6 * time.Minute)
	a := evaluateUnder(t, Log{first, later}, nil, delivered)[0]
	if a.Maintenance != 2 || a.Up != 4 || a.Unknown != 4 || len(a.Charges) != 2 || a.Charges[0].Unknown != 4 || a.Charges[1].Up != 0 {
		t.Errorf("%+v", a)
	}
}

func TestAWindowBeforeTheFirstCanaryChangesNothing(t *testing.T) {
	began := monthStart.AddDate(0, 0, 10)
	terms := Log{termsOf(began, inboundThrough(outsider, acme))}
	evaluate := func(hasEarlierMail bool, windows ...api.Remark) api.SLA {
		var canaries []downtime.Canary
		if hasEarlierMail {
			canaries = []downtime.Canary{{Region: "eu", Route: "a", Sent: monthStart.Add(-time.Hour), Result: delivered}}
		}
		for minute := range 60 {
			sent := began.Add(time.Duration(minute) * time.Minute)
			canaries = append(canaries, downtime.Canary{Region: "eu", Route: "a", Sent: sent, Result: delivered})
		}

		m := monthOf(terms, began.Add(time.Hour), canaries)
		m.Remarks = windows
		accounts, err := m.Evaluate(m.Services()[0])
		if err != nil {
			t.Fatal(err)
		}
		return accounts[0]
	}

	rule := terms[0].Rules[acme.Name]
	rule.Maintenance = 2 * time.Hour
	terms[0].Rules[acme.Name] = rule

	early := api.Remark{From: monthStart.Add(time.Hour), Until: monthStart.Add(3 * time.Hour)}
	if diff := cmp.Diff(evaluate(false), evaluate(false, early)); diff != "" {
		t.Errorf("-without +with the window:\n%s", diff)
	}

	across := api.Remark{From: began.Add(-time.Hour), Until: began.Add(10 * time.Minute)}
	if a := evaluate(false, early, across).Charges[0]; a.Maintenance != 10 || a.Up != 50 {
		t.Errorf("a window across the first canary: %+v", a)
	}
	if a := evaluate(true, early).Charges[0]; a.Maintenance != 120 {
		t.Errorf("a monitor that ran last month: %d minutes of maintenance", a.Maintenance)
	}
}
