package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/internal/sqlite"
	"mailquorum/internal/wait"
)

// This file is the syncer's answer to a bad disk. A history that has shown damage is put aside while the node runs on.
// The new one is filled like any other at a start: from the spare, from what is left of the damaged file, from the
// other coordinators, and from the agents' journals.

// runChecks has the files of the history read for damage, until ctx ends.
func (s *syncer) runChecks(ctx context.Context) {
	for ok := true; ok; ok = wait.For(ctx, CompareIntervals*s.Node.Timing.Upkeep) {
		s.History.CheckIfDue(ctx)
		_ = s.Spare.Use(func(spare *history.History) error { // the next round logs why it cannot be opened
			spare.CheckIfDue(ctx)
			return nil
		})
	}
}

// replaceDamaged begins a new history, and has all of the past copied again.
func (s *syncer) replaceDamaged() error {
	s.mu.Lock()
	s.isLoaded = false
	clear(s.compared)
	clear(s.unreadable)
	s.mu.Unlock()

	s.isLoading.Store(true)
	return s.History.ReopenIfLost()
}

// fillFromOwnFiles copies what the history lacks from the other files of this host. The records come first, so that
// incidents and contracts are known at once.
func (s *syncer) fillFromOwnFiles(ctx context.Context, now time.Time) error {
	var damaged []string
	copyAll := func(from *history.History) error {
		damaged = append(damaged, from.ListDamagedFiles()...)
		return s.copyFrom(from.Source(ctx), now.Add(time.Hour), now)
	}

	if s.Former != nil {
		if s.Former.HasShownDamage() {
			_ = s.Former.ReopenIfLost() // the copy fails too
		}
		if err := copyAll(s.Former); err != nil {
			return fmt.Errorf("copying the history's file into the database: %w", err)
		}
	}

	// A spare that cannot even be opened must not keep the history from being read. Each round reports it.
	var failure error
	_ = s.Spare.Use(func(spare *history.History) error {
		failure = copyAll(spare)
		return nil
	})
	if failure != nil {
		return fmt.Errorf("copying from the spare history: %w", failure)
	}

	for _, path := range append(s.History.ListDamagedFiles(), damaged...) {
		if err := s.History.Salvage(ctx, path, now); err != nil {
			return fmt.Errorf("copying from %s: %w", path, err)
		}
		s.changed(time.Unix(0, 0))
	}
	return nil
}

// useSpare calls f with the spare history, if that is kept up to date.
func (s *syncer) useSpare(f func(spare *history.History) error) error {
	if s.History.IsInPostgres() {
		return nil
	}
	if err := s.Spare.Use(f); err != nil {
		return fmt.Errorf("the spare history: %w", err)
	}
	return nil
}

// updateSpare gives the spare the hours that are over. The journals have the present one.
func (s *syncer) updateSpare(ctx context.Context, now time.Time) error {
	return s.useSpare(func(spare *history.History) error { return spare.CopyAll(ctx, s.History, now) })
}

// noteUnreadable handles a record that matches its checksum, but cannot be decoded. If the spare has another, the history
// is damaged. Otherwise a new file would get the same record again, so it stays, and people are told.
func (s *syncer) noteUnreadable(r history.Record, why error) {
	err := s.useSpare(func(spare *history.History) error {
		other, err := spare.ReadRecord(r.Key)
		if err == nil && other.Key != "" && !bytes.Equal(other.Body, r.Body) &&
			bytes.Compare(other.Rank, r.Rank) >= 0 {
			_ = s.History.NoteDamage(fmt.Errorf("%w: the record %s differs from its copy", sqlite.ErrCorrupt, r.Key))
		}
		return err
	})

	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.unreadable[r.Key] {
		s.Node.Log.Error("a record of the history cannot be read", "record", r.Key, "err", errors.Join(why, err))
	}
	s.unreadable[r.Key] = true
}

// HasUnreadableRecords reports whether the history has an incident, a remark or terms that this release cannot decode.
// It does not block.
func (s *syncer) HasUnreadableRecords() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.unreadable) > 0 && !s.History.HasShownDamage()
}
