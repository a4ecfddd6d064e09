//go:build integration && linux

package integration

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/pagersim"
)

// TestAClosedAlertReturns takes an hour and a quarter, because alerts.repeat has its default too. PagerDuty closes the
// alert while the gateway still holds the mail, as its auto-resolve does.
func TestAClosedAlertReturns(t *testing.T) {
	c := startDefault(t)
	c.runLines("lab gateway hold in")
	first := c.awaitOneAlert(open)
	time.Sleep(2 * time.Minute) // a second host sends the trigger too

	body := fmt.Sprintf(`{"routing_key": %q, "event_action": "resolve", "dedup_key": %q}`, routingKey, first.Key)
	c.pager.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v2/enqueue", strings.NewReader(body)))
	c.awaitOneAlert(resolved)

	later := func() []pagersim.Incident { return c.alerts()[1:] }
	within(t, time.Hour+patience, "the alert returns", func() string {
		if len(later()) == 0 {
			return "it is still closed"
		}
		return ""
	})
	again := awaitOneAlert(t, later, open)
	c.Logf("returned %v after the first: %s", again.Opened.Sub(first.Opened).Round(time.Second), again.Summary)
	if again.Key != first.Key || again.Severity != first.Severity {
		t.Errorf("want the same alert again, got %+v after %+v", again, first)
	}

	repaired := time.Now()
	c.repair()
	c.Logf("resolved %v after the repair", awaitOneAlert(t, later, resolved).Resolved.Sub(repaired).Round(time.Second))
}

// TestAPagerIsReplaced gives the pager's name to another during an outage, and then restarts all hosts.
func TestAPagerIsReplaced(t *testing.T) {
	c := startDefault(t)
	c.runLines("lab gateway hold in")
	c.awaitOneAlert(open)

	c.edit("type: pagerduty", `type: pagerduty, url: "https://events.eu.pagerduty.com"`)
	c.enter("apply --force")
	awaitOneAlert(t, c.otherPager.Incidents, open)
	for _, region := range c.coordinators() {
		c.stop(region)
		c.restart(c.nodes[region])
	}
	c.awaitIncident(firstAtGateway, "is open", func(in api.Incident) bool { return in.Closed.IsZero() })
	c.awaitOneAlert(open)

	c.repair()
	c.awaitOneAlert(resolved)
	awaitOneAlert(t, c.otherPager.Incidents, resolved)
}
