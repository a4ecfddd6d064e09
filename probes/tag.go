package probes

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"
)

// IDChars is the length of a canary's identifier in a tag.
const IDChars = 26

// tagForm is one of the three forms of a tag. A tag is "<prefix>-<id>-<mac>", and the MAC
// covers prefix and identifier. The MAC is secret: with it anybody can fake a delivery.
type tagForm struct {
	prefix string // 3 characters: the format's version and place
	mac    int    // bytes of the MAC
}

// The prefixes of a tag, which say where in the mail it stands.
const (
	MessagePrefix   = "mq1" // in a header field or in the text
	RecipientPrefix = "mqt" // in the recipient's address
	ReturnPrefix    = "mqr" // in the return path
)

// The forms for addresses have a shorter MAC, because a local part holds only 64 characters
// (RFC 5321 section 4.5.3.1.1). The return path has a form of its own, so that a bounce
// sent there cannot pass for the canary.
var (
	tagInMessage    = tagForm{MessagePrefix, 16}
	tagInRecipient  = tagForm{RecipientPrefix, 8}
	tagInReturnPath = tagForm{ReturnPrefix, 8}

	tagForms = [...]tagForm{tagInMessage, tagInRecipient, tagInReturnPath}
)

const (
	idStart  = len("mq1-")
	macStart = idStart + IDChars + 1

	// MaxTags limits the tags that are taken from one message.
	MaxTags = 8
)

// Key authenticates the tags of one agent. It never leaves the agent and prints as "<secret>".
type Key struct{ secret [sha256.Size]byte }

// NewKey derives the tag key from the agent's private seed.
func NewKey(seed []byte) Key {
	m := hmac.New(sha256.New, seed)
	m.Write([]byte("mailquorum canary tag v1"))
	var k Key
	m.Sum(k.secret[:0])
	return k
}

// MarshalBinary returns the secret, for the agent's own journal.
func (k Key) MarshalBinary() ([]byte, error) { return k.secret[:], nil }

// UnmarshalBinary restores the result of MarshalBinary.
func (k *Key) UnmarshalBinary(b []byte) error {
	if len(b) != len(k.secret) {
		return errors.New("the tag key has the wrong length")
	}
	copy(k.secret[:], b)
	return nil
}

// String hides the key.
func (Key) String() string { return "<secret>" }

// GoString hides the key.
func (Key) GoString() string { return "<secret>" }

// Tag returns the canary's tag: "mq1-<id>-<mac>", 57 lower-case characters that
// are legal in an address's local part and in a header.
func (k Key) Tag(id ID) string { return k.tag(tagInMessage, id) }

// RecipientTag returns the tag for the recipient's address, 44 characters.
func (k Key) RecipientTag(id ID) string { return k.tag(tagInRecipient, id) }

// ReturnTag returns the tag for the return path (VERP), 44 characters. It identifies the
// canary of a bounce that names it nowhere else.
func (k Key) ReturnTag(id ID) string { return k.tag(tagInReturnPath, id) }

// Mailbox returns the local part at which the key's owner receives canaries on its own host: "canary-" and
// 26 lower-case characters that cannot be guessed. They have the shape of a MAC, so Clean hides them.
func (k Key) Mailbox() string {
	mac := hmac.New(sha256.New, k.secret[:])
	mac.Write([]byte("mailbox"))
	return "canary-" + tagEncoding.EncodeToString(mac.Sum(nil)[:tagInMessage.mac])
}

// ForChecks derives the key with which `mailquorum check` tags its canaries to this key's Mailbox.
func (k Key) ForChecks() Key { return NewKey(append([]byte("check "), k.secret[:]...)) }

func (k Key) tag(f tagForm, id ID) string {
	mac := hmac.New(sha256.New, k.secret[:])
	mac.Write([]byte(f.prefix))
	mac.Write(id[:])
	return f.prefix + "-" + id.String() + "-" + tagEncoding.EncodeToString(mac.Sum(nil)[:f.mac])
}

// Verify returns the identifier in a tag and reports whether this key made the tag. It
// accepts every form, in upper or lower case, and compares in constant time.
func (k Key) Verify(tag string) (ID, bool) {
	tag = strings.ToLower(tag)
	if len(tag) < macStart {
		return ID{}, false
	}

	id, err := ParseID(tag[idStart:][:IDChars])
	if err != nil {
		return ID{}, false
	}

	for _, f := range tagForms {
		if strings.HasPrefix(tag, f.prefix) && hmac.Equal([]byte(tag), []byte(k.tag(f, id))) {
			return id, true
		}
	}
	return ID{}, false
}

// FindTags returns the first distinct tags in text, in lower case and at most limit.
// Anybody may have made them: check them with Key.Verify.
func FindTags(text string, limit int) (tags []string) {
	for tag := range EachTag([]byte(text)) {
		if len(tags) >= limit {
			break
		}
		tags = AppendTags(tags, []string{string(tag)}, limit)
	}
	return tags
}

// EachTag yields all that has the shape of a tag, in lower case. It reuses the slice that it yields.
func EachTag(text []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var tag []byte
		for i := 0; i+macStart < len(text); i++ {
			if text[i+idStart-1] != '-' || text[i+macStart-1] != '-' || lower(text[i]) != 'm' {
				continue
			}
			n := tagLength(text[i:])
			if n == 0 {
				continue
			}

			tag = tag[:0]
			for _, c := range text[i : i+n] {
				tag = append(tag, lower(c))
			}
			if !yield(tag) {
				return
			}
			i += n - 1
		}
	}
}

// tagLength returns the length of the tag with which text begins, or 0. The caller has checked the hyphens.
func tagLength(text []byte) int {
	for _, f := range tagForms {
		n := macStart + tagEncoding.EncodedLen(f.mac)
		hasPrefix := len(text) >= n && bytes.EqualFold(text[:len(f.prefix)], []byte(f.prefix))
		if hasPrefix && isBase32(text[idStart:][:IDChars]) && isBase32(text[macStart:n]) {
			return n
		}
	}
	return 0
}

func isBase32(text []byte) bool {
	return !slices.ContainsFunc(text, func(c byte) bool {
		return (c < '0' || c > '9') && (lower(c) < 'a' || lower(c) > 'v')
	})
}

// lower returns an ASCII letter in lower case, and any other byte unchanged.
func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}

// AppendTags appends the tags that list lacks, until it has limit of them.
func AppendTags(list, tags []string, limit int) []string {
	for _, tag := range tags {
		if len(list) < limit && !slices.Contains(list, tag) {
			list = append(list, tag)
		}
	}
	return list
}

// NewTagRedactor returns a redactor for the MACs of the first 8 tags in text. Clean
// recognises a MAC only by its shape. This redactor also finds the short MAC of an address
// on its own, and the hexadecimal form of a MAC's bytes.
func NewTagRedactor(text string) Redactor {
	var secrets []string
	for _, tag := range FindTags(text, MaxTags) {
		raw, _ := tagEncoding.DecodeString(tag[macStart:]) // FindTags has checked it
		secrets = append(secrets, tag[macStart:], hex.EncodeToString(raw))
	}
	return NewRedactor(secrets...)
}

// hideTags redacts everything in text that has the shape of a MAC, also inside base64 and
// hexadecimal.
func hideTags(text string) string {
	text = hideMACs(text)
	for _, run := range longRuns(text, alnum+"+/") {
		for shift := range 4 { // the encoding may begin inside the run
			fromBase64, _ := base64.RawStdEncoding.DecodeString(run[shift:])
			fromHex, _ := hex.DecodeString(run[shift:])
			if decoded := string(fromBase64) + " " + string(fromHex); hideMACs(decoded) != decoded {
				text = strings.ReplaceAll(text, run, redacted)
			}
		}
	}
	return text
}

// longRuns returns the runs of the alphabet's characters that can hold a long MAC.
func longRuns(text, alphabet string) (runs []string) {
	for len(text) >= IDChars {
		n := 0
		for n < len(text) && strings.IndexByte(alphabet, text[n]) >= 0 {
			n++
		}
		if n >= IDChars {
			runs = append(runs, text[:n])
		}
		text = text[max(n, 1):]
	}
	return runs
}

// hideMACs redacts the MAC of every tag, and every long MAC that stands alone. An identifier
// has the same shape as a long MAC, so it stays only where it follows a tag's prefix.
func hideMACs(text string) string {
	// The patterns are slow, and a server can flood us with lines.
	if strings.Contains(text, "q") || strings.Contains(text, "Q") {
		text = macOfTag.ReplaceAllString(text, "$1$2$3"+redacted)
	}

	if !slices.ContainsFunc(longRuns(text, alnum), func(run string) bool { return len(run) == IDChars }) {
		return text
	}
	return idOrMAC.ReplaceAllStringFunc(text, func(match string) string {
		if len(match) > IDChars {
			return match
		}
		return redacted
	})
}

var (
	// idOrMAC matches 128 bits in base32hex, with a tag's prefix if there is one.
	idOrMAC = regexp.MustCompile(`(?i)(?:mq[1tr]\W{1,3})?\b[0-9a-v]{25}[048cgkos]\b`)

	// macOfTag matches a tag, even if it is folded, cut within its MAC, or has its hyphens
	// escaped or replaced. It has one group for each form: the text before the MAC.
	macOfTag = func() *regexp.Regexp {
		const fold = `(?:=?[ \t\r\n]+)?`
		const hyphen = `(?:[=+%]2D|[^0-9A-Za-z<+=%]{1,3})`
		const char = `(?:` + fold + `[0-9a-v])`

		var forms []string
		for _, f := range tagForms {
			begin := f.prefix + fold + hyphen + char + fmt.Sprintf("{%d}", IDChars) + fold + hyphen
			forms = append(forms, `(`+begin+`)`+char+fmt.Sprintf("{1,%d}", tagEncoding.EncodedLen(f.mac)))
		}
		return regexp.MustCompile(`(?i)` + strings.Join(forms, "|"))
	}()
)
