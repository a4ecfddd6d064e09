package sqlite

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"
)

type request struct {
	fn   func(*sql.Tx) error
	err  error // returned by fn
	done chan error
}

// Write runs fn in a transaction and returns once its changes are on disk. Concurrent writes share
// one fsync. If fn fails, only its own changes are rolled back, and Write returns its error. fn runs
// at most once. It must not keep tx or call Write.
//
// Write blocks as long as the disk does. After ErrUnwritable nothing was saved, and a later Write may
// succeed. After Close it returns ErrClosed.
func (d *Database) Write(fn func(*sql.Tx) error) error {
	return <-d.enqueue(fn)
}

// Patience is how long WriteSoon waits for the disk.
const Patience = 10 * time.Second

// WriteSoon is Write for a caller that must go on without its disk. It returns ErrSlow after Patience, and from
// then on at once, until a commit has been quicker. After ErrBusy it does not wait either, since SQLite waits for the
// lock anew at each commit. fn may still run after that, so it must be safe to repeat.
func (d *Database) WriteSoon(fn func(*sql.Tx) error) error {
	if err := d.whyWritesWait(); err != nil {
		if d.queued.Load() == 0 {
			d.enqueue(fn) // it shows whether that is over
		}
		return err
	}

	select {
	case err := <-d.enqueue(fn):
		return err
	case <-time.After(Patience):
		d.isSlow.Store(true)
		return ErrSlow
	}
}

// whyWritesWait returns ErrBusy or ErrSlow if the next commit will probably take seconds, and otherwise nil.
func (d *Database) whyWritesWait() error {
	if err := d.failed.Load(); err != nil && errors.Is(*err, ErrBusy) {
		return *err
	}
	if d.isSlow.Load() {
		return ErrSlow
	}
	return nil
}

// enqueue hands a write to writeLoop, and returns the channel of its result.
func (d *Database) enqueue(fn func(*sql.Tx) error) <-chan error {
	r := request{fn: fn, done: make(chan error, 1)}
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.closed {
		r.done <- ErrClosed
		return r.done
	}

	d.queued.Add(1)
	d.queue <- r
	return r.done
}

// Exec is Write for a single statement.
func (d *Database) Exec(query string, args ...any) error {
	return d.Write(func(tx *sql.Tx) error {
		_, err := tx.Exec(query, args...)
		return err
	})
}

// Writable returns nil if the last commit succeeded in time and the file is still in place. Otherwise it
// returns the reason.
func (d *Database) Writable() error {
	if err := d.checkInPlace(); err != nil {
		return err
	}
	if err := d.whyWritesWait(); err != nil {
		return err
	}
	if err := d.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// checkInPlace returns ErrDisplaced if the file was removed or replaced. Writes to it would
// succeed, and vanish with this process.
func (d *Database) checkInPlace() error {
	opened := d.file.Load()
	if opened == nil {
		return nil
	}

	switch now, err := os.Stat(d.path); {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: %s was removed", ErrDisplaced, d.path)
	case err != nil:
		return Classify(err)
	case !os.SameFile(now, *opened):
		return fmt.Errorf("%w: %s was replaced", ErrDisplaced, d.path)
	}
	return nil
}

// writeLoop is the only goroutine that writes. It commits all waiting requests together.
func (d *Database) writeLoop() {
	defer close(d.done)
	for first := range d.queue {
		group := []request{first}
		for range len(d.queue) {
			group = append(group, <-d.queue)
		}

		began := time.Now()
		err := Classify(d.commit(group))
		d.failed.Store(&err)
		d.keepDamage(err)
		if time.Since(began) < Patience {
			d.isSlow.Store(false)
		}

		d.queued.Add(-int32(len(group)))
		for _, r := range group {
			r.done <- cmp.Or(r.err, err)
		}
	}
}

// commit runs a group in one transaction and sets the err of each request that failed alone.
// It returns an error if the whole transaction failed.
func (d *Database) commit(group []request) error {
	if err := cmp.Or(d.retryOpen(), d.checkInPlace()); err != nil {
		return err
	}

	tx, err := d.writer.Begin()
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after Commit

	if d.isSlow.Load() { // a commit that changes nothing is quick on any disk
		if err := touch(tx); err != nil {
			return err
		}
	}

	for i, r := range group {
		if len(group) == 1 {
			err = r.fn(tx) // the usual case needs no savepoint
		} else {
			err = inSavepoint(tx, r.fn)
		}
		if err := Classify(err); errors.Is(err, ErrUnwritable) || errors.Is(err, ErrCorrupt) {
			return err // SQLite may have rolled back the whole transaction
		}
		group[i].err = err
	}

	if len(group) == 1 && err != nil {
		return nil // rolled back
	}
	return tx.Commit()
}

// touch makes a transaction write the file's first page, without a change.
func touch(tx *sql.Tx) error {
	var version int
	if err := tx.QueryRow("PRAGMA user_version").Scan(&version); err != nil {
		return err
	}
	_, err := tx.Exec(fmt.Sprintf("PRAGMA user_version = %d", version))
	return err
}

func inSavepoint(tx *sql.Tx, fn func(*sql.Tx) error) error {
	if _, err := tx.Exec("SAVEPOINT member"); err != nil {
		return err
	}

	err := fn(tx)
	if err != nil {
		if _, undo := tx.Exec("ROLLBACK TO member"); undo != nil {
			err = errors.Join(err, undo)
		}
	}

	if _, release := tx.Exec("RELEASE member"); release != nil {
		err = errors.Join(err, release)
	}
	return err
}
