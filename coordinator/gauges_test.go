package coordinator

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/telemetry"
	"mailquorum/probes"
)

func scrape(c *Coordinator) string {
	var page strings.Builder
	c.node.Metrics.WritePrometheus(&page)
	return page.String()
}

// wantGauges checks all gauges that collect sets for a value, in any order.
func wantGauges[T any](t *testing.T, collect func(telemetry.SetGauge, T), of T, want ...string) {
	t.Helper()
	var got []string
	collect(func(name string, value float64, labels ...string) {
		got = append(got, fmt.Sprint(strings.TrimPrefix(name, "mailquorum_"), labels, value))
	}, of)

	slices.Sort(got)
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("gauges (-want +got):\n%s", diff)
	}
}

func TestEachKnownFigureHasItsGauge(t *testing.T) {
	f := api.ServiceFigures{Day: api.DirectionTraffic{Mail: api.Mail{Sent: 2, Unknown: 2}}}
	wantGauges(t, collectFigures, f)

	f.Month = api.Uptime{Watched: 80 * time.Hour, Down: 10 * time.Hour}
	f.Day = api.DirectionTraffic{
		Uptime: api.Uptime{Watched: 20 * time.Hour, Down: 5 * time.Hour, Unknown: 4 * time.Hour},
		Mail:   api.Mail{Sent: 67, OnTime: 50, Delayed: 8, Awaited: 1, Missing: 2, Failed: 6},
		Median: 1500 * time.Millisecond,
		P95:    40 * time.Second,
	}
	wantGauges(t, collectFigures, f,
		"uptime_ratio[24h] 0.75", "uptime_ratio[30d] 0.875",
		"last_day_canaries[on_time] 50", "last_day_canaries[late] 8",
		"last_day_canaries[not_arrived] 3", "last_day_canaries[refused] 6",
		"last_day_latency_seconds[50] 1.5", "last_day_latency_seconds[95] 40")
}

func TestTheGaugesOfAServiceHaveEachRegionsOwnView(t *testing.T) {
	s := api.Service{Name: "in", Provider: "acme", State: api.Suspected, N: 7, Quorum: 4}
	wantGauges(t, collectState, s, "service_state[acme suspected unknown] 1", "service_severity[] 2",
		"failing_regions[] 0", "quorum_regions[] 4", "incident_open[] 0")

	s.State, s.Condition, s.Incident = api.Down, verdict.Stuck, firstIncident
	s.Regions = []api.Region{
		{Name: "refused", Fresh: true, Vote: vote.Vote{Opinion: vote.Down, Reason: vote.Refused}},
		{Name: "slow", Fresh: true, Vote: vote.Vote{Opinion: vote.Down, Reason: vote.Slow}},
		{Name: "up", Fresh: true, Vote: vote.Vote{Opinion: vote.Up, Arrived: time.Now()}},
		{Name: "outdated", Fresh: true, Vote: vote.Vote{Opinion: vote.Up}},
		{Name: "impaired", Fresh: true, Vote: vote.Vote{Opinion: vote.Up}, Fault: "clock"},
		{Name: "locked", Fresh: true, Vote: vote.Vote{Reason: vote.OwnAccount}},
		{Name: "silent", Vote: vote.Vote{Reason: vote.OwnAccount}},
	}
	wantGauges(t, collectState, s, "service_state[acme down stuck] 1", "service_severity[] 10",
		"failing_regions[] 2", "quorum_regions[] 4", "incident_open[] 1", "account_refused[locked] 1",
		"region_severity[refused] 9", "region_severity[slow] 6", "region_severity[up] 0",
		"region_severity[outdated] -1", "region_severity[impaired] -5", "region_severity[locked] -5",
		"region_severity[silent] -6")
}

func TestAScrapeHasTheOtherNodesAndCountersAtZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		fill(t, c, time.Now(), 60, func(int, string) probes.Outcome { return probes.Delivered })
		time.Sleep(time.Hour)
		c.records.NoteSync("us", time.Now().Add(-42*time.Second))

		page := scrape(c)
		wantContains(t, "the metrics", page,
			`mailquorum_quorum_regions{service="mail",domain="mail",direction="none"} 2`,
			`mailquorum_node_reporting{node="agent-us"} 0`,
			`mailquorum_history_lag_seconds{node="agent-us"} 42`)
		wantEqual(t, "series of the lag", strings.Count(page, "mailquorum_history_lag_seconds{"), 1)
		wantLacks(t, "the metrics", page, `mailquorum_node_reporting{node="`+c.node.Name)
		for _, action := range []string{"trigger", "resolve", "reminder", "acknowledgement"} {
			for _, result := range []string{"sent", "failed", "refused"} {
				wantContains(t, "the metrics", page, fmt.Sprintf(`"nobody",action=%q,result=%q} 0`, action, result))
			}
		}
	})
}
