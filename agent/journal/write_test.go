package journal

import (
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/sqlite"
	"mailquorum/internal/testing/enum"
	"mailquorum/probes"
)

// Data that was saved, or noted and synced, survives any number of kills.
func TestWhatWasSavedOutlivesAKill(t *testing.T) {
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 0))
	dir := t.TempDir()
	j := open(t, filepath.Join(dir, "agent.db"))
	known := map[probes.ID]probes.Outcome{}
	unsettled := []probes.Outcome{probes.Ambiguous, probes.InFlight}
	for i := range 12 {
		for range rng.IntN(20) {
			c := probes.Canary{ID: probes.ID{byte(rng.IntN(40))}, Service: "s", Sent: time.Now(), Outcome: enum.Outcomes()[rng.IntN(len(enum.Outcomes()))]}
			if rng.IntN(2) == 0 {
				c.Outcome = unsettled[rng.IntN(2)]
			}
			if rng.IntN(2) == 0 {
				j.Note(c)
			} else if err := j.Save(c); err != nil {
				t.Fatal(err)
			}
			if was, ok := known[c.ID]; !ok || was.Open() || !c.Outcome.Open() {
				known[c.ID] = c.Outcome
			}
		}
		if err := j.Sync(); err != nil {
			t.Fatal(err)
		}
		next := t.TempDir()
		j.syncing <- struct{}{} // nothing is written meanwhile
		files, err := filepath.Glob(filepath.Join(dir, "agent.db*"))
		for _, f := range files {
			b, err := os.ReadFile(f)
			if err == nil {
				err = os.WriteFile(filepath.Join(next, filepath.Base(f)), b, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		<-j.syncing
		if err != nil {
			t.Fatal(err)
		}
		dir, j = next, open(t, filepath.Join(next, "agent.db"))
		got := map[probes.ID]probes.Outcome{}
		if err := j.All(time.Time{}, time.Now().Add(time.Hour), func(c probes.Canary) { got[c.ID] = c.Outcome }); err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(known, got); d != "" {
			t.Fatalf("seed %d, life %d (-want +got):\n%s", seed, i, d)
		}
	}
}

// While the disk is full, the journal keeps new canaries in memory, up to a limit. It saves them all
// when there is room.
func TestCanariesAreBegunWhileTheDiskIsFull(t *testing.T) {
	path := filepath.Join(t.TempDir(), "agent.db")
	j := open(t, path)
	pages := func(most int) {
		t.Helper()
		if err := j.Write(func(tx *sql.Tx) error { _, err := tx.Exec(fmt.Sprintf("PRAGMA max_page_count = %d", most)); return err }); err != nil {
			t.Fatal(err)
		}
	}
	pages(1)
	canary := func() probes.Canary {
		return probes.Canary{ID: probes.NewID(), Service: "s", Sent: time.Now(), Outcome: probes.Ambiguous, Error: strings.Repeat("x", 200)}
	}
	before := make([]probes.Canary, maxPending-3)
	for i := range before {
		before[i] = canary()
	}
	if err := j.Save(before...); !errors.Is(err, sqlite.ErrUnwritable) {
		t.Fatalf("the disk is full, and: %v", err)
	}
	begun := len(before)
	for {
		kept, err := j.Begin(canary())
		if !errors.Is(err, sqlite.ErrUnwritable) {
			t.Fatalf("the disk is full, and: %v", err)
		}
		if !kept {
			break
		}
		begun++
	}
	if begun != maxPending {
		t.Errorf("%d canaries were begun, want %d", begun, maxPending)
	}
	pages(1 << 30)
	if err := j.Sync(); err != nil {
		t.Fatal(err)
	}
	n := 0
	if err := j.All(time.Time{}, time.Now().Add(time.Hour), func(probes.Canary) { n++ }); n != begun || err != nil {
		t.Errorf("%d canaries of %d are on disk, %v", n, begun, err)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if kept, err := j.Begin(probes.Canary{ID: probes.NewID()}); kept || !errors.Is(err, sqlite.ErrDisplaced) {
		t.Errorf("into a journal that was removed: kept %v, %v", kept, err)
	}
}

// An agent that cannot open its journal tracks canaries in memory, and saves them once it can.
func TestResumeWithoutADisk(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "missing")
	j, err := Resume(filepath.Join(dir, "agent.db"))
	if err != nil {
		t.Fatal(err)
	}
	c := probes.Canary{ID: probes.NewID(), Service: "s", Sent: time.Now(), Outcome: probes.Ambiguous}
	if kept, err := j.Begin(c); !kept || !errors.Is(err, sqlite.ErrUnwritable) || j.Writable() == nil {
		t.Errorf("kept %v, %v, writable %v", kept, err, j.Writable())
	}
	wantOne := func(j *Journal) {
		t.Helper()
		n := 0
		if err := j.EachUnfinished(time.Time{}, func(probes.Canary) { n++ }); n != 1 || err != nil {
			t.Errorf("%d unfinished canaries, %v", n, err)
		}
	}
	wantOne(j)
	if err := errors.Join(os.Mkdir(dir, 0o700), j.Sync(), j.Writable()); err != nil {
		t.Fatal(err)
	}
	wantOne(j)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	wantOne(open(t, filepath.Join(dir, "agent.db")))
}
