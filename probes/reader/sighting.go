package reader

import (
	"time"

	"mailquorum/probes"
)

// Sighting is a message from any sender, found in a watched folder.
type Sighting struct {
	Mailbox     string      // Config.Name
	AuthservID  string      // Config.AuthservID
	Folder      string      // as the server calls it
	Junk        bool        // Folder is the junk folder
	Sent        bool        // Folder is Config.Sent: this is a copy, not an arrival
	UID         uint32      // RFC 9051 section 2.3.1.1
	UIDValidity uint32      //
	Internal    time.Time   // INTERNALDATE: the server's clock
	At          time.Time   // when the server announced it: our clock, with a monotonic reading
	Size        int64       // RFC822.SIZE in bytes
	Header      []byte      // at most 64 KiB; the handler may keep it
	Text        []byte      // the start of the whole mail if a canary's header was not enough, else nil
	Tags        []string    // unverified, from the header or else from the text
	DSN         *probes.DSN // nil unless the message is a delivery status notification
}

// Identify sets Tags, Text and DSN from Header and from the start of the whole mail, which may be
// nil. The senders are Config.Senders.
func (s *Sighting) Identify(text []byte, senders []string) {
	switch s.Tags = probes.TagsIn(s.Header); {
	case text == nil:
	case len(s.Tags) > 0:
		s.Text = text
	case probes.LooksLikeCanary(s.Header, senders):
		s.Tags, s.Text = probes.TagsInBody(text), text
	case probes.LooksLikeDSN(s.Header):
		if d, ok := probes.ReadDSN(text); ok {
			s.DSN = &d
		}
	}
}

// CanDelete reports whether a mail with our tag is the canary itself or a machine-readable
// bounce. Any other mail may be a person's.
func (s *Sighting) CanDelete(senders []string) bool {
	if s.DSN != nil {
		return !s.DSN.Prose
	}
	return !probes.HasQuotedCanary(s.Header, senders)
}
