package wording

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// The figures are those of a gateway that refused both directions. The relay's bounces were not read. The backlog of
// outbound mail has only the three messages that were sent as the fault ended.
func TestMailThatWasRefusedIsNotSaidToHaveAllArrived(t *testing.T) {
	const inbound, outbound = "example.test-inbound", "example.test-outbound"
	from := time.Date(2027, 1, 1, 6, 57, 0, 0, time.UTC)
	until := from.Add(29 * time.Minute)

	in := api.Incident{ID: "delivery/acme/1", Subject: "delivery/acme", State: api.IncidentClosed, Onset: from, Closed: until}
	in.Services = []string{inbound, outbound}
	in.Mail = api.Mail{Sent: 147, OnTime: 15, Delayed: 1, Failed: 49, Missing: 82}
	in.MailByService = map[string]api.Mail{
		inbound:  {Sent: 83, Delayed: 1, Missing: 82},
		outbound: {Sent: 64, OnTime: 15, Failed: 49},
	}
	in.Backlogs = map[string]api.Backlog{
		inbound:  {From: from, Until: until, Accepted: 83, Arrived: 1, MayHaveBounced: true},
		outbound: {From: from, Until: from.Add(18 * time.Minute), Accepted: 3, Arrived: 3},
	}

	text := public.describeBacklog(in, until.Add(time.Minute))
	if strings.Contains(text, "all of our 3 test messages from that time have arrived") {
		t.Errorf("49 outgoing test messages from that time have bounced, but users read:\n%s", text)
	}
}

func TestUsersHearTheProgressOfTheScheduledMessages(t *testing.T) {
	for name, c := range map[string]struct {
		api.Backlog
		want string
	}{
		"the follow-ups came first": {
			api.Backlog{Accepted: 115, Arrived: 59, FollowUps: 88, FollowUpsArrived: 57},
			"2 of our 27 test messages from that time have arrived",
		},
		"too few were scheduled":      {api.Backlog{Accepted: 44, Arrived: 22, FollowUps: 40, FollowUpsArrived: 20}, ""},
		"only follow-ups are missing": {api.Backlog{Accepted: 50, Arrived: 30, FollowUps: 40, FollowUpsArrived: 20}, ""},
	} {
		if got := public.describeProgress(c.Backlog); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
