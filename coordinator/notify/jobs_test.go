package notify_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/pagersim"
)

// CountWaiting skips repeated resolves, held triggers, and resolves of alerts that were
// never sent.
func TestDueIsWhatNobodyAccepted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		due := func(when string, n int) {
			t.Helper()
			for _, node := range w.nodes {
				want(t, "CountWaiting() at "+node.name+" "+when, node.p.CountWaiting(), n)
			}
		}
		w.decide(alertID(1), true)
		sleep(time.Minute)
		due("after the trigger was accepted", 0)
		w.decide(alertID(1), false)
		sleep(2 * time.Minute)
		if len(w.nodes[0].store.ListJobs(false)) == 0 {
			t.Error("no job waits after the resolve, want its repetitions, which CountWaiting must skip")
		}
		due("after the resolve was accepted", 0)

		w.pd.SetFault(pagersim.Fault{Status: http.StatusTooManyRequests})
		w.decide(alertID(2), true)
		sleep(30 * time.Second) // the second destination does not stand in yet
		due("while PagerDuty refuses a trigger", 1)
		for _, n := range w.nodes {
			n.set(alertID(2), notify.Hold)
		}
		due("in a silence", 0)
		w.decide(alertID(2), false)
		w.pd.SetFault(pagersim.Fault{})
		sleep(time.Minute)
		want(t, "alerts after a second incident whose trigger was never accepted", len(w.pd.Incidents()), 1)
		due("after the close of that incident", 0)
	})
}

// A restarted process sends the saved trigger, and the next restart does not repeat it.
// After two days of pruning, the close still resolves the alert.
func TestAlertsFromTheStore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.db")
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		n := w.ranked(alertID(1))[2] // alone, and last in rank
		life := func(story func()) {
			s, err := store.Open(path, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			n.store = s
			story()
			n.stop()
			if err := s.Close(); err != nil {
				t.Errorf("closing the store: %v", err)
			}
		}
		id := "outage/mx/1"
		life(func() {
			n.decide(alertID(1), true)
			n.store.Note(store.Change{Incident: &api.Incident{ID: id, Alert: alertID(1), State: "open", Opened: time.Now()}})
		})
		life(func() { n.start(); sleep(time.Minute) })
		want(t, "triggers sent after the first restart", len(w.calls(store.Trigger, false)), 1)
		life(func() {
			n.start()
			sleep(48 * time.Hour)
			inc, _ := n.store.Incident(id)
			want(t, "AlertedBy of the incident after two days", inc.AlertedBy, n.name)
			if inc.Alerted.IsZero() {
				t.Error("Alerted of the incident is zero after two days, want the time of the trigger")
			}
		})
		want(t, "triggers sent after the second restart", len(w.calls(store.Trigger, false)), 1)
		life(func() { n.start(); n.decide(alertID(1), false); sleep(2 * time.Minute) })
		want(t, "alerts open after the close", w.openAlerts(), 0)
	})
}

// A disk that cannot be written stops no alert.
func TestAlertsWithoutADisk(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.db")
	if err := os.Mkdir(path, 0o700); err != nil { // a folder stands where the file should
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, n := range w.nodes {
			s, err := store.Open(path, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			n.store = s
		}
		w.start()
		w.decide(alertID(1), true)
		sleep(time.Minute)
		w.decide(alertID(1), false)
		sleep(58 * time.Second)
		want(t, "triggers sent without a disk", len(w.calls(store.Trigger, false)), 2)
		want(t, "resolves sent without a disk", len(w.calls(store.Resolve, false)), 2)
		if !w.nodes[0].store.IsUnjournaled() {
			t.Error("IsUnjournaled() of a store without a disk = false, want true")
		}
		w.stop()
	})
}

// rename gives PagerDuty another name in the configuration of all coordinators, one after
// the other.
func (w *world) rename(to string) {
	w.called = to // a node that is down has it when it starts
	for _, n := range w.nodes {
		if n.p != nil {
			n.stop()
			n.start()
		}
	}
}

// A renamed destination gets the trigger again under the same key, and later the resolve. A
// restart alone sends nothing.
func TestARenamedDestinationEndsItsAlert(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.decide(alertID(1), true)
		sleep(5 * time.Minute)
		w.rename("")
		sleep(5 * time.Minute)
		want(t, "triggers after a restart", len(w.calls(store.Trigger, false)), 2)
		w.rename("oncall")
		sleep(5 * time.Minute)
		want(t, "triggers after the renaming", len(w.calls(store.Trigger, false)), 4)
		want(t, "alerts after the renaming", len(w.pd.Incidents()), 1)
		want(t, "calls at the stand-in", len(w.second.RecordedCalls()), 0)
		for _, n := range w.nodes {
			want := []notify.AlertAt{{Alert: alertID(1), Destination: "pagerduty"}}
			if got := n.p.OrphanedAlerts(); !reflect.DeepEqual(got, want) {
				t.Errorf("OrphanedAlerts() at %s after the renaming = %v, want %v", n.name, got, want)
			}
		}
		w.decide(alertID(1), false)
		sleep(time.Hour)
		want(t, "alerts open after the close", w.openAlerts(), 0)
		w.rename("")
		for _, n := range w.nodes {
			want(t, "orphaned alerts when the old name is back at "+n.name, len(n.p.OrphanedAlerts()), 0)
		}
	})
}

// A destination that comes back after the incident has ended is notified of the end once.
func TestADestinationThatComesBackHearsOfTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		away, other := &forgetful{name: "away"}, &forgetful{name: "other"}
		st := store.NewInMemory()
		st.Note(store.Change{
			Receipts: []store.Receipt{
				{
					State:   store.Sent,
					Attempt: 1,
					ReceiptID: store.ReceiptID{
						JobID:       store.JobID{Alert: alertID(1), Action: store.Trigger},
						Destination: "away",
						Coordinator: "c2",
					},
				},
			},
			Jobs: notify.ResolveJobs(time.Now(), rank, event(alertID(1))),
		})
		for _, to := range [][]notify.Route{{{To: other}}, {{To: other}, {To: away}}, {{To: other}, {To: away}}} {
			p, err := notify.New(notify.Config{
				Self:   "c1",
				Roster: w.roster,
				Store:  st,
				Routes: to,
				Needed: func(notify.Event) notify.Need { return notify.Send },
				Seal:   func(b []byte) []byte { return b },
				Gossip: func([]byte) {},
			})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
			p.Run(ctx)
			cancel()
			want(t, fmt.Sprintf("orphaned alerts with %d of 2 destinations", len(to)), len(p.OrphanedAlerts()), 2-len(to))
		}
		away.wantActions(t, store.Resolve)
		other.wantActions(t)
	})
}
