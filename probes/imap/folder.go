package imap

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"
	"sort"
	"time"

	"github.com/emersion/go-imap/v2"

	"mailquorum/probes/reader"
)

// maxRemembered limits the unread messages of a folder, and its deletions. Each takes at most 32 bytes.
const maxRemembered = listWindow

// folder is the state of a watched folder. It outlives connections.
type folder struct {
	reader.Folder
	discovered bool // by findFolders, not configured

	validity   uint32     // UIDVALIDITY; 0: never selected
	last       imap.UID   // all messages up to here were listed
	next       imap.UID   // UIDNEXT at the last scan
	count      uint32     // of its messages, when it was last selected
	unread     []unread   // ascending
	suspect    imap.UID   // an unread message from here on makes its batch fail; 0: none
	oldestLeft imap.UID   // the next process must read from here on: see leaveForNextProcess; 0: none
	foreign    bool       // it held mail other than canaries and their bounces
	deletions  []deletion // the next one first
	scanned    bool       // by this process
	sparse     bool       // the server skipped UIDs before the newest mail

	// Of a stray folder.
	searched time.Time // when a search last came to it
	breaks   int       // how many times in a row it has broken the connection
}

// unread is a message that the server has listed but not returned yet. It may be any mail that
// was sent before it was listed.
type unread struct {
	uid     imap.UID
	backoff uint8      // 0: fetch now; else retry 2^(backoff-1) seconds after listed
	listed  *time.Time // our clock; shared by a whole listing, which can be large
}

func (u unread) dueTime() time.Time {
	if u.backoff == 0 {
		return *u.listed
	}
	return u.listed.Add(time.Second << (u.backoff - 1))
}

// deletion schedules one of our canaries for deletion.
type deletion struct {
	uid       imap.UID
	mayBeGone bool // the server may have replaced the message
	due       time.Time
}

// nextDeletionTime returns when the next deletion is due, or false if there is none.
func (f *folder) nextDeletionTime() (time.Time, bool) {
	if len(f.deletions) == 0 {
		return time.Time{}, false
	}
	return f.deletions[0].due, true
}

// addUnread adds newly listed messages, given in ascending order. It skips the oldest messages beyond
// maxRemembered, and reports whether there were any.
func (f *folder) addUnread(uids []imap.UID, at time.Time) (hasSkipped bool) {
	for _, uid := range uids {
		f.unread = append(f.unread, unread{uid: uid, listed: &at})
		f.advanceTo(uid)
	}

	excess := len(f.unread) - maxRemembered
	if excess > 0 {
		f.leaveForNextProcess(f.unread[0].uid)
		f.unread = slices.Delete(f.unread, 0, excess)
	}
	return excess > 0
}

// skipToNewest skips all but the last window of UIDs, and reports whether there were more.
func (f *folder) skipToNewest() (hasSkipped bool) {
	if f.next <= f.last || f.next-f.last-1 <= listWindow {
		return false
	}
	f.leaveForNextProcess(f.last + 1)
	f.advanceTo(f.next - 1 - listWindow)
	return true
}

// addDeletion schedules a deletion. If too many wait already, the canary stays for the next process.
func (f *folder) addDeletion(d deletion) {
	if len(f.deletions) >= maxRemembered {
		f.leaveForNextProcess(d.uid)
		return
	}

	i := sort.Search(len(f.deletions), func(i int) bool { return f.deletions[i].due.After(d.due) })
	f.deletions = slices.Insert(f.deletions, i, d)
}

// leaveForNextProcess keeps the read position before a message: one of another agent, or one that we have
// not read or deleted.
func (f *folder) leaveForNextProcess(uid imap.UID) {
	f.oldestLeft = min(cmp.Or(f.oldestLeft, uid), uid)
}

// advanceTo records that all messages up to uid were listed.
func (f *folder) advanceTo(uid imap.UID) {
	f.last = max(f.last, uid)
	f.next = max(f.next, f.last+1)
}

func (f *folder) find(uid imap.UID) (int, bool) {
	return slices.BinarySearchFunc(f.unread, uid, func(u unread, uid imap.UID) int { return cmp.Compare(u.uid, uid) })
}

// markRead removes a fetched or deleted message from unread, and returns when it was listed.
func (f *folder) markRead(uid imap.UID) (listed time.Time) {
	if i, ok := f.find(uid); ok {
		listed = *f.unread[i].listed
		f.unread = slices.Delete(f.unread, i, i+1)
	}
	return listed
}

// postponeMessage delays the next fetch until the message's age reaches the next power of two
// seconds, and no less than least. It returns the current age, counted from the listing.
func (f *folder) postponeMessage(uid imap.UID, now time.Time, least time.Duration) (age time.Duration) {
	if i, ok := f.find(uid); ok {
		u := &f.unread[i]
		age = now.Sub(*u.listed)
		u.backoff = uint8(1 + bits.Len(uint(max(age, least-1)/time.Second)))
	}
	return age
}

func (f *folder) isPostponed(uid imap.UID) bool {
	i, ok := f.find(uid)
	return ok && f.unread[i].backoff > 0
}

// retryPostponed cancels the backoff of all postponed messages.
func (f *folder) retryPostponed() {
	for i := range f.unread {
		f.unread[i].backoff = min(f.unread[i].backoff, 1)
	}
}

// nextBatch returns the newest messages that are due, in ascending order. After a failed batch
// it returns half of the suspects. It never mixes retries with first attempts.
func (f *folder) nextBatch(now time.Time) (uids []imap.UID) {
	isRetry := false
	suspects := 0
	for _, u := range slices.Backward(f.unread) {
		isSuspect := f.suspect > 0 && u.uid >= f.suspect
		if len(uids) >= batchSize && !isSuspect {
			break
		}
		wouldMix := len(uids) > 0 && isRetry != (u.backoff > 0)
		if wouldMix || now.Before(u.dueTime()) {
			continue
		}

		isRetry = u.backoff > 0
		if isSuspect {
			suspects++
		}
		uids = append(uids, u.uid)
	}

	limit := batchSize
	if suspects == 0 {
		f.suspect = 0
	} else {
		limit = max(1, suspects/2)
	}
	uids = uids[:min(limit, len(uids))]
	slices.Reverse(uids)
	return uids
}

// unreadDue returns when the next fetch is due, or false if nothing is unread.
func (f *folder) unreadDue() (due time.Time, ok bool) {
	for _, u := range slices.Backward(f.unread) {
		if at := u.dueTime(); !ok || at.Before(due) {
			due = at
			ok = true
		}
		if u.backoff == 0 {
			break // already due
		}
	}
	return due, ok
}

// isFetchDue reports whether unreadDue has come.
func (f *folder) isFetchDue(now time.Time) bool {
	due, ok := f.unreadDue()
	return ok && !now.Before(due)
}

// unreadSince returns the time before which sent mail may be here unread, or zero.
func (f *folder) unreadSince() time.Time {
	var newest time.Time
	for _, u := range f.unread {
		newest = reader.Latest(newest, *u.listed)
	}
	return f.UnreadBefore(newest)
}

// newFolder returns a folder at the position that Config.Places has for it.
func (m *Mailbox) newFolder(f reader.Folder) *folder {
	at := m.cfg.Places[f.Name]
	return &folder{Folder: f, validity: at.UIDValidity, last: imap.UID(at.UID)}
}

// savePlace updates the folder's read position. The position stays before unread messages and
// canaries that are still there, so the next process sees them again.
func (m *Mailbox) savePlace(f *folder) {
	last := f.last
	if len(f.unread) > 0 {
		last = min(last, f.unread[0].uid-1)
	}
	for _, d := range f.deletions {
		last = min(last, d.uid-1)
	}
	if f.oldestLeft > 0 {
		last = min(last, f.oldestLeft-1)
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.places[f.Name] = reader.Place{UIDValidity: f.validity, UID: uint32(last)}
}

// FolderPlaces returns the read position of each folder, for Config.Places of the next process.
func (m *Mailbox) FolderPlaces() map[string]reader.Place {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.places)
}
