package notify_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/cluster/wire"
	"mailquorum/tests/fake/pagersim"
)

// room is a chat room that all coordinators share.
type room struct {
	name string
	mu   sync.Mutex
	got  []string

	firstSummaries []string
}

func (r *room) Name() string { return r.name }

func (r *room) Send(_ context.Context, e notify.Event) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.Action == store.Resolve {
		e.Revision = "end"
	}
	r.got = append(r.got, e.Revision)
	r.firstSummaries = append(r.firstSummaries, e.FirstSummary)
	return nil
}

func (r *room) want(t *testing.T, revisions ...string) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.got, revisions) {
		t.Errorf("revisions that the room %q got = %q, want %q", r.name, r.got, revisions)
	}
}

// withRooms runs a story with two rooms. The room "all" gets all events. The room "urgent" gets the alerts of a
// service that revise adds only to critical revisions.
func withRooms(t *testing.T, story func(t *testing.T, w *world, all, urgent *room)) {
	synctest.Test(t, func(t *testing.T) {
		w, all, urgent := newWorld(t), &room{name: "all"}, &room{name: "urgent"}
		w.routes = []notify.Route{{To: all}, {To: urgent, Only: &notify.Selection{Alerts: []string{"urgent"}}}}
		w.start()
		story(t, w, all, urgent)
		w.stop()
	})
}

// revise lets all running coordinators decide a revision of the first alert.
func (w *world) revise(revision string, severity notify.Severity, need notify.Need) {
	w.reviseTo(revision, "revision "+revision, severity, need)
}

func (w *world) reviseTo(revision, details string, severity notify.Severity, need notify.Need) {
	e := event(alertID(1))
	e.Action, e.Revision, e.Severity, e.Body = store.Trigger, revision, severity, []string{details}
	if severity == notify.Critical {
		e.Services = append(e.Services, "urgent")
	}

	for _, n := range w.nodes {
		if n.p != nil {
			n.set(e.Alert, need)
			n.store.Note(store.Change{Jobs: n.p.Jobs(e)})
			n.p.Wake()
		}
	}
}

func (w *world) wantAlerts(t *testing.T, when string, want ...string) {
	t.Helper()
	var got []string
	for _, in := range w.pd.Incidents() {
		got = append(got, fmt.Sprint(in.Severity, " open=", in.Open()))
	}
	if !slices.Equal(got, want) {
		t.Errorf("PagerDuty's alerts %s = %q, want %q", when, got, want)
	}
}

func TestAnAlertIsRaisedLoweredAndResolved(t *testing.T) {
	withRooms(t, func(t *testing.T, w *world, all, urgent *room) {
		w.revise("slow", notify.Warning, notify.Send)
		sleep(time.Minute)
		w.wantAlerts(t, "after the first revision", "warning open=true")
		w.revise("down", notify.Critical, notify.Send)
		sleep(time.Minute)
		w.wantAlerts(t, "after the raise", "warning open=false", "critical open=true")
		w.revise("better", notify.Warning, notify.Send)
		sleep(time.Minute)
		w.wantAlerts(t, "after the lowering", "warning open=false", "critical open=true")
		w.decide(alertID(1), false)
		sleep(time.Hour)
		w.wantAlerts(t, "after the close", "warning open=false", "critical open=false")
		all.want(t, "slow", "down", "better", "end")
		urgent.want(t, "down", "better", "end")
		want(t, "calls at the stand-in", len(w.second.RecordedCalls()), 0)
	})
}

// An update is left out if it says what the destination was told last, but not if that was told before something else.
func TestAnUpdateWithoutNewsIsNotSent(t *testing.T) {
	withRooms(t, func(t *testing.T, w *world, all, urgent *room) {
		for i, details := range []string{
			"No test message sent in the last 2 minutes has arrived.",
			"No test message sent in the last 1 hour 2 minutes has arrived.",
			"Mail is refused.",
			"Mail is refused.",
			"No test message sent in the last 3 hours has arrived.",
		} {
			w.reviseTo(fmt.Sprint(i), details, notify.Warning, notify.Send)
			sleep(time.Hour)
			w.rename("") // restarts all coordinators
			sleep(time.Minute)
		}
		w.reviseTo("raised", "No test message sent in the last 4 hours has arrived.", notify.Critical, notify.Send)
		sleep(time.Minute)
		w.reviseTo("same", "No test message sent in the last 4 hours has arrived.", notify.Critical, notify.Send)
		sleep(time.Minute)
		all.want(t, "0", "2", "4", "raised")

		// One receipt may be false, so the second host's copy of the alert still comes.
		sleep(time.Hour)
		urgent.want(t, "raised", "same")
		want(t, "notifications that wait", w.nodes[0].p.CountWaiting(), 0)
	})
}

// No coordinator repeats a ticket or its update, even after a restart.
func TestAnUpdateIsSentOnce(t *testing.T) {
	withRooms(t, func(t *testing.T, w *world, all, urgent *room) {
		w.revise("one", notify.Warning, notify.Send)
		sleep(time.Hour)
		w.revise("two", notify.Warning, notify.Send)
		sleep(time.Hour)
		w.rename("") // restarts all coordinators
		sleep(time.Hour)
		w.decide(alertID(1), false)
		sleep(time.Hour)
		all.want(t, "one", "two", "end")
		urgent.want(t)
		w.wantAlerts(t, "after the close", "warning open=false")
	})
}

func TestOnlyTheLatestRevisionFollowsASilence(t *testing.T) {
	withRooms(t, func(t *testing.T, w *world, all, urgent *room) {
		w.revise("slow", notify.Warning, notify.Hold)
		w.revise("down", notify.Critical, notify.Hold)
		sleep(time.Minute)
		w.revise("slow", notify.Warning, notify.Hold)
		sleep(time.Minute)
		w.revise("slow", notify.Warning, notify.Send)
		sleep(time.Minute)
		all.want(t, "slow")
		urgent.want(t)
		w.wantAlerts(t, "after the silence", "warning open=true")
	})
}

func TestAStolenKeyCannotHideARaise(t *testing.T) {
	withRooms(t, func(t *testing.T, w *world, all, _ *room) {
		w.revise("slow", notify.Warning, notify.Send)
		sleep(time.Hour)
		ranked := w.ranked(alertID(1))
		thief := ranked[0]
		thief.crash()
		for _, to := range []string{"pagerduty", "all"} {
			lie := wire.Receipt{
				Alert:       alertID(1).ToWire(),
				Action:      "trigger",
				Revision:    "down",
				Destination: to,
				State:       uint8(store.Sent),
				Attempt:     1,
			}
			for _, n := range ranked[1:] {
				n.receive(n.p, wire.Seal(cluster, wire.KindReceipt, thief.name, w.keys[thief.name], wire.Marshal(lie)))
			}
		}
		w.revise("down", notify.Critical, notify.Send)
		sleep(3 * rank)
		w.wantAlerts(t, "after a raise with a forged receipt", "warning open=false", "critical open=true")
		sleep(time.Hour)
		all.want(t, "slow", "down")
	})
}

func TestUpdatesDoNotDelayTheStandIn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.pd.SetFault(pagersim.Fault{Status: http.StatusInternalServerError})
		for i := range 3 {
			w.revise(fmt.Sprint(i), notify.Critical, notify.Send)
			sleep(25 * time.Second)
		}
		want(t, "alerts at the stand-in after three revisions in 75 s", len(w.second.Incidents()), 1)
	})
}

// Each coordinator words the alert in its own way, and the one that has sent it is gone before the update.
func TestTheFirstSummaryOutlivesItsSender(t *testing.T) {
	withRooms(t, func(t *testing.T, w *world, all, _ *room) {
		ranked := w.ranked(alertID(1))
		for rank, n := range ranked {
			e := event(alertID(1))
			e.Action, e.Revision, e.Severity = store.Trigger, "one", notify.Warning
			e.Summary = fmt.Sprint("as rank ", rank, " sees it")
			n.set(e.Alert, notify.Send)
			n.store.Note(store.Change{Jobs: n.p.Jobs(e)})
			n.p.Wake()
		}
		sleep(time.Minute)
		all.want(t, "one")
		var sender int
		if _, err := fmt.Sscanf(all.firstSummaries[0], "as rank %d", &sender); err != nil {
			t.Fatal(err)
		}
		ranked[sender].stop()

		w.revise("two", notify.Warning, notify.Send)
		sleep(time.Minute)
		w.decide(alertID(1), false)
		sleep(time.Hour)
		all.want(t, "one", "two", "end")
		if got, want := slices.Compact(all.firstSummaries), all.firstSummaries[:1]; !slices.Equal(got, want) {
			t.Errorf("different values of FirstSummary in the alert's events = %q, want %q", got, want)
		}
	})
}

func TestTheCopyOfAnUpdateSaysBoth(t *testing.T) {
	e := notify.Event{Action: store.Trigger, Title: "Outage: mx", Earlier: []notify.Event{{}}, IsCopy: true}
	want(t, "the heading", e.Heading(), "Outage: mx (update, repeated by a second host)")
}
