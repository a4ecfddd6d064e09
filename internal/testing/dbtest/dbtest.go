// Package dbtest tests a database against the files that releases have written. They lie in the
// testdata of the database's package, as VERSION.db.gz. This command writes those of nextRelease:
//
//	go test ./agent/journal ./coordinator/store ./coordinator/history -run TestStoredFiles -update
package dbtest

import (
	"bytes"
	"compress/gzip"
	"errors"
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/sqlite"
)

const (
	// nextRelease is the only version whose files -update writes. Raise it after each release.
	nextRelease = "0.3.0"

	// refusedRelease had no numbered schemas.
	refusedRelease = "0.1.0"

	suffix = ".db.gz"
)

var update = flag.Bool("update", false, "write the stored database of version "+nextRelease)

// Database is the database under test, of type T.
type Database[T io.Closer] struct {
	Open func(path string) (T, error) // as a node opens it
	Fill func(*testing.T, T)          // adds rows to every table, the same ones each time
	Read func(*testing.T, T) any      // returns all that Fill has added, for cmp.Diff
}

// TestStoredFiles opens a copy of each stored file. The file of 0.1.0 must be refused and stay as
// it is. Any other must end with the tables of a new file, and with all its rows.
func (d Database[T]) TestStoredFiles(t *testing.T) {
	fresh := filepath.Join(t.TempDir(), "fresh.db")
	d.use(t, fresh, func(db T) { d.Fill(t, db) })
	if *update {
		compress(t, fresh, filepath.Join("testdata", nextRelease+suffix))
	}

	files, err := filepath.Glob(filepath.Join("testdata", "*"+suffix))
	if err != nil || len(files) < 2 {
		t.Fatalf("want the stored files of %s and of a later version, found %v (%v)", refusedRelease, files, err)
	}
	for _, file := range files {
		release := strings.TrimSuffix(filepath.Base(file), suffix)
		t.Run(release, func(t *testing.T) {
			stored := decompress(t, file)
			if release == refusedRelease {
				d.checkRefused(t, stored)
			} else {
				d.checkMigrated(t, stored, fresh)
			}
		})
	}
}

// use opens the database, calls f, and closes it.
func (d Database[T]) use(t *testing.T, path string, f func(T)) {
	t.Helper()
	db, err := d.Open(path)
	must(t, err)
	defer func() { must(t, db.Close()) }()
	f(db)
}

func (d Database[T]) checkRefused(t *testing.T, path string) {
	before := readFile(t, path)

	_, err := d.Open(path)
	if !errors.Is(err, sqlite.ErrVersion) {
		t.Fatalf("got %v, want ErrVersion", err)
	}
	for _, want := range []string{path, refusedRelease, "move it away"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}
	}

	if !bytes.Equal(readFile(t, path), before) {
		t.Error("the file has changed")
	}
	if beside, _ := filepath.Glob(path + "?*"); beside != nil {
		t.Errorf("new files: %v", beside)
	}
}

func (d Database[T]) checkMigrated(t *testing.T, stored, fresh string) {
	const advice = "append a step to the schema, and leave the earlier ones as they are"
	rows := countRows(t, stored)
	for table, n := range rows {
		if n == 0 {
			t.Errorf("table %s is empty, so the file proves nothing about it", table)
		}
	}

	d.use(t, stored, func(T) {})
	if _, err := os.Stat(stored + ".damaged"); err == nil {
		t.Fatalf("the file was replaced as damaged: if its columns or rows have changed, %s", advice)
	}
	if diff := cmp.Diff(listDefinitions(t, fresh), listDefinitions(t, stored)); diff != "" {
		t.Errorf("the tables differ: %s (-new file +stored file):\n%s", advice, diff)
	}

	var got, want any
	d.use(t, stored, func(db T) { got = d.Read(t, db) })
	d.use(t, fresh, func(db T) { want = d.Read(t, db) })
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the contents differ (-new file +stored file):\n%s", diff)
	}
	for table, n := range countRows(t, stored) {
		if n < rows[table] {
			t.Errorf("table %s has %d of its %d rows left", table, n, rows[table])
		}
	}
}

var sqlComment = regexp.MustCompile(`--.*`)

// listDefinitions returns the SQL of each table and index, without comments and layout.
func listDefinitions(t *testing.T, path string) []string {
	all := queryColumn[string](t, path, `SELECT sql FROM sqlite_master WHERE sql IS NOT NULL ORDER BY name`)
	for i, text := range all {
		all[i] = strings.Join(strings.Fields(sqlComment.ReplaceAllString(text, "")), " ")
	}
	return all
}

// countRows returns the number of rows by table.
func countRows(t *testing.T, path string) map[string]int {
	rows := map[string]int{}
	for _, table := range queryColumn[string](t, path, `SELECT name FROM sqlite_master WHERE type = 'table'`) {
		rows[table] = queryColumn[int](t, path, `SELECT count(*) FROM `+table)[0]
	}
	return rows
}

// queryColumn runs a query with one column on a closed database.
func queryColumn[V any](t *testing.T, path, query string) (values []V) {
	t.Helper()
	db, err := sqlite.Exact(path)
	must(t, err)
	defer db.Close()

	rows, err := db.Query(query)
	must(t, err)
	defer rows.Close()
	for rows.Next() {
		var value V
		must(t, rows.Scan(&value))
		values = append(values, value)
	}
	must(t, rows.Err())
	return values
}

func compress(t *testing.T, from, to string) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write(readFile(t, from))
	must(t, errors.Join(err, w.Close()))
	must(t, os.WriteFile(to, packed.Bytes(), 0o644))
}

// decompress unpacks a stored file into a temporary directory, and returns its path there.
func decompress(t *testing.T, file string) string {
	r, err := gzip.NewReader(bytes.NewReader(readFile(t, file)))
	must(t, err)
	content, err := io.ReadAll(r)
	must(t, err)

	path := filepath.Join(t.TempDir(), "stored.db")
	must(t, os.WriteFile(path, content, 0o600))
	return path
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return content
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
