package imap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"mailquorum/probes"
	"mailquorum/probes/guard"
	"mailquorum/probes/reader"
)

// watchMailbox waits for mail until ctx ends or something fails.
func (s *session) watchMailbox(ctx context.Context) error {
	for {
		now := time.Now()
		age, expecting := s.m.expectationAge(now)
		mustPoll := age < reader.Patience || !s.canIdle

		var err error
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case s.m.takeScanRequest():
			err = s.scanForAbsence(ctx)
		case !now.Before(s.nextScan):
			err = s.scan(ctx)
		case s.isDeletionDue(s.m.inbox, now):
			err = s.deleteDue(s.m.inbox)
		case s.otherDue(now) != nil:
			err = s.scanAndReturn(ctx, s.otherDue(now))
		case expecting && !now.Before(s.nextStatus):
			err = s.pollOtherFolders(ctx, age)
		case s.hasDueWork(s.m.inbox, now):
			err = s.scanFolder(ctx, s.m.inbox, 0)
		case len(s.m.unsearched) > 0:
			err = s.searchNextFolder(ctx)
		case s.m.recorder.IsSearchDue():
			err = s.beginSearch(ctx)
		case expecting && mustPoll:
			if sleep(ctx, min(s.m.pollPause(age), s.untilNextTask(now)), s.m.wake) {
				err = s.poll(ctx)
			}
		case s.takeNewMailSignal():
			err = s.scanFolder(ctx, s.m.inbox, 0)
		case expecting: // idle ends with a NOOP, for servers that announce nothing in IDLE
			err = s.idle(ctx, min(s.nextStatus.Sub(now), s.untilNextTask(now)))
		case s.canIdle:
			err = s.idle(ctx, s.untilNextTask(now))
		default:
			if sleep(ctx, min(pollWithoutIdle, s.untilNextTask(now)), s.m.wake) {
				err = s.poll(ctx)
			}
		}
		if err != nil {
			return err
		}
	}
}

// scanForAbsence makes a requested scan, or ends the session if that takes a new login.
func (s *session) scanForAbsence(ctx context.Context) error {
	if !s.m.recorder.NeedsLogin() {
		return s.scan(ctx)
	}

	f := unknownFailure("watching", errors.New("a new login is due"), "")
	f.wantsLogin = true
	return f
}

// untilNextTask returns the time until the next scan, search, deletion or retry of a fetch.
func (s *session) untilNextTask(now time.Time) time.Duration {
	next := s.nextScan
	if due, ok := s.m.recorder.SearchTime(); ok && due.Before(next) {
		next = due
	}
	for _, f := range append([]*folder{s.m.inbox}, s.m.others...) {
		if due, ok := s.nextWorkTime(f); ok && due.Before(next) {
			next = due
		}
	}
	return max(0, next.Sub(now))
}

// nextWorkTime returns when a deletion, a fetch or the retry of a failure is due in the folder, or
// false if there is none.
func (s *session) nextWorkTime(f *folder) (time.Time, bool) {
	if retry, isFailing := f.RetryTime(); isFailing {
		return retry, true
	}

	fetchAt, hasFetch := f.unreadDue()
	deleteAt, hasDeletion := f.nextDeletionTime()
	deletionIsFirst := !hasFetch || deleteAt.Before(fetchAt)
	if s.canDelete && hasDeletion && deletionIsFirst {
		return deleteAt, true
	}
	return fetchAt, hasFetch
}

// hasDueWork reports whether nextWorkTime has come.
func (s *session) hasDueWork(f *folder, now time.Time) bool {
	due, ok := s.nextWorkTime(f)
	return ok && !now.Before(due)
}

// otherDue returns a folder other than the inbox that has due work, or nil.
func (s *session) otherDue(now time.Time) *folder {
	for _, f := range s.m.others {
		if s.hasDueWork(f, now) {
			return f
		}
	}
	return nil
}

// poll sends NOOP, and scans the inbox if the server announces mail.
func (s *session) poll(ctx context.Context) error {
	began := time.Now()
	if err := s.sendNoop(); err != nil {
		return err
	}
	if s.takeNewMailSignal() {
		return s.scanFolder(ctx, s.m.inbox, 0)
	}
	s.m.recorder.RecordQuiet(began)
	return s.deleteDue(s.m.inbox)
}

// idle waits in IDLE (RFC 2177) for new mail, a call of Expect or Scan, or the end of d. Then it
// polls, in case the server held a notification back.
func (s *session) idle(ctx context.Context, d time.Duration) error {
	var cmd *imapclient.IdleCommand
	err := s.runCommand("idle", guard.IMAPReply, func() (err error) {
		cmd, err = s.client.Idle()
		return err
	})
	if isRefused(err) {
		s.canIdle = false
		s.m.cfg.Log.Warn("IDLE is refused: polling instead", "err", err)
		return nil
	}
	if err != nil {
		return err
	}

	s.allowSilence(d + s.m.cfg.Watchdog)
	select {
	case <-s.newMail:
		s.signalNewMail() // for poll
	case <-s.m.wake:
	case <-s.client.Closed():
	case <-time.After(d):
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	err = s.runCommand("done", guard.IMAPReply, func() error {
		if err := cmd.Close(); err != nil {
			return err
		}
		return cmd.Wait()
	})
	if err != nil {
		return err
	}
	return s.poll(ctx)
}

// pollOtherFolders scans the other folders whose STATUS changed, and checks the quota. This
// does not count as a complete scan, because a server may answer STATUS from a cache.
func (s *session) pollOtherFolders(ctx context.Context, age time.Duration) error {
	s.nextStatus = time.Now().Add(max(s.m.cfg.OtherPoll, age/ageToStatus))
	for _, f := range slices.Clone(s.m.others) {
		if f.Role == reader.Sent || f.IsResting() {
			continue
		}

		changed, err := s.hasFolderChanged(f)
		if err == nil && changed {
			err = s.scanAndReturn(ctx, f)
		}
		if err != nil {
			return err
		}
	}
	return s.checkQuota() // before a full mailbox makes canaries overdue
}

// hasFolderChanged reports whether a folder may have new mail.
func (s *session) hasFolderChanged(f *folder) (bool, error) {
	var d *imap.StatusData
	err := s.runCommand("status", guard.IMAPReply, func() (err error) {
		d, err = s.client.Status(f.Name, &imap.StatusOptions{UIDNext: true, UIDValidity: true}).Wait()
		return err
	})
	if isRefused(err) {
		return true, nil // only a scan can find out
	}
	if err != nil {
		return false, err
	}
	if f.Role == reader.Stray && d.UIDNext == 1 { // it has never had any mail
		return false, nil
	}
	return d.UIDNext != f.next || d.UIDValidity != f.validity || d.UIDNext == 0, nil
}

// minFreeQuota is the room that a canary needs. STORAGE counts KiB (RFC 9208 section 5).
var minFreeQuota = map[imap.QuotaResourceType]int64{imap.QuotaResourceStorage: 64, imap.QuotaResourceMessage: 1}

// checkQuota fails with Policy if the server reports a full mailbox. Neither canaries nor
// bounces can arrive then, and that is not the provider's fault.
func (s *session) checkQuota() error {
	if !s.m.canQuota || !s.caps.Has(imap.CapQuota) {
		return nil
	}

	s.m.canQuota = false // stays false on failure, or a bad answer would end every session
	var roots []imapclient.QuotaData
	err := s.runCommand("quota", guard.IMAPReply, func() (err error) {
		roots, err = s.client.GetQuotaRoot(s.m.inbox.Name).Wait()
		return err
	})
	if isRefused(err) {
		return nil
	}
	if err != nil {
		return err
	}
	s.m.canQuota = true

	for _, root := range roots {
		for name, least := range minFreeQuota {
			if r, ok := root.Resources[name]; ok && r.Limit > 0 && r.Limit-r.Usage < least {
				return newFailure(probes.Policy, "quota", fmt.Errorf("the mailbox is full: %s %d of %d", name, r.Usage, r.Limit),
					probes.HintOfFullMailbox)
			}
		}
	}
	return nil
}

const (
	maxDeletions = 256              // messages deleted by one command
	keptRetry    = 10 * time.Second // pause after Handler.Kept returned false
	// refusedRetry is the pause after the server has kept the messages. The mailbox may be read-only for a while.
	refusedRetry = 5 * time.Minute
)

var (
	errNoUIDPlus = errors.New("the server lacks UIDPLUS, without which other mail could be deleted too")
	errKept      = errors.New("the server accepts the command to delete them, but keeps the messages")
)

// deleteDue deletes our canaries that are due in the selected folder. It expunges only by UID:
// a plain EXPUNGE would also remove other mail marked \Deleted (RFC 9051 section 6.4.9).
func (s *session) deleteDue(f *folder) error {
	for now := time.Now(); s.isDeletionDue(f, now); now = time.Now() {
		n := 0
		for n < min(len(f.deletions), maxDeletions) && !f.deletions[n].due.After(now) {
			n++
		}

		if !s.m.recorder.MayDelete() {
			for i := range f.deletions[:n] {
				f.deletions[i].due = now.Add(keptRetry)
			}
			return nil
		}

		err := s.deleteMessages(f.deletions[:n])
		if errors.Is(err, errKept) || isRefused(err) {
			for i, d := range f.deletions {
				f.deletions[i].due = reader.Latest(d.due, now.Add(refusedRetry))
			}
			s.m.recorder.RecordDeletion(&f.Folder, err)
			return nil
		}
		if err != nil {
			return err
		}
		s.m.recorder.RecordDeletion(&f.Folder, nil)
		f.deletions = append(f.deletions[:0], f.deletions[n:]...)
	}
	return nil
}

// deleteMessages leaves out messages that the server has replaced, because it may refuse to flag those
// (RFC 2180 section 4.2).
func (s *session) deleteMessages(deletions []deletion) error {
	var set, doubtful imap.UIDSet
	for _, d := range deletions {
		if d.mayBeGone {
			doubtful.AddNum(d.uid)
		} else {
			set.AddNum(d.uid)
		}
	}

	if len(doubtful) > 0 {
		listed, _, err := s.uidsOf(doubtful)
		if err != nil {
			return err
		}
		for _, uid := range listed {
			if doubtful.Contains(uid) {
				set.AddNum(uid)
			}
		}
	}
	if len(set) == 0 {
		return nil
	}

	err := s.runCommand("delete", guard.IMAPReply, func() error {
		deleted := &imap.StoreFlags{Op: imap.StoreFlagsAdd, Silent: true, Flags: []imap.Flag{imap.FlagDeleted}}
		return s.client.Store(set, deleted, nil).Close()
	})
	if err != nil {
		return err
	}
	return s.expunge(set)
}

// expunge removes flagged messages. It returns errKept if they stay, since Dovecot answers OK even if the account
// lacks the right to delete.
func (s *session) expunge(set imap.UIDSet) error {
	var isAnyGone bool
	err := s.runCommand("delete", guard.IMAPReply, func() error {
		cmd := s.client.UIDExpunge(set)
		isAnyGone = cmd.Next() != 0
		return cmd.Close()
	})
	if err != nil || isAnyGone {
		return err
	}

	left, _, err := s.uidsOf(set)
	switch {
	case isRefused(err): // some servers refuse to list messages that are gone
		return nil
	case err == nil && slices.ContainsFunc(left, set.Contains):
		return errKept
	}
	return err
}

// isDeletionDue reports whether a deletion is due in the selected folder.
func (s *session) isDeletionDue(f *folder, now time.Time) bool {
	due, ok := f.nextDeletionTime()
	return s.canDelete && !s.isReadOnly && ok && !now.Before(due)
}
