//go:build integration && linux

package integration

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"mailquorum/agent/check"
)

// gatewayFile is like the reference file, with the lab's names and the default timing.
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

// TestLabSwitches: each switch of the laboratory hits the mail that it names, and no other. Refusals show
// that at once, so the test waits for no deadline.
func TestLabSwitches(t *testing.T) {
	t.Parallel()
	c := newCluster(startLab(t), gatewayFile, nil)

	for _, test := range []struct{ fault, failing string }{
		{"gateway reject in", "from-outside-1 from-outside-2"},
		{"gateway reject out", "to-outside-1 to-outside-2"},
		{"outside reject gateway", "to-outside-1"},
		{"second reject out", "from-outside-2"},
	} {
		c.set(strings.Fields(test.fault)...)
		if got := c.findFailingRoutes(); got != test.failing {
			t.Errorf("%s: the routes %q fail, want %q", test.fault, got, test.failing)
		}
		c.heal()
	}

	c.set("gateway", "reject", "in")
	c.set("dns", "mail.tenant.test")
	if got := c.findFailingRoutes(); got != "" {
		t.Errorf("the MX is past the gateway, but the routes %q fail", got)
	}

	knock := func() error {
		return c.command("mon1", "timeout", "10", "bash", "-c", "</dev/tcp/mx1.gateway.test/25").Run()
	}
	c.set("mx1", "down")
	if knock() == nil {
		t.Error("mx1 is down, and answers")
	}
	c.heal()
	if err := knock(); err != nil {
		t.Errorf("mx1 does not answer after healing: %v", err)
	}
}

// findFailingRoutes sends a canary on each route of gatewayFile, and names those that fail, without their domain.
func (c *cluster) findFailingRoutes() string {
	c.Helper()
	var all struct{ Routes []check.Result }
	out, errs, _ := c.try("check", "--output", "json")
	if err := json.Unmarshal([]byte(out), &all); err != nil || len(all.Routes) != 5 {
		c.Fatalf("check: %v\n%s%s", err, out, errs)
	}

	var failing []string
	for _, r := range all.Routes {
		if !r.OK {
			failing = append(failing, strings.TrimPrefix(r.Route, "customer.test-"))
		}
	}
	slices.Sort(failing)
	return strings.Join(failing, " ")
}
