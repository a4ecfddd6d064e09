package web

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
)

func optionsOf(f fixed) Options {
	opt := Options{Services: map[string]ServiceInfo{}, PublicURL: "https://status.test"}
	for _, s := range f.status.Services {
		opt.Services[s.Name] = ServiceInfo{Domain: s.Domain(), DomainName: s.Domain()}
	}
	return opt
}

func readSummary(t *testing.T, f fixed, root string) (s spSummary) {
	t.Helper()
	_, body, _ := get(t, PublicHandler(f, optionsOf(f)), root+"api/v2/summary.json")
	if err := json.Unmarshal([]byte(body), &s); err != nil {
		t.Fatalf("decoding the summary: %v\n%s", err, body)
	}
	return s
}

func TestStatuspageNeverCallsTheUnknownOperational(t *testing.T) {
	for state, want := range map[api.State]string{
		api.Up:           "none: operational",
		api.Regional:     "none: operational",
		api.Unknown:      "minor: degraded_performance",
		api.Blind:        "minor: degraded_performance",
		api.NotConfirmed: "minor: degraded_performance",
		api.Suspected:    "minor: degraded_performance",
		api.Down:         "minor: degraded_performance", // too short so far for an incident
	} {
		for domains := 1; domains <= 2; domains++ {
			f := domainOutage(domains)
			f.status.Incidents = nil
			f.status.Services[len(f.status.Services)-1].State = state

			s := readSummary(t, f, "/")
			i := slices.IndexFunc(s.Components, func(c spComponent) bool { return c.Name != "d0.test" })
			wantEqual(t, fmt.Sprintf("summary of %d domains if one direction is %s", domains, state),
				s.Status.Indicator+": "+s.Components[i].Status, want)
		}
	}

	// The domain's row says that its mail works again, although one direction is unknown.
	f := domainOutage(2)
	f.status.Services[5].State, f.status.Services[4].State = api.Recovering, api.Unknown
	wantEqual(t, "a recovering domain with an unknown direction", readSummary(t, f, "/").Components[0].Status, "degraded_performance")
}

func TestStatuspageTellsAnOutage(t *testing.T) {
	f := domainOutage(2)
	now := f.status.Now
	f.updates = []api.Remark{{ID: "a", Incident: f.status.Incidents[0].ID, At: now.Add(time.Second), Text: "We are on it."}}
	f.status.Silences = []api.Remark{{Kind: api.Maintenance, From: now.Add(time.Hour), Until: now.Add(2 * time.Hour)}}

	all := readSummary(t, f, "/")
	wantEqual(t, "status of all domains", fmt.Sprint(all.Status), "{major Incoming email is stuck for d1.test.}")
	wantEqual(t, "status of d1.test among them", all.Components[0].Status, "partial_outage")

	own := readSummary(t, f, "/domains/d1.test/")
	in := own.Incidents[0]
	wantEqual(t, "the incident", fmt.Sprint(in.Name, ", ", in.Status, ", ", in.Impact), "Incoming email is stuck, investigating, major")
	wantEqual(t, "its component", in.Components[0].Name+": "+in.Components[0].Status, "Incoming email: major_outage")
	wantEqual(t, "its newest update", in.Updates[0].Body, "We are on it.")
	wantEqual(t, "its link is to the domain's view", strings.HasPrefix(in.Link, "https://status.test/domains/d1.test/#"), true)
	wantEqual(t, "the maintenance", fmt.Sprint(own.Maintenances[0].Status, len(own.Maintenances[0].Components)), "scheduled3")

	for i := range f.status.Services[3:] {
		f.status.Services[3+i].State, f.status.Services[3+i].Incident = api.Down, f.status.Incidents[0].ID
	}
	wantEqual(t, "indicator if all mail is down", readSummary(t, f, "/domains/d1.test/").Status.Indicator, "critical")

	f.status.Silences = nil
	h := PublicHandler(f, optionsOf(f))
	_, other, _ := get(t, h, "/domains/d0.test/api/v2/summary.json")
	wantTexts(t, "summary of the other domain", other, []string{`"incidents":[]`, `"scheduled_maintenances":[]`, `"none"`}, "d1.test")
	_, status, _ := get(t, h, "/domains/d0.test/api/v2/status.json")
	wantTexts(t, "its status", status, []string{`"time_zone":"UTC"`, `"description":"Email works."`}, "components")
}

func TestEachUpdateKeepsTheStatusOfItsTime(t *testing.T) {
	f := domainOutage(1)
	in := &f.status.Incidents[0]
	in.State, in.Recovering = api.IncidentRecovering, f.status.Now.Add(time.Minute)
	in.Timeline = append(in.Timeline, api.Event{At: in.Recovering, What: api.EventRecovering})

	got := ""
	for _, u := range readSummary(t, f, "/").Incidents[0].Updates {
		got += u.Status + " "
	}
	wantEqual(t, "statuses of the recovery, the confirmation and the onset", got, "monitoring investigating investigating ")
}

func TestStatuspageHasAnAnnouncement(t *testing.T) {
	f := domainOutage(1)
	f.status.Incidents, f.status.Services[2].State = nil, api.Up
	f.status.Announcements = []api.Remark{{ID: "a", Made: f.status.Now, Text: "Outlook cannot connect."}}

	s := readSummary(t, f, "/")
	wantEqual(t, "indicator", s.Status.Indicator, "minor")
	wantEqual(t, "text of the incident", s.Incidents[0].Updates[0].Body, "Outlook cannot connect.")
}

func TestThePublicViewCarriesTheCompanysLook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := domainOutage(1)
		opt := optionsOf(f)
		opt.PublicHelp = "Call <IT> on 4711."
		css, failure := "", fs.ErrNotExist
		opt.ReadStyle = func() ([]byte, error) { return []byte(css), failure }
		h := PublicHandler(f, opt)

		for _, want := range []string{"", ":root { --link: teal }"} {
			for _, root := range []string{"/", "/domains/d0.test/"} {
				wantTexts(t, root, readAll(t, h, root), []string{`href="public.css"`, "Call &lt;IT&gt; on 4711."})
				code, got, header := get(t, h, root+"public.css")
				wantEqual(t, "answer to "+root+"public.css", fmt.Sprint(code, header.Get("Content-Type"), got), "200"+cssType+want)
			}

			css, failure = ":root { --link: teal }", nil // it needs no reload
			time.Sleep(viewMaxAge)
		}

		_, page, _ := get(t, Handler(f, opt), "/")
		wantTexts(t, "the administrator's page", page, nil, "public.css", "4711")
	})
}

func TestThePublicViewSaysWhichEmailIsTested(t *testing.T) {
	f := domainOutage(2)
	f.status.Incidents = nil
	f.status.Services = f.status.Services[:4] // d1.test has only internal mail
	f.status.NotWatched = []string{"a problem with its MX records"}
	h := PublicHandler(f, optionsOf(f))

	const all, limit = "We test incoming, outgoing and internal email", "only email between colleagues"
	wantTexts(t, "view of both", readAll(t, h, "/"), []string{all, "For d1.test, we test " + limit}, "MX records")
	wantTexts(t, "view of d0.test", readAll(t, h, "/domains/d0.test/"), []string{all}, limit)
	wantTexts(t, "view of d1.test", readAll(t, h, "/domains/d1.test/"), []string{"We test " + limit}, all, "MX records")
}

func TestAnUnreadableMailboxIsNotOnlyInternalEmail(t *testing.T) {
	for name, c := range map[string]struct{ tested, unreadable int }{
		"only internal mail is tested": {1, 0},
		"internal mail shows it first": {3, 0},
		"inbound mail shows it first":  {3, 2},
	} {
		f := domainOutage(1)
		f.status.Services[2].State, f.status.Services[2].Incident = api.Up, ""
		f.status.Services = f.status.Services[:c.tested]
		s, in := &f.status.Services[c.unreadable], &f.status.Incidents[0]
		s.State, s.Condition, s.Incident = api.Down, verdict.Unreadable, in.ID
		in.Services, in.OnlyUnreadable = []string{s.Name}, true

		texts := readAll(t, PublicHandler(f, optionsOf(f)), "/") + draftUpdate(f.status, *in)
		wantTexts(t, name, texts, []string{"<h1>Email cannot be read.", "<title>Email cannot be read</title>"},
			"Internal email cannot", "Incoming email cannot", "Internal email works")
	}
}

func TestThePublicViewKeepsTheStatesOfBeforeAReload(t *testing.T) {
	f := domainOutage(2)
	before := readAll(t, PublicHandler(f, optionsOf(f)), "/")
	f.status.BeforeReload = map[string]api.Service{}
	for i, s := range f.status.Services {
		f.status.Services[i] = api.Service{Name: s.Name, State: api.Unknown, Path: s.Path, Flow: s.Flow}
		s.Path = nil
		f.status.BeforeReload[s.Name] = s
	}
	wantEqual(t, "the view after a reload", readAll(t, PublicHandler(f, optionsOf(f)), "/"), before)
}

func TestAComponentIsUnderMaintenanceIfAllItsFailingMailIs(t *testing.T) {
	const in, out = "d1.test-inbound", "d1.test-outbound"
	for name, c := range map[string]struct {
		kind     string
		begins   time.Duration
		services []string
		want     string
	}{
		"a window for all mail":    {api.Maintenance, 0, nil, "under_maintenance"},
		"one for the failing mail": {api.Maintenance, 0, []string{in, out}, "under_maintenance"},
		"one for a part of it":     {api.Maintenance, 0, []string{in}, "partial_outage"},
		"one that has not begun":   {api.Maintenance, time.Minute, nil, "partial_outage"},
		"a silence":                {api.Silence, 0, nil, "partial_outage"},
	} {
		f := domainOutage(2)
		f.status.Services[4].State, f.status.Services[4].Incident = api.Down, f.status.Incidents[0].ID
		without := readSummary(t, f, "/")

		from := f.status.Now.Add(c.begins)
		f.status.Silences = []api.Remark{{Kind: c.kind, Services: c.services, From: from, Until: from.Add(time.Hour)}}
		s := readSummary(t, f, "/")
		wantEqual(t, "the failing domain with "+name, s.Components[0].Status, c.want)
		wantEqual(t, "the working domain with "+name, s.Components[1].Status, "operational")
		wantEqual(t, "the headline with "+name, s.Status, without.Status)

		_, body, _ := get(t, PublicHandler(f, optionsOf(f)), "/api/v2/components.json")
		wantTexts(t, "components.json with "+name, body, []string{`"page":{`, `"status":"` + c.want}, "incidents")
	}
}

// viewOf returns a public view with a row for each of the services.
func viewOf(services ...api.Service) publicView {
	v := publicView{frame: frame{Now: atMinute(50)}}
	for _, s := range services {
		v.Table.Rows = append(v.Table.Rows, row{look: look{Tone: toneOf(s)}, services: []api.Service{s}})
	}
	return v
}

func TestStatuspageRanksAnIncidentByItsComponents(t *testing.T) {
	for want, s := range map[string]api.Service{
		"major_outage critical investigating":      {State: api.Down},
		"partial_outage major investigating":       {State: api.Down, Extent: "some"},
		"degraded_performance minor investigating": {State: api.Degraded},
		"operational minor monitoring":             {State: api.Recovering},
	} {
		v := viewOf(s)
		updates := []publicUpdate{
			{At: atMinute(30), what: api.EventReopened}, {At: atMinute(20), what: api.EventRecovering}, {At: atMinute(10)},
		}
		v.Incidents = []publicIncident{
			{Lasts: s.IsFailing(), services: []string{s.Name}, Updates: updates},
			{Closed: atMinute(40), Updates: updates},
		}

		all := newStatuspageSummary(v).Incidents
		in := all[0]
		wantEqual(t, "unresolved incidents", len(all), 1)
		wantEqual(t, "component, impact and status", in.Components[0].Status+" "+in.Impact+" "+in.Status, want)
		wantEqual(t, "created and updated", api.Range{From: in.Created, To: in.Updated}, between(10, 30))
		wantPrinted(t, "updates", each(in.Updates, func(u spUpdate) any { return u.Status }),
			"[investigating monitoring investigating]")
		wantEqual(t, "two updates share their ID", in.Updates[0].ID == in.Updates[1].ID, false)
	}
}

func TestStatuspageHasAMaintenanceFromItsStartUntilItsEnd(t *testing.T) {
	v := viewOf(api.Service{Name: "in", State: api.Suspected}, api.Service{Name: "out", State: api.Up})
	v.interrupted = []string{"in"}
	v.Maintenance = []publicMaintenance{{From: atMinute(50), Until: atMinute(70), services: []string{"in"}}}

	s := newStatuspageSummary(v)
	m := s.Maintenances[0]
	wantPrinted(t, "status, impact and components", []any{m.Status, m.Impact, len(m.Components)}, "[in_progress none 1]")
	wantEqual(t, "its time", api.Range{From: m.From, To: m.Until}, between(50, 70))
	wantPrinted(t, "components", each(s.Components, func(c spComponent) any { return []any{c.Position, c.Status} }),
		"[[1 under_maintenance] [2 operational]]")
	wantEqual(t, "they share their ID", s.Components[0].ID == s.Components[1].ID, false)

	v.Now = atMinute(70)
	wantEqual(t, "the first at its end", newStatuspageSummary(v).Components[0].Status, "degraded_performance")
}
