package reader

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"mailquorum/internal/instant"
	"mailquorum/probes"
	"mailquorum/probes/message"
)

const (
	// sharedFor is how long a mailbox counts as shared after a foreign canary. Most of those are
	// deleted before we see them.
	sharedFor = 24 * time.Hour

	// A failing folder rests for half of the time that it has failed, within these bounds. A slow
	// failure would otherwise delay the inbox at every scan.
	minFolderPause = 3 * time.Second
	maxFolderPause = 5 * time.Minute
)

// FolderMissing is the outcome if a folder does not exist. Our configuration is at fault.
const FolderMissing = probes.Policy

// Role is what a folder is for.
type Role uint8

// The roles.
const (
	Inbox Role = iota // canaries arrive here
	Junk              // or here, if a filter takes them for spam
	Other             // a rule may move them here
	Sent              // it holds copies, and nothing arrives there
	Stray             // any other folder of the mailbox: see search.go
)

// mayHideMail reports whether a canary may be among the mail of such a folder that the reader has not read. A stray
// folder could hold one too, but its trouble must never hide an outage.
func (r Role) mayHideMail() bool { return r != Sent && r != Stray }

// Folder is the state of a watched folder that does not depend on the protocol.
type Folder struct {
	Name string // as the server calls it
	Role Role

	failingSince time.Time // zero: it works
	retryAt      time.Time
	misfiled     time.Time // when a missing canary was last found in this stray folder
}

// Folders returns the folders that a configuration names: the inbox first, sent mail last.
func Folders(c Config) []Folder {
	folders := []Folder{{Name: c.Folder, Role: Inbox}}
	if c.Junk != "" {
		folders = append(folders, Folder{Name: c.Junk, Role: Junk})
	}
	for _, name := range c.Folders {
		folders = append(folders, Folder{Name: name, Role: Other})
	}
	if c.Sent != "" {
		folders = append(folders, Folder{Name: c.Sent, Role: Sent})
	}
	return folders
}

// RetryTime returns when a failing folder is read again, or false if the folder works.
func (f *Folder) RetryTime() (time.Time, bool) { return f.retryAt, !f.failingSince.IsZero() }

// IsResting reports whether a reader should leave out the folder, because it has just failed.
func (f *Folder) IsResting() bool { return time.Now().Before(f.retryAt) }

// UnreadBefore returns the time before which sent mail may be in the folder unread, or zero. Pass
// when the newest message was listed that the reader has not fetched.
func (f *Folder) UnreadBefore(listed time.Time) time.Time {
	switch {
	case !f.Role.mayHideMail():
		return time.Time{}
	case !f.failingSince.IsZero():
		return time.Now()
	}
	return listed
}

// Recorder takes what a Reader finds, and calls the Handler. It decides for all protocols which mail
// may be deleted, which counts as unread, and which failures fail the mailbox. Only the goroutine of
// Reader.Run may use it.
type Recorder struct {
	cfg Config
	h   Handler

	login            login
	search           search
	foreign          time.Time // when the newest canary of another agent, or of a check, arrived
	missed           time.Time // when we last noticed that mail vanished unseen, or skipped some
	hasRested        bool      // since the last complete scan
	warnedSkipped    time.Time
	warnedWithheld   time.Time
	warnedNoDeletion bool
}

// NewRecorder returns a recorder for a mailbox.
func NewRecorder(c Config, h Handler) *Recorder {
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	c.LoginGap = cmp.Or(c.LoginGap, DefaultLoginGap)
	return &Recorder{cfg: c, h: h.withDefaults()}
}

// Owner is whose a message is.
type Owner uint8

// The owners.
const (
	Stranger   Owner = iota // it has no tag
	OtherAgent              // it has a tag, but we may not delete it
	Quoted                  // it has our tag, but a person may have written it
	Ours                    // our canary or its bounce, which the reader should delete after Config.Keep
)

// RecordMail passes new messages of a folder to the handler, and returns their owners. The reader
// fills in UID, UIDValidity, Internal, At, Size and Header, and Text if it has fetched that.
func (r *Recorder) RecordMail(f *Folder, mails []Sighting) []Owner {
	for i := range mails {
		s := &mails[i]
		s.Mailbox = r.cfg.Name
		s.Internal = probes.PlausibleTime(s.Internal)
		s.AuthservID = r.cfg.AuthservID
		s.Folder = f.Name
		s.Junk = f.Role == Junk
		s.Sent = f.Role == Sent
		s.IsMisfiled = f.Role == Stray
		if f.Role == Inbox && r.login.quiet.Before(s.At) {
			s.Absent = r.login.quiet
		}
		if r.login.hasScanned && f.Role.mayHideMail() {
			r.login.shownMail = Latest(r.login.shownMail, s.At)
		}
		s.identify(r.cfg)
		s.AttachmentDeadline = r.attachmentDeadline(f, s.Tags)
		s.HasAttachment = s.IsContent() && message.HasPDF(s.Text)
	}

	owners := make([]Owner, len(mails))
	for i, isOwn := range r.showMail(f, mails) {
		if isOwn && f.Role != Sent {
			r.login.hasFound = true
			r.search.pause = 0
		}
		switch s := &mails[i]; {
		case isOwn && s.canDelete(r.cfg.Senders):
			owners[i] = Ours
		case isOwn:
			owners[i] = Quoted
		case f.Role == Stray:
		case len(s.Tags) > 0, s.DSN != nil && len(s.DSN.Tags) > 0:
			owners[i] = OtherAgent
			r.foreign = Latest(r.foreign, instant.Min(cmp.Or(s.Internal, s.At), s.At))
		}
	}
	return owners
}

// IsContent reports whether a mail with those tags is a content canary of ours, whose text RecordMail needs.
func (r *Recorder) IsContent(f *Folder, tags []string) bool {
	return !r.attachmentDeadline(f, tags).IsZero()
}

func (r *Recorder) attachmentDeadline(f *Folder, tags []string) time.Time {
	if id, isOurs := r.verifyTags(tags); isOurs && f.Role != Sent {
		return r.h.AttachmentDeadline(id)
	}
	return time.Time{}
}

// verifyTags returns the canary of the first tag that one of our keys has made.
func (r *Recorder) verifyTags(tags []string) (probes.ID, bool) {
	for _, tag := range tags {
		for _, key := range r.cfg.Keys {
			if id, ok := key.Verify(tag); ok {
				return id, true
			}
		}
	}
	return probes.ID{}, false
}

// RecordVanished records that mail left a folder before we saw it, and reports whether that counts as
// unread. It does not if other agents or a check delete their canaries here,
// or if it may have happened while nobody was reading.
func (r *Recorder) RecordVanished(f *Folder) bool {
	if r.cfg.LastCheck != nil {
		r.foreign = Latest(r.foreign, instant.Min(r.cfg.LastCheck(), time.Now()))
	}
	if !f.Role.mayHideMail() || r.hasRested || r.cfg.Shared || time.Since(r.foreign) <= sharedFor {
		return false
	}

	r.cfg.Log.Warn("mail was deleted before it could be seen: does another mail program clean up here?",
		"folder", probes.Clean(f.Name))
	r.missed = time.Now()
	return true
}

// RecordSkipped records that the reader will never read some of a folder's mail, because there is more
// than it can remember, or the server lists it wrongly. Any mail that was sent before now counts as unread.
func (r *Recorder) RecordSkipped(f *Folder) {
	if !f.Role.mayHideMail() {
		return
	}

	r.missed = time.Now()
	if time.Since(r.warnedSkipped) > time.Hour {
		r.warnedSkipped = time.Now()
		r.cfg.Log.Warn("a folder cannot be listed completely, so some of its mail is skipped: empty it",
			"folder", probes.Clean(f.Name))
	}
}

// WarnWithheld logs, at most once an hour, that the server lists a message but does not return it.
func (r *Recorder) WarnWithheld(f *Folder, reason string) {
	if time.Since(r.warnedWithheld) > time.Hour {
		r.warnedWithheld = time.Now()
		r.cfg.Log.Warn("the server does not return a message, so it is skipped for now",
			"folder", probes.Clean(f.Name), "reason", reason)
	}
}

// RecordReset records that a folder was recreated or emptied.
func (r *Recorder) RecordReset(f *Folder, reason string) {
	if f.Role.mayHideMail() {
		r.h.Reset(probes.Clean(f.Name) + ": " + reason)
	}
}

// RecordFolder records how the reading of a folder ended, and reports whether its failure fails the
// mailbox. Otherwise the folder rests for a while, and its mail counts as unread.
//
//	                 our account   a limit   the provider, or unknown
//	inbox            fails         fails     fails
//	junk and others  fails         fails     rests
//	sent mail        rests         fails     rests
func (r *Recorder) RecordFolder(f *Folder, err *probes.Error) (failsMailbox bool) {
	switch {
	case err == nil:
		f.failingSince = time.Time{}
		return false
	case f.Role == Inbox, err.Outcome == probes.Throttled:
		return true
	case f.Role == Sent:
		r.warnNoDeletion(err.Error())
	case err.Outcome.Weight() == probes.WeightAccount:
		return true
	default:
		r.h.FolderFailed(probes.Clean(f.Name), atRetrieve(err))
	}

	now := time.Now()
	f.failingSince = cmp.Or(f.failingSince, now)
	f.retryAt = now.Add(min(max(now.Sub(f.failingSince)/2, minFolderPause), maxFolderPause))
	return false
}

// RecordScan records a scan of all folders. Pass the latest Folder.UnreadBefore as unread.
func (r *Recorder) RecordScan(began, unread time.Time) {
	unread = Latest(unread, r.missed)
	r.h.Scanned(began, unread)
	r.h.Proven(r.provenTime(began), unread)
	r.login.hasScanned = true
	r.hasRested = false
}

// RecordRest records that Reader.Run returns.
func (r *Recorder) RecordRest() { r.hasRested = true }

// RecordFailure records that the mailbox cannot be read.
func (r *Recorder) RecordFailure(err *probes.Error) { r.h.Failed(atRetrieve(err)) }

func atRetrieve(err *probes.Error) *probes.Error {
	e := *err
	e.Stage = probes.StageRetrieve
	return &e
}

// AwaitLogin blocks while a login must be held back, or until ctx ends.
func (r *Recorder) AwaitLogin(ctx context.Context) { r.h.AwaitLogin(ctx) }

// RecordLoggedIn records that the server has accepted a login.
func (r *Recorder) RecordLoggedIn(tls probes.TLSFacts) { r.h.LoggedIn(tls) }

// ConfirmSecret reports whether the secret of a refused login is known to be right.
func (r *Recorder) ConfirmSecret() bool { return r.h.ConfirmSecret() }

// MayDelete reports whether the outcomes of all seen canaries are on disk.
func (r *Recorder) MayDelete() bool { return r.h.Kept() }

// RecordDeletion records that canaries in a folder were deleted, if err is nil, or else why the server keeps them.
func (r *Recorder) RecordDeletion(f *Folder, err error) {
	if err != nil {
		r.warnNoDeletion(err.Error())
	}
	r.h.Deleted(probes.Clean(f.Name), err)
}

// warnNoDeletion logs once that canaries pile up.
func (r *Recorder) warnNoDeletion(reason string) {
	if !r.warnedNoDeletion {
		r.warnedNoDeletion = true
		r.cfg.Log.Warn("cannot delete test messages: empty the mailbox now and then", "reason", reason)
	}
}

// Latest returns the later of two times.
func Latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// RecordNoJunk records that the server has no folder that can be recognized as the junk folder.
func (r *Recorder) RecordNoJunk() {
	r.cfg.Log.Warn("no junk folder found: test messages filed as spam will be seen only once they are overdue")
	r.h.LacksJunk()
}
