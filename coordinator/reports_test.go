package coordinator

import (
	"encoding/csv"
	"errors"
	"log/slog"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/sla"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/web"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/wording"
	"mailquorum/probes"
)

// fill puts a canary of every agent for each minute into the history.
func fill(tb testing.TB, c *Coordinator, from time.Time, minutes int, outcome func(minute int, region string) probes.Outcome) {
	tb.Helper()
	fillTimed(tb, c, from, minutes, func(minute int, region string) (probes.Outcome, time.Duration) { return outcome(minute, region), 0 })
}

func fillTimed(tb testing.TB, c *Coordinator, from time.Time, minutes int, fate func(minute int, region string) (probes.Outcome, time.Duration)) {
	tb.Helper()
	bk, err := history.Open(filepath.Join(tb.TempDir(), "history.db"), slog.New(slog.DiscardHandler))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { bk.Close() })
	c.cfg.History = bk
	c.records.History = bk
	for _, region := range c.node.Roster.Regions {
		n := c.node.Roster.Nodes[c.node.Roster.AgentIndex(region.Name)]
		var all []history.Entry
		for i := range minutes {
			outcome, latency := fate(i, region.Name)
			all = append(all, history.Entry{Node: n, Raw: []byte{0}, Entry: canarysync.Entry{Rev: int64(i + 1), Canary: probes.Canary{ID: probes.NewID(), Route: "in", Service: "mail",
				Sent: from.Add(time.Duration(i) * time.Minute), Outcome: outcome, Latency: latency, HasFailed: outcome != probes.Delivered || latency > time.Minute}}})
		}
		if err := bk.Take(history.Batch{Node: n.Name, Entries: all, Upto: int64(minutes)}, from); err != nil {
			tb.Fatal(err)
		}
	}
}

// The history has one day of February. It includes an incident with two interruptions, and ten
// minutes of refused mail without an incident.
func TestMonthFromHistoryAndIncidents(t *testing.T) {
	st := store.NewInMemory()
	c := coordinator(t, st)
	c.records.Rules = map[string]sla.Rule{}
	day := time.Date(2026, 2, 10, 0, 0, 0, 0, time.UTC)
	at := func(h, m int) time.Time { return day.Add(time.Duration(h)*time.Hour + time.Duration(m)*time.Minute) }
	fill(t, c, day, 1440, func(minute int, region string) probes.Outcome {
		isInIncident := minute >= 360 && minute < 390 || minute >= 480 && minute < 500
		if isInIncident || minute >= 1200 && minute < 1210 && region != "eu" {
			return probes.Failed
		}
		return probes.Delivered
	})
	in := api.Incident{ID: "delivery/provider/1", Subject: "delivery/provider", Services: []string{"mail"}, Onset: at(6, 0), Opened: at(6, 1), Closed: at(9, 0), State: "closed"}
	if err := st.Commit(store.Change{Incident: &in}); err != nil {
		t.Fatal(err)
	}
	all, err := c.SLA(api.Period{Begin: time.Date(2026, time.February, 1, 0, 0, 0, 0, time.UTC), Months: 1}, "")
	if err != nil || len(all) != 1 {
		t.Fatalf("%+v, %v", all, err)
	}
	// The last arrival before a gap stands for one interval of 20 s. So the day's last minute is unknown, and the one before each interruption.
	if a := all[0]; a.Minutes != 28*1440 || a.Down != 30+20+10 || a.Up != 1437-60 || a.Unknown != 28*1440-1437 {
		t.Errorf("%+v", a)
	}
	if a := all[0]; a.Count.Sent != 1440*len(c.node.Roster.Regions) {
		t.Errorf("%+v", a.Count)
	}
	if r, err := c.Report(in.ID, ""); err != nil || r.Incident.Longest().Downtime != 50*time.Minute || !r.Incident.Recovering.Equal(at(8, 20)) {
		t.Errorf("the incident has %+v, %v", r.Incident.Longest(), err)
	}

	// The result is the same long after the canaries are deleted. The incident's canaries remain.
	if err := c.records.Prune(t.Context(), day.Add(2*c.cfg.Keep)); err != nil {
		t.Fatal(err)
	}
	later, err := c.SLA(api.Period{Begin: time.Date(2026, time.February, 1, 0, 0, 0, 0, time.UTC), Months: 1}, "")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(all, later); diff != "" {
		t.Errorf("-canaries +summaries:\n%s", diff)
	}
	kept := 0
	if err := c.cfg.History.ReadOutcomes("mail", day, at(24, 0), func(downtime.Canary) { kept++ }); kept != 200*len(c.node.Roster.Regions) || err != nil {
		t.Errorf("%d canaries of three hours and the 60 intervals before are kept, %v", kept, err)
	}
	if all, err := c.SLA(api.Period{Begin: time.Date(2100, time.February, 1, 0, 0, 0, 0, time.UTC), Months: 1}, ""); err != nil || len(all) != 0 {
		t.Errorf("of a month to come: %+v, %v", all, err)
	}
}

// The spans of a past day are kept with its summary. A region's messages that are copied late must still change them.
func TestSavedSpansFollowTheMessages(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	day := time.Date(2026, 2, 10, 0, 0, 0, 0, time.UTC)
	fill(t, c, day, 60, func(int, string) probes.Outcome { return probes.Delivered })

	measure := func(read func(string, time.Time, time.Time) ([]downtime.Lane, error)) (down int) {
		meter := c.records.NewMeter(time.Now())
		meter.Read = read
		spans, err := meter.Measure("mail", day, day.Add(24*time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		return int(downtime.Days(spans)[0].Down / time.Minute)
	}
	unread := func(string, time.Time, time.Time) ([]downtime.Lane, error) {
		return nil, errors.New("the day was measured again")
	}
	if measure(c.records.ReadLanes) != 0 || measure(unread) != 0 {
		t.Error("a healthy day has downtime")
	}

	for _, region := range c.node.Roster.Regions {
		n := c.node.Roster.Nodes[c.node.Roster.AgentIndex(region.Name)]
		look := probes.Canary{ID: probes.NewID(), Service: "mail", Route: "in", IsScan: true, HasFailed: true, Outcome: probes.Failed}
		look.Sent, look.Latency = day.Add(-10*time.Minute), 15*time.Minute // it begins on the day before
		entry := history.Entry{Node: n, Raw: []byte{0}, Entry: canarysync.Entry{Rev: 99, Canary: look}}
		if err := c.cfg.History.Take(history.Batch{Node: n.Name, Entries: []history.Entry{entry}, Upto: 99}, day); err != nil {
			t.Fatal(err)
		}
	}
	if first, second := measure(c.records.ReadLanes), measure(unread); first != 5 || second != 5 {
		t.Errorf("%d minutes of downtime, and then %d; want 5", first, second)
	}
}

// Mail takes two minutes, which is within its deadline. Nothing arrives in the first two, but that is no downtime. The month shows that as the incident does,
// also once only summaries are left.
func TestDelaysCountAsDegraded(t *testing.T) {
	st := store.NewInMemory()
	c := coordinator(t, st)
	day := time.Date(2026, 2, 10, 0, 0, 0, 0, time.UTC)
	fillTimed(t, c, day, 60, func(minute int, _ string) (probes.Outcome, time.Duration) {
		if minute/10 == 2 {
			return probes.Delivered, 2 * time.Minute
		}
		return probes.Delivered, time.Second
	})
	in := api.Incident{ID: firstIncident, Subject: "delivery/provider", Services: []string{"mail"}, Onset: day.Add(20 * time.Minute), Closed: day.Add(40 * time.Minute), State: "closed", HadShare: true}
	st.Note(store.Change{Incident: &in})
	if in, err := c.records.RecountIncident(in.ID, c.records.NewMeter(in.Closed)); err != nil || !strings.HasPrefix(wording.MailSummary(in.Tally), "30 of 30 late, by up to 2 min (usually 1 s)") {
		t.Errorf("%s, %v", wording.MailSummary(in.Tally), err)
	}
	for range 2 {
		all, err := c.SLA(api.Period{Begin: time.Date(2026, time.February, 1, 0, 0, 0, 0, time.UTC), Months: 1}, "")
		if err = errors.Join(err, c.records.Prune(t.Context(), day.Add(2*c.cfg.Keep))); err != nil {
			t.Fatal(err)
		}
		if a := all[0]; a.Down != 0 || a.Degraded != 9 || a.Count != (api.Mail{Sent: 180, OnTime: 150, Delayed: 30, Longest: 2 * time.Minute}) || a.Runs[len(a.Runs)-2].Incident != in.ID {
			t.Errorf("the account is %+v, want 9 minutes degraded in the incident, and none down", a)
		}
	}
}

// Regional trouble has an account of its canaries, too, open or closed.
func TestLesserIncidentsAreCounted(t *testing.T) {
	st := store.NewInMemory()
	c := coordinator(t, st)
	began := time.Date(2026, 2, 10, 0, 0, 0, 0, time.UTC)
	fill(t, c, began, 60, func(minute int, _ string) probes.Outcome { return probes.Late })
	for _, in := range []api.Incident{
		{ID: "regional/provider/1", Subject: "regional/provider", Onset: began.Add(-24 * time.Hour), Closed: began.Add(-time.Hour), State: "closed"},
		{ID: "regional/provider/2", Subject: "regional/provider", Onset: began, Closed: began.Add(10 * time.Minute), State: "closed"},
		{ID: "regional/provider/3", Subject: "regional/provider", Onset: began.Add(15 * time.Minute), State: "open"},
		{ID: "delivery/provider/1", Subject: "delivery/provider", Onset: began, State: "open"},
	} {
		in.Services = []string{"mail"}
		if err := st.Commit(store.Change{Incident: &in}); err != nil {
			t.Fatal(err)
		}
	}
	c.records.RecountIncidents(began.Add(18 * time.Minute))
	got := map[string]int{}
	for _, in := range c.Incidents() {
		if in.Mail.Sent > 0 {
			got[in.ID] = in.Mail.Delayed
		}
	}
	n := len(c.node.Roster.Regions)
	want := map[string]int{"regional/provider/2": 10 * n, "regional/provider/3": 3 * n, "delivery/provider/1": 18 * n}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func BenchmarkMonth(b *testing.B) {
	c := coordinator(b, store.NewInMemory())
	fill(b, c, time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC), 28*1440, func(int, string) probes.Outcome { return probes.Delivered })
	if err := c.cfg.History.Summarize(); err != nil {
		b.Fatal(err)
	}

	for b.Loop() {
		if _, err := c.SLA(api.Period{Begin: time.Date(2026, time.February, 1, 0, 0, 0, 0, time.UTC), Months: 1}, ""); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(len(c.node.Roster.Regions)*28*1440), "canaries")
}

// The provider's support finds each mail by its queue id, and gets no secret: some servers
// repeat the Message-ID, which has the canary's tag, in their replies.
func TestTableOfCanaries(t *testing.T) {
	st := store.NewInMemory()
	c := coordinator(t, st)
	onset := time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)
	fill(t, c, onset, 0, nil)
	in := api.Incident{ID: "delivery/provider/1", Subject: "delivery/provider", Epoch: 1, Services: []string{"mail"}, Onset: onset, Opened: onset, Closed: onset.Add(time.Hour), State: "closed"}
	if err := st.Commit(store.Change{Incident: &in}); err != nil {
		t.Fatal(err)
	}
	agent := c.node.Roster.Nodes[c.node.Roster.AgentIndex("eu")]
	key := probes.NewKey([]byte("seed"))
	var all []history.Entry
	for i, sent := range []time.Duration{-time.Minute, 0, time.Minute, time.Hour} { // the first and the last do not belong to it
		x := probes.Canary{ID: probes.NewID(), Service: "mail", Route: "in", Sent: onset.Add(sent), Accepted: onset.Add(sent + time.Second), Outcome: probes.Lost, QueueID: "4F2",
			Hops: []probes.Hop{{By: "mx.example", ID: "77", At: onset}}, Error: "=1+1", From: "a@here.example", To: "=b@there.example", MessageID: "<1@here.example>", Confirm: i == 2}
		x.Reply = probes.Reply{Code: 250, Text: "2.6.0 <" + strings.ToUpper(key.Tag(x.ID)) + "@here.example> and " + key.Tag(x.ID) + " queued as 4F2"}
		e := canarysync.Entry{Rev: int64(i + 1), Canary: x}
		raw := e.Seal("test", agent.Name, wiretest.Key(agent.Name))
		all = append(all, history.Entry{Node: agent, Entry: e, Raw: raw})
	}
	if err := c.cfg.History.Take(history.Batch{Node: agent.Name, Entries: all, Upto: 9}, onset); err != nil {
		t.Fatal(err)
	}
	write, err := c.Canaries(in.ID, "")
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	if err := write(&text); err != nil {
		t.Fatal(err)
	}
	rows, err := csv.NewReader(strings.NewReader(text.String())).ReadAll()
	if err != nil || len(rows) != 3 {
		t.Fatalf("%d lines, %v:\n%s", len(rows), err, text.String())
	}
	want := []string{"2026-03-02T12:00:00.000Z", agent.Name, "in", all[1].Canary.ID.String(), "", "2026-03-02T12:00:01.000Z", "4F2", "lost", "none", "", "",
		"250 2.6.0 <<secret>@here.example> and <secret> queued as 4F2", "'=1+1", "2026-03-02T12:00:00.000Z mx.example 77", "mail", "scheduled",
		"mail", "", "a@here.example", "'=b@there.example", "<1@here.example>", "", "false", ""}
	if got := rows[2][slices.Index(rows[0], "purpose")]; got != "confirmation" {
		t.Errorf("a confirmation canary is marked %q", got)
	}
	for i, cell := range rows[1] {
		if cell != want[i] {
			t.Errorf("%s: %q, want %q", rows[0][i], cell, want[i])
		}
	}
	if tags := probes.FindTags(text.String(), 1); len(tags) > 0 {
		t.Errorf("a secret tag is in it:\n%s", text.String())
	}
	if _, err := c.Canaries("delivery/provider/7", ""); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("no such incident: %v", err)
	}
}

// Reports count canaries until the incident closed, and not until this coordinator has learned of that.
func TestReportsCountWhatIncidentsCount(t *testing.T) {
	st := store.NewInMemory()
	c := coordinator(t, st)
	onset := time.Now().Add(-time.Hour).Truncate(time.Minute)
	closed := onset.Add(150 * time.Second)
	fill(t, c, onset, 30, func(int, string) probes.Outcome { return probes.Delivered })
	n := incident.Transition{Kind: incident.TransitionOpened, Subject: "delivery/provider", Epoch: 1, Services: []string{"mail"}, At: onset, Onset: onset}
	c.decider.commitTransitions([]incident.Transition{n}, nil)
	n.Kind, n.At, n.Happened = incident.TransitionClosed, closed.Add(5*time.Minute), closed
	c.decider.commitTransitions([]incident.Transition{n}, nil)
	want := (int(closed.Sub(onset)/time.Minute) + 1) * len(c.node.Roster.Regions)
	if r, err := c.Report("delivery/provider/1", ""); err != nil || r.Incident.Mail.Sent != want {
		t.Errorf("%d canaries until the close at %s, want %d: %v", r.Incident.Mail.Sent, closed.Sub(onset), want, err)
	}
}

// The history may still miss mail that arrived just before the close. That mail is not lost until
// all journals are copied, and the resolve waits for that, but only briefly.
func TestAResolveWaitsForTheFinalCount(t *testing.T) {
	c, now := coordinator(t, store.NewInMemory()), time.Now()
	c.node.Timing.Rank = time.Hour
	closed := transition(c, incident.TransitionClosed, now)
	fill(t, c, closed.Onset, 1, func(int, string) probes.Outcome { return probes.Lost })
	c.decider.commitTransitions([]incident.Transition{transition(c, incident.TransitionOpened, now), closed}, nil)
	check := func(age time.Duration, need notify.Need, says string) {
		t.Helper()
		c.records.RecountIncidents(now)
		e := c.notifier.amend(c.notifier.transitionEvent(closed))
		if e.At = now.Add(-age); c.notifier.checkNeeded(e) != need || !strings.HasSuffix(strings.Join(e.Body, " "), says) {
			t.Errorf("need %d, %q; want %d, %q", c.notifier.checkNeeded(e), e.Body, need, says)
		}
	}
	check(0, notify.Hold, "3 of 3 not arrived; the count is incomplete; follow-ups included.")
	check(time.Hour, notify.Send, "the count is incomplete; follow-ups included.")
	noteSyncs(c, now)
	check(0, notify.Send, "3 of 3 lost; follow-ups included.")
	noteSyncs(c, time.Time{}) // a restart
	check(0, notify.Send, "3 of 3 lost; follow-ups included.")
}

// The history is ahead of the last count. Both pages show that count, and viewers share one reading.
func TestIncidentPageDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		opened := transition(c, incident.TransitionOpened, time.Now().Add(-time.Hour))
		fill(t, c, opened.Onset, 20, func(int, string) probes.Outcome { return probes.Failed })
		c.decider.commitTransitions([]incident.Transition{opened}, nil)
		c.records.RecountIncidents(opened.Onset.Add(14 * time.Minute))
		h := web.Handler(c, web.Options{Reports: c})
		check := func(path string, isListed bool) {
			t.Helper()
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
			if body := w.Body.String(); !strings.Contains(body, "42 of 42 ") || strings.Contains(body, "history cannot be read") == isListed {
				t.Errorf("%s: %s", path, body)
			}
		}
		check("/", true)
		check("/incidents/"+firstIncident, true)
		c.cfg.History.Close()
		check("/incidents/"+firstIncident, true)
		time.Sleep(time.Minute)
		check("/incidents/"+firstIncident, false)
	})
}

// Mail fails for an hour. Only maintenance that covers the service excuses a part of it.
func TestTheSLACountsMaintenanceApart(t *testing.T) {
	for name, x := range map[string]struct {
		kind, service string
		want          int // minutes of maintenance
	}{
		"of the service":     {api.Maintenance, "mail", 20},
		"of all services":    {api.Maintenance, "", 20},
		"of another service": {api.Maintenance, "other", 0},
		"a silence":          {api.Silence, "mail", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := coordinator(t, store.NewInMemory())
			began := time.Now()
			fill(t, c, began, 61, func(int, string) probes.Outcome { return probes.Failed })
			r := api.Remark{ID: "window", Kind: x.kind, Services: strings.Fields(x.service), From: began, Until: began.Add(20 * time.Minute)}
			c.cfg.Store.Note(store.Change{Remark: &store.Remark{Remark: r}})
			time.Sleep(time.Hour)

			all, err := c.SLA(api.Period{Begin: began.UTC(), Months: 1}, "")
			if err != nil || len(all) != 1 {
				t.Fatalf("%s: %+v, %v", name, all, err)
			}
			if a := all[0]; a.Maintenance != x.want || a.Down != 60-x.want {
				t.Errorf("%s: %d minutes of maintenance, and %d down", name, a.Maintenance, a.Down)
			}
		})
	}
}

// For an hour, one of the service's two routes fails in all regions.
func TestTheSLAFollowsTheProvidersRuleAndNeedsOnlyOneRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		rule, _ := sla.FindPreset("microsoft")
		c.records.Rules = map[string]sla.Rule{"provider": rule}

		began := time.Now()
		fill(t, c, began, 60, func(int, string) probes.Outcome { return probes.Failed })
		for _, g := range c.node.Roster.Regions {
			agent := c.node.Roster.Nodes[c.node.Roster.AgentIndex(g.Name)]
			batch := history.Batch{Node: agent.Name}
			for minute := range 60 {
				sent := began.Add(time.Duration(minute) * time.Minute)
				canary := probes.Canary{ID: probes.NewID(), Service: "mail", Route: "spare", Sent: sent, Outcome: probes.Delivered}
				batch.Entries = append(batch.Entries, history.Entry{Node: agent, Raw: []byte{0}, Entry: canarysync.Entry{Canary: canary}})
			}
			if err := c.cfg.History.Take(batch, began); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Hour)

		c.node.Roster.Services[0].Provider = "provider"
		all, err := c.SLA(api.Period{Begin: began.UTC(), Months: 1}, "")
		if err != nil {
			t.Fatal(err)
		}
		if a := all[0]; a.Down != 0 || a.Up < 60 || a.Promise != rule.Promise {
			t.Errorf("one of two routes delivers: %d minutes down, %d up, a promise of %v", a.Down, a.Up, a.Promise)
		}
	})
}

// noteSyncs says that the history has all regions' journals as of a time.
func noteSyncs(c *Coordinator, at time.Time) {
	for _, g := range c.node.Roster.Regions {
		c.records.NoteSync(g.Name, at)
	}
}
