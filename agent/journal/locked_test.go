package journal

import (
	"database/sql"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"mailquorum/internal/sqlite"
	"mailquorum/probes"
)

// lock leaves a transaction open in the file, as a backup tool or a person's sqlite3 may, until unlock is called.
func lock(t *testing.T, path string) (unlock func() error) {
	t.Helper()
	other, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { other.Close() })
	other.SetMaxOpenConns(1)
	if _, err := other.Exec("BEGIN IMMEDIATE"); err != nil {
		t.Fatal(err)
	}
	return other.Close
}

func newIntent() probes.Canary {
	return probes.Canary{ID: probes.NewID(), Route: "r", Service: "s", Sent: time.Now(), Outcome: probes.Ambiguous}
}

// A monitor must not go blind because another program has left a transaction open in its journal. The test waits for
// SQLite's five seconds.
func TestALockedJournalStopsNoCanary(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "agent.db")
	j := open(t, path)
	unlock := lock(t, path)

	const sent = 3
	for range sent {
		if kept, err := j.Begin(newIntent()); !kept || !errors.Is(err, sqlite.ErrBusy) {
			t.Errorf("kept %v (%v), want the canary kept in memory as on a full disk", kept, err)
		}
	}
	if err := j.Writable(); !errors.Is(err, sqlite.ErrBusy) {
		t.Errorf("Writable = %v, want the lock to be reported", err)
	}

	if err := errors.Join(unlock(), j.Close()); err != nil {
		t.Fatal(err)
	}
	saved := 0
	if err := open(t, path).EachUnfinished(time.Time{}, func(probes.Canary) { saved++ }); saved != sent || err != nil {
		t.Errorf("%d canaries are on disk after the lock (%v), want %d", saved, err, sent)
	}
}

func TestAnAgentStartsWithALockedJournal(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "agent.db")
	before := open(t, path)
	if err := errors.Join(before.Save(newIntent()), before.Close()); err != nil {
		t.Fatal(err)
	}
	unlock := lock(t, path)

	j, err := Resume(path)
	if err != nil {
		t.Fatal(err)
	}
	if kept, err := j.Begin(newIntent()); !kept {
		t.Errorf("the canary may not be sent: %v", err)
	}
	known := 0
	if err := j.EachUnfinished(time.Time{}, func(probes.Canary) { known++ }); known != 2 || err != nil {
		t.Errorf("it knows %d canaries (%v), want the old one and the new one", known, err)
	}
	if err := errors.Join(unlock(), j.Close()); err != nil {
		t.Error(err)
	}
}
