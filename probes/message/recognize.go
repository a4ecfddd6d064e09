package message

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"mailquorum/probes"
)

// MaxTextSize limits, in bytes, how much of a mail is fetched when its header is not enough.
// Exchange puts up to 60 KB of HTML before the status of a bounce.
const MaxTextSize = 128 << 10

var (
	// idFields hold the Message-ID. Gmail moves an id that it replaces to the second.
	idFields = []string{"message-id", "x-google-original-message-id"}

	// tagFields identify the mail itself, unlike the fields in which a reply refers to it.
	tagFields = append([]string{"x-mailquorum-canary"}, idFields...)

	recipientFields = []string{
		"to", "delivered-to", "x-original-to", "envelope-to", "x-envelope-to", "x-forwarded-to", "received",
	}
)

// TagsIn returns up to 8 unverified tags that identify the mail itself, in header order.
// It ignores the fields in which a bounce or a reply refers to a canary, because such a
// mail must not count as a delivery.
func TagsIn(header []byte) (tags []string) {
	h := ParseHeader(header)
	isReply := h.has("in-reply-to", "references") // a reply to all also goes to the tagged recipient
	for _, f := range h {
		var prefix string
		switch {
		case slices.Contains(tagFields, f.name):
			prefix = probes.MessagePrefix
		case slices.Contains(recipientFields, f.name) && !isReply:
			prefix = probes.RecipientPrefix
		default:
			continue
		}

		hasOtherForm := func(tag string) bool { return !strings.HasPrefix(tag, prefix) }
		found := slices.DeleteFunc(probes.FindTags(f.value, probes.MaxTags), hasOtherForm)
		tags = probes.AppendTags(tags, found, probes.MaxTags)
	}
	return tags
}

// NeedsText reports whether a mail without a tag in its header may be a canary or a bounce, so that its
// text is worth fetching and searching.
func NeedsText(header []byte, senders []string) bool {
	h := ParseHeader(header)
	return h.looksLikeDSN() || h.looksLikeCanary(senders)
}

// LooksLikeCanary reports whether a mail without a tag in its header may still be a canary,
// so that TagsInBody should search it. Some gateways replace the Message-ID and drop unknown
// fields, and forwarding writes a new header.
//
// The mail must come from one of the senders, or have a canary's subject or Message-ID. Replies and
// bounces do not count, although they quote subject and text.
func LooksLikeCanary(header []byte, senders []string) bool {
	return ParseHeader(header).looksLikeCanary(senders)
}

func (h Header) looksLikeCanary(senders []string) bool {
	for _, value := range h.values("auto-submitted") {
		if !strings.EqualFold(value, "auto-generated") {
			return false
		}
	}

	direct, forwarded := matchSubject(h.get("subject"))
	if forwarded {
		return !h.looksLikeDSN()
	}

	typ, _ := h.contentType()
	if h.isReply() || typ == "multipart/report" {
		return false
	}
	if h.isFrom(senders) || h.hasOurID() {
		return true
	}
	return direct && !h.looksLikeDSN()
}

func (h Header) hasOurID() bool {
	return slices.ContainsFunc(h.values(idFields...), ourID.MatchString)
}

// isReply reports whether the mail answers or forwards another one.
func (h Header) isReply() bool {
	return h.has("in-reply-to", "references") || replyPrefix.MatchString(h.get("subject"))
}

// TagsInBody returns up to 8 unverified tags from anywhere in a mail, even if a gateway
// has encoded its text. They identify the mail only if LooksLikeCanary is true.
func TagsInBody(mail []byte) []string {
	mail = mail[:min(len(mail), MaxTextSize)]
	if tags := probes.FindTags(string(mail), probes.MaxTags); len(tags) > 0 {
		return tags
	}
	return probes.FindTags(string(decodeBody(mail)), probes.MaxTags)
}

// HasQuotedCanary reports whether a mail that names a canary may be a person's forward or
// quote, which we must not delete. The canary itself has our Message-ID. If a
// gateway replaced that, it comes from one of the senders and has our field or our subject.
func HasQuotedCanary(header []byte, senders []string) bool {
	h := ParseHeader(header)
	if len(h.tags(idFields...)) > 0 || h.hasOurID() {
		return false
	}

	direct, _ := matchSubject(h.get("subject"))
	hasOurMark := direct || len(h.tags(tagFields...)) > 0
	return !h.isFrom(senders) || !hasOurMark
}

// isFrom reports whether From has one of the addresses. It ignores the display name.
func (h Header) isFrom(senders []string) bool {
	from := addressIn(h.get("from"))
	return slices.ContainsFunc(senders, func(s string) bool { return strings.EqualFold(s, from) })
}

var (
	// ourID matches the result of Message.ID.
	ourID = regexp.MustCompile(`(?i)<` + idPrefix + `[0-9a-v]{26}@`)

	// canarySubject matches Message.subjectLine. Its group is the text in front.
	canarySubject = regexp.MustCompile(
		`^(.*?)(?:` + strings.Join(slices.Concat(subjects[:], contentSubjects[:]), "|") +
			`) from [\w.-]{1,64}, \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC`)

	// gatewayMark matches prefixes such as [EXTERNAL] and ***SPAM***.
	gatewayMark = regexp.MustCompile(`\[[^\]]*\]|\*+[^*]*\*+|\{[^}]*\}|\([^)]*\)`)

	// forwardPrefix matches "Fwd:" in several languages.
	forwardPrefix = regexp.MustCompile(`(?i)^(?:(?:fwd?|wg|tr|rv|i|vs|vb|enc|pd) ?: *)+$`)
	replyPrefix   = regexp.MustCompile(`(?i)^(?:re|fwd?):`)
)

// maxSubject limits the start of a subject that is matched, in bytes. Ours have less than 150 before encoding.
const maxSubject = 1 << 10

// matchSubject reports whether s is a canary's subject, either direct or forwarded. It
// ignores the marks of gateways.
func matchSubject(s string) (direct, forwarded bool) {
	m := canarySubject.FindStringSubmatch(collapseSpaces(decodeWords(s[:min(len(s), maxSubject)])))
	if m == nil {
		return false, false
	}
	front := strings.TrimSpace(gatewayMark.ReplaceAllString(m[1], ""))
	return front == "", forwardPrefix.MatchString(front)
}

// BodyDiffers reports whether the body of a received canary has another size than its header
// states. The header includes its empty line, and size is that of the whole mail in bytes.
// It returns false for a cut header and for other mail.
func BodyDiffers(header []byte, size int64) bool {
	_, stated, _ := strings.Cut(ParseHeader(header).get("x-mailquorum-canary"), bodyLength)
	want, err := strconv.ParseInt(stated, 10, 64)
	complete := bytes.HasSuffix(header, []byte("\n\r\n")) || bytes.HasSuffix(header, []byte("\n\n"))
	return err == nil && complete && size-int64(len(header)) != want
}

// IsSampled selects one canary in 16 whose body is compared even if its size is right.
// This finds a gateway that changes every mail without changing its size.
func IsSampled(tag string) bool {
	// 2 of the 32 values of the second last character. The last one has only 8.
	return len(tag) > 1 && strings.ContainsAny(tag[len(tag)-2:len(tag)-1], "01")
}

// The changes of a body that Altered returns.
const (
	BodyEncoded = "body (encoded anew)" // the same text in another transfer encoding
	BodyAdded   = "body (text added)"   // a footer, a banner or a forwarder's text
	BodyChanged = "body (text changed)"
)

// Altered compares a received mail with the message. It returns the names of missing or
// changed fields, then one of the Body constants if the body changed. It ignores added fields
// and equivalent spellings. Pass the start of the whole mail as mail, or nil to skip the body.
// Of a content canary it also ignores the link, the attachment, and how the parts are encoded.
func (m Message) Altered(received Header, mail []byte) []string {
	var names []string
	for _, sent := range m.fields() {
		if m.Canary.IsContent && strings.HasPrefix(sent.name, "Content-") {
			continue
		}

		same := func(got string) bool { return canonicalField(sent.name, got) == canonicalField(sent.name, sent.value) }
		if !slices.ContainsFunc(received.values(strings.ToLower(sent.name)), same) {
			names = append(names, sent.name)
		}
	}

	if mail == nil {
		return names
	}
	if change := m.alteredBody(mail); change != "" {
		names = append(names, change)
	}
	return names
}

func (m Message) alteredBody(mail []byte) string {
	if m.Canary.IsContent {
		return m.alteredContent(mail)
	}

	_, got := CutHeader(mail)
	sent := collapseSpaces(m.note())
	plain := collapseSpaces(string(decodeBody(got)))

	// A very long header leaves room for only the start of the body.
	isCut := len(mail) >= MaxTextSize
	same := func(text string) bool { return text == sent || isCut && strings.HasPrefix(sent, text) }

	switch {
	case same(collapseSpaces(string(got))): // a server's size may be an estimate
		return ""
	case same(plain):
		return BodyEncoded
	case strings.Contains(plain, sent):
		return BodyAdded
	}
	return BodyChanged
}

// canonicalField returns equal strings for equivalent values. Gateways rewrite quotes, folds,
// comments, case and time zones (RFC 5322 section 3.2, RFC 2045 section 5.1).
func canonicalField(name, value string) string {
	switch strings.ToLower(name) {
	case "date":
		if at, _ := ParseDate(value); !at.IsZero() {
			return at.String()
		}
	case "x-mailquorum-canary":
		value, _, _ = strings.Cut(value, ";") // the size of the body
	case "subject":
		return collapseSpaces(decodeWords(value))
	case "to": // Exchange adds a display name
		return strings.ToLower(addressIn(stripComments(value)))
	}

	return strings.ToLower(strings.Map(func(r rune) rune {
		if strings.ContainsRune("\"<> \t", r) {
			return -1
		}
		return r
	}, stripComments(decodeWords(value))))
}
