package cli

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/pagerduty"
	"mailquorum/coordinator/store"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/internal/testing/pagerdutytest"
	"mailquorum/internal/testing/wiretest"
)

// A destination is removed from pages during an outage, but stays configured. It gets no new pages,
// only the resolves of its open ones.
func TestWhoIsLeftOutOfPagesHearsOfTheEnd(t *testing.T) {
	c := &config.Config{Coordinator: config.Coordinator{Destinations: []config.Destination{{Name: "siren", Command: []string{"/bin/true"}}, {Name: "horn", Command: []string{"/bin/true"}}},
		Pages: []config.Pages{{To: []string{"horn"}, Subjects: []string{"outage"}, AtLeast: "info"}}}}
	routes, err := notificationRoutes(c)
	if err != nil {
		t.Fatal(err)
	}
	if to := notify.MatchingRoutes(routes, notify.Event{Class: "outage", Severity: notify.Critical}); len(to) != 1 || to[0].StandIn != nil || to[0].To.Name() != "horn" {
		t.Errorf("an outage is told to %v, want horn alone", to)
	}
	if !slices.ContainsFunc(routes, func(r notify.Route) bool {
		return r.To.Name() == "siren"
	}) {
		t.Error("the pages cannot be ended at siren")
	}
}

// The node that reloads announces it. All nodes reload for a new roster, but only one coordinator
// announces that.
func TestChangesAreTold(t *testing.T) {
	of := func(node string, services ...string) *config.Config {
		c := &config.Config{Node: node}
		c.Members, c.HTTP.URL = wiretest.NewRoster(services, "eu", "us", "ap"), "https://status.example"
		return c
	}
	pd := &pagerdutytest.Server{}
	d, err := pagerduty.New(pagerduty.Config{URL: "https://pd.test", RoutingKey: secret.New("0123"), Transport: pd})
	if err != nil {
		t.Fatal(err)
	}
	routes := []notify.Route{{To: d}, {To: d}}
	told := 0
	for _, n := range of("", "mail").Members.Coordinators() {
		c, ok := configChange(of(n.Name, "mail"), of(n.Name, "mail"), time.Now())
		if !ok || !strings.Contains(c.Summary, n.Name+" reloaded") {
			t.Errorf("%s tells %q: %v", n.Name, c.Summary, ok)
		}
		if c, ok = configChange(of(n.Name, "mail"), of(n.Name, "mail", strings.Repeat("x", 32)), time.Now()); ok {
			told++
			c.Summary += strings.Repeat("ü", 2000)
			sendChange(t.Context(), c, routes, slog.New(slog.DiscardHandler))
		}
	}
	calls := pd.RecordedCalls()
	if told != 1 || len(calls) != 1 || calls[0].Effect != "noted" || !strings.Contains(string(calls[0].Payload), "of the roster of ") || len(pd.Incidents()) != 0 {
		t.Errorf("%d coordinators tell of the roster: %+v", told, calls)
	}
}

// Each kind of destination gets the summary and all links. The receiver refuses and echoes the
// token, which must not reach the error.
func TestEveryDestinationGetsTheLinks(t *testing.T) {
	requests := make(chan string, 1)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		dump, _ := httputil.DumpRequest(r, true)
		requests <- string(dump)
		http.Error(w, r.Header.Get("Authorization"), http.StatusUnauthorized)
	}))
	defer srv.Close()
	e := notify.Event{Action: store.Trigger, Summary: "in and out refuse mail", Services: []string{"out", "in"}, Votes: api.VoteTable{Sum: "eu refused"}}
	common := []string{e.Summary, "eu refused"}
	for _, kind := range []string{"status", "runbook", "dashboard", "trace"} {
		e.Links, common = append(e.Links, notify.Link{Href: "https://" + kind, Text: kind, Kind: kind}), append(common, "https://"+kind)
	}
	at, token := config.Endpoint{URL: config.Secret{Secret: secret.New(srv.URL)}, Allow: []string{"127.0.0.1"}}, config.Secret{Secret: secret.New("t0ken")}
	c := &config.Config{}
	c.Members = wiretest.NewRoster([]string{"in"}, "eu")
	for to, wants := range map[*config.Destination][]string{
		{Webhook: &config.Webhook{Endpoint: at, Token: token}}:                         {"Authorization: Bearer t0ken", `"service":"in,out"`, `"trace_url":"https://trace"`},
		{Alertmanager: &config.Alertmanager{URLs: []string{srv.URL}, Allow: at.Allow}}: {`"runbook_url":"https://runbook"`},
		{PagerDuty: &config.PagerDuty{URL: srv.URL, RoutingKey: token}}:                {`{"href":"https://trace","text":"trace"}`},
		{Teams: &at}: {`"contentType":"application/vnd.microsoft.card.adaptive"`, `"type":"Action.OpenUrl"`},
		{Slack: &at}: {"https://trace|trace"},
	} {
		d, err := buildDestination(*to, c)
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Send(t.Context(), e); err == nil || !strings.Contains(err.Error(), "status 401") || strings.Contains(err.Error(), "t0ken") {
			t.Fatalf("%s: %v", d.Name(), err)
		}
		got := <-requests
		for _, want := range append(wants, common...) {
			if !strings.Contains(got, want) {
				t.Errorf("%s lacks %s:\n%s", d.Name(), want, got)
			}
		}
	}
}
