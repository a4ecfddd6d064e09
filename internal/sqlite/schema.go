package sqlite

import (
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

// Schema lists the steps that build a database, each as SQL statements that end in ";\n". To change a
// table, append a step: a released step never changes.
type Schema []string

// commonTables are part of every file. Each has at most one row. For boot see NextBoot. The row of
// version has a CRC, so that a flipped bit does not look like a newer release.
const commonTables = `
CREATE TABLE boot (id INTEGER PRIMARY KEY, value INTEGER NOT NULL, crc INTEGER NOT NULL) STRICT;
CREATE TABLE version (id INTEGER PRIMARY KEY, value INTEGER NOT NULL, crc INTEGER NOT NULL) STRICT;
`

// retiredVersions is how many version numbers belong to schemas that were given up. They are never
// used again, so that such a database is refused, and not mistaken for a damaged one.
const retiredVersions = 2

// VersionAfter returns the version of a database after the given number of steps.
func VersionAfter(steps int) int { return retiredVersions + steps }

// StepsDone returns how many steps a database of that version has had. A new database has version 0.
// It returns ErrVersion if the schema does not know the version. remedy tells people how to get a new database.
func (s Schema) StepsDone(version int64, remedy string) (int, error) {
	switch {
	case version == 0:
		return 0, nil
	case version <= retiredVersions || version > int64(VersionAfter(len(s))):
		return 0, fmt.Errorf("%w and was left unchanged: either install that version again, or %s", ErrVersion, remedy)
	}
	return int(version - retiredVersions), nil
}

// querier is a pool or a transaction.
type querier interface {
	QueryRow(query string, args ...any) *sql.Row
}

// readStepsDone returns how many steps a file has had. It returns ErrVersion if the schema does not
// know its version, and ErrCorrupt if the version is damaged.
func (s Schema) readStepsDone(db querier) (int, error) {
	const remedy = "move the file away to start with an empty one"

	var version, crc int64
	err := db.QueryRow(`SELECT value, crc FROM version`).Scan(&version, &crc)
	if err == nil && crc == Sum(version) {
		return s.StepsDone(version, remedy)
	}
	if errors.Is(Classify(err), ErrUnwritable) {
		return 0, err
	}

	// The header tells whether a file without that row is new, of another version, or damaged.
	if err := db.QueryRow(`PRAGMA user_version`).Scan(&version); err != nil || version == 0 {
		return 0, err
	}
	if _, err := s.StepsDone(version, remedy); err != nil {
		return 0, err
	}
	return 0, fmt.Errorf("%w: its version cannot be read", ErrCorrupt)
}

// refuseOtherVersion returns ErrVersion for a file that the schema cannot migrate. It only reads,
// whereas a writer would copy the write-ahead log into the file. It leaves other errors to the writer.
func (s Schema) refuseOtherVersion(path string) error {
	db, err := Exact(path)
	if err != nil {
		return nil
	}
	defer db.Close()

	if _, err := s.readStepsDone(db); errors.Is(err, ErrVersion) {
		return err
	}
	return nil
}

// migrate verifies a file's tables, and applies the steps that it lacks in one transaction.
func (s Schema) migrate(db *sql.DB) error {
	tx, err := db.Begin() // a writer takes the write lock here, and so proves that it can
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after Commit

	done, err := s.readStepsDone(tx)
	if err != nil {
		return err
	}
	if done > 0 {
		if err := s[:done].checkColumns(tx); err != nil {
			return err
		}
	}
	if done == len(s) {
		return nil
	}

	if err := s.applySteps(tx, done); err != nil {
		return err
	}
	return tx.Commit()
}

// applySteps applies the steps after those that are done, and records the new version.
func (s Schema) applySteps(tx *sql.Tx, done int) error {
	if done == 0 {
		if _, err := tx.Exec(commonTables); err != nil {
			return err
		}
	}
	for i := done; i < len(s); i++ {
		if _, err := tx.Exec(s[i]); err != nil {
			return fmt.Errorf("applying step %d of the schema: %w", i+1, err)
		}
	}

	version := VersionAfter(len(s))
	if _, err := tx.Exec(`REPLACE INTO version VALUES (1, ?, ?)`, version, Sum(version)); err != nil {
		return err
	}
	_, err := tx.Exec(fmt.Sprintf("PRAGMA user_version = %d", version))
	return err
}

const listColumns = `
	SELECT coalesce(group_concat(concat_ws(' ', t.name, c.name, c.type, c."notnull", c.pk) ORDER BY t.name, c.cid), '')
	FROM sqlite_master t, pragma_table_info(t.name) c WHERE t.type = 'table' AND t.name NOT LIKE 'sqlite%'`

// checkColumns returns ErrCorrupt unless a file has the schema's columns. SQLite does not notice a
// flipped bit in the name of a column.
func (s Schema) checkColumns(file querier) error {
	model, err := s.openInMemory()
	if err != nil {
		return err
	}
	defer model.Close()

	var want, found string
	if err := model.QueryRow(listColumns).Scan(&want); err != nil {
		return err
	}
	err = file.QueryRow(listColumns).Scan(&found)

	failure, ok := errors.AsType[*sqlite.Error](err)
	isUnparsable := ok && failure.Code() == sqlite3.SQLITE_ERROR
	differs := err == nil && found != want
	if isUnparsable || differs {
		return fmt.Errorf("%w: its columns do not match its version", ErrCorrupt)
	}
	return err
}

// openInMemory returns a database with the schema's tables, all empty.
func (s Schema) openInMemory() (*sql.DB, error) {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1) // each connection would get a database of its own

	if err := s.migrate(db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Sum returns the CRC-32C of a row's fields, for its crc column. SQLite has no page checksums: in a
// trial, 47 of 100 flipped bits silently changed a row. Fields must be string, []byte (nil equals
// empty), int, int64, uint64 or bool; other types panic.
func Sum(fields ...any) int64 {
	var b []byte
	for _, f := range fields {
		switch f := f.(type) {
		case string:
			b = binary.AppendUvarint(append(b, 's'), uint64(len(f)))
			b = append(b, f...)
		case []byte:
			b = binary.AppendUvarint(append(b, 'b'), uint64(len(f)))
			b = append(b, f...)
		case int:
			b = binary.AppendVarint(append(b, 'i'), int64(f))
		case int64:
			b = binary.AppendVarint(append(b, 'i'), f)
		case uint64:
			b = binary.AppendUvarint(append(b, 'u'), f)
		case bool:
			b = fmt.Appendf(b, "%t", f)
		default:
			panic(fmt.Sprintf("sqlite: cannot sum a %T", f))
		}
	}
	return int64(crc32.Checksum(b, castagnoli))
}

// bootEra is millisecond 0 of boot numbers.
var bootEra = time.Date(2025, time.January, 1, 0, 0, 0, 0, time.UTC)

// NextBoot saves and returns the number of this start: the last number plus one, or BootFromClock
// if that is greater. So a node that lost its disk does not reuse a number, and peers do not drop
// its reports as stale. The number is usable even if the error is ErrUnwritable.
func (d *Database) NextBoot() (uint64, error) {
	boot := BootFromClock()
	var last uint64
	var crc int64
	if d.DB().QueryRow(`SELECT value, crc FROM boot`).Scan(&last, &crc) == nil && crc == Sum(last) {
		boot = max(boot, last+1)
	}
	return boot, d.Exec(`REPLACE INTO boot VALUES (1, ?, ?)`, boot, Sum(boot))
}

// BootFromClock returns the milliseconds since 2025: the boot number of a node without a database.
func BootFromClock() uint64 { return uint64(max(1, time.Since(bootEra)/time.Millisecond)) }
