// Package reader holds what all ways to read a mailbox share. The packages imap, graph and receiver implement
// Reader. They list and fetch mail, and leave it to a Recorder to decide what that means.
package reader

import (
	"context"
	"time"

	"mailquorum/probes"
)

// Reader watches one mailbox. It passes each new message to a Handler and deletes our own canaries.
// It changes no other mail. Its methods are safe for concurrent use, and only Run blocks.
type Reader interface {
	// Run watches the mailbox and tries again after failures. It returns nil when ctx ends, or an
	// error at once if the configuration is invalid. After it has returned, a further call goes on
	// from the same read position.
	Run(ctx context.Context) error

	// Scan requests a complete scan of the watched folders, which proves that mail is absent. That may take a new login.
	// A search of the mailbox's other folders follows.
	Scan()

	// Expect announces a canary that was just accepted and will probably arrive within likely.
	// The reader polls until then, or until it sees one of our canaries. Content canaries do not count.
	Expect(likely time.Duration)

	// FolderPlaces returns the read position of each folder, for Config.Places of the next process.
	FolderPlaces() map[string]Place

	// FailureTranscript returns the dialogue that led to the last failure, without secrets and mail.
	FailureTranscript() probes.Transcript

	// CurrentTranscript returns the newest dialogue, without secrets and mail.
	CurrentTranscript() probes.Transcript
}

// Handler receives the events of a mailbox. Reader.Run calls its functions one at a time and
// reads no mail meanwhile, so they should take milliseconds. Any of them may be nil.
type Handler struct {
	// Seen receives up to 64 new messages. Each message comes once per process and
	// UIDVALIDITY, and again if it gets its attachment later. Seen returns for each whether
	// it has a verified tag of ours, which allows the mailbox to delete it.
	Seen func([]Sighting) (own []bool)

	// AttachmentDeadline returns until when a content canary of ours may still get its attachment, which may be
	// in the past. It returns zero for any other canary. See Sighting.LacksAttachment.
	AttachmentDeadline func(probes.ID) time.Time

	// IsMissing reports whether a canary of ours was sent to this mailbox, and has not arrived. Of the mail in a folder
	// with the role Stray, Seen receives only such canaries.
	IsMissing func(probes.ID) bool

	// Kept reports whether the outcomes of all seen canaries are on disk. The mailbox
	// deletes nothing while it returns false.
	Kept func() bool

	// Scanned follows a complete scan of all folders: Seen has received all mail that the
	// server showed as of began. If unread is not zero, some messages could not be read, and
	// any mail sent before unread may be among them.
	Scanned func(began, unread time.Time)

	// Proven follows Scanned, and says as of when other mail is certainly absent, since an old
	// session may show no new mail. That is about began if Reader.Scan has requested the scan,
	// and may be much earlier otherwise.
	Proven func(asOf, unread time.Time)

	// AwaitLogin comes before each connection to an IMAP server. It blocks while the login must be held back, or until ctx
	// ends. LoggedIn follows if the login has worked.
	AwaitLogin func(ctx context.Context)
	LoggedIn   func(probes.TLSFacts)

	// ConfirmSecret is asked when the server refuses a login without a reason that we understand. It reports whether that
	// login has worked before, and another server accepts its secret now. It may take seconds.
	ConfirmSecret func() bool

	// Failed receives each failure, with probes.StageRetrieve. The outcome is Failed
	// (the provider's fault), AuthFailed, Throttled, Policy (no token, or a full mailbox)
	// or Unknown (not evidence).
	Failed func(*probes.Error)

	// FolderFailed receives a failure of one folder, which does not fail the mailbox. Scanned
	// still follows, and all mail counts as unread while the failure lasts.
	FolderFailed func(folder string, err *probes.Error)

	// LacksJunk is called once if the server has no folder that can be recognized as the junk folder.
	LacksJunk func()

	// Deleted follows each attempt to delete canaries in a folder. err is nil if it has succeeded, and else says why the
	// server keeps them. A lost connection is not reported here.
	Deleted func(folder string, err error)

	// Reset signals that mail may have vanished unseen, because a folder was recreated
	// or emptied. The mailbox then reads that folder from its start.
	Reset func(reason string)
}

// withDefaults returns h without nil functions.
func (h Handler) withDefaults() Handler {
	if h.Seen == nil {
		h.Seen = func(s []Sighting) []bool { return make([]bool, len(s)) }
	}
	if h.AttachmentDeadline == nil {
		h.AttachmentDeadline = func(probes.ID) time.Time { return time.Time{} }
	}
	if h.IsMissing == nil {
		h.IsMissing = func(probes.ID) bool { return false }
	}
	if h.Kept == nil {
		h.Kept = func() bool { return true }
	}
	if h.Scanned == nil {
		h.Scanned = func(_, _ time.Time) {}
	}
	if h.Proven == nil {
		h.Proven = func(_, _ time.Time) {}
	}
	if h.AwaitLogin == nil {
		h.AwaitLogin = func(context.Context) {}
	}
	if h.LoggedIn == nil {
		h.LoggedIn = func(probes.TLSFacts) {}
	}
	if h.ConfirmSecret == nil {
		h.ConfirmSecret = func() bool { return false }
	}
	if h.Failed == nil {
		h.Failed = func(*probes.Error) {}
	}
	if h.FolderFailed == nil {
		h.FolderFailed = func(string, *probes.Error) {}
	}
	if h.LacksJunk == nil {
		h.LacksJunk = func() {}
	}
	if h.Deleted == nil {
		h.Deleted = func(string, error) {}
	}
	if h.Reset == nil {
		h.Reset = func(string) {}
	}
	return h
}
