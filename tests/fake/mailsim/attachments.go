package mailsim

import (
	"bytes"
	"regexp"
	"slices"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapserver"
	"github.com/emersion/go-imap/v2/imapserver/imapmemserver"
)

// This file holds what filters do to mail with an attachment. Their modes leave other mail alone.

// The modes without an argument.
var (
	Quarantine      = Mode{name: "quarantine"}       // accept, then discard
	Strip           = Mode{name: "strip"}            // see StripAttachment
	JunkAttachments = Mode{name: "junk-attachments"} // deliver to the junk folder
)

// Sandbox delivers mail with an attachment d later than usual.
func Sandbox(d time.Duration) Mode { return Mode{name: sandbox, after: d} }

// DynamicDelivery delivers mail with an attachment as Microsoft's Safe Attachments does: at once with a placeholder,
// which the whole mail replaces after d. That has a new UID and the old date. If the first mail has been deleted, no
// second one comes. A provider that relays the mail cannot replace it, and acts as a Sandbox.
func DynamicDelivery(d time.Duration) Mode { return Mode{name: dynamic, after: d} }

// forMail returns the mode that applies to a mail for a recipient.
func (m Mode) forMail(raw []byte, r recipient) Mode {
	var effective Mode
	switch {
	case m == Quarantine:
		effective = Drop
	case m == JunkAttachments:
		effective = Junk
	case m.name == sandbox, m.name == dynamic && r.account == nil:
		effective = LateDelivery(m.after)
	case m == Strip, m.name == dynamic:
		effective = m
	default:
		return m
	}

	if !HasAttachment(raw) {
		return Normal
	}
	return effective
}

// attachment matches the first attached part. Its groups are the part's header and its content.
var attachment = regexp.MustCompile(
	`(?m)^(Content-Type: .*\r\nContent-Disposition: attachment.*\r\n(?:.+\r\n)*?)\r\n((?:[^-].*\n)*)`)

// HasAttachment reports whether a mail has an attachment, written as canaries write it.
func HasAttachment(raw []byte) bool { return attachment.Match(raw) }

// StripAttachment returns a mail with a notice in place of its attachment.
func StripAttachment(raw []byte) []byte {
	const notice = "Content-Type: text/plain; name=removed.pdf.txt\r\nContent-Disposition: attachment\r\n\r\n" +
		"An attachment of the type application/pdf was removed.\r\n"
	return attachment.ReplaceAllLiteral(raw, []byte(notice))
}

// WithPlaceholder returns a mail whose attachment has its name and type, but no content. Graph returns that while
// Safe Attachments is scanning (github.com/microsoftgraph/msgraph-sdk-dotnet/issues/2416).
func WithPlaceholder(raw []byte) []byte { return attachment.ReplaceAll(raw, []byte("$1\r\n\r\n")) }

// deliverDynamically blocks until the mail has replaced its placeholder, or the provider is closed.
func (p *Provider) deliverDynamically(e *entry) {
	a, at := e.to.account, time.Now()
	first, err := a.user.Append(Inbox, bytes.NewReader(WithPlaceholder(e.raw)), &imap.AppendOptions{Time: at})
	a.notify()

	if err == nil && p.pause(e.to.mode.after, nil) && a.expunge(first.UID) {
		_ = p.put(a, Inbox, e.raw, e.id, at) // mail for a deleted folder is lost
	}
}

// expunge removes a message from the inbox, and reports whether it was there.
func (a *account) expunge(uid imap.UID) bool {
	s := imapmemserver.NewUserSession(a.user)
	if _, err := s.Select(Inbox, &imap.SelectOptions{}); err != nil {
		return false
	}
	defer s.Close()

	set := imap.UIDSetNum(uid)
	found, err := s.Search(imapserver.NumKindUID, &imap.SearchCriteria{UID: []imap.UIDSet{set}}, &imap.SearchOptions{})
	if err != nil || !slices.Contains(found.AllUIDs(), uid) {
		return false
	}

	deleted := &imap.StoreFlags{Op: imap.StoreFlagsAdd, Silent: true, Flags: []imap.Flag{imap.FlagDeleted}}
	return s.Store(nil, set, deleted, nil) == nil && s.Expunge(nil, &set) == nil
}
