package web

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/view"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
)

// taint writes "private" into every text below v, also in fields that are added later.
func taint(v reflect.Value) { fillTexts(v, "private") }

func fillTexts(v reflect.Value, text string) {
	switch {
	case !v.CanSet():
	case v.Kind() == reflect.String:
		v.SetString(text)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillTexts(v.Elem(), text)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillTexts(v.Index(0), text)
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf(text).Convert(v.Type().Key()), reflect.Zero(v.Type().Elem()))
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fillTexts(v.Field(i), text)
		}
	}
}

// Every text of this incident is another customer's, also in a field that is added later.
func TestACustomersIncidentHasNothingOfAnother(t *testing.T) {
	var in api.Incident
	taint(reflect.ValueOf(&in).Elem())

	// Only these are common to all customers.
	in.ID, in.Subject, in.Provider = "delivery/acme/3", "delivery/acme", "acme"
	in.State, in.Level = api.IncidentOpen, api.LevelOutage
	in.Unaffected, in.Uncounted = nil, nil
	in.Timeline[0].What = api.EventOpened
	in.FalseAlarm.Kind = api.FalseAlarm

	const service = "a.test-inbound"
	in.Services = append(in.Services, service)
	st := api.Status{Services: []api.Service{{Name: service, Path: &roster.Path{Domain: "a.test"}}}}
	own, err := json.Marshal(view.Reader{Domain: "a.test", Status: st}.ForPublic([]api.Incident{in}, nil))
	if err != nil {
		t.Fatal(err)
	}
	wantTexts(t, "incident for the customer a.test", string(own),
		[]string{service, `"what":"opened"`}, "private", "outage")
}

func TestPublicViewLeaksNothing(t *testing.T) {
	var st api.Status
	taint(reflect.ValueOf(&st).Elem())
	// Only these texts are public.
	s, in, q := &st.Services[0], &st.Incidents[0], &st.Silences[0]
	st.Cluster, st.Now = "c", outage().status.Now
	s.Name, s.State = "inbound", api.Down
	q.Kind, q.Services = api.Maintenance, []string{"inbound"}
	in.ID, in.Subject, in.Provider = "delivery/acme/3", "delivery/acme", "acme"
	in.Services, in.Summary = []string{"inbound"}, "Mail stops at private"
	s.Path.Domain = "a.test"
	s.Incident = in.ID
	s.Condition = verdict.Stuck
	s.Path.Direction = roster.Inbound
	in.Alerts = 1
	s.Samples[0] = api.Sample{At: st.Now, Latency: time.Second}
	for what := range eventLooks {
		e := in.Timeline[0]
		e.At, e.What, e.Via = st.Now, what, ""
		in.Timeline = append(in.Timeline, e)
	}
	opt := Options{
		Support:  map[string]string{"acme": "private"},
		Buttons:  []Button{{"private", "/"}},
		Services: map[string]ServiceInfo{"inbound": {DomainName: "a.test"}},
	}
	for _, in.State = range []api.IncidentState{api.IncidentOpen, api.IncidentRecovering} {
		for _, path := range []string{
			"/", "/feed.atom", "/api/v2/status.json", "/api/v2/summary.json", "/api/v2/components.json",
			"/domains/a.test/", "/domains/a.test/feed.atom", "/domains/a.test/api/v2/summary.json",
		} {
			t.Run(fmt.Sprint(in.State, " at ", path), func(t *testing.T) {
				code, body, _ := get(t, PublicHandler(fixed{status: st}, opt), path)
				wantTexts(t, fmt.Sprintf("GET %s (status %d)", path, code), body, []string{"Incoming email"}, "private")
			})
		}
	}
	for _, path := range []string{
		"/api/v1/status", "/metrics", "/incidents/delivery/acme/3", "/static/..%2ftemplates%2fstatus.tmpl",
	} {
		t.Run(path, func(t *testing.T) {
			if code, _, _ := get(t, PublicHandler(fixed{status: st}, opt), path); code/100 != 4 {
				t.Errorf("status of GET %s at the public handler = %d, want 4xx", path, code)
			}
		})
	}
}

func TestFeed(t *testing.T) {
	f := outage()
	f.status.Incidents = append(f.status.Incidents, api.Incident{Subject: "account/acme"})
	_, body, _ := get(t, PublicHandler(f, Options{PublicURL: "https://status.test"}), "/feed.atom")
	var feed struct {
		XMLName xml.Name `xml:"http://www.w3.org/2005/Atom feed"`
		ID      string   `xml:"id"`
		Entries []string `xml:"entry>id"`
		Updated string   `xml:"entry>updated"`
		Content string   `xml:"entry>content"`
	}
	if err := xml.Unmarshal([]byte(body), &feed); err != nil {
		t.Fatalf("decoding the feed: %v\n%s", err, body)
	}
	wantEqual(t, "ID of the feed", feed.ID, "urn:mailquorum:c")
	wantEqual(t, "IDs of the entries", fmt.Sprint(feed.Entries), "[urn:mailquorum:c:delivery-acme-3]")
	wantEqual(t, "time of the entry's update", feed.Updated, "2026-11-22T10:00:00Z")
	wantTexts(t, "content of the entry", feed.Content, []string{"were refused"})
	wantTexts(t, "feed", body, []string{"https://status.test/#delivery-acme-3"})
}

type countedSource struct {
	fixed
	calls int
}

func (c *countedSource) Overview() api.Status { c.calls++; return c.status }

func TestCrowdSharesOneRendering(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &countedSource{fixed: outage()}
		h := PublicHandler(source, Options{})
		for range 1000 {
			get(t, h, "/")
			time.Sleep(10 * time.Millisecond)
		}
		if source.calls != 2 {
			t.Errorf("1,000 requests in ten seconds render the page %d times, want 2", source.calls)
		}
	})
}

func TestThePublicChartHasNoFalseAlarm(t *testing.T) {
	f := outage()
	now := f.status.Now
	s, in := &f.status.Services[0], &f.status.Incidents[0]
	s.State, s.Incident = api.Up, ""
	in.State, in.Onset, in.Closed = api.IncidentClosed, now.Add(-32*time.Minute), now.Add(-28*time.Minute)
	for i, latency := range []time.Duration{time.Second, 777 * time.Second, time.Second} {
		s.Samples = append(s.Samples, api.Sample{At: now.Add(time.Duration(15*i-45) * time.Minute), Latency: latency})
	}

	wantTexts(t, "public pages after an incident", readAll(t, PublicHandler(f, Options{}), "/"),
		[]string{">1 h</text>", `<details class="card" id="chart">`})
	in.FalseAlarm = &api.Remark{Kind: api.FalseAlarm}
	wantTexts(t, "public pages after a false alarm", readAll(t, PublicHandler(f, Options{}), "/"),
		[]string{">1 s</text>", `class="dots`}, ">1 h</text>")
}
