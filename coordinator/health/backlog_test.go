package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

func TestTheTicketAboutABacklog(t *testing.T) {
	closed := time.Date(2027, 3, 6, 16, 0, 0, 0, time.UTC)
	const opened = "16:00 trigger a.test and b.test: mail from the outage may still be waiting. 49 of 61 test messages have not arrived."
	arrive := func(n int) func(*api.Incident) {
		return func(in *api.Incident) {
			in.Backlogs["a.test-inbound"] = api.Backlog{Accepted: 49, Arrived: n, LastArrival: closed.Add(time.Hour)}
		}
	}

	for name, c := range map[string]struct {
		after  time.Duration
		change func(*api.Incident)
		want   []string
	}{
		"all arrives": {time.Hour, arrive(49), []string{
			opened, "17:01 resolve a.test and b.test: the backlog is over. All 61 test messages have arrived, the last at 17:00 UTC.",
		}},
		"all but one": {time.Hour, arrive(48), []string{opened, "17:04 resolve a.test and b.test: the backlog is over. 60 of 61"}},
		"some arrives": {time.Hour, arrive(9), []string{
			opened, "16:01 resolve a.test and b.test: 40 of 61 test messages have not arrived after a day.",
		}},
		"the rest bounces": {time.Hour, func(in *api.Incident) { in.Backlogs["a.test-inbound"], in.Mail.Failed = api.Backlog{}, 49 },
			[]string{opened, "12 of 61 test messages have arrived, the last at 16:00 UTC. The rest: 49 refused."}},
		"a false alarm": {time.Hour, func(in *api.Incident) { in.FalseAlarm = &api.Remark{} },
			[]string{opened, "17:01 resolve a.test and b.test: the incident was marked as a false alarm."}},
		"the count is gone": {time.Hour, func(in *api.Incident) { in.Tally = api.Tally{} }, []string{opened, "closes after a day"}},
		"over by the close": {0, arrive(48), nil},
		"no alert was sent": {0, func(in *api.Incident) { in.Alerted = time.Time{} }, nil},
	} {
		in := api.Incident{
			ID: "delivery/acme/1", Subject: "delivery/acme", State: api.IncidentClosed, Alerted: closed, Closed: closed,
			Services: []string{"a.test-inbound", "b.test-inbound"},
			Tally: api.Tally{Final: true, Mail: api.Mail{Sent: 61}, Backlogs: map[string]api.Backlog{
				"a.test-inbound": {Accepted: 49}, "b.test-inbound": {Accepted: 12, Arrived: 12, LastArrival: closed},
			}},
		}
		v := View{Roster: &roster.Roster{}, Nodes: []Node{{Node: roster.Node{Role: roster.Agent}, Fresh: true}}}

		var tracker Tracker
		var outbox []store.Job
		var got []string
		for now := closed; now.Sub(closed) < 25*time.Hour; now = now.Add(time.Minute) {
			if now.Sub(closed) == c.after {
				c.change(&in)
			}
			v.Incidents = []api.Incident{in}
			for _, x := range tracker.Step(now, v, ListTickets(outbox, nil)) {
				outbox = append(outbox, store.Job{JobID: store.JobID{Alert: x.Alert, Action: x.Action}, Created: now})
				got = append(got, now.Format("15:04 ")+string(x.Action)+" "+x.Text.Summary)
			}
		}

		if !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: the changes are %q, want %q", name, got, c.want)
		}
	}
}
