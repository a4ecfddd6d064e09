//go:build integration

package integration

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// TestAStopEasesIntoALoss takes about 20 minutes. The gateway releases its queue, and then discards a third of the new
// mail. Postfix draws those at random, so one run in about 50 sees ten arrivals in a row, and fails.
func TestAStopEasesIntoALoss(t *testing.T) {
	c := startDefault(t)
	c.runLines("lab gateway hold in")
	c.awaitOneAlert(open)

	c.set("gateway", "set", "smtpd_sender_restrictions=permit_mynetworks,check_client_access randmap:{DISCARD,DUNNO,DUNNO}")
	c.runLines("lab gateway release")
	time.Sleep(12 * time.Minute)

	c.awaitOneAlert(open)
	c.awaitIncident(firstAtGateway, "is still an outage", func(in api.Incident) bool { return in.Level == api.LevelOutage })
	if lowered := c.chat.find("Degraded: "); lowered != nil {
		t.Errorf("the room has read:\n%s", strings.Join(lowered, "\n"))
	}
	c.Logf("the room has read:\n%s", strings.Join(c.findNews("critical"), "\n"))
}

// TestAStopCostsFewFollowUps holds the inbound mail for ten minutes, and counts the follow-ups of all three hosts.
func TestAStopCostsFewFollowUps(t *testing.T) {
	c := startDefault(t)
	count := func() (sum float64) {
		for _, region := range c.agents() {
			n, err := c.metric(region, "mailquorum_canaries_sent_total", `direction="inbound"`, `kind="follow_up"`)
			if err != nil {
				t.Fatal(err)
			}
			sum += n
		}
		return sum
	}

	before := count()
	c.runLines("lab gateway hold in")
	time.Sleep(10 * time.Minute)
	c.awaitOneAlert(open)
	during := count() - before

	repaired := time.Now()
	c.repair()
	took := c.awaitOneAlert(resolved).Resolved.Sub(repaired).Round(time.Second)
	after := count() - before - during

	c.Logf("%.0f follow-ups during the stop and %.0f after it; resolved %v after the repair", during, after, took)
	if during > 20 || after < 8 || after > 20 {
		t.Error("want at most 20 for each, and at least 8 for the proof")
	}
}
