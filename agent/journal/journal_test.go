package journal

import (
	"database/sql"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/probes"
)

func open(t *testing.T, path string) *Journal {
	t.Helper()
	j, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	return j
}

func TestCanariesSurviveARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "agent.db")
	j := open(t, path)
	now := time.Now().UTC().Truncate(time.Millisecond)
	c := probes.Canary{ID: probes.NewID(), Route: "r", Service: "s", Sent: now, Outcome: probes.Ambiguous, Trace: "00-x"}
	if _, err := j.Begin(c); err != nil {
		t.Fatal(err)
	}
	c.Outcome, c.Accepted, c.QueueID = probes.InFlight, now.Add(time.Second), "4F2"
	c.Timings = []probes.Timing{{Stage: probes.StageTLS, Duration: 12345}}
	if err := j.Save(c); err != nil {
		t.Fatal(err)
	}
	done := probes.Canary{ID: probes.NewID(), Route: "r", Service: "s", Sent: now, Outcome: probes.Delivered}
	if err := j.Save(done); err != nil {
		t.Fatal(err)
	}
	j.Close()

	j = open(t, path)
	var got []probes.Canary
	if err := j.EachUnfinished(now.Add(-time.Hour), func(c probes.Canary) { got = append(got, c) }); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]probes.Canary{c}, got); diff != "" {
		t.Errorf("unfinished canaries (-want +got):\n%s", diff)
	}
	if err := j.EachUnfinished(now, func(probes.Canary) { t.Error("a canary older than the retention is followed") }); err != nil {
		t.Fatal(err)
	}
	if _, ok, err := j.FindCanary(done.ID); !ok || err != nil {
		t.Errorf("finished canary not found: %v %v", ok, err)
	}
	if _, ok, err := j.FindCanary(probes.NewID()); ok || err != nil {
		t.Errorf("a canary that was never sent: %v %v", ok, err)
	}
}

func TestDamagedRowIsReportedAndTheOthersAreRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "agent.db")
	j := open(t, path)
	good, bad := probes.NewID(), probes.NewID()
	for _, id := range []probes.ID{good, bad} {
		if err := j.Save(probes.Canary{ID: id, Service: "s", Sent: time.Now(), Outcome: probes.InFlight}); err != nil {
			t.Fatal(err)
		}
	}
	if err := j.flip(bad); err != nil {
		t.Fatal(err)
	}
	var got []probes.ID
	err := j.EachUnfinished(time.Time{}, func(c probes.Canary) { got = append(got, c.ID) })
	if err == nil || len(got) != 1 || got[0] != good {
		t.Errorf("read %v, error %v; want only the good row, and an error", got, err)
	}
}

// All skips the rows that have not changed for long. A canary's times may be those of a clock that was ahead.
func TestAllFindsEachCanaryOfAPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := open(t, filepath.Join(t.TempDir(), "agent.db"))
		began := time.Now()
		for hour := range 48 {
			now := probes.Canary{ID: probes.NewID(), Sent: time.Now(), Outcome: probes.Delivered}
			ahead := probes.Canary{ID: probes.NewID(), Sent: time.Now().Add(30 * time.Minute), Outcome: probes.Delivered}
			if err := j.Save(ahead, now); err != nil {
				t.Fatal(hour, err)
			}
			time.Sleep(time.Hour)
		}

		var got, want []time.Duration
		for sent := 24*time.Hour + 30*time.Minute; sent < 47*time.Hour; sent += 30 * time.Minute {
			want = append(want, sent)
		}
		err := j.All(began.Add(want[0]), began.Add(47*time.Hour), func(c probes.Canary) { got = append(got, c.Sent.Sub(began)) })
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%v; sent after (-want +got):\n%s", err, diff)
		}
	})
}

func TestLearnedIsKept(t *testing.T) {
	j := open(t, filepath.Join(t.TempDir(), "agent.db"))
	if b, err := j.LoadLearned("r"); b != nil || err != nil {
		t.Errorf("learned before learning: %q, %v", b, err)
	}
	for _, want := range []string{"one", "two"} {
		if err := j.SaveLearned(map[string][]byte{"r": []byte(want)}); err != nil {
			t.Fatal(err)
		}
		if b, err := j.LoadLearned("r"); string(b) != want || err != nil {
			t.Errorf("learned %q, %v; want %q", b, err, want)
		}
	}
}

func TestPruneForgetsTheOldAlone(t *testing.T) {
	j := open(t, filepath.Join(t.TempDir(), "agent.db"))
	now := time.Now()
	young := probes.Canary{ID: probes.NewID(), Route: "r", Service: "s", Sent: now, Outcome: probes.Lost}
	if err := j.Save(young); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := j.Save(probes.Canary{ID: probes.NewID(), Route: "r", Service: "s", Sent: now.Add(-8 * 24 * time.Hour), Outcome: probes.Delivered}); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []int64{2, 0} { // the last changed row marks the journal's end
		if n, err := j.Prune(now.Add(-7 * 24 * time.Hour)); n != want || err != nil {
			t.Errorf("forgot %d, want %d: %v", n, want, err)
		}
	}
	if _, ok, err := j.FindCanary(young.ID); !ok || err != nil {
		t.Errorf("the young one: %v %v", ok, err)
	}
}

// A state that was overtaken on its way to the disk does not undo the outcome.
func TestAnOutcomeIsNotUndone(t *testing.T) {
	j := open(t, filepath.Join(t.TempDir(), "agent.db"))
	c := probes.Canary{ID: probes.NewID(), Service: "s", Sent: time.Now(), Outcome: probes.Ambiguous}
	for _, o := range []probes.Outcome{probes.Ambiguous, probes.Lost, probes.Late, probes.InFlight} {
		c.Outcome = o
		if err := j.Save(c); err != nil {
			t.Fatal(err)
		}
	}
	if got, ok, err := j.FindCanary(c.ID); !ok || err != nil || got.Outcome != probes.Late {
		t.Errorf("%v %v %v, want late", got.Outcome, ok, err)
	}
}

func TestAfterFollowsChanges(t *testing.T) {
	path := filepath.Join(t.TempDir(), "agent.db")
	j := open(t, path)
	var ids []probes.ID
	for range 5 {
		c := probes.Canary{ID: probes.NewID(), Service: "s", Sent: time.Now(), Outcome: probes.Ambiguous}
		if _, err := j.Begin(c); err != nil {
			t.Fatal(err)
		}
		ids = append(ids, c.ID)
	}
	var mark int64
	want := func(what string, from int64, n int, ids ...probes.ID) {
		t.Helper()
		changed, upto, more, err := j.After(from, n)
		if err != nil || len(changed) != len(ids) || more != (len(ids) == n) {
			t.Fatalf("%s: %d changes, more: %v, %v; want %d", what, len(changed), more, err, len(ids))
		}
		for i, e := range changed {
			if e.Canary.ID != ids[i] {
				t.Errorf("%s: change %d is of another canary", what, i)
			}
		}
		mark = upto
	}
	want("the first three", 0, 3, ids[:3]...)
	want("the rest", mark, 3, ids[3:]...)
	want("nothing new", mark, 3)
	if err := j.Save(probes.Canary{ID: ids[1], Service: "s", Outcome: probes.Late}); err != nil {
		t.Fatal(err)
	}
	want("a late one", mark, 3, ids[1])
	j.Close()
	j = open(t, path)
	want("nothing after a restart", mark, 3)
	want("another journal's mark", mark+1, 9, ids[0], ids[2], ids[3], ids[4], ids[1])
	if err := j.flip(ids[0]); err != nil {
		t.Fatal(err)
	}
	changed, upto, _, err := j.After(0, 9)
	if err == nil || len(changed) != 4 || upto != mark {
		t.Errorf("with a damaged row %d changes up to %d, %v", len(changed), upto, err)
	}
}

// flip changes one byte of a row behind the journal's back.
func (j *Journal) flip(id probes.ID) error {
	if err := j.Sync(); err != nil {
		return err
	}
	return j.Write(func(tx *sql.Tx) error {
		_, err := tx.Exec(`UPDATE canary SET detail = CAST(replace(CAST(detail AS TEXT), '"s"', '"t"') AS BLOB) WHERE id = ?`, id[:])
		return err
	})
}
