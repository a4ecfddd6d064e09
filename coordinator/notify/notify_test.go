package notify_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/command"
	"mailquorum/coordinator/records/store"
)

func TestRoutesChoose(t *testing.T) {
	dest := func(name string) notify.Destination {
		d, err := command.New(command.Config{Name: name, Program: "/bin/true"})
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	a, b, c := dest("a"), dest("b"), dest("c")
	routes := []notify.Route{
		{To: a, StandIn: b, Only: &notify.Selection{Alerts: []string{"mx", "test"}}},
		{To: c, StandIn: a, Only: &notify.Selection{Alerts: []string{"mx"}, Tickets: []string{"mx"}}},
		{To: b, Only: &notify.Selection{Tickets: []string{"test"}}},
		{To: dest("d"), Only: &notify.Selection{}},
	}
	for _, x := range []struct{ class, services, want string }{
		{"outage", "mx", "ab ca"},
		{"outage", "test", "ab"},
		{"outage", "mx test", "ab ca"},
		{"outage", "other", ""},
		{"blind", "test", "ab"},
		{"degraded", "mx", "ca"},
		{"regional", "test", "b"},
		{"account", "mx test", "ca b"},
		{notify.Silence, "mx", "ca"}, // a ticket: a pager rings for it too
		{notify.Silence, "test", "b"},
		{notify.Silence, "", "ca b"},
	} {
		t.Run(x.class+" of "+x.services, func(t *testing.T) {
			var got []byte
			for i, r := range notify.MatchingRoutes(routes, notify.Event{Class: x.class, Services: strings.Fields(x.services)}) {
				if i > 0 {
					got = append(got, ' ')
				}
				got = append(got, r.To.Name()...)
				if r.StandIn != nil {
					got = append(got, r.StandIn.Name()...)
				}
			}
			if !slices.Equal(got, []byte(x.want)) {
				t.Errorf("matching routes, each as destination and stand-in = %q, want %q", got, x.want)
			}
		})
	}
}

// A resolve goes only to the destinations that got the trigger, even if the routes have
// changed.
func TestAnEndGoesWhereTheBeginningWent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		told, untold := &forgetful{name: "told"}, &forgetful{name: "untold"}
		st := store.NewInMemory()
		p, err := notify.New(notify.Config{
			Self:   "c1",
			Roster: w.roster,
			Store:  st,
			Routes: []notify.Route{{To: untold}, {To: untold, StandIn: told, Only: &notify.Selection{}}},
			Needed: func(notify.Event) notify.Need { return notify.Send },
			Seal:   func(b []byte) []byte { return b },
			Gossip: func([]byte) {},
		})
		if err != nil {
			t.Fatal(err)
		}
		st.Note(store.Change{
			Receipts: []store.Receipt{
				{
					State:   store.Sent,
					Attempt: 1,
					ReceiptID: store.ReceiptID{
						JobID:       store.JobID{Alert: alertID(1), Action: store.Trigger},
						Destination: "told",
						Coordinator: "c2",
					},
				},
			},
			Jobs: notify.ResolveJobs(time.Now(), rank, event(alertID(1)))[:1],
		})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		p.Run(ctx)
		told.wantActions(t, store.Resolve)
		untold.wantActions(t)
	})
}

// forgetful is a destination that records its events. It needs reminders, unless its name is "remembers".
type forgetful struct {
	name string
	got  []notify.Event
}

func (f *forgetful) Name() string  { return f.name }
func (f *forgetful) Forgets() bool { return f.name != "remembers" }
func (f *forgetful) Send(_ context.Context, e notify.Event) error {
	f.got = append(f.got, e)
	return nil
}

// wantActions checks the actions of all events that the destination has got.
func (f *forgetful) wantActions(t *testing.T, want ...store.Action) {
	t.Helper()
	var got []store.Action
	for _, e := range f.got {
		got = append(got, e.Action)
	}
	if !slices.Equal(got, want) {
		t.Errorf("events at the destination %q = %q, want %q", f.name, got, want)
	}
}

// Reminders go only to forgetful destinations that got the trigger. Another coordinator's
// intent to resolve does not stop them, because it may be forged.
func TestForgetfulDestinationsGetAlertsAgain(t *testing.T) {
	w := newWorld(t)
	told, untold, remembers := &forgetful{name: "told"}, &forgetful{name: "untold"}, &forgetful{name: "remembers"}
	st := store.NewInMemory()
	p, err := notify.New(notify.Config{
		Self:   "c1",
		Roster: w.roster,
		Store:  st,
		Routes: []notify.Route{{To: told, StandIn: untold, Only: &notify.Selection{}}, {To: remembers}},
		Needed: func(notify.Event) notify.Need { return notify.Hold },
		Seal:   func(b []byte) []byte { return b },
		Gossip: func([]byte) {},
	})
	if err != nil {
		t.Fatal(err)
	}
	receipt := func(to string, action store.Action, state store.ReceiptState) {
		st.Note(store.Change{
			Receipts: []store.Receipt{
				{
					State:   state,
					Attempt: 1,
					ReceiptID: store.ReceiptID{
						JobID:       store.JobID{Alert: alertID(1), Action: action},
						Destination: to,
						Coordinator: "c2",
					},
				},
			},
		})
	}
	remind := func(what string, n int) {
		t.Helper()
		if p.RepeatTrigger(t.Context(), alertID(1)); len(told.got) != n {
			t.Errorf("reminders in all, after RepeatTrigger %s = %d, want %d", what, len(told.got), n)
		}
	}
	st.Note(store.Change{Jobs: []store.Job{notify.TriggerJob(time.Now(), event(alertID(1)))}})
	remind("before anybody was alerted", 0)
	receipt("told", store.Trigger, store.Sent)
	receipt("remembers", store.Trigger, store.Sent)
	remind("while the alert is open", 1)
	receipt("told", store.Resolve, store.Intent)
	remind("while another coordinator claims to resolve the alert", 2)
	told.wantActions(t, store.Trigger, store.Trigger)
	untold.wantActions(t)
	remembers.wantActions(t)
}

// A trigger that is sent long after its decision states its age. A prompt one does not.
func TestALateAlertTellsItsAge(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.decide(alertID(1), true)
		sleep(time.Minute)
		for _, n := range w.nodes {
			n.set(alertID(2), notify.Hold) // before the pipeline can see the job
			n.store.Note(store.Change{Jobs: []store.Job{notify.TriggerJob(time.Now(), event(alertID(2)))}})
			n.p.Wake()
		}
		sleep(3 * time.Hour)
		for _, n := range w.nodes {
			n.set(alertID(2), notify.Send)
		}
		sleep(time.Minute)
		alerts := w.pd.Incidents()
		want(t, "alerts after a prompt trigger and a late one", len(alerts), 2)
		for _, call := range w.pd.RecordedCalls() {
			const age = "This was first raised 3 hours ago, and is still open."
			if got, isLate := strings.Contains(string(call.Payload), age), call.Key == alerts[1].Key; got != isLate {
				t.Errorf("the trigger of %s says %q: %v, want %v:\n%s", call.Key, age, got, isLate, call.Payload)
			}
		}
	})
}
