package store

import (
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/sqlite"
)

// retryInterval is how often the store retries a failed write.
const retryInterval = 10 * time.Second

// Open opens the store at path and loads it into memory.
//
// On a full or read-only disk Open succeeds: the store loads the readable rows and keeps trying to
// write. Open renames a damaged file to path.damaged and copies the intact rows that it has loaded to
// a new file. It returns sqlite.ErrLocked if another process has the file open, and sqlite.ErrVersion
// if another version wrote it.
func Open(path string, log *slog.Logger) (*Store, error) {
	s := NewInMemory()
	s.log = log
	s.path = path
	s.changed = make(chan struct{}, 1)
	s.stop = make(chan struct{})
	s.stopped = make(chan struct{})

	_, err := s.openFile()
	if errors.Is(err, sqlite.ErrUnwritable) {
		s.setWriteError(err)
		s.loadReadOnly()
	} else if err != nil {
		return nil, fmt.Errorf("opening store: %w", err)
	}

	go s.runWriter()
	return s, nil
}

// Close writes the remaining changes and closes the file.
func (s *Store) Close() error {
	if s.path == "" {
		return nil
	}

	close(s.stop)
	<-s.stopped

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.db == nil {
		return s.writeErr
	}
	return errors.Join(s.db.Close(), s.writeErr)
}

// IncrementBoot returns the boot number of this start. If the file cannot be written, it
// derives the number from the clock and also returns sqlite.ErrUnwritable.
func (s *Store) IncrementBoot() (uint64, error) {
	db := s.file()
	if db == nil {
		return sqlite.BootFromClock(), sqlite.ErrUnwritable
	}
	return db.NextBoot()
}

// file returns the open file, or nil.
func (s *Store) file() *sqlite.Database {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.db
}

// openFile returns the open file. If there is none, it opens one and merges its rows into
// memory.
func (s *Store) openFile() (*sqlite.Database, error) {
	if db := s.file(); db != nil {
		return db, nil
	}

	db, err := sqlite.OpenOrReplace(s.path, schema)
	if err != nil {
		return nil, err
	}

	disk, err := readRecent(db.DB())
	if err != nil {
		err = errors.Join(err, db.Close())
		if !errors.Is(err, sqlite.ErrCorrupt) {
			return nil, err
		}
		if db, err = sqlite.Replace(s.path, schema, err); err != nil {
			return nil, err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.db = db
	s.evicted = nil
	s.evictions++
	s.merge(disk)
	if err := db.CorruptionError(); err != nil {
		s.log.Error("the store was damaged and has been replaced", "err", err)
		s.damage = append(s.damage, err.Error())
		s.rewriteAll()
	}
	return db, nil
}

// readRecent reads everything except the oldest closed incidents.
func readRecent(db *sql.DB) (tables, error) {
	return readTables(db, `closed = 0 OR rowid IN (SELECT rowid FROM entry ORDER BY closed DESC LIMIT ?)`, incidentsKept)
}

// loadReadOnly loads a file that cannot be written, so that the coordinator knows the open
// incidents and their receipts. It ignores errors: openFile reports them later.
func (s *Store) loadReadOnly() {
	db, err := sqlite.Exact(s.path)
	if err != nil {
		return
	}
	defer db.Close()

	disk, _ := readRecent(db)
	s.merge(disk)
}

// merge adds the rows from disk to memory. Memory has rows of its own if the file could not
// be opened for a while. Those win, but receipts and timelines are joined.
func (s *Store) merge(disk tables) {
	s.machines.loadMissing(disk.machines)
	s.jobs.loadMissing(disk.jobs)
	s.remarks.loadMissing(disk.remarks)
	s.states.loadMissing(disk.states)

	for id, r := range disk.receipts.rows {
		if s.isNewReceipt(r) {
			s.receipts.load(id, r)
		}
	}

	for id, saved := range disk.incidents.rows {
		in, ok := s.incidents.rows[id]
		if !ok {
			s.incidents.load(id, saved)
			continue
		}

		unsaved := slices.DeleteFunc(in.Timeline, func(e api.Event) bool { return hasEvent(saved.Timeline, e) })
		in.Timeline = append(saved.Timeline, unsaved...)
		s.incidents.put(id, in)
	}
}

func (s *Store) wakeWriter() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

func (s *Store) runWriter() {
	defer close(s.stopped)
	for {
		var retry <-chan time.Time
		if s.IsUnjournaled() {
			retry = time.After(retryInterval)
		}

		select {
		case <-s.changed:
		case <-retry:
		case <-s.stop:
			s.flush()
			return
		}
		s.flush()
	}
}

// flush writes all dirty rows in one transaction. After a failure they stay dirty.
func (s *Store) flush() {
	db, err := s.openFile()
	entries, waiting := s.beginWrite()
	needsWrite := len(entries) > 0 || s.IsUnjournaled()
	if err == nil && needsWrite {
		err = db.Write(func(tx *sql.Tx) error {
			for _, e := range entries {
				if err := e.write(tx); err != nil {
					return err
				}
			}
			return nil
		})
	}

	s.endWrite(err)
	for _, w := range waiting {
		w <- err
	}
}

// beginWrite takes the dirty rows and the callers of Commit that wait for them.
func (s *Store) beginWrite() (entries []entry, waiting []chan error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for kind, t := range s.byKind() {
		encoded, err := t.beginWrite(kind)
		if err != nil {
			s.log.Error("some rows cannot be encoded and stay in memory", "err", err)
		}
		entries = append(entries, encoded...)
	}

	waiting = s.waiting
	s.waiting = nil
	return entries, waiting
}

func (s *Store) endWrite(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setWriteError(err)
	if err == nil {
		s.evictIncidents()
		return
	}

	for _, t := range s.byKind() {
		t.abortWrite()
	}
	needsNewFile := errors.Is(err, sqlite.ErrCorrupt) || errors.Is(err, sqlite.ErrDisplaced)
	if s.db != nil && needsNewFile {
		s.closeDamaged()
	}
}

func (s *Store) setWriteError(err error) {
	switch {
	case err != nil && s.writeErr == nil:
		s.log.Error("the store cannot be written: continuing in memory", "err", err)
	case err == nil && s.writeErr != nil:
		s.log.Info("the store can be written again")
	}
	s.writeErr = err
}

// closeDamaged closes a file that is damaged or was removed. The next flush opens or
// replaces it.
func (s *Store) closeDamaged() {
	if err := s.db.Close(); err != nil {
		s.log.Warn("closing a store that is damaged or gone", "err", err)
	}
	s.db = nil
	s.rewriteAll()
}

func (s *Store) rewriteAll() {
	for _, t := range s.byKind() {
		t.markAllDirty()
	}
	s.wakeWriter()
}
