//go:build integration && linux

package integration

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// The sender's Postfix keeps each message for 20 seconds, and the gateway then refuses it. So each one is overdue before
// its bounce comes.
func TestSlowBounces(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T) *cluster {
		t.Parallel()
		c := row{hasOneOutside: true}.start(startLab(t))
		t.Cleanup(func() { t.Logf("the room heard:\n%s", strings.Join(c.findNews(""), "\n")) })
		c.awaitDeliveries(120) // by then, a message is overdue after ten seconds
		return c
	}

	t.Run("inbound mail is refused", func(t *testing.T) {
		c := start(t)
		c.runLines("lab outside late 20 out; lab gateway answer '550 5.7.1 no' in")
		c.awaitOneAlert(open)
		time.Sleep(3 * time.Minute)
		for _, text := range c.findNews("critical") {
			if lacks := findMissing(text, "inbound mail is refused", "replies 550 5.7.1"); lacks != "" {
				t.Errorf("an alert: %s", lacks)
			}
		}

		c.repair()
		c.awaitOneAlert(resolved)
	})

	t.Run("our account is blocked", func(t *testing.T) {
		c := start(t)
		began := time.Now()
		c.runLines("lab tenant late 20 out; lab gateway answer '550 5.1.8 Access denied, bad outbound sender' out")
		alert := awaitOneAlertOf(t, c.alerts, api.SubjectBlind, open)
		t.Logf("alerted after %v", alert.Opened.Sub(began).Round(time.Second))
		time.Sleep(3 * time.Minute)
		if resolves := c.findNews("resolved"); resolves != nil {
			t.Errorf("while all mail bounces: %q", resolves)
		}

		c.repair()
		awaitOneAlertOf(t, c.alerts, api.SubjectBlind, resolved)
		c.awaitNews("resolved", "can use its accounts again")
	})
}
