package store

import (
	"bytes"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/sqlite"
)

// fill makes the journal refuse to grow, as a full disk does.
func fill(t *testing.T, s *Store, full bool) {
	t.Helper()
	synctest.Wait() // a write of the store that fails would take ours with it
	pages := 1 << 30
	if full {
		pages = 1
	}
	if err := s.db.Write(func(tx *sql.Tx) error {
		_, err := tx.Exec(fmt.Sprintf("PRAGMA max_page_count = %d", pages))
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

func TestFullDiskIsSurvivedInMemory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.db")
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		s, err := Open(path, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		fill(t, s, true)
		inc := incidentOf(1)
		big := api.Event{At: t0, What: "opened", Text: strings.Repeat("x", 1<<16)}
		first := Change{Incident: inc, Events: []api.Event{big}, Jobs: []Job{trigger(inc.Alert)}}
		if err := s.Commit(first); !errors.Is(err, sqlite.ErrUnwritable) {
			t.Errorf("error of the first commit on a full disk = %v, want %v", err, sqlite.ErrUnwritable)
		}
		wantUnjournaled(t, s, "on a full disk", true)
		for range 100 {
			further := Change{Incident: inc, Events: []api.Event{{At: t0, What: "vote"}}}
			if err := s.Commit(further); !errors.Is(err, sqlite.ErrUnwritable) {
				t.Errorf("error of a further commit on a full disk = %v, want %v", err, sqlite.ErrUnwritable)
			}
		}
		if jobs, incidents := len(s.ListJobs(false)), len(s.Incidents(1)); jobs != 1 || incidents != 1 {
			t.Errorf("on a full disk, memory has %d jobs and %d incidents, want one of each", jobs, incidents)
		}
		fill(t, s, false)
		time.Sleep(retryInterval + time.Second)
		wantUnjournaled(t, s, "once the disk has space again", false)
		want := everything(s)
		shut(t, s)
		s = open(t, path)
		wantEverything(t, s, "after a full disk and a restart", want)
		shut(t, s)
		if n := strings.Count(log.String(), "level=ERROR"); n != 1 {
			t.Errorf("errors logged for 101 commits on a full disk = %d, want 1:\n%s", n, log.String())
		}
	})
}

// The file cannot be opened at the start. When it returns, the store merges it with memory.
func TestJournalThatComesLater(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "c.db")
	s := open(t, path)
	inc := incidentOf(1)
	commit(t, s, Change{
		Incident: inc,
		Events:   []api.Event{{What: "opened"}},
		Jobs:     []Job{trigger(inc.Alert), trigger(alertAbout("other"))},
	})
	shut(t, s)
	if err := os.Chmod(path, 0o400); err != nil {
		t.Fatal(err)
	}
	hidden := path + ".hidden"
	if err := errors.Join(os.Rename(path, hidden), os.Mkdir(path, 0o700)); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		s := open(t, path) // a folder stands where the file should: it cannot be opened
		boot, err := s.IncrementBoot()
		if !errors.Is(err, sqlite.ErrUnwritable) {
			t.Errorf("error of IncrementBoot without the file = %v, want %v", err, sqlite.ErrUnwritable)
		}
		if boot == 0 {
			t.Error("boot number without the file = 0, want a greater one")
		}
		wantUnjournaled(t, s, "without the file", true)
		closed := *inc
		closed.State, closed.Closed = "closed", t0.Add(time.Hour)
		_ = s.Commit(Change{Incident: &closed, Events: []api.Event{{What: "closed"}}, Jobs: []Job{resolve(inc.Alert)}})
		synctest.Wait() // Commit woke the writer: between Remove and Rename it would start a new journal
		if err := errors.Join(os.Remove(path), os.Rename(hidden, path), os.Chmod(path, 0o600)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(retryInterval + time.Second)
		wantUnjournaled(t, s, "after the file has returned", false)
		got, _ := s.Incident(inc.ID)
		if len(got.Timeline) != 2 {
			t.Errorf("timeline after the file has returned = %+v, want two events: the file's and memory's", got.Timeline)
		}
		if got.State != "closed" {
			t.Errorf("state of the incident after the file has returned = %q, want \"closed\" as in memory", got.State)
		}
		if jobs := s.ListJobs(false); len(jobs) != 3 {
			t.Errorf("waiting jobs after the file has returned = %+v, want three: the file's two and memory's one", jobs)
		}
		want := everything(s)
		shut(t, s)
		s = open(t, path)
		wantEverything(t, s, "after the merge and a restart", want)
		wantDamage(t, s, "after the merge and a restart", 0)
		shut(t, s)
	})
}

// The store loads a read-only file, and duplicates nothing when the file becomes writable.
func TestJournalThatCanOnlyBeRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.db")
	s := open(t, path)
	inc := incidentOf(1)
	commit(t, s, Change{
		Machine:  &Machine{Subject: string(inc.Subject), Snapshot: []byte(`{}`)},
		Incident: inc, Events: []api.Event{{At: t0, What: "opened"}},
		Jobs: []Job{trigger(inc.Alert)}, Receipts: []Receipt{sent(inc.Alert, Trigger, "c1")},
	})
	want := everything(s)
	shut(t, s)
	lock := path + ".lock"
	if err := errors.Join(os.RemoveAll(lock), os.Symlink("/sys/none", lock)); err != nil { // so not even root can write
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		s := open(t, path)
		wantEverything(t, s, "with a read-only file", want)
		wantUnjournaled(t, s, "with a read-only file", true)
		recovering := Change{Incident: inc, Events: []api.Event{{At: t0, What: "recovering"}}}
		if err := s.Commit(recovering); !errors.Is(err, sqlite.ErrUnwritable) {
			t.Errorf("error of a commit to a read-only file = %v, want %v", err, sqlite.ErrUnwritable)
		}
		synctest.Wait() // the writer has tried
		if err := os.Remove(lock); err != nil {
			t.Fatal(err)
		}
		time.Sleep(retryInterval + time.Second)
		want := everything(s)
		shut(t, s)
		s = open(t, path)
		wantEverything(t, s, "after the file became writable, and a restart", want)
		wantDamage(t, s, "after the file became writable, and a restart", 0)
		var line []string
		got, _ := s.Incident(inc.ID)
		for _, e := range got.Timeline {
			line = append(line, string(e.What))
		}
		if want := []string{"opened", "alerted", "recovering"}; !slices.Equal(line, want) {
			t.Errorf("timeline after the file became writable, and a restart = %q, want %q", line, want)
		}
		shut(t, s)
	})
}

// The store detects a damaged row and copies the other rows to a new file.
func TestDamagedRowsAreLeftOut(t *testing.T) {
	for table, edit := range map[string]string{
		"machine":  `UPDATE entry SET body = '{}' WHERE kind = 'machine'`,
		"incident": `UPDATE entry SET closed = 1 WHERE kind = 'incident'`,
		"job":      `UPDATE entry SET body = replace(body, 'waiting', 'done') WHERE kind = 'job'`,
		"receipt":  `UPDATE entry SET id = replace(id, 'c1', 'c2') WHERE kind = 'receipt'`,
		"state":    `UPDATE entry SET body = replace(body, 'up', 'down') WHERE kind = 'state'`,
	} {
		t.Run(table, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "c.db")
			s := open(t, path)
			inc := incidentOf(1)
			commit(t, s, Change{
				Machine: &Machine{"m", []byte(`{}`)}, Incident: inc, Events: []api.Event{{What: "opened"}, {What: "vote"}},
				Jobs: []Job{trigger(inc.Alert)}, Receipts: []Receipt{sent(alertAbout("other"), Trigger, "c1")},
				State: &ServiceState{"mx", api.Up, t0, t0},
			})
			if err := s.db.Write(func(tx *sql.Tx) error { _, err := tx.Exec(edit); return err }); err != nil {
				t.Fatal(err)
			}
			shut(t, s)
			s = open(t, path)
			if d := s.DamageErrors(); len(d) != 1 || !strings.Contains(d[0], table) {
				t.Errorf("damage found after a row was altered = %q, want one error that names %q", d, table)
			}
			shut(t, s)
			s = open(t, path)
			wantDamage(t, s, "at the second start after a row was altered", 0)
			if n := len(s.Incidents(9)); table != "incident" && n != 1 {
				t.Errorf("incidents after a row of another kind was altered = %d, want 1", n)
			}
			shut(t, s)
		})
	}
}

func TestUnreadableJournalIsMovedAside(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.db")
	if err := os.WriteFile(path, bytes.Repeat([]byte("rot"), 5000), 0o600); err != nil {
		t.Fatal(err)
	}
	s := open(t, path)
	defer shut(t, s)
	wantUnjournaled(t, s, "after opening a file that is no database", false)
	wantDamage(t, s, "after opening a file that is no database", 1)
	if _, err := os.Stat(path + ".damaged"); err != nil {
		t.Errorf("want the unreadable file kept as c.db.damaged: %v", err)
	}
}

func TestSecondProcessIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.db")
	s := open(t, path)
	defer shut(t, s)
	if _, err := Open(path, slog.New(slog.DiscardHandler)); !errors.Is(err, sqlite.ErrLocked) {
		t.Errorf("error of opening a store that is open already = %v, want %v", err, sqlite.ErrLocked)
	}
}

// The store replaces a file that is damaged while open, and refills it from memory.
func TestAJournalThatRotsIsMended(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.db")
	synctest.Test(t, func(t *testing.T) {
		s := open(t, path)
		for n := range 50 {
			inc := incidentOf(n)
			commit(t, s, Change{
				Machine:  &Machine{fmt.Sprint(n), []byte(`{}`)},
				Incident: inc,
				Events:   []api.Event{{What: "opened"}},
				Jobs:     []Job{trigger(inc.Alert)},
				Receipts: []Receipt{sent(inc.Alert, Trigger, "c1")},
				State:    &ServiceState{fmt.Sprint(n), api.Up, t0, t0},
			})
		}
		synctest.Wait()
		s.mu.Lock() // closeDamaged wakes the writer, which must not open the file before it has rotted
		s.closeDamaged()
		s.setWriteError(sqlite.ErrCorrupt)
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err == nil {
			_, err = f.WriteAt(bytes.Repeat([]byte{0xa5}, 9*4096), 3*4096)
			err = errors.Join(err, f.Close())
		}
		s.mu.Unlock()
		if err != nil {
			t.Fatal(err)
		}
		want := everything(s)
		time.Sleep(retryInterval + time.Second)
		wantUnjournaled(t, s, "after the damaged file was replaced", false)
		wantDamage(t, s, "after the damaged file was replaced", 1)
		shut(t, s)
		s = open(t, path)
		wantEverything(t, s, "after the damaged file was replaced, and a restart", want)
		wantDamage(t, s, "after the damaged file was replaced, and a restart", 0)
		shut(t, s)
	})
}
