package coordinator

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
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

// An incident collects the regions that voted down. OnlyUnreadable stays true as long as each of its impacts is
// only a mailbox that cannot be read.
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
		t.Run(name, func(t *testing.T) {
			var in api.Incident
			n := transition(c, incident.TransitionOpened, time.Now())
			for _, n.Impacts = range [][]api.Impact{x.opened, x.later} {
				in = ApplyTransition(in, n)
				n.Kind = incident.TransitionImpact
			}
			if got := fmt.Sprint(in.DownRegions, in.OnlyUnreadable); got != x.want {
				t.Errorf("DownRegions and OnlyUnreadable = %s, want %s", got, x.want)
			}
		})
	}
}

// A service is removed from the configuration during its outage. The incident closes and says why, its alert is
// resolved without votes, and its reports remain.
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
	if err := errors.Join(old.records.Load(t.Context(), begin), c.records.Load(t.Context(), begin)); err != nil {
		t.Fatal(err)
	}

	in, ok := st.Incident(api.IncidentID(opened.Subject, opened.Epoch))
	if !ok {
		t.Fatal("the incident is gone after its service was removed, want it kept")
	}
	wantEqual(t, "state of the incident after its service was removed", in.State, "closed")
	wantEqual(t, "provider of the incident", in.Provider, "provider")
	if len(in.Timeline) != 2 {
		t.Fatalf("timeline = %+v, want two events: the opening and the close", in.Timeline)
	}
	wantContains(t, "text of the close", in.Timeline[1].Text, "removed from the configuration during the incident")
	if got := waitingTriggers(st); len(got) > 0 {
		t.Errorf("triggers that wait after the service was removed = %q, want none", got)
	}
	var resolves int
	for _, j := range st.ListJobs(false) {
		if j.Round == 0 && j.Action == store.Resolve {
			resolves++
		}
	}
	n := opened
	n.Kind = incident.TransitionClosed
	e := c.notifier.transitionEvent(n)
	e.Action = store.Resolve
	wantEqual(t, "resolves that wait, without their repetitions", resolves, 1)
	wantNeed(t, "the resolve", c.notifier.checkNeeded(e), notify.Send)
	wantEqual(t, "source of the resolve", e.Source, "provider")

	// The test's canaries bear no signature, so the report finds and distrusts them.
	rep, err := c.Report(in.ID, "")
	if err != nil {
		t.Fatalf("report of the removed service's incident: %v", err)
	}
	if len(rep.NotKnown) == 0 || !strings.HasPrefix(rep.NotKnown[0], "150 rows") {
		t.Errorf("NotKnown of the report = %q, want it to begin with %q", rep.NotKnown, "150 rows")
	}

	all := monthlySLA(t, c, 2026, time.February)
	i := slices.IndexFunc(all, func(a api.SLA) bool { return a.Service == "mail" })
	if i < 0 {
		t.Fatalf("SLA of February = %+v, want the removed service in it", all)
	}
	wantEqual(t, "minutes down of the removed service", all[i].Down, 49)
	wantEqual(t, "provider of the removed service in the SLA", all[i].Provider, "provider")
	if got, want := all[i].To, begin.Add(time.Hour); !got.Equal(want) {
		t.Errorf("the SLA of the removed service ends at %v, want %v, when it was removed", got, want)
	}
	wantEqual(t, "service in the SLA of March", onlySLA(t, c, 2026, time.March).Service, "other")
}

// A service is removed during its outage, which resolves the alert, and is then added again. If it is still down,
// a new incident opens and alerts. If it works by then, nobody is notified.
func TestAServiceComesBackAndIsStillDown(t *testing.T) {
	for _, after := range []vote.Reason{vote.Refused, works} {
		t.Run(fateName(after), func(t *testing.T) {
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
				t.Errorf("transitions while the returned service has no data = %v, want none", none)
			}
			c, now, more := votes(t, st, back, now, after, 90)
			if len(first) != 1 {
				t.Fatalf("transitions of the first outage = %v, want one", first)
			}
			in, _ := st.Incident("delivery/provider/" + fmt.Sprint(first[0].Epoch))
			wantEqual(t, "state of the first incident", in.State, "closed")
			if after == works {
				if len(more) != 0 {
					t.Errorf("transitions when the returned service works = %v, want none", more)
				}
				if n := c.decider.providers["provider"].machine.Counters(); n.Opened != n.Closed {
					t.Errorf("incident counters have %d opened and %d closed, want them equal", n.Opened, n.Closed)
				}
				return
			}

			in, _ = st.Incident(api.IncidentID(in.Subject, in.Epoch+1))
			if len(more) != 1 {
				t.Fatalf("transitions when the returned service is down = %+v, want one", more)
			}
			wantEqual(t, "transition when the returned service is down", more[0].Kind, incident.TransitionOpened)
			wantEqual(t, "state of the second incident", in.State, "open")
			wantEqual(t, "alert of the second incident", in.Alert, more[0].Alert)
			trigger := store.JobID{Alert: in.Alert, Action: store.Trigger, Revision: more[0].Revision}
			if j, ok := st.FindJob(trigger); !ok || j.State != store.Waiting {
				t.Errorf("trigger of the second incident: found %v, in state %q; want it waiting", ok, j.State)
			}
			_, _, end := votes(t, st, back, now, works, 90)
			if _, ok := st.FindJob(store.JobID{Alert: in.Alert, Action: store.Resolve}); !ok {
				t.Error("the outbox has no resolve of the second incident after the recovery, want one")
			}
			if len(end) != 2 || end[1].Kind != incident.TransitionClosed {
				t.Errorf("transitions of the recovery = %v, want two, of which the second closes", end)
			}
		})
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

// votes restarts a coordinator under r, and lets it decide every 10 s. The canaries of all regions have the given
// fate on the first service. It returns the time of the last round, and the transitions of delivery incidents.
func votes(
	t *testing.T, st *store.Store, r *roster.Roster, now time.Time, fate vote.Reason, rounds int,
) (*Coordinator, time.Time, []incident.Transition) {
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

// However many tickets came since, an outage is in the SLA of its month, has its page and its report, and is on
// the last page of the list of incidents.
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
		in := api.Incident{
			ID:       fmt.Sprintf("regional/provider/%d", i+1),
			Subject:  "regional/provider",
			Services: []string{"mail"},
			Onset:    at,
			Opened:   at,
			Closed:   at.Add(time.Second),
			State:    "closed",
		}
		st.Note(store.Change{Incident: &in, Events: []api.Event{{At: at, What: "regional"}}})
	}
	// Once all incidents are on disk, the oldest are evicted from memory.
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		if near := st.Incidents(tickets + 1); near[len(near)-1].Subject != "delivery/provider" {
			break
		}
		if time.Since(began) > 5*time.Minute {
			t.Fatal("the outage is still in memory after 5 minutes, want it evicted, so that it is read from disk")
		}
	}

	a := onlySLA(t, c, 2026, time.February)
	wantEqual(t, "minutes down in the month of the old outage", a.Down, 120)
	wantEqual(t, "minutes degraded in the month of the old outage", a.Degraded, 0)
	if len(a.Runs) < 3 || a.Runs[2].Incident != firstIncident {
		t.Errorf("runs of the month = %+v, want the third to belong to %s", a.Runs, firstIncident)
	}
	h := web.Handler(c, web.Options{Reports: c})
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		return w
	}
	for _, path := range []string{
		"/api/v1/incidents/delivery/provider/1", "/incidents/delivery/provider/1", "/api/v1/reports/delivery/provider/1",
	} {
		wantEqual(t, "status of GET "+path, get(path).Code, http.StatusOK)
	}
	wantEqual(t, "status for an incident that never was",
		get("/api/v1/incidents/delivery/provider/2").Code, http.StatusNotFound)
	seen, last := 0, ""
	for path := "/api/v1/incidents"; path != ""; {
		w := get(path)
		var page []api.Incident
		if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || len(page) == 0 {
			t.Fatalf("GET %s gives %d incidents and the error %v, want some and no error", path, len(page), err)
		}
		seen, last = seen+len(page), page[len(page)-1].ID
		path, _, _ = strings.Cut(strings.TrimPrefix(w.Header().Get("Link"), "<"), ">")
	}
	wantEqual(t, "incidents on all pages of the list", seen, tickets+1)
	wantEqual(t, "last incident of the list", last, firstIncident)
}
