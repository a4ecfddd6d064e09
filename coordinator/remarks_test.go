package coordinator

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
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
			t.Fatalf("receiveRemark of a remark that was heard %d times before = %v, want %v", i, news, i == 0)
		}
	}
	// The other coordinator learns of the incident only after the remark.
	there.decider.commitTransitions([]incident.Transition{opened}, nil)
	if err := st.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := store.Open(path, quiet())
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if r := again.ListRemarks(); len(r) != 1 || r[0].ID != said.ID {
		t.Errorf("remarks after a restart = %+v, want only the one with the ID %s", r, said.ID)
	}
	for name, st := range map[string]*store.Store{"here": again, "there": there.cfg.Store} {
		t.Run(name, func(t *testing.T) {
			in, _ := st.Incident(id)
			n := 0
			for _, e := range in.Timeline {
				if e.What == api.ProviderConfirmed && e.At.Equal(at) {
					n++
				}
			}
			if !in.ProviderConfirmed.Equal(at) {
				t.Errorf("ProviderConfirmed of the incident = %v, want %v", in.ProviderConfirmed, at)
			}
			wantEqual(t, "confirmations at that time in the timeline", n, 1)
		})
	}
}

// The provider's confirmation must be close in time to its incident.
func TestImpossibleTimesAreRefused(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	now := time.Now()
	opened := transition(c, incident.TransitionOpened, now)
	c.decider.commitTransitions([]incident.Transition{opened}, nil)
	for name, x := range map[string]struct {
		at   time.Time
		want error
	}{
		"in 16 hours": {now.Add(16 * time.Hour), api.ErrInvalid},
		"6 years ago": {now.AddDate(-6, 0, 0), api.ErrInvalid},
		"2 hours ago": {now.Add(-2 * time.Hour), nil},
		"now":         {now, nil},
	} {
		t.Run(name, func(t *testing.T) {
			id := api.IncidentID(opened.Subject, opened.Epoch)
			_, err := c.AddRemark(api.Remark{Kind: api.ProviderConfirmed, Incident: id, At: x.at, Author: "ann"})
			if !errors.Is(err, x.want) {
				t.Errorf("error for a confirmation of an incident that has just opened = %v, want %v", err, x.want)
			}
		})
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
	wantNeed(t, "the trigger before the silence", c.notifier.checkNeeded(e), notify.Send)
	r, err := c.AddRemark(api.Remark{
		Kind:     api.Silence,
		Services: []string{"mail"},
		Until:    time.Now().Add(time.Hour),
		Author:   "ann",
	})
	if err != nil {
		t.Fatal(err)
	}
	wantNeed(t, "the trigger during the silence", c.notifier.checkNeeded(e), notify.Hold)
	wantEqual(t, "silences in the status", len(c.Status().Silences), 1)
	if _, err := c.AddRemark(api.Remark{Kind: api.End, Of: r.ID, Author: "bob"}); err != nil {
		t.Fatal(err)
	}
	wantNeed(t, "the trigger after the silence was ended", c.notifier.checkNeeded(e), notify.Send)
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
	r, err := c.AddRemark(api.Remark{
		Kind:     api.Silence,
		Services: []string{"mail"},
		From:     now,
		Until:    now.Add(2 * time.Hour),
		Author:   "ann",
	})
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "triggers after a silence has begun", jobs(store.Trigger), 1)
	for _, lie := range []api.Remark{
		{ID: "year", Made: now, Kind: api.Silence, From: now, Until: now.AddDate(1, 0, 0)},
		{ID: "later", Made: now.AddDate(1, 0, 0), Kind: api.End, Of: r.ID},
	} {
		if lie.Author = "root"; hear(lie) {
			t.Errorf("the forged remark %+v is accepted, want it dropped", lie)
		}
	}
	if _, err := c.AddRemark(api.Remark{Kind: api.End, Of: r.ID, Author: "ann"}); err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "resolves after the silence was ended", jobs(store.Resolve), 1)
	if !hear(api.Remark{ID: "again", Made: now.Add(time.Minute), Kind: api.End, Of: r.ID, Author: "root"}) {
		t.Error("a second, later end of the silence is dropped, want it accepted")
	}
	wantEqual(t, "silences in the status after a second, later end", len(c.Status().Silences), 0)
	for i := range maxOpenWindows + 10 {
		hear(api.Remark{
			ID:     "flood-" + fmt.Sprint(uint64(i)),
			Made:   now,
			Kind:   api.Silence,
			From:   now,
			Until:  now.Add(time.Hour),
			Author: "root",
		})
	}
	if n := jobs(store.Trigger); n != 1+maxOpenWindows {
		t.Errorf("announced silences after a flood of them = %d, want %d", n, 1+maxOpenWindows)
	}
	// A flood of notes once crowded out the votes and people's own remarks.
	for i := range maxDailyRemarks + 10 { // a thief gains nothing by dating them back
		hear(api.Remark{
			ID:       "note-" + fmt.Sprint(uint64(i)),
			Made:     now.AddDate(0, 0, -i),
			Kind:     api.Note,
			Incident: "x",
			At:       now,
			Text:     "x",
			Author:   "root",
		})
	}
	if n := len(c.cfg.Store.ListRemarks()); n != 2+maxOpenWindows+maxDailyRemarks { // the first two are ann's
		t.Errorf("remarks kept after a flood of notes = %d, want %d", n, 2+maxOpenWindows+maxDailyRemarks)
	}
	thief = c.node.Roster.Coordinators()[2].Name
	if !hear(api.Remark{ID: "honest", Made: now, Kind: api.Silence, From: now, Until: now.Add(time.Hour), Author: "bob"}) {
		t.Error("another coordinator's silence is dropped after the thief's flood, want it accepted")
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
		t.Run(name, func(t *testing.T) {
			if _, err := c.AddRemark(r); !errors.Is(err, api.ErrInvalid) {
				t.Errorf("error of AddRemark = %v, want %v", err, api.ErrInvalid)
			}
		})
	}
	for name, r := range map[string]api.Remark{
		"no such incident": {Kind: api.Note, Author: "a", Text: "x", Incident: "delivery/provider/1"},
		"nothing to end":   {Kind: api.End, Author: "a", Of: "x"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := c.AddRemark(r); !errors.Is(err, api.ErrNotFound) {
				t.Errorf("error of AddRemark = %v, want %v", err, api.ErrNotFound)
			}
		})
	}
	t.Run("a valid silence", func(t *testing.T) {
		r := api.Remark{Kind: api.Silence, Author: "a", Services: []string{"mail"}, Until: soon}
		if _, err := c.AddRemark(r); err != nil {
			t.Errorf("error of AddRemark = %v, want nil", err)
		}
	})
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
	for range 2 { // PagerDuty may deliver a webhook twice
		here.AcknowledgeNotification("on-call", "m1", byKey(n.Alert.Key()), "changed by a rule", "jane", at)
	}
	title := "as another coordinator worded it"
	sent := store.Receipt{State: store.Sent, Title: notify.TitleChecksum(title)}
	sent.Alert = n.Alert
	sent.Action = store.Trigger
	here.cfg.Store.Note(store.Change{Receipts: []store.Receipt{sent}})
	here.AcknowledgeNotification("on-call", "m2", byKey(""), title, "joe", at.Add(time.Second))
	here.AcknowledgeNotification("on-call", "m3", byKey("mailquorum/another/delivery/provider/1"), "another alert", "jim", at)
	here.AcknowledgeNotification("on-call", "m4", byKey(""), "", "", at)
	for _, r := range here.cfg.Store.ListRemarks() {
		e, err := wire.Parse(r.Raw)
		if err != nil {
			t.Fatal(err)
		}
		if !there.remarks.receiveRemark(e, r.Raw) {
			t.Fatalf("the other coordinator drops the acknowledgement %+v, want it accepted", r.Remark)
		}
	}
	for name, c := range map[string]*Coordinator{"here": here, "there": there} {
		t.Run(name, func(t *testing.T) {
			in := c.Incidents()[0]
			said := 0
			for _, e := range in.Timeline {
				if e.What == api.Acknowledged {
					said++
				}
			}
			if !in.Acknowledged.Equal(at) {
				t.Errorf("Acknowledged = %v, want %v, the time of the first acknowledgement", in.Acknowledged, at)
			}
			wantEqual(t, "AcknowledgedBy", in.AcknowledgedBy, "jane")
			wantEqual(t, "acknowledgements in the timeline", said, 2)
			if !in.ProviderConfirmed.IsZero() {
				t.Errorf("ProviderConfirmed = %v, want zero: only people have acknowledged", in.ProviderConfirmed)
			}
		})
	}
}

func TestADomainStandsForItsServices(t *testing.T) {
	path := &roster.Path{Domain: "example.com"}
	ro := &roster.Roster{Services: []roster.Service{{Name: "in", Path: path}, {Name: "out", Path: path}, {Name: "relay"}}}
	names := []string{"out", "Example.com", "nope"}
	if got, want := expandNames(ro, names), []string{"out", "in", "nope"}; !slices.Equal(got, want) {
		t.Errorf("expandNames(%q) = %q, want %q", names, got, want)
	}
}

func TestAProviderStandsForTheMailThatPassesThroughIt(t *testing.T) {
	providers := []roster.Provider{{Kind: roster.Gateway, Name: "mimecast"}, {Kind: roster.Mailbox, Name: "microsoft"}}
	through := func(crosses ...int) *roster.Path {
		return &roster.Path{Domain: "example.com", Providers: providers, Routes: []roster.PathRoute{{Crosses: crosses}}}
	}
	ro := &roster.Roster{Services: []roster.Service{
		{Name: "in", Path: through(0, 1)}, {Name: "internal", Path: through(1)}, {Name: "single", Provider: "mimecast"},
	}}

	for name, want := range map[string][]string{"Mimecast": {"in", "single"}, "microsoft": {"in", "internal"}} {
		if got := expandNames(ro, []string{name}); !slices.Equal(got, want) {
			t.Errorf("expandNames(%q) = %q, want %q", name, got, want)
		}
	}
}
