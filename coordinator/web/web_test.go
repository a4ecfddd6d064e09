package web

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// fixed is a Source whose status never changes.
type fixed struct {
	status  api.Status
	updates []api.Remark
	traffic map[string]api.DirectionTraffic // in any range
	peers   map[string]api.GroupTraffic
	message api.Message
}

func (f fixed) Overview() api.Status { return f.status }
func (f fixed) DomainOverview(domain string) api.Status {
	f.status.Services = slices.DeleteFunc(slices.Clone(f.status.Services), func(s api.Service) bool {
		return s.Domain() != domain
	})
	return f.status
}
func (f fixed) IncidentLinks(api.Incident) []notify.Link {
	return []notify.Link{{Text: "Runbook", Href: "https://wiki.test/private"}}
}
func (f fixed) Days([]string) map[string][]api.Day {
	return map[string][]api.Day{
		"inbound": {{State: api.Unknown}, {
			State:    api.Down,
			Watched:  24 * time.Hour,
			Down:     time.Minute,
			Incident: "delivery/acme/3",
		}},
	}
}
func (f fixed) Traffic(_ []string, length time.Duration, until time.Time) (api.Traffic, bool) {
	end := cmp.Or(until, f.status.Now)
	return api.Traffic{Range: api.Range{From: end.Add(-length), To: end}, Directions: f.traffic, Groups: f.peers}, true
}
func (f fixed) IncidentTraffic(api.Incident) (api.Traffic, bool) {
	return f.Traffic(nil, time.Hour, time.Time{})
}

// GroupTraffic gives each lane the bars that the region eu has for its first service, as far as a real one has room.
func (f fixed) GroupTraffic(lanes map[string][]string, length time.Duration, until time.Time) (api.Traffic, bool) {
	t, _ := f.Traffic(nil, length, until)
	t.Directions, t.Groups = nil, map[string]api.GroupTraffic{}
	for key, services := range lanes {
		first := f.traffic[services[0]]
		bars := first.Lanes["eu"].Bars
		t.Groups[key] = api.GroupTraffic{Domains: len(services), Mail: first.Mail, Bars: bars[:min(len(bars), 75)]}
	}
	return t, true
}
func (f fixed) Message(_ string, _ time.Time, id probes.ID) (api.Message, error) {
	if id != f.message.ID {
		return api.Message{}, api.ErrNotFound
	}
	return f.message, nil
}
func (f fixed) Updates() []api.Remark                 { return f.updates }
func (f fixed) Incidents() []api.Incident             { return f.status.Incidents }
func (f fixed) AllIncidents() ([]api.Incident, error) { return f.status.Incidents, nil }
func (f fixed) Candidates(id string) []roster.Provider {
	if in, _ := f.Incident(id); !in.IsDelivery() {
		return nil
	}
	return providers[3:]
}
func (f fixed) Incident(id string) (api.Incident, bool) {
	i := slices.IndexFunc(f.status.Incidents, func(in api.Incident) bool { return in.ID == id })
	if i < 0 {
		return api.Incident{}, false
	}
	return f.status.Incidents[i], true
}

func outage() fixed {
	now := time.Date(2026, 11, 22, 10, 0, 0, 0, time.UTC)
	in := api.Incident{
		ID:         "delivery/acme/3",
		Subject:    "delivery/acme",
		Level:      "outage",
		Suspicions: []api.Suspicion{{Service: "inbound", From: now.Add(-time.Minute)}},
		Epoch:      3,
		Alerts:     1,
		State:      "open",
		Services:   []string{"inbound"},
		Provider:   "acme",
		Key:        "mailquorum/c/delivery/acme/3",
		Onset:      now.Add(-time.Minute),
		Opened:     now,
		Tally:      api.Tally{Mail: api.Mail{Sent: 9, OnTime: 3, Failed: 2, Awaited: 4}},
		Timeline:   []api.Event{{At: now, What: "opened", Text: "3 of 5 <regions>"}},
		VoteTable:  "eu ✗ overdue",
	}
	return fixed{status: api.Status{Cluster: "c", Node: "coord-1", Now: now, Incidents: []api.Incident{in},
		Services: []api.Service{{Name: "inbound", Provider: "acme", State: api.Down, Condition: verdict.Stuck,
			N: 5, Quorum: 3, Incident: in.ID, VoteTable: in.VoteTable,
			Regions: []api.Region{
				{
					Name:  "eu",
					Fresh: true,
					Vote: vote.Vote{
						Opinion: vote.Down,
						Reason:  vote.Overdue,
						Stage:   probes.StageTransit,
						Since:   now.Add(-90 * time.Second),
					},
				},
				{Name: "us", Fresh: false, Vote: vote.Vote{Opinion: vote.Down}},
			}}},
		Nodes: []api.Node{{Name: "agent-eu", Role: "agent", Region: "eu", Fresh: true,
			Troubles: []api.Trouble{{Text: "control web fails: <refused>", Since: now.Add(-time.Hour)}}}}}}
}

func get(t *testing.T, h http.Handler, path string) (int, string, http.Header) {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	b, _ := io.ReadAll(w.Body)
	if strings.Contains(string(b), "ZgotmplZ") {
		t.Errorf("GET %s has a link that the template has rejected:\n%s", path, b)
	}
	return w.Code, string(b), w.Header()
}

// wantEqual checks one value. what names the value and the situation.
func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %+v, want %+v", what, got, want)
	}
}

func TestAPIAnswersJSON(t *testing.T) {
	h := Handler(outage(), Options{})
	_, body, _ := get(t, h, "/api/v1/status")
	var st api.Status
	if err := json.Unmarshal([]byte(body), &st); err != nil {
		t.Fatalf("decoding the status: %v\n%s", err, body)
	}
	wantEqual(t, "reason of the first region's vote", st.Services[0].Regions[0].Vote.Reason, vote.Overdue)
	_, body, _ = get(t, h, "/api/v1/incidents/delivery/acme/3")
	var in api.Incident
	if err := json.Unmarshal([]byte(body), &in); err != nil {
		t.Fatalf("decoding the incident: %v\n%s", err, body)
	}
	wantEqual(t, "epoch of the incident delivery/acme/3", in.Epoch, 3)
	code, body, _ := get(t, Handler(fixed{}, Options{}), "/api/v1/incidents")
	if code != 200 || strings.TrimSpace(body) != "[]" {
		t.Errorf(`GET /api/v1/incidents without incidents = %d %q, want 200 "[]"`, code, body)
	}
}

func TestNothingCanBeWritten(t *testing.T) {
	h := Handler(outage(), Options{})
	for _, path := range []string{"/", "/api/v1/status", "/api/v1/incidents"} {
		t.Run(path, func(t *testing.T) {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("POST", path, strings.NewReader("x")))
			wantEqual(t, "status of POST "+path, w.Code, http.StatusMethodNotAllowed)
		})
	}
}

func TestPagesShowTheMonitorsZone(t *testing.T) {
	source := outage()
	source.status.Now = source.status.Now.In(api.LoadZone("Asia/Kolkata"))
	h := Handler(source, Options{})

	for _, path := range []string{"/", "/incidents/delivery/acme/3", "/public/", "/public/feed.atom"} {
		t.Run(path, func(t *testing.T) {
			_, body, _ := get(t, h, path)
			if !regexp.MustCompile(`15:29(:00)? IST`).MatchString(body) {
				t.Errorf("GET %s: want the onset as 15:29 IST in it, got:\n%s", path, body)
			}
			for _, inUTC := range []string{"UTC", ">09:59"} {
				if strings.Contains(body, inUTC) {
					t.Errorf("GET %s: want times only in IST, and no %q, got:\n%s", path, inUTC, body)
				}
			}
		})
	}
}
