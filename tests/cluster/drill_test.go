//go:build !race

package cluster

import (
	"fmt"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/pagersim"
)

func TestADrillAlertsTheDomainsTeamFromEachCoordinator(t *testing.T) {
	file := edited(smallFile,
		"gateway: acme}", "gateway: acme, alerts: {page: [other-team]}}",
		"destinations:\n", "destinations:\n  other-team: {type: pagerduty, url: \"https://other-team.pager.test\"}\n")

	inBubble(t, file, func(b *bubble) {
		b.SetDestinationTime(SlowestAnswer)
		drill := func() (results []string) {
			c := b.coordinator("eu-west")
			r, err := c.AddRemark(api.Remark{Kind: api.Drill, Author: "ann", Services: []string{Internal}, Until: time.Now().Add(time.Minute)})
			b.must(err)

			var all []api.DrillResult
			for range 4 * 60 { // as often as the command asks
				time.Sleep(time.Second)
				all, err = c.DrillResults(r.ID)
				b.must(err)
				if strings.Contains(fmt.Sprint(all), string(api.NotAccepted)) {
					b.Fatalf("a pager that is only slow is called refusing: %v", all)
				}
			}
			for _, result := range all {
				results = append(results, fmt.Sprint(result))
			}
			return slices.Sorted(slices.Values(results))
		}

		want := []string{"{ap-south other-team accepted accepted}", "{eu-west other-team accepted accepted}", "{us-east other-team accepted accepted}"}
		if got := drill(); !slices.Equal(got, want) {
			b.Errorf("results %q", got)
		}
		alerts := b.OtherTeam.Incidents()
		for _, p := range alerts {
			if p.Open() || p.Severity != "critical" || !strings.HasPrefix(p.Summary, "TEST: this is a test alert for example.test") {
				b.Errorf("alert %+v", p)
			}
		}
		if len(alerts) != 3 || len(b.Pager.Incidents()) != 0 {
			b.Errorf("%d alerts for the domain's team, want 3; for the others: %+v", len(alerts), b.Pager.Incidents())
		}

		// The others do not cover for a coordinator that cannot reach the pager.
		b.Hosts["us-east"].SetDown(true)
		want[2] = "{us-east other-team not tried not tried}"
		if got := drill(); !slices.Equal(got, want) {
			b.Errorf("without us-east: %q", got)
		}
		b.Hosts["us-east"].SetDown(false)
		time.Sleep(16 * time.Minute) // until the histories have been compared
		if alerts := b.OtherTeam.Incidents(); len(alerts) != 5 || slices.ContainsFunc(alerts, pagersim.Incident.Open) {
			b.Errorf("a drill that is over must not alert: %+v", alerts)
		}

		records, err := b.Hosts["eu-west"].Parts().History.ListRanks()
		b.must(err)
		for key := range records {
			if !strings.HasPrefix(key, "terms/") {
				b.Errorf("the history has %s", key)
			}
		}
		for _, path := range []string{"/public/", "/public/feed.atom", "/api/v1/incidents", "/api/v1/sla/" + time.Now().Format("2006-01")} {
			w := httptest.NewRecorder()
			b.Hosts["ap-south"].Parts().Handler.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
			if body := w.Body.String(); w.Code != 200 || strings.Contains(body, "TEST") || strings.Contains(body, "drill") || regexp.MustCompile(`delivery[/-]`).MatchString(body) {
				b.Errorf("%s: %d\n%s", path, w.Code, body)
			}
		}
	})
}
