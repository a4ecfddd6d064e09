package history

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"mailquorum/internal/panics"
	"mailquorum/internal/roster"
	"mailquorum/internal/sqlite"
)

// file is a backend in SQLite. It can begin a new file while the history is in use.
type file struct {
	path string
	log  *slog.Logger
	db   atomic.Pointer[sqlite.Database]

	mu        sync.Mutex // held while db is replaced
	nextCheck time.Time  // of CheckIfDue
}

// Open opens or creates the history at path; see internal/sqlite for its errors. It puts a damaged file aside, and
// begins an empty one.
func Open(path string, log *slog.Logger) (*History, error) {
	db, err := sqlite.OpenOrDefer(path, schema)
	if err != nil {
		return nil, err
	}

	f := &file{path: path, log: log}
	f.use(db)
	if info, err := os.Stat(path); err == nil && info.Size() > checkedAtOnce {
		f.nextCheck = time.Now().Add(time.Hour)
	}
	return &History{backend: f, rowsPerInsert: 8}, nil
}

func (f *file) use(db *sqlite.Database) {
	if err := db.CorruptionError(); err != nil {
		f.log.Error("a file of the history was damaged: filling a new one", "err", err)
	}
	f.db.Store(db)
}

func (f *file) DB() *sql.DB  { return f.db.Load().DB() }
func (f *file) Check() error { return f.db.Load().Check() }
func (f *file) Close() error { return f.db.Load().Close() }

// Write runs fn in another goroutine, where the caller cannot catch a panic. It therefore rolls back, and returns
// panics.ErrBug.
func (f *file) Write(fn func(*sql.Tx) error) error {
	return f.db.Load().Write(func(tx *sql.Tx) error {
		return panics.Catch(f.log, func() error { return fn(tx) })
	})
}

// file returns the SQLite file that holds the history, unless PostgreSQL does.
func (h *History) file() (*file, bool) {
	if d, ok := h.backend.(*database); ok && d.fallback.Load() != nil {
		return d.fallback.Load().file()
	}
	f, ok := h.backend.(*file)
	return f, ok
}

// IsInPostgres reports whether PostgreSQL holds the history, and not a file.
func (h *History) IsInPostgres() bool {
	_, isFile := h.file()
	return !isFile
}

// ReopenIfLost puts a file that has shown damage aside, and begins an empty one. It also opens a file again that was
// removed or replaced. Queries and writes fail meanwhile. Its errors are those of Open.
func (h *History) ReopenIfLost() error {
	f, ok := h.file()
	if !ok {
		return nil
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.db.Load().MustReopen() {
		return nil
	}
	db, err := f.db.Load().Reopen()
	if err == nil {
		f.use(db)
	}
	return err
}

// DamageError returns the damage for which the file in use has replaced another, or nil.
func (h *History) DamageError() error {
	if f, ok := h.file(); ok {
		return f.db.Load().CorruptionError()
	}
	return nil
}

// HasShownDamage reports whether the file in use has shown damage, so that ReopenIfLost would replace it. It does not
// block.
func (h *History) HasShownDamage() bool {
	f, ok := h.file()
	return ok && f.db.Load().HasShownDamage()
}

// Writable returns the last known reason why the file cannot be written, or nil.
func (h *History) Writable() error {
	if f, ok := h.file(); ok {
		return f.db.Load().Writable()
	}
	return nil
}

// NoteDamage remembers if an error says that the file is damaged, as sqlite.ErrCorrupt does. It returns the error, and
// if so adds what happens next.
func (h *History) NoteDamage(err error) error {
	if f, ok := h.file(); !ok || !f.db.Load().NoteDamage(err) {
		return err
	}
	return fmt.Errorf("%w. This host is repairing its history, so try again in a few minutes", err)
}

// noteDamagedRow remembers that a row does not match its checksum. The disk has changed it, and maybe others too.
func (h *History) noteDamagedRow(table string) { _ = h.NoteDamage(damagedRow(table)) }

func damagedRow(table string) error {
	return fmt.Errorf("%w: a row of the table %s does not match its checksum", sqlite.ErrCorrupt, table)
}

const (
	checkedAtOnce = 64 << 20 // bytes; the first check of a larger file waits until the start is long over
	restPerCheck  = 1000     // times as long as the check took

	// maxCheckPause finds damage while the journals still have all that was written since the last check.
	maxCheckPause = roster.TrackedFor - 2*roster.Day
)

// CheckIfDue reads the whole file soon after Open, and then daily, or less often if that takes long. It finds damage in
// rows that nobody reads, and damage that makes a query skip rows without an error. HasShownDamage has the result.
func (h *History) CheckIfDue(ctx context.Context) {
	f, ok := h.file()
	if !ok {
		return
	}

	began := time.Now()
	f.mu.Lock()
	isDue := !began.Before(f.nextCheck)
	f.mu.Unlock()
	if !isDue {
		return
	}

	db := f.db.Load()
	err := db.CheckUntil(ctx)
	if err == nil {
		err = checkRows(ctx, db.DB())
	}
	if ctx.Err() != nil {
		return
	}
	db.NoteDamage(err)

	f.mu.Lock()
	defer f.mu.Unlock()
	f.nextCheck = began.Add(min(max(roster.Day, restPerCheck*time.Since(began)), maxCheckPause))
}

// CheckFile reads a whole history that nobody has open, and leaves it unchanged. Its errors are those of sqlite.CheckFile.
func CheckFile(ctx context.Context, path string) error {
	return sqlite.CheckFile(ctx, path, schema, checkRows)
}

// checkRows compares each row with its checksum. It leaves out marks and spans, which their readers make anew.
func checkRows(ctx context.Context, db *sql.DB) (err error) {
	check := func(table, query string, columns []any, isIntact func() bool) {
		isDamaged := false
		failure := forEachRow(untilDone{ctx, db}, query, nil, columns, func() { isDamaged = isDamaged || !isIntact() })
		if isDamaged {
			failure = damagedRow(table)
		}
		err = errors.Join(err, failure)
	}

	var r row
	check("canary", `SELECT `+rowColumns+` FROM canary`, r.columns(), r.isIntact)
	check("entry", `SELECT id, raw, raw_crc FROM entry`, []any{&r.ID, &r.Raw, &r.RawCRC}, r.hasIntactEntry)

	var record storedRecord
	check("record", `SELECT `+recordColumns+` FROM record`, record.columns(), record.isIntact)

	var s storedSummary
	check("summary", `SELECT `+summaryColumns+` FROM summary WHERE canaries > 0`, s.columns(), func() bool {
		_, ok := s.decode()
		return ok
	})
	return err
}

// untilDone is a querier whose queries end with a context.
type untilDone struct {
	ctx context.Context
	db  *sql.DB
}

func (u untilDone) Query(query string, args ...any) (*sql.Rows, error) {
	return u.db.QueryContext(u.ctx, query, args...)
}
