package web

import (
	"encoding/json"
	"regexp"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
)

// withGoodVotes gives each service three regions, whose last mail arrived so long ago.
func withGoodVotes(f fixed, age time.Duration) fixed {
	for i := range f.status.Services {
		s := &f.status.Services[i]
		s.N = 3
		s.Quorum = 2
		for _, name := range []string{"eu", "us", "ap"} {
			up := vote.Vote{Opinion: vote.Up, Arrived: f.status.Now.Add(-age)}
			s.Regions = append(s.Regions, api.Region{Name: name, Fresh: true, Vote: up})
		}
	}
	return f
}

// inferredOutage stops the incoming mail of twelve domains. The first six have not been tested since.
func inferredOutage() fixed {
	f := withGoodVotes(domainOutage(12), 10*time.Minute)
	in := &f.status.Incidents[0]
	in.Services = nil
	for i := range 12 {
		s := &f.status.Services[3*i+2]
		s.State = api.Down
		s.Condition = verdict.Stuck
		s.Incident = in.ID
		s.Onset = in.Onset
		if i >= 6 {
			in.Services = append(in.Services, s.Name)
		}
	}
	return f
}

func TestOverviewHasARowForEachDomain(t *testing.T) {
	_, body, _ := get(t, Handler(fullDays{domainOutage(100)}, Options{}), "/?view=table")
	rows := regexp.MustCompile(`(?s)<tr class=.*?</tr>`).FindAllString(body, -1)
	if len(rows) != 100 {
		t.Fatalf("the overview of 100 domains has %d rows, want 100", len(rows))
	}

	wantTexts(t, "first row of the overview", rows[0],
		[]string{`href="?domain=d99.test"`, "stuck", "Inbound mail is stuck.", "<rect", "100 %", "9 s"})
	wantTexts(t, "second row of the overview", rows[1], []string{`href="?domain=d0.test"`, "working"})
	wantTexts(t, "overview", body, []string{"100 domains", "1 stuck, 99 working"})
}

func TestANewMonitorHasNoEmptyColumn(t *testing.T) {
	f := domainOutage(2)
	f.status.Services[5].Usual = 0
	days := fullDays{f}.Days(serviceNames(f.status.Services))
	for _, list := range days {
		for i := range list {
			list[i] = api.Day{State: api.Unknown}
		}
		list[89] = api.Day{State: api.Up, Watched: time.Minute}
	}

	for _, path := range []string{"/?view=table", "/public/"} {
		_, page, _ := get(t, Handler(givenDays{f, days}, Options{}), path)
		wantTexts(t, path, page, []string{">Today</th>", `<rect class="up" x="0"`}, `<rect class="none" x=`, ">Uptime</th>", ">Delivery time<")
	}
}

type givenDays struct {
	fixed
	days map[string][]api.Day
}

func (g givenDays) Days([]string) map[string][]api.Day { return g.days }

func TestDomainHasOneChartOfItsPeriod(t *testing.T) {
	f := domainOutage(2)
	samples := []api.Sample{{At: f.status.Now.Add(-time.Hour), Latency: time.Second}}
	f.traffic = map[string]api.DirectionTraffic{"d0.test-inbound": {Samples: samples, Median: time.Second, P95: time.Minute}}

	wantPage(t, f, "/?domain=d0.test", "The path of the mail", "Inbound mail1 s1 min", `d="M50 0h.01"`)
	wantPage(t, f, "/?domain=d0.test&period=1d", `d="M95.8 0h.01"`)
	if code, _, _ := get(t, Handler(f, Options{}), "/?domain=other.test"); code != 404 {
		t.Errorf("status of the page of an unknown domain = %d, want 404", code)
	}
}

func TestStatusOfADomainHasNothingOfAnother(t *testing.T) {
	f, opt := twoCustomers()
	in := &f.status.Incidents[0]
	in.ID = "delivery/acme/3"
	in.Subject = "delivery/acme"
	in.Summary = "Mail to d0.test and d1.test is stuck"
	in.Timeline[0].Text = in.Summary
	f.status.Cluster = "c"
	f.status.Services[2].Incident = in.ID
	f.status.Silences = []api.Remark{{Kind: api.Silence, Services: []string{"d0.test-internal", "d1.test-internal"}}}

	h := Handler(f, opt)
	_, page, _ := get(t, h, "/?domain=d0.test")
	wantTexts(t, "status page of d0.test", page,
		[]string{"No alerts are sent for internal mail of d0.test", "incidents/delivery/acme/3"}, "d1.test")

	var st api.Status
	_, body, _ := get(t, h, "/api/v1/status?domain=d0.test")
	wantTexts(t, "status of d0.test as JSON", body, nil, "d1.test")
	if err := json.Unmarshal([]byte(body), &st); err != nil {
		t.Fatalf("decoding the status of d0.test: %v\n%s", err, body)
	}
	if len(st.Incidents) != 1 {
		t.Fatalf("the status of d0.test has %d incidents, want 1", len(st.Incidents))
	}
	wantEqual(t, "canaries that the incident counts for d0.test", st.Incidents[0].Mail.Sent, 4)
}

func TestAllAffectedDomainsAreCounted(t *testing.T) {
	f := inferredOutage()
	wantPage(t, f, "/", "12 domains (6 confirmed by test messages)", "6 stuck", "6 probably stuck")
	wantPage(t, f, "/incidents/delivery/acme/3", "12 domains (6 confirmed by test messages)")
	wantPage(t, f, "/public/", "<h1>Incoming email is stuck for 12 domains.")
}

func TestDomainThatIsDownHasNoGreenRegion(t *testing.T) {
	_, body, _ := get(t, Handler(inferredOutage(), Options{}), "/?domain=d0.test")
	card := regexp.MustCompile(`(?s)id="service-d0.test-inbound".*?</section>`).FindString(body)
	wantTexts(t, "card of an untested service that is down",
		card, []string{"no arrival since the problem began"}, "#sign-up", "sight up")
}

func TestNothingIsGreenBesideAProblem(t *testing.T) {
	for want, change := range map[string]func(*api.Status){
		"A test mailbox is not getting its mail.": func(st *api.Status) {
			ticket := api.Incident{
				ID:      "mailbox/acme/1",
				Subject: "mailbox/acme",
				Level:   api.LevelMailbox,
				State:   api.IncidentOpen,
			}
			ticket.Services = []string{st.Services[0].Name}
			st.Incidents = []api.Incident{ticket}
		},
		"An account of the monitor is refused":  func(st *api.Status) { st.Services[0].Account = "refused: 535" },
		"An incident has been declared by Acme": func(st *api.Status) { st.Services[0].Declared = []string{"acme"} },
	} {
		t.Run(want, func(t *testing.T) {
			f := withGoodVotes(domainOutage(1), 0)
			f.status.Services = f.status.Services[:2]
			f.status.Incidents = nil
			wantPage(t, f, "/", `class="hero up"`)

			change(&f.status)
			wantPage(t, f, "/", want, `class="hero slow"`, "working: with a warning",
				"The monitor itself has a problem on the host agent-eu.")
		})
	}
}

func TestDaysOfADomainAreItsWorst(t *testing.T) {
	up := api.Day{State: api.Up, Watched: 24 * time.Hour}
	down := api.Day{State: api.Down, Watched: 24 * time.Hour, Down: 24 * time.Hour, Incident: "delivery/acme/3"}

	c := drawDays([][]api.Day{{up, up, up, up}, {up, up, down, up}}, false)
	if len(c.Bars) != 3 {
		t.Fatalf("bars of two days up, one down and one up = %+v, want 3", c.Bars)
	}
	wantEqual(t, "width of the bar of the two good days", c.Bars[0].Width, 2)
	wantEqual(t, "position of the bar of the bad day", c.Bars[1].X, 2)
	wantEqual(t, "incident of the bar of the bad day", c.Bars[1].Incident, down.Incident)
	wantEqual(t, "uptime in percent", c.Uptime, "75 %")
}

func TestADegradedDaySaysItsDowntimeInWholeWords(t *testing.T) {
	day := api.Day{Start: time.Date(2026, 5, 3, 0, 0, 0, 0, time.UTC), State: api.Degraded, Down: 22 * time.Minute}
	wantEqual(t, "its bar", drawDays([][]api.Day{{day}}, false).Bars[0].Text, "3 May: degraded, with 22 min of downtime")
	day.State = api.Down
	wantEqual(t, "that of an outage", drawDays([][]api.Day{{day}}, false).Bars[0].Text, "3 May: outage of 22 min")
}

func TestIncidentShowsWhoIsResponsible(t *testing.T) {
	f := domainOutage(1)
	in := &f.status.Incidents[0]
	in.Attribution = &api.Attribution{Provider: providers[3], Author: "annika", Reason: "case 4711"}
	in.Decision = &api.Remark{Provider: providers[3].Name, ProviderKind: providers[3].Kind}

	h := Handler(f, Options{Services: map[string]ServiceInfo{"d0.test-inbound": {DomainName: "d0.test"}}})
	for _, path := range []string{"/incidents/" + in.ID, actPath} {
		wantTexts(t, "GET "+path+" with a login", getAs(h, "ann", path), []string{
			"Name the responsible provider", `<option value="acme" selected>`,
			`<option value="microsoft">`, "withdraw the decision",
		}, `value="posteo"`)
	}

	wantPage(t, f, "/incidents/"+in.ID, "annika has named Acme as responsible",
		"case 4711", "mailquorum incidents responsible "+in.ID)
	public := readAll(t, h, "/public/") + readAll(t, h, "/public/domains/d0.test/")
	wantTexts(t, "public pages after a provider was named as responsible", public, nil, "annika", "4711")
}
