package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/enum"
	"mailquorum/internal/wording"
	"mailquorum/probes"
)

var start = time.Date(2026, 5, 16, 11, 0, 0, 0, time.UTC)

// buildReport counts and lists the canaries of an incident that began at start, an hour later.
func buildReport(state api.IncidentState, rows []history.Row, uncounted ...string) api.Report {
	in, now := api.Incident{Services: []string{""}, Onset: start, State: state}, start.Add(time.Hour)
	if state == "closed" {
		in.Closed = now
	}
	read := func(_ string, from, to time.Time, f func(downtime.Canary)) error {
		for _, c := range rows {
			if !c.Sent.Before(from) && c.Sent.Before(to) {
				f(downtime.NewCanary(c.Region, c.Canary))
			}
		}
		return nil
	}
	in.Tally, _ = Counter{Roster: &roster.Roster{}, Read: read}.CountMail(in, now, uncounted)
	f := NewFindings(in, Watch{now: now})
	for _, c := range rows {
		if !c.Sent.Before(start) && c.Sent.Before(in.MailUntil) {
			f.Add(c)
		}
	}
	return f.BuildReport([]string{"r1", "r2", "r3"})
}

func TestFindings(t *testing.T) {
	var rows []history.Row
	add := func(minute int, region string, o probes.Outcome, latency time.Duration, c probes.Canary) {
		c.Sent, c.Outcome, c.Latency = start.Add(time.Duration(minute)*time.Minute), o, latency
		rows = append(rows, history.Row{Region: region, Canary: c})
	}
	add(0, "r1", probes.Failed, 0, probes.Canary{Stage: probes.StageData, Reply: probes.Reply{Code: 451, Text: "first"}})
	add(1, "r1", probes.Failed, 0, probes.Canary{Stage: probes.StageData, Reply: probes.Reply{Code: 452, Text: "newest"}})
	add(1, "r2", probes.Failed, 0, probes.Canary{Stage: probes.StageConnect, Error: "connect: refused"})
	for i := range 20 {
		add(2, "r2", probes.Late, time.Duration(i+1)*time.Minute, probes.Canary{Hops: []probes.Hop{{By: "mx"}}})
	}
	add(3, "r2", probes.Lost, 0, probes.Canary{QueueID: "4F2", Reply: probes.Reply{Code: 250, Text: "queued as 4F2"}})
	add(3, "r3", probes.Failed, 0, probes.Canary{Confirm: true})
	add(3, "r3", probes.AuthFailed, 0, probes.Canary{Error: "535", SetAside: excuse.Account})
	add(4, "r1", probes.Delivered, 7*time.Second, probes.Canary{})
	r := buildReport("closed", rows)
	minute := func(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }
	want := api.Report{
		Findings: []api.Finding{
			{
				Region:   "r1",
				Stage:    probes.StageData,
				Outcome:  probes.Failed,
				Reply:    "452 newest",
				Canaries: 2,
				First:    minute(0),
				Last:     minute(1),
			},
			{
				Region:   "r2",
				Stage:    probes.StageConnect,
				Outcome:  probes.Failed,
				Reply:    "connect: refused",
				Canaries: 1,
				First:    minute(1),
				Last:     minute(1),
			},
			{Region: "r2", Stage: probes.StageTransit, Outcome: probes.Late, Canaries: 20, First: minute(2), Last: minute(2)},
			{
				Region:   "r2",
				Stage:    probes.StageTransit,
				Outcome:  probes.Unknown,
				QueueID:  "4F2",
				Canaries: 1,
				First:    minute(3),
				Last:     minute(3),
			},
			{Region: "r3", Outcome: probes.Failed, Canaries: 1, First: minute(3), Last: minute(3)},
			{
				Region:   "r3",
				Outcome:  probes.Unknown,
				SetAside: excuse.Account,
				Reply:    "535",
				Canaries: 1,
				First:    minute(3),
				Last:     minute(3),
			}},
		Voters: 3, Median: 10 * time.Minute,
		Slowest: &api.Canary{
			Region:  "r2",
			Sent:    minute(2),
			Fate:    api.FateDelayed,
			Latency: 20 * time.Minute,
			Hops:    []probes.Hop{{By: "mx"}},
		},
		Missing: []api.Canary{{Region: "r2", Sent: minute(3), Fate: api.FateMissing, QueueID: "4F2"}},
		NotKnown: []string{
			"1 test message has not arrived yet, and may still be on the way. The monitor waits for seven days.",
			"1 further test message was not counted, because the monitor had trouble of its own.",
		},
	}
	regions := map[string]api.Mail{
		"r1": {Sent: 2, Failed: 2},
		"r2": {Sent: 22, Delayed: 20, Failed: 1, Missing: 1, Longest: 20 * time.Minute},
	}
	regions["r3"] = api.Mail{Sent: 1, Failed: 1, SetAside: 1}
	if diff := cmp.Diff(regions, r.Incident.MailByRegion); diff != "" {
		t.Errorf("counts of the canaries by region (-want +got):\n%s", diff)
	}
	if got, want := r.Incident.LastDelayed, minute(22); !got.Equal(want) {
		t.Errorf("arrival of the last delayed canary = %v, want %v", got, want)
	}
	r.Incident, r.Canaries, r.Waiting = api.Incident{}, nil, nil
	if diff := cmp.Diff(want, r); diff != "" {
		t.Errorf("report of a closed incident with failed, late and lost mail (-want +got):\n%s", diff)
	}
}

func row(sent time.Duration, o probes.Outcome, latency time.Duration) history.Row {
	return history.Row{Region: "r1", Canary: probes.Canary{Sent: start.Add(sent), Outcome: o, Latency: latency}}
}

// An incident's tally counts each canary once, and agrees with the report's list of canaries.
func TestTheAccountAddsUp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var rows []history.Row
		for _, o := range rapid.SliceOf(rapid.SampledFrom(enum.Outcomes())).Draw(t, "outcomes") {
			rows = append(rows, row(0, o, time.Duration(rapid.IntRange(0, 200).Draw(t, "seconds"))*time.Second))
		}
		r := buildReport(rapid.SampledFrom([]api.IncidentState{api.IncidentOpen, api.IncidentClosed}).Draw(t, "state"), rows)
		m, listed := r.Incident.Mail, api.Mail{DelayedAfter: time.Minute}
		for _, c := range r.Canaries {
			listed = listed.Add(c.Fate, c.Latency)
		}
		if m.Sent != len(rows) {
			t.Fatalf("canaries counted as sent = %d, want %d", m.Sent, len(rows))
		}
		if sum := m.OnTime + m.Delayed + m.Failed + m.Awaited + m.Missing + m.Lost + m.Unknown; sum != m.Sent {
			t.Fatalf("the fates add up to %d, want the %d that were sent: %+v", sum, m.Sent, m)
		}
		if diff := cmp.Diff(m, listed); diff != "" {
			t.Fatalf("count of the listed canaries, against the tally (-want +got):\n%s", diff)
		}
	})
}

func TestMailSummary(t *testing.T) {
	fast := row(-2*time.Minute, probes.Delivered, 100*time.Millisecond)
	slow := row(-2*time.Minute, probes.Delivered, time.Minute)
	held, lost := row(0, probes.Delivered, 157*time.Second), row(0, probes.Lost, 0)
	well, underWay := row(5*time.Minute, probes.Delivered, 2*time.Second), row(time.Hour-time.Second, probes.InFlight, 0)
	type rows = []history.Row
	for _, c := range []struct {
		want   string
		report api.Report
	}{
		{"2 of 2 late, by up to 2 min 37 s (usually 0.1 s); none lost",
			buildReport("closed", append(slices.Repeat(rows{fast}, 10), held, held, well, underWay))},
		{"2 of 2 late, by up to 2 min 37 s; none lost", buildReport("closed", rows{fast, held, held, well, underWay})},
		{"1 of 1 late, by up to 2 min 37 s", buildReport("recovering", rows{held})},
		{"2 of 2 on time; none lost", buildReport("closed", rows{slow, held, well})},
		{"2 of 3 not arrived", buildReport("open", rows{lost, well, underWay})},
		{"1 of 1 not arrived", buildReport("closed", rows{lost, well})},
		{"1 of 1 not arrived; the count is incomplete", buildReport("closed", rows{lost}, "r1")},
		{"1 of 1 not arrived", buildReport("closed", rows{row(0, probes.InFlight, 0), well})},
		{"1 of 1 refused", buildReport("closed", rows{row(0, probes.Failed, 0)})},
	} {
		t.Run(c.want, func(t *testing.T) {
			if got, want := wording.MailSummary(c.report.Incident.Tally), c.want+"; follow-ups included"; got != want {
				t.Errorf("summary of the test messages = %q, want %q", got, want)
			}
		})
	}
	if got := wording.MailSummary(api.Tally{}); got != "none counted" {
		t.Errorf("summary without test messages = %q, want \"none counted\"", got)
	}
	if got := buildReport("closed", []history.Row{fast, held}).Incident.RegionsHit(); !cmp.Equal(got, []string{"r1"}) {
		t.Errorf("regions hit when r1 never voted, but its mail was held = %v, want [r1]", got)
	}
}

func TestOneIsNotMany(t *testing.T) {
	for n, want := range map[int]string{
		1: "1 test message has not arrived yet,",
		2: "2 test messages have not arrived yet,",
	} {
		t.Run(fmt.Sprint(n, " in flight"), func(t *testing.T) {
			r := buildReport("open", slices.Repeat([]history.Row{row(0, probes.InFlight, 0)}, n))
			if !strings.HasPrefix(r.NotKnown[len(r.NotKnown)-1], want) {
				t.Errorf("what the report does not know = %q, want the last to begin with %q", r.NotKnown, want)
			}
		})
	}
}
