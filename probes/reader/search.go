package reader

import (
	"time"

	"mailquorum/probes"
)

// A provider or a rule may sort canaries into a folder that nobody has named. So when a canary is absent, the reader
// searches the mailbox's other folders, which have the role Stray. It does that after the scan that has shown the
// absence, so that a real outage is not noticed any later. A folder in which it finds a missing canary is then watched
// like the junk folder.

const (
	// The pause between two searches doubles from Config.LoginGap up to this many times that, until a canary comes.
	maxSearchGaps = 6

	// searchCost is the least pause for each folder that a search has asked about, since providers limit our commands.
	searchCost = time.Second

	// restFactor is how many times as long a search rests as its failure has kept the reader from the inbox.
	restFactor = 4

	// strayWatchedFor is how long a stray folder is watched after a missing canary was found there.
	strayWatchedFor = 6 * time.Hour
)

// search says when the stray folders are searched next.
type search struct {
	isWanted   bool
	pause      time.Duration // after the last search
	next       time.Time     // the end of that pause
	restsUntil time.Time     // after a failure
}

// RecordScanRequest records that Reader.Scan was called, which means that a canary is absent.
func (r *Recorder) RecordScanRequest() { r.search.isWanted = true }

// SearchTime returns when the reader should begin a search, or false if none is wanted.
func (r *Recorder) SearchTime() (time.Time, bool) {
	return Latest(r.search.next, r.search.restsUntil), r.search.isWanted
}

// IsSearchDue reports whether SearchTime has come.
func (r *Recorder) IsSearchDue() bool {
	at, isWanted := r.SearchTime()
	return isWanted && !time.Now().Before(at)
}

// RecordSearch records that a search begins, which takes a command for each of that many folders.
func (r *Recorder) RecordSearch(folders int) {
	s := &r.search
	s.isWanted = false
	s.pause = min(max(2*s.pause, r.cfg.LoginGap), maxSearchGaps*r.cfg.LoginGap)
	s.next = time.Now().Add(max(s.pause, time.Duration(folders)*searchCost))
}

// RecordFailedSearch records that a step of a search has failed, which says nothing about the mailbox.
func (r *Recorder) RecordFailedSearch(began time.Time, err *probes.Error) {
	rest := max(r.cfg.LoginGap, restFactor*time.Since(began))
	if err.Outcome == probes.Throttled {
		rest = max(rest, maxFolderPause)
	}
	r.search.restsUntil = time.Now().Add(rest)
	r.cfg.Log.Info("the other folders cannot be searched for missing test messages", "err", err)
}

// IsSearchResting reports whether the stray folders should be left alone, because a search has just failed.
func (r *Recorder) IsSearchResting() bool { return time.Now().Before(r.search.restsUntil) }

// GetsCanaries reports whether a missing canary was lately found in a stray folder, so that the reader should watch it.
func (f *Folder) GetsCanaries() bool {
	return !f.misfiled.IsZero() && time.Since(f.misfiled) < strayWatchedFor
}

// showMail passes a folder's new mail to Handler.Seen, and returns its answer. Of a stray folder it passes only the
// missing canaries. Folders such as Trash and Gmail's All Mail also hold those that have arrived long ago, and the
// copies of those that were sent.
func (r *Recorder) showMail(f *Folder, mails []Sighting) (own []bool) {
	if f.Role != Stray {
		return r.h.Seen(mails)
	}

	own = make([]bool, len(mails))
	for i := range mails {
		id, isOurs := r.verifyTags(mails[i].Tags)
		if !isOurs || !mails[i].Fields().ShowsDelivery() || !r.h.IsMissing(id) {
			continue
		}

		if !f.GetsCanaries() {
			r.cfg.Log.Warn("a missing test message is in another folder, which is watched from now on",
				"folder", probes.Clean(f.Name))
		}
		f.misfiled = time.Now()
		own[i] = r.h.Seen(mails[i : i+1])[0]
	}
	return own
}
