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
		t.Fatalf("accounts of one service = %+v, want one", a)
	}
	return a[0]
}

// termsOf returns terms with one region, and the promise of acme.
func termsOf(from time.Time, services ...roster.Service) Terms {
	rule, _ := sla.FindPreset("mimecast")
	return new(Pool).Add(Configuration{
		From:   from,
		Roster: &roster.Roster{Regions: []roster.Region{{Name: "eu"}}, Services: services},
		Rules:  map[string]sla.Rule{acme.Name: rule},
	})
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
	return Month{Begin: monthStart, Now: now, Terms: terms, Maintenance: terms.ListWindows(monthStart, now), Measure: meter.Measure, Read: read}
}

// inboundThrough returns a service whose mail crosses these providers.
func inboundThrough(providers ...roster.Provider) roster.Service {
	route := roster.PathRoute{Name: "a"}
	for i := range providers {
		route.Crosses = append(route.Crosses, i)
	}
	return roster.Service{
		Name:     "in",
		Provider: acme.Name,
		Interval: time.Minute,
		Path:     &roster.Path{Direction: roster.Inbound, Providers: providers, Routes: []roster.PathRoute{route}},
	}
}

func TestAnOutsideProviderCostsNoMinute(t *testing.T) {
	s := inboundThrough(outsider, acme)
	setAside := downtime.Result{Outcome: probes.Failed, SetAside: excuse.Outside}

	t.Run("one of two loses its mail", func(t *testing.T) {
		if a := evaluateTenMinutes(t, s, nil, lost, delivered); a.Up != 10 {
			t.Errorf("minutes up = %d, want all 10", a.Up)
		}
	})
	t.Run("the only one accepts no mail", func(t *testing.T) {
		a := evaluateTenMinutes(t, s, nil, setAside)
		if a.Unknown != 10 {
			t.Errorf("minutes unknown = %d, want all 10", a.Unknown)
		}
		if diff := cmp.Diff(api.Mail{SetAside: 10}, a.Count); diff != "" {
			t.Errorf("count of the canaries (-want +got):\n%s", diff)
		}
	})
	t.Run("mail is lost, and nobody is named", func(t *testing.T) {
		a := evaluateTenMinutes(t, s, nil, lost)
		if a.Down != 10 {
			t.Errorf("minutes down = %d, want all 10", a.Down)
		}
		if got := a.Charges[0].Shared; got != 10 {
			t.Errorf("minutes that the gateway shares with other suspects = %d, want all 10", got)
		}
		if got := a.Charges[0].Due; got != "" {
			t.Errorf("credit due from the gateway = %q, want none", got)
		}
	})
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
	if a.Minutes != 8 {
		t.Errorf("minutes of a domain that was removed after 8 = %d, want 8", a.Minutes)
	}
	if len(a.Charges) != 2 {
		t.Fatalf("charges = %+v, want two: the gateway's and the tenant's", a.Charges)
	}
	if got := a.Charges[0]; got.Up != 8 || got.Due != "" {
		t.Errorf("in the tenant's outage, the gateway has %d minutes up and owes %q, want 8 and nothing", got.Up, got.Due)
	}
	if got := a.Charges[1]; got.Provider != tenant.Name || got.Down != 8 {
		t.Errorf("the second charge is %d minutes down to %q, want 8 to %q", got.Down, got.Provider, tenant.Name)
	}
}

func TestAMinuteIsJudgedByTheConfigurationOfItsTime(t *testing.T) {
	first := termsOf(monthStart, inboundThrough(outsider, acme))
	first.Windows = []Window{
		{Services: []string{"in"}, From: monthStart, Until: monthStart.Add(2 * time.Minute)},
		{Services: []string{"in"}, From: monthStart.Add(7 * time.Minute), Until: monthStart.Add(time.Hour)},
	}
	want := evaluateUnder(t, Log{first}, nil, delivered)
	if got := want[0].Up; got != 5 {
		t.Errorf("minutes up out of ten, of which five are maintenance = %d, want 5", got)
	}

	// Next month the file has another gateway, more regions, a weaker promise, and no window.
	later := termsOf(monthStart.AddDate(0, 1, 3),
		inboundThrough(outsider, roster.Provider{Kind: roster.Gateway, Name: "other"}))
	later.roster.hash[0]++
	later.roster.rest.Regions = []roster.Region{{Name: "eu"}, {Name: "us"}, {Name: "ap"}}
	later.Rules[acme.Name], _ = sla.FindPreset("google")
	if diff := cmp.Diff(want, evaluateUnder(t, Log{first, later}, nil, delivered)); diff != "" {
		t.Errorf("account after an edit in the next month, which must not change it (-want +got):\n%s", diff)
	}

	// The same edit after six minutes cancels the second window. Two regions of three have measured nothing since.
	later.From = monthStart.Add(6 * time.Minute)
	a := evaluateUnder(t, Log{first, later}, nil, delivered)[0]
	if got, want := [3]int{a.Maintenance, a.Up, a.Unknown}, [3]int{2, 4, 4}; got != want {
		t.Errorf("minutes of maintenance, up and unknown after an edit at minute 6 = %v, want %v", got, want)
	}
	if len(a.Charges) != 2 {
		t.Fatalf("charges after a change of the gateway = %+v, want two: the old one's and the new one's", a.Charges)
	}
	if got := a.Charges[0].Unknown; got != 4 {
		t.Errorf("minutes unknown for the gateway that was replaced at minute 6 = %d, want 4", got)
	}
	if got := a.Charges[1].Up; got != 0 {
		t.Errorf("minutes up for the new gateway, which no quorum has measured = %d, want 0", got)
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
		m.Maintenance = windows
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
		t.Errorf("account with a window before the first canary, against one without (-want +got):\n%s", diff)
	}

	across := api.Remark{From: began.Add(-time.Hour), Until: began.Add(10 * time.Minute)}
	if a := evaluate(false, early, across).Charges[0]; a.Maintenance != 10 || a.Up != 50 {
		t.Errorf("a window that ends ten minutes after the first canary gives %d minutes of maintenance and %d up, "+
			"want 10 and 50", a.Maintenance, a.Up)
	}
	if a := evaluate(true, early).Charges[0]; a.Maintenance != 120 {
		t.Errorf("minutes of maintenance in a window of two hours, if the monitor ran last month = %d, want 120",
			a.Maintenance)
	}
}

func TestOnlyCountedMinutesAreInferred(t *testing.T) {
	at := func(minute int) time.Time { return monthStart.Add(time.Duration(minute) * time.Minute) }
	for name, c := range map[string]struct {
		state          downtime.State
		suspects       []roster.Provider
		rule           sla.Rule
		down, inferred int
	}{
		"down":            {downtime.Down, []roster.Provider{acme}, sla.Rule{}, 10, 6},
		"a failing share": {downtime.Losing, []roster.Provider{acme}, sla.Rule{}, 10, 6},
		"delayed":         {downtime.Degraded, []roster.Provider{acme}, sla.Rule{}, 0, 0},
		"undecided":       {downtime.Down, []roster.Provider{acme, outsider}, sla.Rule{}, 0, 0},
		"too short":       {downtime.Down, []roster.Provider{acme}, sla.Rule{Shortest: time.Hour}, 0, 0},
		"in maintenance":  {downtime.Down, []roster.Provider{acme}, sla.Rule{Maintenance: time.Hour}, 8, 4},
	} {
		spans := []downtime.Span{
			{From: at(0), To: at(6), State: c.state, Suspects: c.suspects, IsInferred: true},
			{From: at(6), To: at(10), State: c.state, Suspects: c.suspects},
		}
		judge := sla.ChargedTo(acme.Name)
		a := sla.ComputeAccount(c.rule, at(0), sla.MinutesOf(spans, judge), []sla.Span{{From: at(0), To: at(2)}})
		if got := countInferred(spans, judge, a.Runs); got != c.inferred || a.Down != c.down {
			t.Errorf("%s: %d of %d minutes are inferred, want %d of %d", name, got, a.Down, c.inferred, c.down)
		}
	}
}
