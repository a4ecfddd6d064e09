package sqlite

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// After any bit flip in its schema, a journal either works or is replaced. Either SQLite detects the
// flip when it parses the schema, or our columns are missing.
func TestAFlippedBitInTheSchemaIsFound(t *testing.T) {
	dir := t.TempDir()
	sound := filepath.Join(dir, "sound.db")
	j, err := Open(sound, schema)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(j.Write(put(1, "x")), j.Close()); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(sound)
	if err != nil {
		t.Fatal(err)
	}
	for _, table := range []string{"CREATE TABLE item", "CREATE TABLE boot", "CREATE TABLE version"} {
		at := bytes.Index(b, []byte(table))
		if at < 0 {
			t.Fatal("no ", table)
		}
		text := b[at : at+bytes.IndexByte(b[at:], ')')]
		for i := 0; i < len(text); i++ {
			text[i] ^= 2
			path := filepath.Join(dir, fmt.Sprint(table, i))
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
			damaged := string(text)
			text[i] ^= 2
			j, err := OpenOrReplace(path, schema)
			if err != nil {
				t.Errorf("%s: %v", damaged, err)
				continue
			}
			if n := count(t, j); n != 1 && j.CorruptionError() == nil {
				t.Errorf("%s: %d rows, and no damage", damaged, n)
			}
			if err := errors.Join(j.Write(put(-1, "new")), j.Close()); err != nil {
				t.Errorf("%s: %v", damaged, err)
			}
		}
	}
}

const addColumn = `ALTER TABLE item ADD COLUMN note TEXT NOT NULL DEFAULT 'none'`

// createWithRow returns the path of a closed database with one item.
func createWithRow(t *testing.T, s Schema) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a.db")
	d, err := Open(path, s)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.Exec(`INSERT INTO item (n, body) VALUES (1, 'x')`), d.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

// readFiles returns the contents of a database and of all files beside it, by name. It leaves out
// the lock and the index of the write-ahead log, which hold no data.
func readFiles(t *testing.T, path string) map[string]string {
	t.Helper()
	names, _ := filepath.Glob(path + "*")
	files := map[string]string{}
	for _, name := range names {
		if name == path+".lock" || name == path+"-shm" {
			continue
		}
		content, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		files[name] = string(content)
	}
	return files
}

func TestAnAddedStepIsAppliedOnce(t *testing.T) {
	path := createWithRow(t, schema)
	longer := Schema{schema[0], addColumn, `UPDATE item SET body = body || '!'`}

	for range 2 {
		d, err := OpenOrReplace(path, longer)
		if err != nil {
			t.Fatal(err)
		}
		var body, note string
		err = d.DB().QueryRow(`SELECT body, note FROM item`).Scan(&body, &note)
		if err := errors.Join(err, d.CorruptionError(), d.Close()); err != nil || body != "x!" || note != "none" {
			t.Fatalf("body %q, note %q: %v", body, note, err)
		}
	}
}

func TestAFailingStepLeavesTheFileAsItWas(t *testing.T) {
	path := createWithRow(t, schema)
	before := readFiles(t, path)

	_, err := OpenOrDefer(path, Schema{schema[0], addColumn, `DELETE FROM item; DROP TABLE nowhere`})
	if err == nil || !strings.Contains(err.Error(), "step 3") {
		t.Errorf("got %v, want the error of step 3", err)
	}
	if !maps.Equal(readFiles(t, path), before) {
		t.Error("the files have changed")
	}
	if n := count(t, open(t, path)); n != 1 {
		t.Errorf("the old schema finds %d rows", n)
	}
}

// copyAsKilled runs a statement on a database. It returns the path of a copy that has the statement
// only in its write-ahead log, as a killed process leaves it.
func copyAsKilled(t *testing.T, path, statement string) string {
	t.Helper()
	db, err := connect(path, "immediate", writerSettings, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec(statement); err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Dir(path))); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, filepath.Base(path))
}

func TestAnotherVersionIsLeftUntouched(t *testing.T) {
	newer := Schema{schema[0], addColumn}
	withVersion := func(n int) string {
		statement := fmt.Sprintf(`UPDATE version SET value = %d, crc = %d; PRAGMA user_version = %[1]d; %[3]s`, n, Sum(n), addColumn)
		return copyAsKilled(t, createWithRow(t, schema), statement)
	}
	const checksumForVersion = `DROP TABLE version; PRAGMA user_version = 106187957`

	for name, path := range map[string]string{
		"newer":                 createWithRow(t, newer),
		"newer, killed":         copyAsKilled(t, createWithRow(t, newer), `DELETE FROM item`),
		"release 0.1":           copyAsKilled(t, createWithRow(t, schema), checksumForVersion),
		"0.2 or 0.3, version 1": withVersion(1),
		"0.2 or 0.3, version 2": withVersion(2),
	} {
		before := readFiles(t, path)

		_, err := OpenOrDefer(path, schema)
		if !errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), "install that version again, or move the file away") {
			t.Errorf("%s: %v", name, err)
		}
		if !maps.Equal(readFiles(t, path), before) {
			t.Errorf("%s: the files have changed", name)
		}
	}
}

// A node refuses a newer version until somebody acts, so damage must not look like one.
func TestADamagedVersionIsNotANewerOne(t *testing.T) {
	path := copyAsKilled(t, createWithRow(t, schema), `UPDATE version SET value = value | 4`)
	if _, err := Open(path, schema); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}
