package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
)

// twoCustomers has an incident that stops the inbound mail of d1.test, and delays that of d0.test.
// The cluster and the provider bear the name of d1.test.
func twoCustomers() (fixed, Options) {
	const slow, down = "d0.test-inbound", "d1.test-inbound"
	f := domainOutage(2)
	f.status.Cluster = "d1.test"
	in := &f.status.Incidents[0]
	in.ID = "delivery/d1.test/3"
	in.Subject = "delivery/d1.test"
	in.Services = []string{slow, down}
	in.Impacts = append(in.Impacts, api.Impact{Service: slow, Level: api.LevelDegraded})
	in.MailByService = map[string]api.Mail{slow: {Sent: 4, Awaited: 4}, down: {Sent: 5, Failed: 5}}
	f.status.Services[2].State, f.status.Services[2].Condition = api.Degraded, verdict.Stuck
	f.status.Services[2].Effect = api.EffectDelayed
	f.status.Services[5].Condition = verdict.Refused
	f.status.Services[2].Incident = in.ID
	f.status.Services[5].Incident = in.ID

	opt := Options{Services: map[string]ServiceInfo{}}
	for _, s := range f.status.Services {
		opt.Services[s.Name] = ServiceInfo{
			Title:      string(s.Path.Direction) + " of " + s.Domain(),
			Domain:     s.Domain(),
			DomainName: s.Domain(),
		}
	}
	return f, opt
}

// readAll returns the public page, the feed and the Statuspage summary below a path.
func readAll(t *testing.T, h http.Handler, root string) (all string) {
	t.Helper()
	for _, path := range []string{"", "feed.atom", "api/v2/summary.json", "api/v2/components.json"} {
		code, body, _ := get(t, h, root+path)
		if code != http.StatusOK {
			t.Errorf("status of GET %s = %d, want 200", root+path, code)
		}
		all += body
	}
	return all
}

// wantTexts checks that text has each wanted string, and no unwanted one in any case of letters. what names the text
// and the situation.
func wantTexts(t *testing.T, what, text string, wanted []string, unwanted ...string) {
	t.Helper()
	for _, s := range wanted {
		if !strings.Contains(text, s) {
			t.Errorf("%s: want %q in it, got:\n%s", what, s, text)
		}
	}
	for _, s := range unwanted {
		if i := strings.Index(strings.ToLower(text), strings.ToLower(s)); i >= 0 {
			t.Errorf("%s: want no %q in it, got it here: %.200s", what, s, text[max(0, i-100):])
		}
	}
}

func TestDomainSeesNothingOfAnother(t *testing.T) {
	f, opt := twoCustomers()
	now := f.status.Now
	id := f.status.Incidents[0].ID
	f.updates = []api.Remark{
		{ID: "a", Incident: id, At: now, Author: "annika", Text: "It hits everybody. <b>"},
		{ID: "b", Incident: id, At: now, Services: []string{"d1.test-inbound"}, Text: "Only for the other"},
		{ID: "c", Incident: id, At: now, IsWithheld: true, Text: "It hits d1.test and d0.test."},
	}
	f.status.Silences = []api.Remark{
		{
			Kind:     api.Maintenance,
			Services: []string{"d1.test-internal", "d0.test-internal"},
			From:     now.Add(time.Hour),
			Text:     "a reason",
		},
		{Kind: api.Maintenance, Services: []string{"d1.test-outbound"}},
	}

	h := PublicHandler(f, opt)
	wantTexts(t, "public pages of d0.test", readAll(t, h, "/domains/d0.test/"),
		[]string{
			"Incoming email is stuck", "Not known yet", "It hits everybody. &lt;b&gt;",
			"<title>Maintenance: internal email of d0.test</title>",
		},
		"d1.test", "refused", "Only for", "Maintenance: outgoing", "a reason", "annika")
	wantTexts(t, "public pages of d1.test", readAll(t, h, "/domains/d1.test/"),
		[]string{"Incoming email is refused", "must be sent again", "Only for the other"},
		"d0.test", "is stuck", "Not known yet")
}

func TestPublicByDomainHasNoListOfDomains(t *testing.T) {
	f, opt := twoCustomers()
	opt.ByDomain = true
	for path, want := range map[string]int{
		"/": 200, "/domains/D0.Test/": 200, "/static/style.css": 200, "/feed.atom": 404, "/domains/": 404, "/domains/d2.test/": 404,
		"/domains/d0.test": 303, "/domains/d0.test/": 200, "/domains/d0.test/static/style.css": 200,
		"/api/v2/components.json": 404, "/domains/d0.test/api/v2/components.json": 200,
		"/api/v2/status.json": 404, "/api/v2/summary.json": 404, "/domains/d0.test/api/v2/status.json": 200,
	} {
		t.Run(path, func(t *testing.T) {
			if code, _, _ := get(t, PublicHandler(f, opt), path); code != want {
				t.Errorf("status of GET %s = %d, want %d", path, code, want)
			}
		})
	}
}

func TestShortInterruptionRaisesNoBanner(t *testing.T) {
	f := outage()
	in := &f.status.Incidents[0]
	in.Alerts = 0
	wantTexts(t, "public pages before any alert", readAll(t, PublicHandler(f, Options{}), "/"),
		[]string{"<h1>No lasting problem", ">unknown: checking<"},
		`<tr class="up">`, "Our test messages are arriving", "is stuck", `<tr class="down">`, "<entry>")

	f.updates = []api.Remark{{ID: "a", Incident: in.ID, At: f.status.Now, Text: "We know."}}
	wantTexts(t, "public pages after an update was published", readAll(t, PublicHandler(f, Options{}), "/"),
		[]string{"inbound is stuck", "We know."})

	// A delay never pages, but its ticket makes it public.
	f.updates = nil
	f.status.Services[0].State, f.status.Services[0].Condition = api.Degraded, verdict.Stuck
	in.Timeline[0].Revision = "1"
	wantTexts(t, "public pages after a ticket", readAll(t, PublicHandler(f, Options{}), "/"),
		[]string{"<h1>inbound is stuck"})
}

func TestPublicDocumentsCanBeCached(t *testing.T) {
	h := PublicHandler(outage(), Options{})
	_, _, header := get(t, h, "/")
	r := httptest.NewRequest("GET", "/", nil)
	r.Header.Set("If-None-Match", header.Get("ETag"))
	w := httptest.NewRecorder()

	h.ServeHTTP(w, r)
	wantEqual(t, "status of the public page with its ETag", w.Code, http.StatusNotModified)
	wantEqual(t, "Cache-Control of the public page", header.Get("Cache-Control"), "public, max-age=0, s-maxage=5")
	wantEqual(t, "Vary of the public page", header.Get("Vary"), "Accept-Encoding")
}

// pastOutage says that a day of d0.test-inbound belongs to the first incident.
type pastOutage struct{ fixed }

func (f pastOutage) Days([]string) map[string][]api.Day {
	return map[string][]api.Day{"d0.test-inbound": {{State: api.Down, Incident: f.status.Incidents[0].ID}}}
}

func TestDomainThatWasNotTriedHearsOfTheOutage(t *testing.T) {
	f, opt := twoCustomers()
	in := &f.status.Incidents[0]
	in.Services = in.Services[1:]
	in.Impacts = in.Impacts[:1]
	delete(in.MailByService, "d0.test-inbound")
	f.updates = []api.Remark{{ID: "a", Incident: in.ID, At: f.status.Now, Text: "We know."}}
	s := &f.status.Services[2]
	s.State, s.Condition = api.Down, verdict.Stuck
	wantTexts(t, "pages of the untested domain during the outage",
		readAll(t, PublicHandler(f, opt), "/domains/d0.test/"),
		[]string{"<h1>Incoming email is stuck", "We know.", "Not known yet"}, "d1.test")

	s.State = api.Up
	s.Incident = ""
	in.State = api.IncidentClosed
	in.Closed = f.status.Now
	in.Spans = []api.Span{
		{Service: in.Services[0], From: in.Closed.Add(-time.Minute), To: in.Closed, State: api.Down, Minutes: 1, Down: 1},
	}
	wantTexts(t, "pages of the untested domain after an outage that none of its days has",
		readAll(t, PublicHandler(f, opt), "/domains/d0.test/"), nil, "We know.", "Incoming email was")
	wantTexts(t, "pages of the untested domain after an outage that one of its days has",
		readAll(t, PublicHandler(pastOutage{f}, opt), "/domains/d0.test/"),
		[]string{"Incoming email was stuck for 1 min", "We know."}, "d1.test")
}
