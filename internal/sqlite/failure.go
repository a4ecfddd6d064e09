package sqlite

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

// The errors of this package. Test for them with errors.Is.
var (
	ErrUnwritable = errors.New("database cannot be written") // the disk is full, read-only or failing
	ErrLocked     = errors.New("database is in use by another process")
	ErrCorrupt    = errors.New("database is damaged")
	ErrVersion    = errors.New("database was written by another version of mailquorum")
	ErrClosed     = errors.New("database is closed")

	// ErrDisplaced is the ErrUnwritable of a file that was removed or replaced while it was open.
	ErrDisplaced = fmt.Errorf("%w until it is opened again", ErrUnwritable)

	// ErrBusy is the ErrUnwritable of a file in which another program has left a transaction open.
	ErrBusy = fmt.Errorf("%w: another program has locked it", ErrUnwritable)

	// ErrSlow is the ErrUnwritable of Database.WriteSoon.
	ErrSlow = fmt.Errorf("%w: the disk takes more than %v", ErrUnwritable, Patience)
)

// diskErrors are the errors of the file system that count as ErrUnwritable.
var diskErrors = []error{
	fs.ErrPermission, syscall.EROFS, syscall.ENOSPC, syscall.EDQUOT,
	syscall.EIO, syscall.ENOTDIR, syscall.EMFILE, syscall.ENFILE,
}

// Classify wraps an error of SQLite or the file system in the matching error of this package, if any.
func Classify(err error) error {
	if err == nil {
		return nil
	}
	for _, known := range []error{ErrUnwritable, ErrLocked, ErrCorrupt, ErrVersion, ErrClosed} {
		if errors.Is(err, known) {
			return err
		}
	}

	var kind error
	var e *sqlite.Error
	switch {
	case errors.As(err, &e):
		switch e.Code() & 0xff { // extended codes keep the primary one in the low byte
		case sqlite3.SQLITE_FULL, sqlite3.SQLITE_READONLY, sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_PERM:
			kind = ErrUnwritable
		case sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED:
			kind = ErrBusy
		case sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB:
			kind = ErrCorrupt
		}
	case slices.ContainsFunc(diskErrors, func(target error) bool { return errors.Is(err, target) }):
		kind = ErrUnwritable
	}

	if kind == nil {
		return err
	}
	return fmt.Errorf("%w (%w)", kind, err)
}

// checkTimeout limits the integrity check at start. It covers a few hundred MB.
const checkTimeout = 2 * time.Second

// OpenOrReplace is like Open, but also checks the file and calls Replace if it is damaged.
func OpenOrReplace(path string, schema Schema) (*Database, error) {
	d, err := Open(path, schema)
	if err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
		defer cancel()
		err = d.CheckUntil(ctx)
		if !errors.Is(err, ErrCorrupt) {
			return d, nil
		}
		err = errors.Join(err, d.Close())
	}

	if !errors.Is(err, ErrCorrupt) {
		return nil, err
	}
	return Replace(path, schema, err)
}

// Replace renames a damaged database, which must be closed, to path.damaged and creates a new one.
// The new one's CorruptionError wraps why.
func Replace(path string, schema Schema, why error) (*Database, error) {
	kept := path + ".damaged"
	for n := 2; exists(kept); n++ {
		kept = fmt.Sprintf("%s.damaged-%d", path, n)
	}

	for _, suffix := range []string{"-shm", "-wal", ""} { // the log first: a new file must not find it
		if err := os.Rename(path+suffix, kept+suffix); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("moving a damaged database aside: %w", Classify(err))
		}
	}

	d, err := Open(path, schema)
	if err == nil {
		d.corruption = fmt.Errorf("%w; it is kept as %s, and a new one replaces it", why, kept)
	}
	return d, err
}

// NoteDamage reports whether the error of a query says that the file is damaged, and if so remembers that for Reopen.
// Write does this by itself.
func (d *Database) NoteDamage(err error) bool {
	isOpen := d.file.Load() != nil // until then queries may read the file without its log, which can look damaged
	return isOpen && d.keepDamage(err)
}

func (d *Database) keepDamage(err error) bool {
	err = Classify(err)
	if !errors.Is(err, ErrCorrupt) {
		return false
	}
	d.damage.CompareAndSwap(nil, &err)
	return true
}

// HasShownDamage reports whether a query or a write has met damage since the file was opened. It does not block.
func (d *Database) HasShownDamage() bool { return d.damage.Load() != nil }

// MustReopen reports whether the file has shown damage since it was opened, or has been removed or replaced.
func (d *Database) MustReopen() bool {
	return d.HasShownDamage() || errors.Is(d.checkInPlace(), ErrDisplaced)
}

// Reopen closes the database and opens its path again, like OpenOrDefer. A file that has shown damage is replaced
// without a check, because the check of a large file may end before it gets to the damage.
func (d *Database) Reopen() (*Database, error) {
	_ = d.Close() // what it fails to write would be lost with the file anyway

	// The last connection to close deletes the log by its name, unless the file has moved by then.
	for range 100 {
		if d.DB().Stats().OpenConnections > 0 {
			time.Sleep(10 * time.Millisecond)
		}
	}

	if why := d.damage.Load(); why != nil && d.checkInPlace() == nil {
		if fresh, err := Replace(d.path, d.schema, *why); !errors.Is(err, ErrUnwritable) {
			return fresh, err
		}
	}
	return OpenOrDefer(d.path, d.schema)
}

// HasDamagedFile reports whether a directory has a database that Replace has put aside.
func HasDamagedFile(dir string) bool {
	kept, _ := fs.Glob(os.DirFS(dir), "*.damaged*") // the pattern is valid
	return len(kept) > 0
}

// ListDamaged returns the files that Replace has put aside for a path, without their logs.
func ListDamaged(path string) (kept []string) {
	entries, _ := os.ReadDir(filepath.Dir(path)) // a directory that cannot be read has none to offer
	for _, e := range entries {
		rest, ok := strings.CutPrefix(e.Name(), filepath.Base(path)+".damaged")
		if ok && strings.Trim(rest, "-0123456789") == "" {
			kept = append(kept, path+".damaged"+rest)
		}
	}
	return kept
}

// hasUnknownFormat reports whether a version in the header is damaged. SQLite would take the file for
// one from the future, and refuse it for ever (sqlite.org/fileformat.html, section 1.3). The process
// must not have the file open, because closing it drops SQLite's locks.
func hasUnknownFormat(path string) bool {
	const writeVersion, schemaFormat = 18, 47
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()

	var header [100]byte
	_, err = f.ReadAt(header[:], 0)
	isUnknown := header[writeVersion] > 2 || header[schemaFormat] > 4
	return err == nil && isUnknown
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, os.ErrNotExist)
}

// CorruptionError returns the damage for which this database replaced an earlier one, or nil.
func (d *Database) CorruptionError() error { return d.corruption }

// Check reads the whole file and returns ErrCorrupt with SQLite's first finding
// if its structure is damaged. It takes about a second per 100 MB.
func (d *Database) Check() error { return d.CheckUntil(context.Background()) }

// CheckUntil is Check, but ends with ctx.
func (d *Database) CheckUntil(ctx context.Context) error { return checkIntegrity(ctx, d.DB()) }

func checkIntegrity(ctx context.Context, db *sql.DB) error {
	var found string
	if err := db.QueryRowContext(ctx, "PRAGMA integrity_check(1)").Scan(&found); err != nil {
		return fmt.Errorf("checking the database: %w", Classify(err))
	}
	if found != "ok" {
		return fmt.Errorf("checking the database: %w: %s", ErrCorrupt, found)
	}
	return nil
}

// OpenOrDefer is like OpenOrReplace, but also succeeds on a full or read-only disk. Every Write then
// retries opening the file, and returns ErrUnwritable until that works. Meanwhile DB shows as much
// of the file as is readable, or else empty tables.
func OpenOrDefer(path string, schema Schema) (*Database, error) {
	d, why := OpenOrReplace(path, schema)
	if !errors.Is(why, ErrUnwritable) {
		return d, why
	}

	d = newDatabase(path, schema)
	d.failed.Store(&why)

	view, err := View(path)
	if err == nil && schema.migrate(view) == nil {
		d.view = view
	} else {
		_ = closeAll(view) // nothing was written through it
		d.empty, err = schema.openInMemory()
		if err != nil {
			return nil, err
		}
	}

	d.reader.Store(cmp.Or(d.view, d.empty))
	go d.writeLoop()
	return d, nil
}

// retryOpen opens the file if OpenOrDefer could not. Its error is always an ErrUnwritable.
func (d *Database) retryOpen() error {
	if d.writer != nil {
		return nil
	}
	if d.view != nil {
		// The connections of a process share one mapping of the -shm file. The writer must not
		// inherit a read-only one, so close the idle ones. migrate detects a busy one.
		d.view.SetMaxIdleConns(0)
		defer d.view.SetMaxIdleConns(1)
	}

	err := Classify(d.open())
	if err != nil && !errors.Is(err, ErrUnwritable) {
		return fmt.Errorf("%w (%w)", ErrUnwritable, err)
	}
	return err
}

// View opens a database read-only and without the lock. If a full or read-only disk makes the
// write-ahead log unreadable, View shows the older state without the log.
func View(path string) (*sql.DB, error) {
	db, err := Exact(path)
	if errors.Is(err, ErrUnwritable) {
		return openWithoutLog(path)
	}
	return db, err
}

// Exact is like View, but returns ErrUnwritable instead of an older state.
func Exact(path string) (*sql.DB, error) {
	log, err := os.Stat(path + "-wal")
	if err != nil {
		return openWithoutLog(path)
	}

	db, err := openPool(path, url.Values{"mode": {"ro"}, "_pragma": {"busy_timeout(5000)"}})
	if err != nil {
		return nil, err
	}
	err = Classify(db.QueryRow(`SELECT count(*) FROM sqlite_master`).Scan(new(int)))
	if !errors.Is(err, ErrUnwritable) {
		return db, nil // the caller's queries will meet any other error
	}

	err = errors.Join(err, db.Close())
	if log.Size() == 0 {
		return openWithoutLog(path)
	}
	return nil, err
}

// openWithoutLog needs no disk space, because it creates no -wal or -shm file.
func openWithoutLog(path string) (*sql.DB, error) {
	return openPool(path, url.Values{"mode": {"ro"}, "immutable": {"1"}})
}
