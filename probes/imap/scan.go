package imap

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"mailquorum/probes"
	"mailquorum/probes/guard"
	"mailquorum/probes/reader"
)

// Limits of a scan. Each FETCH stays below the guard's budget of 8 MiB.
const (
	batchSize     = 64          // messages that are fetched at a time
	textBatchSize = 32          // of those, whose text is fetched at a time
	listWindow    = 150_000     // UIDs that are listed at a time, 40 bytes each
	maxWindows    = 32          // that are listed in one turn, before the scan skips to the newest mail
	folderTime    = time.Second // spent fetching before new mail and other folders get a turn
)

// scan scans all folders and leaves the inbox selected. It scans the inbox first and last,
// so that it finds a message that a filter moves meanwhile.
func (s *session) scan(ctx context.Context) error {
	began := time.Now()
	s.m.takeScanRequest() // this scan serves any pending request

	if err := s.retryFindFolders(); err != nil {
		return err
	}
	if s.selected != nil {
		if err := s.poll(ctx); err != nil {
			return err
		}
	} else if err := s.selectAndScan(ctx, s.m.inbox); err != nil {
		return err
	}

	for _, f := range slices.Clone(s.m.others) {
		if err := s.scanOtherFolder(ctx, f); err != nil {
			return err
		}
	}
	// Always select again: a server keeps showing the old view of a recreated folder.
	if err := s.selectAndScan(ctx, s.m.inbox); err != nil {
		return err
	}
	if err := s.checkQuota(); err != nil {
		return err
	}

	s.nextScan = time.Now().Add(s.m.cfg.Idle)
	s.nextStatus = time.Now().Add(s.m.cfg.OtherPoll)

	unread := reader.Latest(s.m.inbox.unreadSince(), s.m.unlisted.UnreadBefore(time.Time{}))
	for _, f := range s.m.others {
		unread = reader.Latest(unread, f.unreadSince())
	}
	s.m.recorder.RecordScan(began, unread)
	return nil
}

func (s *session) selectAndScan(ctx context.Context, f *folder) error {
	if err := s.selectFolder(f); err != nil {
		return err
	}
	s.takeNewMailSignal()
	return s.scanFolder(ctx, f, f.next)
}

// scanOtherFolder scans a folder other than the inbox, unless it rests after a failure. It returns
// a failure that fails the mailbox or has broken the connection.
func (s *session) scanOtherFolder(ctx context.Context, other *folder) error {
	switch {
	case other.Role == reader.Stray:
		return s.scanStray(ctx, other)
	case other.IsResting():
		return nil
	}

	_, wasFailing := other.RetryTime()
	err := s.selectAndScan(ctx, other)
	if wasFailing != (err != nil) {
		s.nextScan = time.Now() // report that mail is unread, or no longer is
	}
	if err == nil {
		s.m.recorder.RecordFolder(&other.Folder, nil)
		return nil
	}

	f := asFailure(err)
	isForbidden := f.noFolder || f.probe.Outcome == probes.AuthFailed || f.probe.Outcome == probes.Policy
	switch {
	case ctx.Err() != nil, f.skipsMessage:
	case f.refused && isForbidden && s.m.isSpareJunk(other):
		s.m.stopWatching(other)
		return nil
	case f.noFolder && other.discovered && other.Role == reader.Junk: // the next session searches again
		s.m.stopWatching(other)
	case !s.m.recorder.RecordFolder(&other.Folder, f.probe) && f.refused:
		return nil
	}
	return err
}

// scanAndReturn scans another folder and then the inbox.
func (s *session) scanAndReturn(ctx context.Context, f *folder) error {
	if err := s.scanOtherFolder(ctx, f); err != nil {
		return err
	}
	return s.selectAndScan(ctx, s.m.inbox)
}

// selectFolder selects the folder, and resets it if it was recreated or emptied. A stray folder is opened only for
// reading, unless our canaries are there.
func (s *session) selectFolder(f *folder) error {
	var d *imap.SelectData
	s.opening = f
	s.isReadOnly = f.Role == reader.Stray && len(f.deletions) == 0
	err := s.runCommand("select", guard.IMAPReply, func() (err error) {
		d, err = s.client.Select(f.Name, &imap.SelectOptions{ReadOnly: s.isReadOnly}).Wait()
		return err
	})
	s.opening = nil
	if err != nil {
		return err
	}

	s.selected = f
	s.exists.Store(nil) // it belongs to the previous selection
	if d.UIDValidity == 0 {
		return unknownFailure("select", errors.New("the answer names no UIDVALIDITY"),
			"without lasting identifiers (RFC 9051 section 2.3.1.1) this mailbox cannot be monitored")
	}
	if d.UIDNext == 0 { // some servers return it only in STATUS
		if d.UIDNext, err = s.uidNext(f); err != nil {
			return err
		}
	}

	old := f.validity
	f.validity = d.UIDValidity
	switch {
	case old == 0: // never selected
	case old != d.UIDValidity:
		s.resetFolder(f, fmt.Sprintf("UIDVALIDITY changed from %d to %d", old, d.UIDValidity))
	case d.UIDNext != 0 && d.UIDNext <= f.last:
		s.resetFolder(f, fmt.Sprintf("UIDNEXT went back to %d", d.UIDNext))
	case d.NumMessages == 0 && f.foreign:
		s.resetFolder(f, "emptied")
	}
	f.next = d.UIDNext
	f.count = d.NumMessages
	return nil
}

// resetFolder forgets the folder's messages and calls Handler.Reset.
func (s *session) resetFolder(f *folder, reason string) {
	*f = folder{Folder: f.Folder, discovered: f.discovered, validity: f.validity}
	s.m.recorder.RecordReset(&f.Folder, reason)
}

// uidNext returns the folder's UIDNEXT from STATUS, or 0 if the server refuses.
func (s *session) uidNext(f *folder) (next imap.UID, err error) {
	err = s.runCommand("status", guard.IMAPReply, func() error {
		d, err := s.client.Status(f.Name, &imap.StatusOptions{UIDNext: true}).Wait()
		if err == nil {
			next = d.UIDNext
		}
		return err
	})
	if isRefused(err) {
		return 0, nil
	}
	return next, err
}

// scanFolder lists the new messages of the selected folder, reads them newest first, and
// deletes our canaries. Messages stay unread if the server withholds them or time runs out.
// Pass the folder's UIDNEXT as next, or 0 if it is unknown.
func (s *session) scanFolder(ctx context.Context, f *folder, next imap.UID) error {
	before := f.last
	wasBehind := len(f.unread) > 0

	listed, err := s.listNewMessages(ctx, f)
	if err != nil {
		return err
	}
	if next > 0 {
		f.advanceTo(next - 1) // notice vanished mail only once
	}
	gone := int64(f.last-before) > int64(listed)
	s.detectMissedMail(f, listed, gone)

	if err := s.readUnread(ctx, f); err != nil {
		return err
	}
	if wasBehind && len(f.unread) == 0 {
		s.nextScan = time.Now() // report that the backlog is gone
	}
	if err := s.deleteDue(f); err != nil {
		return err
	}
	s.m.savePlace(f)
	return nil
}

// readUnread reads the listed messages of the selected folder, newest first, for about folderTime.
func (s *session) readUnread(ctx context.Context, f *folder) error {
	for began := time.Now(); time.Since(began) < folderTime; {
		part := f.nextBatch(time.Now())
		if len(part) == 0 {
			break
		}
		if err := s.readBatch(ctx, f, part); err != nil {
			return err
		}
		if len(f.deletions) >= maxDeletions { // smaller amounts wait for the end of the scan
			if err := s.deleteDue(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// listNewMessages adds the new messages of the selected folder to its unread ones, and returns their number.
// Memory and time are bounded whatever the server lists: of too many messages it keeps the newest.
func (s *session) listNewMessages(ctx context.Context, f *folder) (listed int, err error) {
	width := imap.UID(listWindow)
	for windows := 1; ; windows++ {
		if ctx.Err() != nil {
			return listed, context.Cause(ctx)
		}
		list, err := s.newUIDs(f, width)
		if err != nil {
			return listed, err
		}

		listed += len(list.uids)
		if f.addUnread(list.uids, list.at) {
			s.recordSkipped(f)
		}
		f.advanceTo(list.upTo)
		if !list.more {
			return listed, nil
		}

		if len(list.uids) == 0 {
			width *= min(4, math.MaxUint32/width) // identifiers may lie far apart
		} else {
			width = listWindow
		}
		isEndless := listed >= maxRemembered || windows >= maxWindows
		if isEndless && f.skipToNewest() {
			s.recordSkipped(f)
		}
	}
}

func (s *session) recordSkipped(f *folder) {
	s.m.recorder.RecordSkipped(&f.Folder)
	s.nextScan = time.Now() // pass it to Handler.Scanned
}

// detectMissedMail records that UIDs are gone whose mail we never saw, which may include a
// canary. It ignores them if the server skips UIDs.
func (s *session) detectMissedMail(f *folder, listed int, gone bool) {
	if listed > 0 {
		f.sparse = gone
	}

	vanished := gone && !f.sparse && f.scanned
	if vanished && s.m.recorder.RecordVanished(&f.Folder) {
		s.nextScan = time.Now() // pass it to Handler.Scanned
	}
	f.scanned = true
}

// listing is one window of new messages.
type listing struct {
	uids []imap.UID // ascending
	at   time.Time  // when the server announced them
	upTo imap.UID   // it is complete up to here
	more bool       // there may be more above
}

// newUIDs lists the messages above f.last. If UIDNEXT is far ahead, it covers only width UIDs.
func (s *session) newUIDs(f *folder, width imap.UID) (l listing, err error) {
	if f.last == math.MaxUint32 {
		return l, nil
	}

	span := imap.UIDRange{Start: f.last + 1}
	if f.next > span.Start && f.next-span.Start > width {
		span.Stop = f.last + width
		l.upTo = span.Stop
		l.more = true
	}

	before := s.exists.Swap(nil)
	uids, newest, err := s.uidsOf(imap.UIDSet{span})
	l.uids = uids
	l.at = time.Now()
	if before != nil && newest <= before.messages {
		l.at = before.at
	}

	slices.Sort(l.uids)
	l.uids = slices.Compact(l.uids)
	// n:* always includes the last message, even if its UID is below n.
	for len(l.uids) > 0 && l.uids[0] <= f.last {
		l.uids = l.uids[1:]
	}
	return l, err
}

// uidsOf returns the UIDs of the set that exist, and their highest sequence number.
func (s *session) uidsOf(set imap.NumSet) (uids []imap.UID, newest uint32, err error) {
	err = s.runCommand("list of messages", guard.IMAPFetch, func() error {
		cmd := s.client.Fetch(set, &imap.FetchOptions{UID: true})
		for msg := cmd.Next(); msg != nil; msg = cmd.Next() {
			newest = max(newest, msg.SeqNum)
			for item := msg.Next(); item != nil; item = msg.Next() {
				if u, ok := item.(imapclient.FetchItemDataUID); ok {
					uids = append(uids, u.UID)
				}
			}
		}
		return cmd.Close()
	})
	return uids, newest, err
}
