package store

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"

	"mailquorum/internal/api"
	"mailquorum/internal/sqlite"
)

// schema keeps the rows of all tables as JSON. The column closed is the Unix time at which
// an incident closed, and 0 for every other row.
var schema = sqlite.Schema{`
CREATE TABLE entry (
	kind TEXT NOT NULL, id TEXT NOT NULL, closed INTEGER NOT NULL, body TEXT NOT NULL, crc INTEGER NOT NULL,
	PRIMARY KEY (kind, id)
) STRICT;
CREATE INDEX entry_by_close ON entry (closed);
`}

// entry is a row as it is on disk. An entry without a body deletes the row.
type entry struct {
	kind, id string
	closed   int64
	body     string
}

func (e entry) checksum() int64 { return sqlite.Sum(e.kind, e.id, e.closed, e.body) }

func (e entry) write(tx *sql.Tx) error {
	if e.body == "" {
		_, err := tx.Exec(`DELETE FROM entry WHERE kind = ? AND id = ?`, e.kind, e.id)
		return err
	}

	// A row that is changed in place leaves the indexes as they are, which saves two pages of three.
	const update = `UPDATE entry SET body = ?, crc = ? WHERE kind = ? AND id = ? AND closed = ?`
	result, err := tx.Exec(update, e.body, e.checksum(), e.kind, e.id, e.closed)
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); n > 0 || err != nil {
		return err
	}

	_, err = tx.Exec(`INSERT OR REPLACE INTO entry VALUES (?, ?, ?, ?, ?)`, e.kind, e.id, e.closed, e.body, e.checksum())
	return err
}

// table is a map that remembers which rows differ from the disk. The zero value is empty.
type table[K comparable, V any] struct {
	rows    map[K]V
	dirty   map[K]bool // changed or deleted since the last write began
	writing map[K]bool // part of the write in progress
}

func (t *table[K, V]) put(id K, row V) {
	t.load(id, row)
	t.dirty[id] = true
}

func (t *table[K, V]) delete(id K) {
	delete(t.rows, id)
	t.dirty[id] = true
}

// load adds a row that is already on disk.
func (t *table[K, V]) load(id K, row V) {
	if t.rows == nil {
		t.rows = map[K]V{}
		t.dirty = map[K]bool{}
	}
	t.rows[id] = row
}

// loadMissing adds the rows from disk that the table lacks.
func (t *table[K, V]) loadMissing(disk table[K, V]) {
	for id, row := range disk.rows {
		if _, ok := t.rows[id]; !ok && !t.dirty[id] {
			t.load(id, row)
		}
	}
}

// anyTable is a table of any row type.
type anyTable interface {
	decode(e entry) error
	markAllDirty()
	// beginWrite encodes the dirty rows. It skips rows that JSON cannot express, and
	// returns their errors along with the other rows.
	beginWrite(kind string) ([]entry, error)
	// abortWrite marks the rows of the last beginWrite as dirty again.
	abortWrite()
}

func (t *table[K, V]) decode(e entry) error {
	var id K
	var row V
	if err := errors.Join(json.Unmarshal([]byte(e.id), &id), api.UnmarshalStored([]byte(e.body), &row)); err != nil {
		return err
	}
	t.load(id, row)
	return nil
}

func (t *table[K, V]) markAllDirty() {
	for id := range t.rows {
		t.dirty[id] = true
	}
}

func (t *table[K, V]) beginWrite(kind string) (entries []entry, skipped error) {
	t.writing = t.dirty
	t.dirty = map[K]bool{}

	for id := range t.writing {
		key, _ := json.Marshal(id) // strings and integers cannot fail
		e := entry{kind: kind, id: string(key)}
		if row, ok := t.rows[id]; ok {
			body, err := api.MarshalStored(row)
			if err != nil {
				skipped = errors.Join(skipped, fmt.Errorf("%s %s: %w", kind, key, err))
				continue
			}
			e.body = string(body)
			if in, ok := any(row).(api.Incident); ok && !in.Closed.IsZero() {
				e.closed = in.Closed.Unix()
			}
		}
		entries = append(entries, e)
	}
	return entries, skipped
}

func (t *table[K, V]) abortWrite() {
	for id := range t.writing {
		t.dirty[id] = true
	}
}

func (t *tables) byKind() map[string]anyTable {
	return map[string]anyTable{
		"machine":  &t.machines,
		"incident": &t.incidents,
		"job":      &t.jobs,
		"receipt":  &t.receipts,
		"remark":   &t.remarks,
		"state":    &t.states,
	}
}

// readTables reads the rows that match an SQL condition. If some are damaged, it returns
// the others and sqlite.ErrCorrupt.
func readTables(db *sql.DB, where string, args ...any) (t tables, err error) {
	kinds := t.byKind()
	err = readEntries(db, where, args, func(e entry) error {
		if kinds[e.kind] == nil {
			return errors.New("unknown kind")
		}
		return kinds[e.kind].decode(e)
	})
	return t, err
}

// readEntries passes the intact rows that match an SQL condition to decode. It returns sqlite.ErrCorrupt if some are not
// intact, or decode fails.
func readEntries(db *sql.DB, where string, args []any, decode func(entry) error) error {
	rows, err := db.Query(`SELECT kind, id, closed, body, crc FROM entry WHERE `+where, args...)
	if err != nil {
		return sqlite.Classify(err)
	}
	defer rows.Close()

	var damage error
	for rows.Next() {
		var e entry
		var crc int64
		err := rows.Scan(&e.kind, &e.id, &e.closed, &e.body, &crc)
		isDamaged := err != nil || crc != e.checksum()
		if isDamaged || decode(e) != nil {
			damage = fmt.Errorf("%w: %s %q", sqlite.ErrCorrupt, e.kind, e.id)
		}
	}
	return errors.Join(damage, sqlite.Classify(rows.Err()))
}
