package reader

import (
	"time"

	"mailquorum/probes/message"
)

// Sighting is a message from any sender, found in a watched folder.
type Sighting struct {
	Mailbox    string // Config.Name
	AuthservID string // Config.AuthservID
	Folder     string // as the server calls it
	Junk       bool   // Folder is the junk folder
	Sent       bool   // Folder holds sent mail: this is a copy, not an arrival
	IsMisfiled bool   // Folder has the role Stray, so the message may have been there during earlier scans

	UID         uint32    // RFC 9051 section 2.3.1.1
	UIDValidity uint32    // RFC 9051 section 2.3.1.1
	Internal    time.Time // INTERNALDATE: the server's clock; zero unless it is plausible
	At          time.Time // when the server announced it: our clock, with a monotonic reading
	Absent      time.Time // when a poll last showed that it was not there; zero if none has

	Size   int64        // RFC822.SIZE in bytes
	Header []byte       // at most 64 KiB; the handler may keep it
	Text   []byte       // the start of the whole mail if a canary's header was not enough, else nil
	Tags   []string     // unverified, from the header or else from the text; none if DSN is set
	DSN    *message.DSN // nil unless the message is a delivery status notification that holds a tag of Config.Keys

	Unverified *message.UnverifiedBounce // nil unless the message looks like a bounce, and holds nobody's tag

	AttachmentDeadline time.Time // see Handler; zero unless this is the arrival of a content canary of ours
	HasAttachment      bool      // of such a canary: see message.HasPDF

	fields message.Header // Header, once Fields has parsed it
}

// Fields returns the parsed header. It parses Header only at the first call, and a later copy of the sighting keeps
// the result.
func (s *Sighting) Fields() message.Header {
	if s.fields == nil {
		s.fields = message.ParseHeader(s.Header)
	}
	return s.fields
}

// IsContent reports whether the message is a content canary of ours, and neither its bounce nor its sent copy.
func (s *Sighting) IsContent() bool { return !s.AttachmentDeadline.IsZero() }

// LacksAttachment reports whether the message is a content canary without its attachment, which is not an arrival.
// The reader keeps it until AttachmentDeadline, because Microsoft puts no attachment into a deleted message. If the
// attachment comes until then, the handler sees the canary again.
func (s *Sighting) LacksAttachment() bool { return s.IsContent() && !s.HasAttachment }

// identify sets Tags, DSN and Unverified from Header and Text. It parses the whole text only if that holds a tag of
// ours, and keeps it only for a canary.
func (s *Sighting) identify(c Config) {
	s.Tags = message.TagsIn(s.Header)
	if len(s.Tags) > 0 || s.Text == nil {
		return
	}

	text := s.Text
	s.Text = nil
	if !message.NeedsText(s.Header, c.Senders) {
		return
	}
	if foreign, isOurs := message.SearchTags(text, c.Keys); !isOurs {
		s.Tags = foreign
		if len(foreign) > 0 || s.Sent {
			return
		}
		if b, isBounce := message.ReadUnverifiedBounce(text); isBounce {
			s.Unverified = &b
		}
		return
	}

	if message.LooksLikeCanary(s.Header, c.Senders) {
		s.Tags = message.TagsInBody(text)
		s.Text = text
	} else if d, isDSN := message.ReadDSN(text); isDSN {
		s.DSN = &d
	}
}

// canDelete reports whether a mail with our tag is the canary itself or a machine-readable
// bounce. Any other mail may be a person's.
func (s *Sighting) canDelete(senders []string) bool {
	if s.DSN != nil {
		return !s.DSN.Prose
	}
	return !message.HasQuotedCanary(s.Header, senders)
}

// Patience is the age of a canary at which polling stops, because providers throttle clients that poll all
// the time. IDLE is precise enough then: Dovecot announces mail half a second late, which is 3 %.
const Patience = 16 * time.Second
