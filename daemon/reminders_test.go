package daemon

import (
	"fmt"
	"testing"

	"mailquorum/internal/config"
	"mailquorum/internal/testing/wiretest"
)

func TestADomainInheritsTheTimeBetweenReminders(t *testing.T) {
	const file = `
accounts:
  inside: {username: canary@a.test, smtp: mail.a.test, imap: mail.a.test}
domains:
  a.test: {account: inside}
  b.test: {account: inside, address: canary@b.test, alerts: {repeat: 0s}}
`
	ro := wiretest.NewRoster([]string{"a.test-internal", "b.test-internal"}, "eu")
	for setting, want := range map[string]string{"": "1h0m0s 0s", "alerts: {repeat: 20m}": "20m0s 0s"} {
		intervals := reminderIntervals(must(config.Parse(config.FileName, []byte(file+setting))), ro)
		if got := fmt.Sprint(intervals["a.test-internal"], intervals["b.test-internal"]); got != want {
			t.Errorf("with %q, the intervals of both domains are %s, want %s", setting, got, want)
		}
	}
}

func TestAChatRoomOrAMailboxIsNoPager(t *testing.T) {
	n := config.Node{File: &config.File{Alerts: config.Alerts{Page: []string{"pagerduty"}}}}
	for _, kind := range []config.DestinationType{
		config.Slack, config.Teams, config.GoogleChat, config.Mail, config.PagerDuty, config.Webhook,
	} {
		d := config.NodeDestination{Name: string(kind), Destination: config.Destination{Type: kind}}
		n.Destinations = append(n.Destinations, d)
	}
	if got, want := fmt.Sprint(listPagers(&n)), "[pagerduty webhook]"; got != want {
		t.Errorf("the pagers are %s, want %s", got, want)
	}

	n.File.Alerts = config.Alerts{Ticket: []string{"pagerduty"}}
	if got := listPagers(&n); got != nil {
		t.Errorf("while alerts go as tickets, the pagers are %s, want none", got)
	}
}
