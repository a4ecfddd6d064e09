//go:build integration && linux

package integration

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/probes"
	"mailquorum/tests/fake/pagersim"
)

// TestAgentKilled: a region dies with mail in flight, and finds that mail when it runs again.
func TestAgentKilled(t *testing.T) {
	t.Parallel()
	const region = "us-east"
	c := startSmallCluster(t)

	c.set("tenant", "hold", "agent2")
	c.awaitMetric(3, region, "mailquorum_canaries_pending")
	c.nodes[region].kill()
	var flying []probes.ID
	for id, canary := range c.journal(region) {
		if canary.Outcome.Open() && !canary.Accepted.IsZero() { // an interrupted submission may never arrive
			flying = append(flying, id)
		}
	}
	if len(flying) == 0 {
		t.Fatal("the journal has no accepted canary in flight")
	}

	c.restart(c.nodes[region])
	c.awaitMetric(float64(len(flying)), region, "mailquorum_canaries_pending")
	c.heal()
	within(t, patience, "the provider has delivered them, and the agent has deleted them", func() string {
		if left := c.set("tenant", "queue") + " " + c.set("tenant", "count", "agent2"); left != "0 0" {
			return "in the queue and in the mailbox: " + left
		}
		return ""
	})
	c.awaitVotes(vote.Up)

	c.stop(region)
	journal := c.journal(region)
	for _, id := range flying {
		if outcome := journal[id].Outcome; !outcome.HasArrived() {
			t.Errorf("canary %v was in flight, and is %s", id, outcome)
		}
	}
	c.wantNoDamage()
	c.wantNoAlert()
}

// TestCoordinatorKilled: the coordinator whose turn it is dies between deciding and alerting. Another one
// alerts, and the first does not alert again when it returns.
func TestCoordinatorKilled(t *testing.T) {
	t.Parallel()
	c := startSmallCluster(t)

	c.pager.SetFault(pagersim.Fault{Status: http.StatusServiceUnavailable})
	c.set("tenant", "smtp-down")
	in := c.awaitIncident(firstOutage, "is open", func(in api.Incident) bool { return in.State == "open" })
	var first string
	for _, region := range c.coordinators() {
		if notify.CoordinatorRank(in.Key, region, c.coordinators()) == 0 {
			first = region
		}
	}
	c.awaitMetric(1, first, "mailquorum_notifications_total", `action="trigger"`, `result="failed"`)
	c.nodes[first].kill()
	c.wantNoAlert()

	c.pager.SetFault(pagersim.Fault{})
	if alert := c.awaitOneAlert(open); alert.Key != in.Key {
		t.Errorf("the alert has the key %s, want %s", alert.Key, in.Key)
	}

	c.restart(c.nodes[first])
	c.awaitIncident(firstOutage, "was alerted by another", func(in api.Incident) bool { return isAlerted(in) && in.AlertedBy != first })
	c.awaitVotes(vote.Down)
	time.Sleep(3 * c.file.Timing.Rank) // a turn of each
	if n, err := c.metric(first, "mailquorum_notifications_total", `action="trigger"`, `result="sent"`); n != 0 || err != nil {
		t.Errorf("%s has alerted again: %s", first, fmt.Sprint(n, err))
	}

	c.heal()
	c.awaitOneAlert(resolved)
	c.wantNoDamage()
}
