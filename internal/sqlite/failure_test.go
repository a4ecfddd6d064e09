package sqlite

import (
	"bytes"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A damaged journal is kept, and a new one begun.
func TestADamagedJournalIsReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.db")
	fill := func() {
		t.Helper()
		j, err := OpenOrReplace(path, schema)
		if err != nil {
			t.Fatal(err)
		}
		if j.CorruptionError() != nil {
			t.Errorf("damage in a sound journal: %v", j.CorruptionError())
		}
		for n := range 500 {
			err = errors.Join(err, j.Write(put(n, strings.Repeat("x", 1000))))
		}
		if err := errors.Join(err, j.Close()); err != nil {
			t.Fatal(err)
		}
	}
	spoil := map[string]func(b []byte) []byte{
		"a bad sector": func(b []byte) []byte { copy(b[len(b)/2/4096*4096:], bytes.Repeat([]byte{0xa5}, 4096)); return b },
		"another file": func([]byte) []byte { return bytes.Repeat([]byte("rot"), 5000) },
	}
	kept := path + ".damaged"
	for what, change := range spoil {
		fill()
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		b = change(b)
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		j, err := OpenOrReplace(path, schema)
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if err := j.CorruptionError(); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), kept) {
			t.Errorf("%s: damage: %v", what, err)
		}
		if n := count(t, j); n != 0 {
			t.Errorf("%s: the new journal has %d rows", what, n)
		}
		if now, err := os.ReadFile(kept); err != nil || !bytes.Equal(now, b) {
			t.Errorf("%s: the damaged file is not as it was: %v", what, err)
		}
		if err := errors.Join(j.Check(), j.Close()); err != nil {
			t.Error(err)
		}
		kept = path + ".damaged-2"
	}
}

// The check at a start ends after two seconds, so it misses most damage in a file of gigabytes. Here it would miss the
// damage because that is taken away again.
func TestReopenReplacesAFileThatHasShownDamage(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, isRestored := range []bool{false, true} {
		path := filepath.Join(t.TempDir(), "a.db")
		d := open(t, path)
		check(d.Write(put(1, strings.Repeat("x", 1e6)))) // more than the page cache holds
		check(d.Close())
		sound, err := os.ReadFile(path)
		check(err)

		d = open(t, path)
		check(os.WriteFile(path, append(sound[:1024:1024], bytes.Repeat([]byte{0xaa}, len(sound)-1024)...), 0o600))
		if err := d.Exec(`DELETE FROM item WHERE n = 1`); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("the write did not meet the damage: %v", err)
		}
		check(os.WriteFile(path, sound, 0o600))
		check(d.Write(func(*sql.Tx) error { return nil }))
		if !d.MustReopen() {
			t.Error("a later write has made the database forget the damage")
		}

		if isRestored {
			check(os.WriteFile(path+".backup", sound, 0o600))
			check(os.Rename(path+".backup", path))
		}
		d, err = d.Reopen()
		check(err)
		if isKept := count(t, d) == 1 && d.CorruptionError() == nil; isKept != isRestored || d.MustReopen() {
			t.Errorf("restored from a backup: %v; the file is kept: %v (%v)", isRestored, isKept, d.CorruptionError())
		}
		check(d.Close())
	}
}
