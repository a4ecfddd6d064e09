//go:build integration && linux

package integration

import (
	"slices"
	"strings"
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
)

// relayFile watches the domain with one mailbox. The lab's outside server is its relay, and the regions receive.
const relayFile = `accounts:
  inside: {username: agent1@customer.test, smtp: mail.tenant.test, imap: mail.tenant.test, daily_limit: 0}
  relay:  {username: agent1@outside.test, smtp: mail.outside.test, daily_limit: 0}
domains:
  customer.test: {account: inside, outside: [relay, regions], gateway: gateway.test}
destinations:
  on-call: {type: pagerduty}
  room:    {type: slack, allow: ` + labAllow + `}
alerts: {page: [on-call, room], ticket: [room]}
interval: 10s
` + threeRegions + controls

// referenceFile is relayFile with the default pace and limits, as in the reference file.
var referenceFile = strings.NewReplacer(", daily_limit: 0", "", "interval: 10s\n", "").Replace(relayFile)

const (
	anyOfThree = "outside.test, " + either
	blindFor   = "The monitor cannot test "
	portTicket = " cannot receive mail"
)

var relayRows = []row{
	{
		name: "relay, gateway holds inbound mail", file: relayFile, fault: "lab gateway hold in", keepsMail: true,
		alert: []string{inboundStops + anyOfThree + "."}, down: named{inbound: anyOfThree},
	},
	{
		name: "relay, gateway holds outbound mail", file: relayFile, fault: "lab gateway hold out", keepsMail: true,
		alert: []string{"Mail from customer.test stops at " + gateway + ", or where"}, down: named{outbound: either},
	},
	{
		name: "relay, tenant holds", file: relayFile, fault: "lab tenant hold", keepsMail: true,
		alert: []string{allStop + tenant + "."}, down: allAtTenant,
	},
	{
		name: "relay down", file: relayFile, fault: "lab outside smtp-down",
		alert: []string{blindFor + "inbound mail of customer.test,"}, tickets: []string{outsideTicket},
	},
	{
		name: "relay holds", file: relayFile, fault: "lab outside hold",
		alert: []string{blindFor + "inbound mail of customer.test,"}, tickets: []string{outsideTicket},
	},
	{name: "relay, one port closed", file: relayFile, fault: "lab close mon2", tickets: []string{"us-east" + portTicket}},
	{
		name: "relay, all ports closed", file: relayFile, fault: "lab close mon1 mon2 mon3",
		alert: []string{blindFor + "outbound mail of customer.test,", "the monitor's own port 25 may be the cause"}, tickets: []string{portTicket},
	},
}

// TestOurOwnEnds plays the faults of the truth table that should wake nobody.
func TestOurOwnEnds(t *testing.T) {
	t.Parallel()
	const suppression = "the relay suppresses the address"
	for name, fault := range map[string]func(*cluster){
		suppression: func(c *cluster) {
			c.runLines(`lab outside set 'smtpd_data_restrictions=check_recipient_access regexp:{{/^agent1@customer/ DISCARD}}'`)
			for _, region := range c.agents() {
				within(c.T, patience, region+" moves to a fresh address", func() string {
					return findMissing(getFile(c.T, c.nodes[region].log), "mail arrives at a fresh plus address")
				})
			}
		},
		"all regions restart together": func(c *cluster) {
			c.runLines("lab gateway hold out; until (($(lab mx1 queue) + $(lab mx2 queue))); do sleep 0.2; done")
			for _, d := range c.nodes {
				d.kill()
			}
			c.runLines("lab gateway release; until grep -qs 'monitor.test.*Connection refused' /dev/shm/$LAB/mx?/log/postfix.log; do sleep 0.2; done")
			for _, d := range c.nodes {
				c.restart(d)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(startLab(t), relayFile, nil)
			fault(c)

			before := strings.Count(getFile(t, c.lab.path("tenant/log/delivery.log")), "stored mail")
			c.awaitDeliveries(before + 80) // over six minutes, in which an alert or a ticket would have come
			c.awaitVotes(vote.Up)
			c.wantNoAlert()

			incidents, err := fetch[[]api.Incident](c.lab, regions[0], "/api/v1/incidents")
			news := c.findNews("")
			if name == suppression {
				news = slices.DeleteFunc(news, func(text string) bool { return strings.Contains(text, "The test address gets no mail") })

				// A region tries a fresh address after its second failure, and that failure can also open an incident.
				incidents = slices.DeleteFunc(incidents, func(in api.Incident) bool {
					return in.State == api.IncidentClosed && in.Longest().Downtime == 0
				})
			}
			if err != nil || len(incidents)+len(news) > 0 {
				t.Errorf("incidents %+v, messages %q, error %v", incidents, news, err)
			}
		})
	}
}
