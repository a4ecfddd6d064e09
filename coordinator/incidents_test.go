package coordinator

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/web"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// An incident collects the regions that voted down. It is about reading alone until more fails.
func TestTransitionsAddUpToTheIncident(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	down := func(unreadable bool, regions ...string) api.Impact {
		return api.Impact{Level: api.LevelOutage, Unreadable: unreadable, Regions: regions}
	}
	for name, x := range map[string]struct {
		opened, later []api.Impact
		want          string
	}{
		"reading, then up": {[]api.Impact{down(true, "eu", "us")}, nil, "[eu us] true"},
		"more at first":    {[]api.Impact{down(false, "eu", "us")}, []api.Impact{down(true, "eu")}, "[eu us] false"},
		"more later":       {[]api.Impact{down(true, "eu", "us")}, []api.Impact{down(false, "eu", "ap")}, "[ap eu us] false"},
		"more elsewhere":   {[]api.Impact{down(false, "eu", "us"), down(true, "eu", "ap")}, nil, "[ap eu us] false"},
		"not known":        {want: "[] false"},
	} {
		var in api.Incident
		n := transition(c, incident.TransitionOpened, time.Now())
		for _, n.Impacts = range [][]api.Impact{x.opened, x.later} {
			in = ApplyTransition(in, n)
			n.Kind = incident.TransitionImpact
		}
		if got := fmt.Sprint(in.DownRegions, in.OnlyUnreadable); got != x.want {
			t.Errorf("%s: %s, want %s", name, got, x.want)
		}
	}
}

// The incident closes with the reason, its alert is resolved without votes, and its reports
// remain.
func TestAServiceLeavesInTheMiddleOfItsOutage(t *testing.T) {
	t.Run("its provider stays", func(t *testing.T) { testServiceLeaves(t, "provider") })
	t.Run("its provider leaves too", func(t *testing.T) { testServiceLeaves(t, "another") })
}

func testServiceLeaves(t *testing.T, remaining string) {
	st, with := store.NewInMemory(), signed(4, "mail")
	begin := time.Date(2026, 2, 10, 0, 0, 0, 0, time.UTC)
	old, _, first := votes(t, st, with, begin.Add(10*time.Minute), vote.Refused, 299)
	opened := first[0]
	fill(t, old, begin, 60, func(minute int, _ string) probes.Outcome {
		if minute >= 10 {
			return probes.Failed
		}
		return probes.Delivered
	})

	r := signed(5, "other")
	r.Services[0].Provider, r.Earlier = remaining, func([8]byte) *roster.Roster { return with }
	var c *Coordinator
	for range 2 { // a second start changes nothing
		c, _, _ = votes(t, st, r, begin.Add(time.Hour), vote.NoData, 1)
	}
	c.cfg.History = old.cfg.History
	c.records.History = old.cfg.History
	old.records.Started = begin
	c.records.Started = begin.Add(time.Hour)
	if err := errors.Join(old.records.Load(begin), c.records.Load(begin)); err != nil {
		t.Fatal(err)
	}

	in, ok := st.Incident(api.IncidentID(opened.Subject, opened.Epoch))
	if !ok || in.State != "closed" || in.Provider != "provider" || len(in.Timeline) != 2 || !strings.Contains(in.Timeline[1].Text, "removed from the configuration during the incident") {
		t.Fatalf("%+v", in)
	}
	var resolves int
	for _, j := range st.ListJobs(false) {
		if j.Action == store.Trigger {
			t.Error("the alert still waits to be sent")
		}
		if j.Round == 0 && j.Action == store.Resolve {
			resolves++
		}
	}
	n := opened
	n.Kind = incident.TransitionClosed
	e := c.notifier.transitionEvent(n)
	if e.Action = store.Resolve; resolves != 1 || c.notifier.checkNeeded(e) != notify.Send || e.Source != "provider" {
		t.Errorf("%d resolves, needed: %v, of %s", resolves, c.notifier.checkNeeded(e), e.Source)
	}
	// The test's canaries bear no signature, so the report finds and distrusts them.
	if rep, err := c.Report(in.ID, ""); err != nil || len(rep.NotKnown) == 0 || !strings.HasPrefix(rep.NotKnown[0], "150 rows") {
		t.Errorf("its report: %+v, %v", rep, err)
	}
	all, err := c.SLA(api.Period{Begin: time.Date(2026, time.February, 1, 0, 0, 0, 0, time.UTC), Months: 1}, "")
	i := 0
	for i < len(all) && all[i].Service != "mail" {
		i++
	}
	if err != nil || i == len(all) || all[i].Down != 49 || all[i].Provider != "provider" || !all[i].To.Equal(begin.Add(time.Hour)) {
		t.Errorf("its month: %+v, %v", all, err)
	}
	if all, err := c.SLA(api.Period{Begin: time.Date(2026, time.March, 1, 0, 0, 0, 0, time.UTC), Months: 1}, ""); err != nil || len(all) != 1 || all[0].Service != "other" {
		t.Errorf("a month without it: %+v, %v", all, err)
	}
}

// TestAServiceComesBackAndIsStillDown: the alert was resolved when it left, so there is another one, of
// a new incident. If it works by then, nobody is notified.
func TestAServiceComesBackAndIsStillDown(t *testing.T) {
	for _, after := range []vote.Reason{vote.Refused, works} {
		with, without, back := signed(4, "mail", "other"), signed(5, "other"), signed(6, "mail", "other")
		earlier := func(hash [8]byte) *roster.Roster {
			for _, r := range []*roster.Roster{with, without} {
				if r.Hash() == hash {
					return r
				}
			}
			return nil
		}
		without.Earlier, back.Earlier = earlier, earlier
		st := store.NewInMemory()
		now := time.Date(2026, 2, 10, 0, 0, 0, 0, time.UTC)
		_, now, first := votes(t, st, with, now, vote.Refused, 12)
		votes(t, st, without, now, vote.NoData, 1)
		_, now, none := votes(t, st, back, now.Add(time.Minute), vote.NoData, 30)
		if len(none) != 0 {
			t.Errorf("it came back, and nobody can tell: %v", none)
		}
		c, now, more := votes(t, st, back, now, after, 90)
		if len(first) != 1 {
			t.Fatalf("transitions of the outage: %v", first)
		}
		in, _ := st.Incident("delivery/provider/" + fmt.Sprint(first[0].Epoch))
		if after == works {
			if rec := c.decider.providers["provider"].machine.Counters(); len(more) != 0 || in.State != "closed" || rec.Opened != rec.Closed {
				t.Errorf("it came back and works: %v, %s, %+v", more, in.State, rec)
			}
			continue
		}
		if in.State != "closed" {
			t.Errorf("the first incident is %s", in.State)
		}
		in, _ = st.Incident(api.IncidentID(in.Subject, in.Epoch+1))
		if len(more) != 1 || more[0].Kind != incident.TransitionOpened || in.State != "open" || in.Alert != more[0].Alert {
			t.Fatalf("it came back and is down: %+v, %+v", more, in)
		}
		if j, ok := st.FindJob(store.JobID{Alert: in.Alert, Action: store.Trigger, Revision: more[0].Revision}); !ok || j.State != store.Waiting {
			t.Errorf("its alert: %+v", j)
		}
		_, _, end := votes(t, st, back, now, works, 90)
		if _, ok := st.FindJob(store.JobID{Alert: in.Alert, Action: store.Resolve}); !ok || len(end) != 2 || end[1].Kind != incident.TransitionClosed {
			t.Errorf("its end: %v, resolved: %v", end, ok)
		}
	}
}

func signed(version uint64, services ...string) *roster.Roster {
	r := wiretest.NewRoster(services, "eu", "us", "ap")
	r.Version = version
	return r
}

// takeUp restarts a coordinator under another roster.
func takeUp(t *testing.T, st *store.Store, r *roster.Roster) *Coordinator {
	t.Helper()
	cfg := coordinator(t, store.NewInMemory()).cfg
	cfg.Store, cfg.Node = st, newNode(t, r, cfg.Node.Name)
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// votes lets the canaries of all regions fare alike on the first service, every 10 s.
func votes(t *testing.T, st *store.Store, r *roster.Roster, now time.Time, fate vote.Reason, rounds int) (*Coordinator, time.Time, []incident.Transition) {
	t.Helper()
	c := takeUp(t, st, r)
	world := newRegions(r)
	var all []incident.Transition
	c.cfg.Observe = func(n incident.Transition) {
		if n.Subject.Kind() == api.SubjectDelivery {
			all = append(all, n)
		}
	}
	for range rounds {
		now = now.Add(10 * time.Second)
		decide(c, now, world.observeAll(now, fate))
	}
	return c, now, all
}

// TestHistoryDoesNotEnd: however many tickets came since, an outage is in the account of its
// month, has its page and its report, and is on the last page of the list.
func TestHistoryDoesNotEnd(t *testing.T) {
	st, err := store.Open(filepath.Join(t.TempDir(), "c.db"), quiet())
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()
	c := coordinator(t, st)
	begin := time.Date(2026, 2, 10, 0, 0, 0, 0, time.UTC)
	fill(t, c, begin, 240, func(minute int, _ string) probes.Outcome {
		if minute >= 60 && minute < 180 {
			return probes.Failed
		}
		return probes.Delivered
	})
	n := transition(c, incident.TransitionOpened, begin.Add(61*time.Minute))
	n.Onset = begin.Add(60 * time.Minute)
	c.decider.commitTransitions([]incident.Transition{n}, nil)
	n.Kind, n.At = incident.TransitionClosed, begin.Add(180*time.Minute)
	n.Suspicions = []api.Suspicion{{Service: "mail", From: n.Onset, To: n.At}}
	c.decider.commitTransitions([]incident.Transition{n}, nil)

	const tickets = 1100 // more than memory holds
	for i := range tickets {
		at := begin.AddDate(0, 2, 0).Add(time.Duration(i) * time.Minute)
		in := api.Incident{ID: fmt.Sprintf("regional/provider/%d", i+1), Subject: "regional/provider", Services: []string{"mail"}, Onset: at, Opened: at, Closed: at.Add(time.Second), State: "closed"}
		st.Note(store.Change{Incident: &in, Events: []api.Event{{At: at, What: "regional"}}})
	}
	// Once all incidents are on disk, the oldest are evicted from memory.
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		if near := st.Incidents(tickets + 1); near[len(near)-1].Subject != "delivery/provider" {
			break
		}
		if time.Since(began) > 5*time.Minute {
			t.Fatal("the outage is still in memory: this test shows nothing")
		}
	}

	all, err := c.SLA(api.Period{Begin: time.Date(2026, time.February, 1, 0, 0, 0, 0, time.UTC), Months: 1}, "")
	if err != nil || len(all) != 1 || all[0].Down != 120 || all[0].Degraded != 0 || len(all[0].Runs) < 3 || all[0].Runs[2].Incident != "delivery/provider/1" {
		t.Errorf("its month: %+v, %v", all, err)
	}
	h := web.Handler(c, web.Options{Reports: c})
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		return w
	}
	for _, path := range []string{"/api/v1/incidents/delivery/provider/1", "/incidents/delivery/provider/1", "/api/v1/reports/delivery/provider/1"} {
		if w := get(path); w.Code != http.StatusOK {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
	if code := get("/api/v1/incidents/delivery/provider/2").Code; code != http.StatusNotFound {
		t.Errorf("one that never was: %d", code)
	}
	seen, last := 0, ""
	for path := "/api/v1/incidents"; path != ""; {
		w := get(path)
		var page []api.Incident
		if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || len(page) == 0 {
			t.Fatalf("%s: %d incidents, %v", path, len(page), err)
		}
		seen, last = seen+len(page), page[len(page)-1].ID
		path, _, _ = strings.Cut(strings.TrimPrefix(w.Header().Get("Link"), "<"), ">")
	}
	if seen != tickets+1 || last != "delivery/provider/1" {
		t.Errorf("%d incidents listed, the last is %s", seen, last)
	}

}
