package daemon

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
	"mailquorum/coordinator/notify/mail"
	"mailquorum/coordinator/notify/pagerduty"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/config"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/setup"
	"mailquorum/tests/fake/pagersim"
	"mailquorum/tests/fake/testnet"
)

// A destination is removed from `alerts` during an outage, but stays configured. It gets no new alerts,
// only the resolves of its open ones.
func TestADestinationWithoutAlertsHearsOfTheEnd(t *testing.T) {
	host := newHost(t, titledFile("mail")+"destinations: {siren: {type: command}, horn: {type: command}}\nalerts: {page: [horn]}\n")
	writeFile(host.ConfigPath(setup.CommandsDir, "siren"), "#!/bin/sh\n")
	writeFile(host.ConfigPath(setup.CommandsDir, "horn"), "#!/bin/sh\n")
	p := must((&planner{host: host, region: "eu"}).makePlan(true))
	routes := notificationRoutes(p.node, p.newest.Roster, must(Network{}.Destinations(p.node, 1, nil)))

	outage := notify.Event{Class: "outage", Severity: notify.Critical, Services: []string{p.newest.Roster.Services[0].Name}}
	if to := notify.MatchingRoutes(routes, outage); len(to) != 1 || to[0].StandIn != nil || to[0].To.Name() != "horn" {
		t.Errorf("an outage is told to %v, want horn alone", to)
	}
	if !slices.ContainsFunc(routes, func(r notify.Route) bool { return r.To.Name() == "siren" }) {
		t.Error("the alerts cannot be ended at siren")
	}
}

// All coordinators reload for a new version, but only one announces it.
func TestOneCoordinatorAnnouncesAVersion(t *testing.T) {
	r := wiretest.NewRoster([]string{"mail"}, "eu", "us", "ap")
	planOf := func(self roster.Node, version uint64) *plan {
		b := &bundle.Bundle{Content: bundle.Content{Version: version}, Roster: r}
		return &plan{self: self, newest: b, running: b, node: &config.Node{URL: "https://status.example"}}
	}
	pd := &pagersim.Server{}
	d := must(pagerduty.New(pagerduty.Config{URL: "https://pd.test", RoutingKey: secret.New("0123"), Transport: testnet.Transport{Handler: pd}}))

	for _, n := range r.Coordinators() {
		for _, before := range []*plan{nil, planOf(n, 2), planOf(n, 1)} { // a start, a reload, a new version
			if c, isOurs := configChange(before, planOf(n, 2), time.Now()); isOurs {
				c.Summary += strings.Repeat("ü", 2000)
				for _, to := range notify.ChangeDestinations([]notify.Route{{To: d}, {To: d}}) {
					sendChange(t.Context(), c, to, slog.New(slog.DiscardHandler))
				}
			}
		}
	}

	calls := pd.RecordedCalls()
	if len(calls) != 1 || calls[0].Effect != "noted" || !strings.Contains(string(calls[0].Payload), "version 2 of the configuration") || len(pd.Incidents()) != 0 {
		t.Errorf("want one change event: %+v", calls)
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
	e := notify.Event{Action: store.Trigger, Summary: "in and out refuse mail", Services: []string{"out", "in"}, Votes: vote.Table{Sum: "eu refused"}}
	e.Body = []string{"The server replies 554."}
	common := []string{e.Summary, e.Body[0]}
	for _, kind := range []string{"status", "runbook", "dashboard", "trace"} {
		e.Links, common = append(e.Links, notify.Link{Href: "https://" + kind, Text: kind, Kind: kind}), append(common, "https://"+kind)
	}

	url := secret.New(srv.URL)
	token := secret.New("t0ken")
	for kind, wants := range map[config.DestinationType][]string{
		config.Webhook:      {"Authorization: Bearer t0ken", `"service":"in,out"`, `"trace_url":"https://trace"`, "eu refused"},
		config.Alertmanager: {`"runbook_url":"https://runbook"`, "eu refused"},
		config.PagerDuty:    {`{"href":"https://trace","text":"trace"}`, "eu refused"},
		config.Teams:        {`"contentType":"application/vnd.microsoft.card.adaptive"`, `"type":"Action.OpenUrl"`},
		config.Slack:        {"https://trace|trace"},
		config.GoogleChat:   {"https://trace|trace"},
	} {
		to := config.NodeDestination{Name: string(kind), Secret: url, Token: token}
		to.Destination = config.Destination{Type: kind, URL: srv.URL, URLs: []string{srv.URL}, Allow: []string{"127.0.0.1"}}
		d, err := Network{}.newDestination(to, &config.Node{File: &config.File{}}, 1, mail.Config{}, nil)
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
