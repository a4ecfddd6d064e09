package report

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/testing/golden"
	"mailquorum/internal/wording"
	"mailquorum/probes"
)

func at(h, m, s int) time.Time { return time.Date(2026, 5, 16, h, m, s, 0, time.UTC) }

// story is an afternoon of refused and held mail.
func story() api.Report {
	id, err := probes.ParseID("foa4psunu19092dpo35v834lgc")
	if err != nil {
		panic(err)
	}
	all := api.Mail{
		Sent:         500,
		OnTime:       339,
		Delayed:      120,
		Failed:       40,
		Lost:         1,
		Longest:      258 * time.Minute,
		Usual:        4 * time.Second,
		DelayedAfter: 12 * time.Second,
	}
	tally := api.Tally{Mail: all, MailByService: map[string]api.Mail{"mail": all},
		MailUntil: at(14, 0, 0), LastDelayed: at(15, 20, 0), Final: true,
		MailByRegion: map[string]api.Mail{
			"r1": {Sent: 100, OnTime: 60, Failed: 40},
			"r2": {Sent: 300, OnTime: 179, Delayed: 120, Lost: 1},
			"r3": {Sent: 100, OnTime: 100},
		}}
	tally.Spans = []api.Span{
		{Service: "mail", From: at(11, 0, 0), To: at(14, 0, 5), State: api.Down, Minutes: 180, Down: 180},
	}
	return api.Report{Cluster: "example",
		Node: "c1",
		Now:  at(18, 0, 0),
		Incident: api.Incident{ID: "delivery/acme/3",
			Subject: "delivery/acme",
			Suspicions: []api.Suspicion{
				{Service: "mail", From: at(11, 0, 0), To: at(14, 0, 5)},
			},
			Tally:      tally,
			State:      "closed",
			Services:   []string{"mail"},
			Provider:   "acme",
			Onset:      at(11, 0, 0),
			Voted:      at(11, 0, 12),
			Opened:     at(11, 0, 20),
			Alerted:    at(11, 0, 24),
			AlertedBy:  "c2",
			Recovering: at(14, 0, 5),
			Closed:     at(15, 30, 0),
			VoteTable:  "r1   ✗ refused    submit/connect                1m ago\n",
			Timeline: []api.Event{
				{At: at(11, 0, 20), What: "opened", Text: "mail is down: 3 of 5 regions agree (3 needed)."},
				{At: at(11, 0, 24), What: "alerted", By: "c2", Via: "pagerduty"},
				{At: at(11, 0, 25), What: "alerted", By: "c2", Via: "slack"},
				{At: at(11, 0, 28), What: "alerted", By: "c1", Via: "pagerduty"},
				{At: at(15, 30, 4), What: "resolved", By: "c2", Via: "pagerduty"},
				{At: at(15, 30, 0), What: "closed", Text: "The incident of mail is over."}}},
		Findings: []api.Finding{
			{
				Region:   "r1",
				Stage:    probes.StageData,
				Outcome:  probes.Failed,
				Reply:    "451 4.3.0 <script>alert(1)</script> | `queue`",
				Canaries: 40,
				First:    at(11, 0, 0),
				Last:     at(13, 59, 0),
			},
			{
				Region:   "r2",
				Stage:    probes.StageTransit,
				Outcome:  probes.Late,
				Canaries: 120,
				First:    at(11, 2, 0),
				Last:     at(14, 0, 0),
			}},
		Voters:   5,
		Quorum:   3,
		Interval: time.Minute,
		Deadline: 5 * time.Minute,
		Median:   90 * time.Minute,
		Slowest:  &api.Canary{Region: "r2", Sent: at(11, 2, 0), Latency: all.Longest, QueueID: "1A7"},
		Missing:  []api.Canary{{ID: id, Region: "r2", Route: "in", Sent: at(12, 0, 0), Fate: api.FateLost, QueueID: "4F2"}},
		NotKnown: []string{"From r5 no test message of that time is known: it sent none, or its journal was not copied."}}
}

func TestManyFindingsAreCut(t *testing.T) {
	r := story()
	r.Findings = slices.Repeat(r.Findings, 450)
	s := failureSection(r)
	if got := len(s.Table.Rows); got != 100 {
		t.Errorf("rows shown of 900 findings = %d, want 100", got)
	}
	wantTexts(t, "the note below 900 findings", strings.Join(s.List, ""), "100 of 900 rows")
}

func TestIncident(t *testing.T) {
	var md, html bytes.Buffer
	d := NewIncidentReport(story())
	if err := d.Markdown(&md); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "incident.md", md.String())
	if err := d.HTML(&html, ""); err != nil {
		t.Fatal(err)
	}
	const what = "the page of an incident with markup in a server's reply"
	wantNoTexts(t, what, html.String(), "<script")
	wantTexts(t, what, html.String(), "&lt;script&gt;")
	wantTexts(t, "a page that carries its own style for printing", html.String(), "@media print")
}

func TestIncidentShowsTheMonitorsZone(t *testing.T) {
	r := story()
	r.Zone = "Asia/Kolkata"
	var b strings.Builder
	if err := NewIncidentReport(r).Markdown(&b); err != nil {
		t.Fatal(err)
	}

	onset := r.Incident.Onset.UTC()
	local := onset.Add(330*time.Minute).Format(time.DateTime) + " IST"
	wantTexts(t, "a report in India's time zone", b.String(), "Times are Asia/Kolkata.", local)
	wantNoTexts(t, "a report in India's time zone", b.String(), onset.Format(time.DateTime))
}

// An incident report without data makes no claims about mail.
func TestIncidentOfWhichNothingIsKnown(t *testing.T) {
	var b bytes.Buffer
	r := api.Report{
		Incident: api.Incident{
			ID:         "delivery/acme/1",
			Subject:    "delivery/acme",
			Suspicions: []api.Suspicion{{Service: "mail"}},
			Services:   []string{"mail"},
			Onset:      at(11, 0, 0),
		},
	}
	if err := NewIncidentReport(r).Markdown(&b); err != nil {
		t.Fatal(err)
	}
	const what = "the report of an open incident without data"
	wantTexts(t, what, b.String(), "is still open", "Test messages: none counted", "The history has no data")
	wantNoTexts(t, what, b.String(), "none lost", "accounted for")
}

// A reader must be able to get each length from the times beside it, or else be told why not.
func TestHowFiguresAreWorded(t *testing.T) {
	span := func(state api.State, from, to, down int) api.Span {
		return api.Span{
			Service: "mail",
			From:    at(11, from, 50),
			To:      at(11, to, 10),
			State:   state,
			Minutes: to - from,
			Down:    down,
		}
	}
	unreadable := span(api.Down, 0, 9, 9)
	unreadable.IsUnreadable = true
	lapse := span(api.Unknown, 4, 13, 0)
	lapse.From = at(11, 4, 10)

	for name, x := range map[string]struct {
		spans []api.Span
		want  string
	}{
		"one interruption":      {[]api.Span{span(api.Down, 0, 9, 9)}, "mail was stuck from 11:00 to 11:09 (9 minutes)."},
		"an unreadable mailbox": {[]api.Span{unreadable}, "mail could not be read from 11:00 to 11:09 (9 minutes)."},
		"two interruptions": {
			[]api.Span{span(api.Down, 0, 4, 4), span(api.Down, 9, 12, 3)},
			"mail was stuck for 7 minutes in 2 interruptions, between 11:00 and 11:12.",
		},
		"unknown time": {
			[]api.Span{span(api.Down, 0, 4, 4), lapse},
			"mail was stuck for 4 minutes between 11:00 and 11:13. For 9 minutes, the test messages could not tell.",
		},
		"a failing share": {
			[]api.Span{span(api.Degraded, 0, 50, 15)},
			"mail was delayed from 11:00 to 11:50. " +
				"The share that was refused or never arrived counts as 15 minutes of downtime.",
		},
	} {
		t.Run(name, func(t *testing.T) {
			in := story().Incident
			in.Spans = x.spans
			got := wording.IncidentFigures(in.WithMeasuredTimes(), at(18, 0, 0))
			if want := []string{x.want}; !slices.Equal(got, want) {
				t.Errorf("the incident's figures in words:\n got %q\nwant %q", got, want)
			}
		})
	}
}

// The text says "all regions" only if the history has data from all of them.
func TestWhoSawIt(t *testing.T) {
	seen := api.Tally{MailByRegion: map[string]api.Mail{"r1": {Sent: 2, Lost: 1}, "r2": {Sent: 2, Lost: 2}}}
	for voters, want := range map[int]string{
		2: "It was seen from all regions: r1 and r2.",
		3: "It was seen from r1 and r2.",
	} {
		t.Run(fmt.Sprint(voters, " regions"), func(t *testing.T) {
			r := api.Report{Incident: api.Incident{Tally: seen}, Voters: voters}
			if got := strings.Join(wording.IncidentEvidence(r), " "); got != want {
				t.Errorf("evidence when mail was lost in r1 and r2 = %q, want %q", got, want)
			}
		})
	}
}

// A region that voted down is affected even if its mail arrived in time. Mail in flight
// alone does not count.
func TestWhoVotedSawIt(t *testing.T) {
	r := api.Report{Incident: api.Incident{DownRegions: []string{"r1"},
		Tally: api.Tally{
			MailByRegion: map[string]api.Mail{
				"r1": {Sent: 2, OnTime: 2},
				"r2": {Sent: 10, OnTime: 9, Awaited: 1},
				"r3": {Sent: 10, OnTime: 10},
			},
		}},
		Findings: []api.Finding{{Region: "r2", Outcome: probes.InFlight, Canaries: 1}}}
	const want = "It was seen from r1; mail from r3 arrived on time."
	if got := strings.Join(wording.IncidentEvidence(r), " "); got != want {
		t.Errorf("evidence when r1 voted down, r2 awaits mail and r3 is healthy = %q, want %q", got, want)
	}
	if rows := failureSection(r).Table.Rows; len(rows) != 0 {
		t.Errorf("rows of failures when mail is only in flight = %v, want none", rows)
	}
	r.Incident = api.Incident{DownRegions: []string{"r2"}, State: "recovering", Recovering: at(12, 0, 0)}
	for first, want := range map[time.Time]int{at(11, 59, 0): 1, at(12, 1, 0): 0} {
		t.Run("awaited since "+first.Format("15:04"), func(t *testing.T) {
			r.Findings[0].First = first
			if rows := failureSection(r).Table.Rows; len(rows) != want {
				t.Errorf("rows of failures for a region that voted down until 12:00 = %v, want %d", rows, want)
			}
		})
	}
}

// All mail arrived in time, but the mailbox could not be read. The section about failures must say so.
func TestWhatWentWrongIsReading(t *testing.T) {
	r := api.Report{Incident: api.Incident{OnlyUnreadable: true, Tally: api.Tally{Mail: api.Mail{Sent: 2, OnTime: 2}}}}
	const want = "The mailbox could not be read"
	if got := failureSection(r).Text; len(got) != 1 || !strings.HasPrefix(got[0], want) {
		t.Errorf("text about failures when only reading failed = %q, want one paragraph that begins with %q", got, want)
	}
}

// If only reading failed, no test message counts as failed. The summary still gives the time of the first failure.
func TestTheFirstFailureNeedsNoFailedMail(t *testing.T) {
	d := NewIncidentReport(api.Report{Incident: api.Incident{OnlyUnreadable: true, Onset: at(11, 0, 0)}})
	if got, want := d.Summary[0].List[0], "The first failure was at 11:00."; got != want {
		t.Errorf("first line of the summary when only reading failed = %q, want %q", got, want)
	}
}

// Where the monitor was blind, mail need not have failed anywhere.
func TestBlindnessIsNoFailure(t *testing.T) {
	r := api.Report{Incident: api.Incident{Subject: "blind/mail", Services: []string{"mail"},
		Onset: at(11, 0, 0), Closed: at(11, 5, 0), State: "closed",
		Tally: api.Tally{MailByRegion: map[string]api.Mail{"r1": {Sent: 2, OnTime: 1, Failed: 1}}}}}
	var b strings.Builder
	if err := NewIncidentReport(r).Markdown(&b); err != nil {
		t.Fatal(err)
	}
	const what = "the report of a blind monitor"
	wantNoTexts(t, what, b.String(), "first failure", "It was seen from")
	wantTexts(t, what, b.String(), "From 11:00 on, too few regions could send and read test messages.")
}

// The title is in the present tense while an incident is open, and in the past once mail works again.
func TestTitleTellsWhetherItWorks(t *testing.T) {
	r := api.Report{
		Incident: api.Incident{
			Subject:    "delivery/acme",
			Suspicions: []api.Suspicion{{Service: "mail"}},
			Services:   []string{"mail"},
			Provider:   "acme",
			State:      "open",
		},
	}
	for reading, says := range map[bool]map[string]string{
		false: {"open": "mail: mail is stuck", "recovering": "mail: mail was stuck"},
		true:  {"open": "mail: mail cannot be read", "recovering": "mail: mail could not be read"},
	} {
		for state, want := range says {
			t.Run(fmt.Sprintf("%s OnlyUnreadable=%t", state, reading), func(t *testing.T) {
				r.Incident.OnlyUnreadable, r.Incident.State = reading, api.IncidentState(state)
				if got := wording.Title(r.Incident); got != want {
					t.Errorf("title of the incident = %q, want %q", got, want)
				}
			})
		}
	}
}
