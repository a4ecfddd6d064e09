package coordinator

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
)

func TestRemarksReachTheIncidentEverywhere(t *testing.T) {
	path := filepath.Join(t.TempDir(), "coordinator.db")
	st, err := store.Open(path, quiet())
	if err != nil {
		t.Fatal(err)
	}
	here, there := coordinator(t, st), coordinator(t, store.NewInMemory())
	opened := transition(here, incident.TransitionOpened, time.Now())
	id := api.IncidentID(opened.Subject, opened.Epoch)
	here.decider.commitTransitions([]incident.Transition{opened}, nil)
	at := time.Now().Add(-time.Hour).UTC().Truncate(time.Second)
	said, err := here.AddRemark(api.Remark{Kind: api.ProviderConfirmed, Incident: id, At: at, Author: "ann"})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 2 { // a remark received twice is stored once
		raw := st.ListRemarks()[0].Raw
		e, err := wire.Parse(raw)
		if err != nil {
			t.Fatal(err)
		}
		if news := there.remarks.receiveRemark(e, raw); news != (i == 0) {
			t.Fatalf("heard %d times before: news %v", i, news)
		}
	}
	there.decider.commitTransitions([]incident.Transition{opened}, nil) // which it learns of later
	if err := st.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := store.Open(path, quiet())
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if r := again.ListRemarks(); len(r) != 1 || r[0].ID != said.ID {
		t.Errorf("after a restart: %+v", r)
	}
	for name, st := range map[string]*store.Store{"here": again, "there": there.cfg.Store} {
		in, _ := st.Incident(id)
		n := 0
		for _, e := range in.Timeline {
			if e.What == api.ProviderConfirmed && e.At.Equal(at) {
				n++
			}
		}
		if !in.ProviderConfirmed.Equal(at) || n != 1 {
			t.Errorf("%s: acknowledged at %v, %d lines", name, in.ProviderConfirmed, n)
		}
	}
}

// An acknowledgement must be close in time to its incident.
func TestImpossibleTimesAreRefused(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	now := time.Now()
	opened := transition(c, incident.TransitionOpened, now)
	c.decider.commitTransitions([]incident.Transition{opened}, nil)
	for at, fits := range map[time.Time]bool{now.Add(16 * time.Hour): false, now.AddDate(-6, 0, 0): false, now.Add(-2 * time.Hour): true, now: true} {
		_, err := c.AddRemark(api.Remark{Kind: api.ProviderConfirmed, Incident: api.IncidentID(opened.Subject, opened.Epoch), At: at, Author: "ann"})
		if fits != (err == nil) || !fits && !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%v: %v", at, err)
		}
	}
}

func TestNobodyIsAlertedInSilence(t *testing.T) {
	st := store.NewInMemory()
	c := coordinator(t, st)
	n := transition(c, incident.TransitionOpened, time.Now())
	n.Subject, n.Class = "account/provider", api.LevelAccount
	c.decider.commitTransitions([]incident.Transition{n}, nil)
	e := c.notifier.transitionEvent(n)
	e.Action = store.Trigger
	if got := c.notifier.checkNeeded(e); got != notify.Send {
		t.Fatalf("before the silence: %v", got)
	}
	r, err := c.AddRemark(api.Remark{Kind: api.Silence, Services: []string{"mail"}, Until: time.Now().Add(time.Hour), Author: "ann"})
	if err != nil {
		t.Fatal(err)
	}
	if got := c.notifier.checkNeeded(e); got != notify.Hold {
		t.Errorf("in silence: %v", got)
	}
	if len(c.Status().Silences) != 1 {
		t.Error("the status does not tell of it")
	}
	if _, err := c.AddRemark(api.Remark{Kind: api.End, Of: r.ID, Author: "bob"}); err != nil {
		t.Fatal(err)
	}
	if got := c.notifier.checkNeeded(e); got != notify.Send {
		t.Errorf("after its end: %v", got)
	}
}

// A silence is announced when it begins, and again when it ends. A stolen key cannot silence a
// year, prolong a silence, or flood people.
func TestPeopleAreToldOfASilence(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	now := time.Now().UTC().Truncate(time.Second)
	thief := c.node.Roster.Coordinators()[1].Name
	hear := func(r api.Remark) bool {
		body, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		raw := wire.Seal(c.node.Roster.Cluster, wire.KindRemark, thief, wiretest.Key(thief), body)
		e, err := wire.Parse(raw)
		if err != nil {
			t.Fatal(err)
		}
		return c.remarks.receiveRemark(e, raw)
	}
	jobs := func(action store.Action) (n int) {
		for _, j := range c.cfg.Store.ListJobs(true) {
			if j.Action == action && j.Round == 0 {
				n++
			}
		}
		return n
	}
	r, err := c.AddRemark(api.Remark{Kind: api.Silence, Services: []string{"mail"}, From: now, Until: now.Add(2 * time.Hour), Author: "ann"})
	if err != nil || jobs(store.Trigger) != 1 {
		t.Fatalf("%v, %d told", err, jobs(store.Trigger))
	}
	for _, lie := range []api.Remark{
		{ID: "year", Made: now, Kind: api.Silence, From: now, Until: now.AddDate(1, 0, 0)},
		{ID: "later", Made: now.AddDate(1, 0, 0), Kind: api.End, Of: r.ID},
	} {
		if lie.Author = "root"; hear(lie) {
			t.Errorf("taken: %+v", lie)
		}
	}
	if _, err := c.AddRemark(api.Remark{Kind: api.End, Of: r.ID, Author: "ann"}); err != nil || jobs(store.Resolve) != 1 {
		t.Errorf("%v, %d told of the end", err, jobs(store.Resolve))
	}
	if !hear(api.Remark{ID: "again", Made: now.Add(time.Minute), Kind: api.End, Of: r.ID, Author: "root"}) || len(c.Status().Silences) != 0 {
		t.Error("a later end keeps the silence up")
	}
	for i := range maxOpenWindows + 10 {
		hear(api.Remark{ID: "flood-" + fmt.Sprint(uint64(i)), Made: now, Kind: api.Silence, From: now, Until: now.Add(time.Hour), Author: "root"})
	}
	if n := jobs(store.Trigger); n != 1+maxOpenWindows {
		t.Errorf("people are told of %d silences, want %d", n, 1+maxOpenWindows)
	}
	// A flood of notes once crowded out the votes and people's own remarks.
	for i := range maxDailyRemarks + 10 { // a thief gains nothing by dating them back
		hear(api.Remark{ID: "note-" + fmt.Sprint(uint64(i)), Made: now.AddDate(0, 0, -i), Kind: api.Note, Incident: "x", At: now, Text: "x", Author: "root"})
	}
	if n := len(c.cfg.Store.ListRemarks()); n != 2+maxOpenWindows+maxDailyRemarks { // the first two are ann's
		t.Errorf("%d remarks are kept, want %d", n, 2+maxOpenWindows+maxDailyRemarks)
	}
	thief = c.node.Roster.Coordinators()[2].Name
	if !hear(api.Remark{ID: "honest", Made: now, Kind: api.Silence, From: now, Until: now.Add(time.Hour), Author: "bob"}) {
		t.Error("nobody else is heard any more")
	}
}

func TestRemarksAreChecked(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	soon := time.Now().Add(time.Hour)
	for name, r := range map[string]api.Remark{
		"no author":       {Kind: api.Silence, Until: soon},
		"no kind":         {Author: "a"},
		"no end":          {Kind: api.Silence, Author: "a"},
		"an end before":   {Kind: api.Maintenance, Author: "a", From: soon, Until: time.Now()},
		"for ever":        {Kind: api.Silence, Author: "a", Until: soon.AddDate(0, 0, 8)},
		"another service": {Kind: api.Silence, Author: "a", Services: []string{"other"}, Until: soon},
		"an empty note":   {Kind: api.Note, Author: "a", Incident: "delivery/provider/1"},
	} {
		if _, err := c.AddRemark(r); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, r := range map[string]api.Remark{
		"no such incident": {Kind: api.Note, Author: "a", Text: "x", Incident: "delivery/provider/1"},
		"nothing to end":   {Kind: api.End, Author: "a", Of: "x"},
	} {
		if _, err := c.AddRemark(r); !errors.Is(err, api.ErrNotFound) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Every coordinator records an acknowledgement once, whether PagerDuty sends the alert's key
// or only its title.
func TestAnswersOfTheAlerted(t *testing.T) {
	here, there := coordinator(t, store.NewInMemory()), coordinator(t, store.NewInMemory())
	n := transition(here, incident.TransitionOpened, time.Now().Add(-time.Minute))
	for _, c := range []*Coordinator{here, there} {
		c.decider.commitTransitions([]incident.Transition{n}, nil)
	}
	at := time.Now().UTC().Truncate(time.Second)
	for range 2 { // at least once
		here.AcknowledgeNotification("m1", byKey(n.Alert.Key()), "changed by a rule", "jane", at)
	}
	title := "as another coordinator worded it"
	sent := store.Receipt{State: store.Sent, Title: notify.TitleChecksum(title)}
	sent.Alert = n.Alert
	sent.Action = store.Trigger
	here.cfg.Store.Note(store.Change{Receipts: []store.Receipt{sent}})
	here.AcknowledgeNotification("m2", byKey(""), title, "joe", at.Add(time.Second))
	here.AcknowledgeNotification("m3", byKey("mailquorum/another/delivery/provider/1"), "another alert", "jim", at)
	here.AcknowledgeNotification("m4", byKey(""), "", "", at)
	for _, r := range here.cfg.Store.ListRemarks() {
		e, err := wire.Parse(r.Raw)
		if err != nil || !there.remarks.receiveRemark(e, r.Raw) {
			t.Fatalf("not taken: %v", err)
		}
	}
	for _, c := range []*Coordinator{here, there} {
		in := c.Incidents()[0]
		said := 0
		for _, e := range in.Timeline {
			if e.What == api.Acknowledged {
				said++
			}
		}
		if !in.Acknowledged.Equal(at) || in.AcknowledgedBy != "jane" || said != 2 || !in.ProviderConfirmed.IsZero() {
			t.Errorf("answered at %v by %q, %d lines", in.Acknowledged, in.AcknowledgedBy, said)
		}
	}
}

func TestADomainStandsForItsServices(t *testing.T) {
	path := &roster.Path{Domain: "example.com"}
	ro := &roster.Roster{Services: []roster.Service{{Name: "in", Path: path}, {Name: "out", Path: path}, {Name: "relay"}}}
	if got := strings.Join(expandDomains(ro, []string{"out", "Example.com", "nope"}), " "); got != "out in nope" {
		t.Error(got)
	}
}
