//go:build integration

package integration

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/vote"
)

// gatewayFile is the README's kind of file, with the lab's names and the default timing.
const gatewayFile = `accounts:
  inside:    {username: agent1@customer.test, smtp: mail.tenant.test, imap: mail.tenant.test}
  outside-1: {username: agent1@outside.test, smtp: mail.outside.test, imap: mail.outside.test}
  outside-2: {username: agent1@second.test, smtp: mail.second.test, imap: mail.second.test}
domains:
  customer.test: {account: inside, outside: [outside-1, outside-2], gateway: mimecast}
destinations:
  on-call: {type: pagerduty}
  room:    {type: slack, allow: ` + labAllow + `}
alerts: {page: [on-call, room], ticket: [room]}
regions:
  eu-west:  {address: mon1.monitor.test}
  us-east:  {address: mon2.monitor.test}
  ap-south: {address: mon3.monitor.test}
  sa-east:  {}
`

// TestGatewayHold: the gateway accepts mail in both directions, and keeps it. That is one incident and
// one page. Once the gateway delivers, the page is resolved, and every canary has arrived.
func TestGatewayHold(t *testing.T) {
	t.Parallel()
	const id = "delivery/mimecast/1"
	c := startCluster(startLab(t), gatewayFile, nil)
	c.wantNoPage()

	held := time.Now()
	c.set("gateway", "hold")
	page := c.awaitOnePage(open)
	t.Logf("paged after %.0f s: %s", page.Opened.Sub(held).Seconds(), page.Summary)
	if !strings.HasSuffix(page.Key, id) {
		t.Errorf("the page has the key %s, want that of %s", page.Key, id)
	}

	c.awaitIncident(id, "has both directions, and not internal mail", func(in api.Incident) bool {
		return isPaged(in) && slices.Equal(slices.Sorted(slices.Values(in.Services)), []string{"customer.test-inbound", "customer.test-outbound"})
	})
	c.chat.await(t, "customer.test")
	c.awaitOnePage(open)

	c.heal()
	c.awaitOnePage(resolved)
	in := c.awaitIncident(id, "is counted", func(in api.Incident) bool { return in.Final && in.Mail.Awaited == 0 })
	if m := in.Mail; m.Delayed == 0 || m.OnTime+m.Delayed != m.Sent {
		t.Errorf("want all mail arrived, and some of it delayed: %+v", m)
	}
	c.awaitVotes(vote.Up)
	c.awaitOnePage(resolved)
}
