package store

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"mailquorum/internal/api"
)

var t0 = time.Date(2026, 11, 22, 10, 0, 0, 0, time.UTC)

func open(t *testing.T, path string) *Store {
	t.Helper()
	s, err := Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func shut(t *testing.T, s *Store) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

func commit(t *testing.T, s *Store, c Change) {
	t.Helper()
	if err := s.Commit(c); err != nil {
		t.Fatal(err)
	}
}

func incidentOf(epoch int) *api.Incident {
	return &api.Incident{
		ID:       fmt.Sprintf("delivery/mx/%d", epoch),
		Subject:  "delivery/mx",
		Epoch:    uint64(epoch),
		Alert:    api.AlertID{Cluster: "test", Subject: "delivery/mx", Epoch: uint64(epoch)},
		State:    "open",
		Services: []string{"mx"},
		Provider: "example",
		Onset:    t0,
		Opened:   t0.Add(time.Duration(epoch) * time.Minute),
	}
}

func alertAbout(subject api.Subject) api.AlertID {
	return api.AlertID{Cluster: "test", Subject: subject, Epoch: 1}
}

func trigger(alert api.AlertID) Job {
	return Job{JobID: JobID{Alert: alert, Action: Trigger}, Event: json.RawMessage(`{"a":1}`), Created: t0}
}

func resolve(alert api.AlertID) Job {
	return Job{JobID: JobID{Alert: alert, Action: Resolve}, Event: json.RawMessage(`{}`), Created: t0, Delay: time.Second}
}

func sent(alert api.AlertID, action Action, who string) Receipt {
	id := ReceiptID{JobID: JobID{Alert: alert, Action: action}, Destination: "pagerduty", Coordinator: who}
	return Receipt{ReceiptID: id, State: Sent, Attempt: 1, At: t0.Add(time.Minute), Raw: []byte("signed"), Seen: t0}
}

// everything collects all data that a store can return.
func everything(s *Store) []any {
	return []any{s.ListMachines(), s.Incidents(100), s.ListJobs(true), s.AllReceipts(), s.ServiceStates()}
}

// wantEverything compares the store's data with an earlier result of everything.
func wantEverything(t *testing.T, s *Store, when string, want []any) {
	t.Helper()
	if diff := cmp.Diff(want, everything(s)); diff != "" {
		t.Errorf("the store's data %s (-want +got):\n%s", when, diff)
	}
}

func wantUnjournaled(t *testing.T, s *Store, when string, want bool) {
	t.Helper()
	if got := s.IsUnjournaled(); got != want {
		t.Errorf("IsUnjournaled %s = %t, want %t", when, got, want)
	}
}

// wantDamage checks how many pieces of damage the store has found since it was opened.
func wantDamage(t *testing.T, s *Store, when string, want int) {
	t.Helper()
	if got := s.DamageErrors(); len(got) != want {
		t.Errorf("damage found %s = %q, want %d errors", when, got, want)
	}
}

func TestEverythingIsThereAfterRestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.db")
	s := open(t, path)
	inc := incidentOf(1)
	commit(t, s, Change{
		Machine:  &Machine{"delivery/mx", []byte(`{"x":1}`)},
		Incident: inc, Events: []api.Event{{At: t0, What: "opened", Text: "2 of 3"}},
		Jobs: []Job{trigger(inc.Alert)}, Receipts: []Receipt{sent(inc.Alert, Trigger, "c1")},
	})
	s.Note(Change{Incident: incidentOf(2), State: &ServiceState{"mx", api.Up, t0, t0.Add(time.Hour)}})
	s.UpdateJob(JobID{Alert: inc.Alert, Action: Trigger}, func(j *Job) { j.State, j.Why = Done, "sent" })
	want := everything(s)
	shut(t, s)
	s = open(t, path)
	defer shut(t, s)
	wantEverything(t, s, "after a restart", want)
	wantUnjournaled(t, s, "after a restart", false)
	wantDamage(t, s, "after a restart", 0)

	got, ok := s.Incident(inc.ID)
	if !ok {
		t.Fatalf("the store lacks the incident %s after a restart, want it kept", inc.ID)
	}
	if at := t0.Add(time.Minute); !got.Alerted.Equal(at) || got.AlertedBy != "c1" {
		t.Errorf("after a restart, the incident was alerted at %v by %q, want at %v by c1", got.Alerted, got.AlertedBy, at)
	}
	if len(got.Timeline) != 2 || got.Timeline[1].What != "alerted" {
		t.Errorf("timeline after a restart = %+v, want two events, of which the second is \"alerted\"", got.Timeline)
	}
}

// A process killed right after Commit leaves the decision and its alert together.
func TestDecisionAndAlertAreOneTransaction(t *testing.T) {
	dir := t.TempDir()
	s := open(t, filepath.Join(dir, "a.db"))
	defer shut(t, s)
	for n := range 20 {
		inc := incidentOf(n)
		commit(t, s, Change{Incident: inc, Jobs: []Job{trigger(inc.Alert)}})
		at := filepath.Join(dir, fmt.Sprintf("killed%d.db", n))
		for _, suffix := range []string{"", "-wal"} {
			b, err := os.ReadFile(filepath.Join(dir, "a.db"+suffix))
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(at+suffix, b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		after := open(t, at)
		if i, j := len(after.Incidents(100)), len(after.ListJobs(false)); i != n+1 || j != n+1 {
			t.Errorf("a kill after commit %d leaves %d incidents and %d jobs, want %d of each", n+1, i, j, n+1)
		}
		shut(t, after)
	}
}

func TestOppositeSupersedesWhatWaits(t *testing.T) {
	s := NewInMemory()
	commit(t, s, Change{Jobs: []Job{trigger(alertAbout("a")), trigger(alertAbout("b"))}})
	s.UpdateJob(JobID{Alert: alertAbout("b"), Action: Trigger}, func(j *Job) { j.State = Done })
	commit(t, s, Change{Jobs: []Job{resolve(alertAbout("a")), resolve(alertAbout("b")), trigger(alertAbout("a"))}})
	var got []string
	for _, j := range s.ListJobs(true) {
		got = append(got, fmt.Sprint(j.Alert.Subject, " ", j.Action, " ", j.State))
	}
	want := []string{"a resolve waiting", "a trigger superseded", "b resolve waiting", "b trigger done"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("jobs after resolving a, whose trigger waits, and b, whose trigger is done (-want +got):\n%s", diff)
	}
}

func TestCommitKeepsWhatTheStoreKnows(t *testing.T) {
	s := NewInMemory()
	inc := incidentOf(1)
	commit(t, s, Change{Receipts: []Receipt{sent(inc.Alert, Trigger, "c2")}}) // before the incident is known here
	commit(t, s, Change{Incident: inc, Events: []api.Event{{What: "opened"}}})
	closed := *inc
	closed.State, closed.Closed = "closed", t0.Add(time.Hour)
	commit(t, s, Change{Incident: &closed, Events: []api.Event{{What: "closed"}}})
	early := sent(inc.Alert, Trigger, "c1")
	early.At = t0.Add(time.Second)
	commit(t, s, Change{Receipts: []Receipt{early, early, sent(inc.Alert, Resolve, "c1")}})
	got, _ := s.Incident(inc.ID)
	var lines []string
	for _, e := range got.Timeline {
		lines = append(lines, string(e.What)+" "+e.Text)
	}
	want := []string{
		"opened ", "alerted by c2 through pagerduty", "closed ", "alerted by c1 through pagerduty",
		"resolved by c1 through pagerduty",
	}
	if diff := cmp.Diff(want, lines); diff != "" {
		t.Errorf("timeline after commits of the incident and of its receipts (-want +got):\n%s", diff)
	}
	if got.AlertedBy != "c1" || !got.Alerted.Equal(early.At) {
		t.Errorf("the incident was alerted at %v by %q, want the earliest receipt: at %v by c1",
			got.Alerted, got.AlertedBy, early.At)
	}
	if got.Resolved.IsZero() {
		t.Error("Resolved is zero after a receipt for the resolution, want it set")
	}
	if got.State != "closed" {
		t.Errorf("state of a closed incident after further receipts = %q, want \"closed\"", got.State)
	}
}

func TestPruneForgetsWhatIsOver(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.db")
	s := open(t, path)
	commit(t, s, Change{
		Jobs:     []Job{trigger(alertAbout("old")), trigger(alertAbout("waits"))},
		Receipts: []Receipt{sent(alertAbout("old"), Trigger, "c1"), sent(alertAbout("waits"), Trigger, "c1")},
	})
	open1, closed2, closed3 := incidentOf(1), incidentOf(2), incidentOf(3)
	closed2.Closed, closed3.Closed = t0.Add(-time.Minute), t0.Add(time.Hour)
	for _, inc := range []*api.Incident{open1, closed2, closed3} {
		commit(t, s, Change{
			Incident: inc,
			Jobs:     []Job{trigger(inc.Alert)},
			Receipts: []Receipt{sent(inc.Alert, Trigger, "c1")},
		})
	}
	lasts := alertAbout("silence/lasts")
	over := alertAbout("silence/over")
	for alert, until := range map[api.AlertID]time.Time{lasts: t0.Add(time.Hour), over: t0} {
		j := trigger(alert)
		j.KeepUntil = until
		commit(t, s, Change{Jobs: []Job{j}, Receipts: []Receipt{sent(alert, Trigger, "c1")}})
	}
	for _, k := range []api.AlertID{alertAbout("old"), open1.Alert, closed2.Alert, closed3.Alert, lasts, over} {
		s.UpdateJob(JobID{Alert: k, Action: Trigger}, func(j *Job) { j.State = Done })
	}
	s.Prune(t0.Add(time.Second))
	shut(t, s)
	s = open(t, path)
	defer shut(t, s)
	var jobs, receipts []api.AlertID
	for _, j := range s.ListJobs(true) {
		jobs = append(jobs, j.Alert)
	}
	for _, c := range s.AllReceipts() {
		receipts = append(receipts, c.Alert)
	}
	want := []api.AlertID{open1.Alert, closed3.Alert, lasts, alertAbout("waits")}
	if diff := cmp.Diff(want, jobs); diff != "" {
		t.Errorf("alerts that have jobs after pruning and a restart (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(want, receipts); diff != "" {
		t.Errorf("alerts that have receipts after pruning and a restart (-want +got):\n%s", diff)
	}
}

func TestOldIncidentsAreReadFromTheJournal(t *testing.T) {
	s := open(t, filepath.Join(t.TempDir(), "c.db"))
	defer shut(t, s)
	for n := range incidentsKept + 5 {
		inc := incidentOf(n)
		inc.Closed = inc.Opened.Add(time.Second)
		keep := s.Note
		if n%50 == 0 { // all at once may take longer than Commit waits
			keep = func(c Change) { commit(t, s, c) }
		}
		keep(Change{Incident: inc, Events: []api.Event{{What: "opened"}}})
	}
	last := incidentOf(incidentsKept + 5)
	commit(t, s, Change{Incident: last})
	for range 10 {
		commit(t, s, Change{Incident: last, Events: []api.Event{{What: "vote"}}})
	}
	if n := len(s.Incidents(1 << 20)); n > incidentsKept+1 {
		t.Errorf("incidents in memory = %d, want at most %d closed ones and the open one", n, incidentsKept)
	}
	got, ok := s.Incident("delivery/mx/0")
	if !ok {
		t.Error("the oldest incident is not found, want it read from the file")
	} else if len(got.Timeline) != 1 || got.Epoch != 0 {
		t.Errorf("the oldest incident has the epoch %d and the timeline %+v, want 0 and one event", got.Epoch, got.Timeline)
	}
	if _, ok := s.Incident("delivery/none/0"); ok {
		t.Error("the store finds the incident delivery/none/0, want none, since it was never committed")
	}
}

func TestAReplacedIncidentKeepsItsReceipts(t *testing.T) {
	s := open(t, filepath.Join(t.TempDir(), "store.db"))
	defer shut(t, s)

	closed := *incidentOf(1)
	closed.State, closed.Closed = api.IncidentClosed, t0.Add(time.Hour)
	commit(t, s, Change{Incident: new(closed), Receipts: []Receipt{sent(closed.Alert, Resolve, "c1")}})
	s.ReplaceIncident(closed)

	if got, _ := s.Incident(closed.ID); len(got.Timeline) != 1 || got.Resolved.IsZero() {
		t.Errorf("the replaced incident was resolved at %v and has the timeline %v, want its receipt's time and event",
			got.Resolved, got.Timeline)
	}
}

// The coordinators compare an incident soon after its close, even if a ticket has opened since.
func TestLastRecordedLooksAtAllIncidents(t *testing.T) {
	s := open(t, filepath.Join(t.TempDir(), "store.db"))
	defer shut(t, s)

	outage, ticket := incidentOf(1), incidentOf(2)
	outage.State, outage.Closed, outage.Recorded = api.IncidentClosed, t0.Add(time.Hour), t0.Add(time.Hour)
	commit(t, s, Change{Incident: outage})
	commit(t, s, Change{Incident: ticket})

	if got := s.LastRecorded(); !got.Equal(outage.Recorded) {
		t.Errorf("LastRecorded after a closed outage and a newer ticket = %v, want the outage's %v", got, outage.Recorded)
	}
}

// Stores that get the same receipts end up the same, whatever the order and however often one is repeated.
func TestReceiptsAreAJoin(t *testing.T) {
	receipt := rapid.Custom(func(t *rapid.T) Receipt {
		return Receipt{
			ReceiptID: ReceiptID{
				JobID: JobID{
					Alert:  alertAbout(rapid.SampledFrom([]api.Subject{"a", "b"}).Draw(t, "subject")),
					Action: Trigger,
				},
				Coordinator: rapid.SampledFrom([]string{"c1", "c2"}).Draw(t, "who"),
			},
			State:   ReceiptState(rapid.IntRange(1, 3).Draw(t, "state")),
			Attempt: uint32(rapid.IntRange(1, 3).Draw(t, "attempt")),
			At:      t0.Add(time.Duration(rapid.IntRange(0, 2).Draw(t, "at"))),
			Raw:     []byte{byte(rapid.IntRange(0, 1).Draw(t, "raw"))},
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		receipts := rapid.SliceOfN(receipt, 1, 12).Draw(t, "receipts")
		a, b := NewInMemory(), NewInMemory()
		for _, c := range receipts {
			a.Note(Change{Receipts: []Receipt{c}})
		}
		for _, c := range rapid.Permutation(append(receipts, receipts[0])).Draw(t, "order") {
			b.Note(Change{Receipts: []Receipt{c}})
		}
		if diff := cmp.Diff(a.AllReceipts(), b.AllReceipts()); diff != "" {
			t.Fatalf("receipts of a store that got them in another order (-want +got):\n%s", diff)
		}
		for _, c := range receipts {
			if a.IsNewReceipt(c) {
				t.Fatalf("IsNewReceipt(%+v) = true in a store that has got it, want false", c)
			}
		}
	})
}
