//go:build integration && linux

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// groupFile returns a file whose domains each have a mailbox of their own, behind one gateway.
func groupFile(domains int) string {
	file := `accounts:
  outside-1: {username: agent1@outside.test, smtp: mail.outside.test, imap: mail.outside.test}
  outside-2: {username: agent1@second.test, smtp: mail.second.test, imap: mail.second.test}
`
	for i := 1; i <= domains; i++ {
		file += fmt.Sprintf("  c%d: {username: agent%[1]d@c%[1]d.test, smtp: mail.tenant.test, imap: mail.tenant.test}\n", i)
	}
	file += "domains:\n"
	for i := 1; i <= domains; i++ {
		file += fmt.Sprintf("  c%d.test: {account: c%[1]d, outside: [outside-1, outside-2], gateway: mimecast}\n", i)
	}
	return file + threeRegions + onePager + controls
}

// TestThirtyDomains: 30 domains, each with a mailbox of its own, take turns behind one gateway with the
// default timing. Its outage is one alert.
func TestThirtyDomains(t *testing.T) {
	c := newCluster(startLabWithDomains(t, 30), groupFile(30), nil)
	c.start()
	c.awaitFirstMail()
	c.wantNoAlert()

	began := time.Now()
	c.set("gateway", "answer", "554 5.7.1 service unavailable", "in")
	alert := c.awaitOneAlert(open)
	t.Logf("alerted after %v: %s", alert.Opened.Sub(began).Round(time.Second), alert.Summary)
	if !strings.Contains(alert.Summary, " for all 30 domains ") || !strings.Contains(alert.Summary, "Call Mimecast.") {
		t.Errorf("the alert says: %s", alert.Summary)
	}

	healed := time.Now()
	c.heal()
	t.Logf("resolved after %v", c.awaitOneAlert(resolved).Resolved.Sub(healed).Round(time.Second))
}

// awaitFirstMail waits until some mail works. The other domains may not have had their turn yet.
func (c *cluster) awaitFirstMail() {
	for _, region := range c.coordinators() {
		c.awaitStatus(region, "sees mail arrive", func(s api.Status) bool {
			return !s.Starting && slices.ContainsFunc(s.Services, func(s api.Service) bool { return s.State == api.Up })
		})
	}
}
