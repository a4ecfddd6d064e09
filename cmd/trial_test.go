//go:build !race

package cmd

import (
	"strings"
	"testing"
	"time"

	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/mailsim"
)

// trialFile is the reference file without a pager.
const trialFile = `name: demo
accounts:
  inside: {username: canary@example.test, smtp: mail.tenant.test, imap: mail.tenant.test}
  relay:  {username: canary@relay.test, smtp: mail.relay.test}
domains:
  example.test: {account: inside, outside: [relay, regions], gateway: acme}
destinations:
  tickets: {type: mail, to: spare@outside-2.test}
alerts: {ticket: [tickets]}
controls: ["tls://control-1.test"]
regions:
  eu-west:  {address: eu-west.monitor.test}
  us-east:  {address: us-east.monitor.test}
  ap-south: {address: ap-south.monitor.test}
`

// ticketSubjects returns a line for each mail that has reached spare@outside-2.test.
func ticketSubjects(n *cluster.Internet) (lines string) {
	for _, d := range n.Outside2.Deliveries() {
		lines += d.Subject + "\n"
	}
	return lines
}

// TestTheFirstWeek follows the manual's steps.
func TestTheFirstWeek(t *testing.T) {
	const id = "delivery/acme/1"
	onSite(t, trialFile, func(s site) {
		s.want("config check "+s.Laptop.File, "alerts go to tickets (with a ticket's severity")
		s.Log(s.want("status", "Mail is working"))

		s.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(7 * time.Minute)
		if got := ticketSubjects(s.Internet); strings.Count(got, "] warning: example.test: inbound mail is stuck") != 1 {
			s.Fatalf("want one alert with a ticket's severity:\n%s", got)
		}
		time.Sleep(3 * time.Minute)

		s.Gateway.Release()
		s.await("the alert is resolved", func() bool { return strings.Contains(ticketSubjects(s.Internet), "] resolved: ") })
		s.want("incidents", id)
		s.Log(s.want("report incident "+id, "Alert sent to tickets"))
		s.want("incidents false-alarm "+id+" --text test", "is marked as a false alarm")

		withPager := "  on-call: {type: pagerduty, url: \"https://on-call.pager.test\"}\nalerts: {page: [on-call], "
		s.must(s.Laptop.WriteConfig(strings.Replace(trialFile, "alerts: {", withPager, 1)))
		s.want("apply --config "+s.Laptop.File, "Every region runs")

		mailed := ticketSubjects(s.Internet)
		s.Log(mailed)
		s.want("alert test example.test", "Sent to on-call: accepted")
		if alerts := s.Pager.Incidents(); len(alerts) == 0 || alerts[0].Severity != "critical" || ticketSubjects(s.Internet) != mailed {
			s.Errorf("want the alert at the pager alone: %+v\n%s", alerts, ticketSubjects(s.Internet))
		}
	})
}

// Without a test of outbound mail, the monitor cannot know which of its two accounts still reaches anybody.
func TestAMailedAlertGetsPastItsOutage(t *testing.T) {
	for name, hold := range map[string]func(*cluster.Internet){
		"at the gateway": func(n *cluster.Internet) { n.Gateway.Set(mailsim.Hold) },
		"at the relay":   func(n *cluster.Internet) { n.Outside1.Set(mailsim.Hold) },
	} {
		t.Run(name, func(t *testing.T) {
			onInternet(t, func(h *host, n *cluster.Internet) {
				output := h.want(exitOK, h.initInside()+relayFlags+" --tickets-to spare@outside-2.test", "Alerts go to spare@outside-2.test as tickets")
				h.wantAbsent(output, "Warning")
				h.start()
				time.Sleep(5 * time.Minute)
				h.want(exitOK, "alert test example.test", "Sent to tickets: accepted")

				hold(n)
				time.Sleep(10 * time.Minute)
				h.wantPresent(ticketSubjects(n), "] warning: example.test: inbound mail is stuck")
			})
		})
	}
}

func TestInitWarnsIfAlertsNeedTheMonitoredMailbox(t *testing.T) {
	onInternet(t, func(h *host, _ *cluster.Internet) {
		const warning = "alerts can be sent only through the monitored mailbox"
		h.want(exitOK, h.initInside()+" --tickets-to spare@outside-2.test", warning)
		h.want(exitOK, "config check --without-secrets", warning)
	})
}
