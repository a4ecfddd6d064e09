package imap

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/emersion/go-imap/v2"

	"mailquorum/probes"
	"mailquorum/probes/reader"
)

// This file searches the stray folders for missing canaries, when reader.Recorder says so. It takes one folder at a
// time, between the session's other work. STATUS shows whether a folder has new mail, so only those are opened.

const (
	maxStrays        = 1000 // folders that are remembered
	maxSearched      = 100  // of those, in one search; the next goes on with the others
	maxWatchedStrays = 8

	// Only the newest messages of a stray folder are read. It takes more of one that gets canaries, since a backlog may
	// have been released there.
	searchDepth = batchSize
	watchDepth  = 8 * batchSize

	// A folder that has broken the connection maxBreaks times in a row is left out for brokenPause.
	maxBreaks   = 2
	brokenPause = time.Hour
)

// beginSearch lists the stray folders, and queues those that have waited longest.
func (s *session) beginSearch(ctx context.Context) error {
	m := s.m
	began := time.Now()
	if _, hasFailed := m.unlisted.RetryTime(); hasFailed { // the junk folder would pass for a stray one
		m.recorder.RecordSearch(0)
		return nil
	}

	var opts *imap.ListOptions
	if s.canListSpecialUse() {
		opts = &imap.ListOptions{ReturnSpecialUse: true}
	}

	strays := map[string]*folder{}
	var queue []*folder
	err := s.listFolders(opts, func(d *imap.ListData) {
		holdsCopies := sentUse.rank(d) > 0 || slices.Contains(d.Attrs, imap.MailboxAttrDrafts)
		if holdsCopies || !canBeOpened(d) || m.isWatched(d.Mailbox) || strays[d.Mailbox] != nil || len(strays) == maxStrays {
			return
		}

		unknown := &folder{Folder: reader.Folder{Name: d.Mailbox, Role: reader.Stray}, discovered: true}
		f := cmp.Or(m.strays[d.Mailbox], unknown)
		strays[f.Name] = f
		if f.breaks < maxBreaks || began.Sub(f.searched) >= brokenPause {
			queue = append(queue, f)
		}
	})

	slices.SortStableFunc(queue, func(a, b *folder) int { return a.searched.Compare(b.searched) })
	m.unsearched = queue[:min(len(queue), maxSearched)]
	m.recorder.RecordSearch(len(m.unsearched))
	if err != nil {
		return s.abandonSearch(ctx, began, err)
	}
	m.strays = strays
	return nil
}

// searchNextFolder reads the new mail of one stray folder, and leaves the inbox selected.
func (s *session) searchNextFolder(ctx context.Context) error {
	f := s.m.unsearched[0]
	s.m.unsearched = s.m.unsearched[1:]
	f.searched = time.Now()

	hasChanged, err := s.hasFolderChanged(f)
	switch {
	case err != nil:
		return s.recordStrayFailure(ctx, f, f.searched, err)
	case hasChanged || len(f.unread) > 0:
		return s.scanAndReturn(ctx, f)
	case s.takeNewMailSignal():
		return s.scanFolder(ctx, s.m.inbox, 0)
	}
	return nil
}

// scanStray reads the newest mail of a stray folder, and watches that folder for as long as it gets canaries.
//
// It scans the inbox between listing that mail and reading it. A folder such as Gmail's All Mail shows the inbox's mail
// too, and a canary that has just arrived there must not look misfiled.
func (s *session) scanStray(ctx context.Context, f *folder) error {
	began := time.Now()
	if err := s.listStray(ctx, f); err != nil {
		return s.recordStrayFailure(ctx, f, began, err)
	}

	var err error
	if len(f.unread) > 0 {
		if err := s.selectAndScan(ctx, s.m.inbox); err != nil {
			return err
		}
		if s.m.inbox.isFetchDue(time.Now()) {
			return nil
		}

		began = time.Now()
		if err = s.selectFolder(f); err == nil {
			err = s.readUnread(ctx, f)
		}
	}
	if err == nil {
		err = s.deleteDue(f)
	}
	if err != nil {
		return s.recordStrayFailure(ctx, f, began, err)
	}

	f.breaks = 0
	s.updateWatching(f)
	return nil
}

// listStray selects a stray folder, and lists those of its newest messages that are new.
func (s *session) listStray(ctx context.Context, f *folder) error {
	if err := s.selectFolder(f); err != nil {
		return err
	}

	depth := uint32(searchDepth)
	if f.GetsCanaries() {
		depth = watchDepth
	}
	hasFewNew := f.next > f.last && uint32(f.next-f.last) <= depth
	if f.count > depth && !hasFewNew {
		skipped, _, err := s.uidsOf(imap.SeqSetNum(f.count - depth))
		if err != nil {
			return err
		}
		if len(skipped) > 0 {
			f.advanceTo(skipped[0])
		}
	}

	_, err := s.listNewMessages(ctx, f)
	f.unread = slices.Clone(f.unread[max(0, len(f.unread)-int(depth)):])
	return err
}

// updateWatching adds a stray folder to those that each scan reads, or takes it out again.
func (s *session) updateWatching(f *folder) {
	m := s.m
	switch {
	case !f.GetsCanaries() && (len(f.deletions) == 0 || !s.canDelete):
		m.stopWatching(f)
	case !m.isWatched(f.Name):
		strays := slices.DeleteFunc(slices.Clone(m.others), func(other *folder) bool { return other.Role != reader.Stray })
		if len(strays) == maxWatchedStrays {
			m.stopWatching(strays[0])
		}
		m.others = append(m.others, f)
		f.last, f.unread = 0, nil // so that it is read to watchDepth
		s.nextScan = time.Now()
	}
}

// recordStrayFailure takes the failure of a stray folder, and returns one that has broken the connection.
func (s *session) recordStrayFailure(ctx context.Context, f *folder, began time.Time, err error) error {
	failed := asFailure(err)
	if !failed.refused && ctx.Err() == nil {
		f.breaks++
		f.searched = time.Now()
	}

	isThrottled := failed.probe.Outcome == probes.Throttled
	if failed.refused || f.breaks >= maxBreaks {
		s.m.stopWatching(f)
	}
	if failed.refused && !isThrottled { // the other folders may well open
		return nil
	}
	return s.abandonSearch(ctx, began, err)
}

// abandonSearch ends the search after a failure, and returns that if it has broken the connection.
func (s *session) abandonSearch(ctx context.Context, began time.Time, err error) error {
	if ctx.Err() != nil {
		return err
	}

	failed := asFailure(err)
	s.m.unsearched = nil
	s.m.recorder.RecordFailedSearch(began, failed.probe)
	if failed.refused {
		return nil
	}
	failed.isOfSearch = true
	return failed
}
