package message

import (
	"mime"
	"regexp"
	"slices"
	"strings"

	"mailquorum/probes"
)

// Limits for a received header. The parser cuts a header that exceeds them. Unlike
// net/mail it never refuses one: a malformed line must not hide a canary or a bounce.
const (
	maxHeaderBytes = 128 << 10 // of the whole header
	maxFields      = 1000      // header fields, malformed ones included
	maxFieldBytes  = 4 << 10   // of one field's value, unfolded
)

// field is a header field with its value on one line.
type field struct{ name, value string }

// Header is a parsed header, in order and with names in lower case.
type Header []field

// ParseHeader parses the fields up to the first empty line (RFC 5322 section 2.2). It
// skips malformed lines and accepts both CRLF and LF.
func ParseHeader(mail []byte) Header {
	header, _ := CutHeader(mail[:min(len(mail), maxHeaderBytes)])

	var fields Header
	rest := string(header)
	for n := 0; n < maxFields && rest != ""; n++ {
		var folded string
		folded, rest = cutField(rest)

		name, value, ok := strings.Cut(folded, ":")
		name = strings.TrimRight(name, " \t") // obsolete syntax, RFC 5322 section 4.5
		if ok && isFieldName(name) {
			fields = append(fields, field{strings.ToLower(name), unfold(value)})
		}
	}
	return fields
}

// cutField splits a header behind its first line and the indented lines that follow that.
func cutField(header string) (folded, rest string) {
	for i := 0; i < len(header)-1; i++ {
		if header[i] == '\n' && header[i+1] != ' ' && header[i+1] != '\t' {
			return header[:i], header[i+1:]
		}
	}
	return header, ""
}

// unfold returns the first maxFieldBytes of a value on one line.
func unfold(folded string) string {
	value, more, _ := strings.Cut(folded, "\n")
	value = strings.TrimSuffix(value, "\r")

	if more != "" {
		joined := []byte(value)
		for line := range strings.SplitSeq(more, "\n") {
			if len(joined) >= maxFieldBytes {
				break
			}
			joined = append(joined, ' ')
			joined = append(joined, strings.TrimLeft(strings.TrimSuffix(line, "\r"), " \t")...)
		}
		value = string(joined)
	}
	return strings.TrimSpace(value[:min(len(value), maxFieldBytes)])
}

func isFieldName(name string) bool {
	isInvisible := func(c rune) bool { return c <= ' ' || c > '~' }
	return name != "" && len(name) <= 76 && !strings.ContainsFunc(name, isInvisible)
}

// values returns the values of all fields with one of the lower-case names, topmost first.
func (h Header) values(names ...string) (values []string) {
	for _, f := range h {
		if slices.Contains(names, f.name) {
			values = append(values, f.value)
		}
	}
	return values
}

// get returns the topmost value of a field, or "".
func (h Header) get(name string) string {
	if values := h.values(name); len(values) > 0 {
		return values[0]
	}
	return ""
}

// has reports whether a field with one of the names exists.
func (h Header) has(names ...string) bool { return len(h.values(names...)) > 0 }

// ShowsDelivery reports whether a mail has been delivered, and is not the copy that its sender's server has kept. Such
// a copy has at most the Received field of its submission.
func (h Header) ShowsDelivery() bool {
	return len(h.values("received")) > 1 || h.has("delivered-to", "x-original-to", "envelope-to")
}

// IsFromOtherDomain reports whether a mail that was sent between two addresses has arrived with a From in a third
// domain. Providers put the mailbox's own address in the place of an alias. A From in the recipient's domain does not
// count, since that is the work of the recipient's servers.
func (h Header) IsFromOtherDomain(from, to string) bool {
	domainOf := func(address string) string { return strings.ToLower(address[strings.LastIndexByte(address, '@')+1:]) }
	arrived := addressIn(stripComments(h.get("from")))
	domain := domainOf(arrived)
	return strings.Contains(arrived, "@") && probes.ValidHost(domain) && domain != domainOf(from) && domain != domainOf(to)
}

// tags returns the tags in the named fields.
func (h Header) tags(names ...string) []string {
	return probes.FindTags(strings.Join(h.values(names...), " "), probes.MaxTags)
}

// contentType returns the media type in lower case and its parameters by lower-case name
// (RFC 2045 section 5.1). mime.ParseMediaType would refuse comments and sloppy boundaries.
func (h Header) contentType() (typ string, params map[string]string) {
	parts := splitClauses(h.get("content-type"))
	typ = strings.ToLower(strings.TrimSpace(stripComments(parts[0])))

	params = map[string]string{}
	for _, p := range parts[1:] {
		if k, v, ok := strings.Cut(stripComments(p), "="); ok {
			params[strings.ToLower(strings.TrimSpace(k))] = unquote(strings.TrimSpace(v))
		}
	}
	return typ, params
}

// CutHeader splits at the first empty line, which it drops.
func CutHeader(b []byte) (header, rest []byte) {
	start := 0 // of the line
	isEmpty := true
	for i, c := range b {
		switch {
		case c == '\n' && isEmpty:
			return b[:start], b[i+1:]
		case c == '\n':
			start = i + 1
			isEmpty = true
		case c != '\r':
			isEmpty = false
		}
	}
	return b, nil
}

// splitClauses splits s into at most 64 parts at the semicolons outside of quoted strings
// and comments (RFC 5322 section 3.2).
func splitClauses(s string) (parts []string) {
	var quoted bool
	var depth, begin int
	for i := 0; i < len(s) && len(parts) < 63; i++ {
		switch c := s[i]; {
		case c == '\\' && (quoted || depth > 0):
			i++
		case c == '"' && depth == 0:
			quoted = !quoted
		case quoted:
		case c == '(':
			depth++
		case c == ')':
			depth = max(0, depth-1)
		case c == ';' && depth == 0:
			parts = append(parts, s[begin:i])
			begin = i + 1
		}
	}
	return append(parts, s[begin:])
}

// stripComments replaces each comment outside of quoted strings with a space.
func stripComments(s string) string {
	var b strings.Builder
	var quoted bool
	var depth int
	for i := 0; i < len(s); i++ {
		c := s[i]
		isEnclosed := quoted || depth > 0
		escaped := isEnclosed && c == '\\' && i+1 < len(s)

		switch {
		case escaped && depth > 0:
			i++
			continue
		case escaped:
			b.WriteByte(c)
			i++
			c = s[i]
		case c == '"' && depth == 0:
			quoted = !quoted
		case quoted:
		case c == '(':
			if depth == 0 {
				b.WriteByte(' ')
			}
			depth++
		case c == ')' && depth > 0:
			depth--
			continue
		}

		if depth == 0 {
			b.WriteByte(c)
		}
	}
	return b.String()
}

var quotedPair = regexp.MustCompile(`\\(.)`)

// unquote returns the content of a quoted string, and any other string unchanged.
func unquote(s string) string {
	if len(s) < 2 || s[0] != '"' || s[len(s)-1] != '"' {
		return s
	}
	return quotedPair.ReplaceAllString(s[1:len(s)-1], "$1")
}

// addressIn returns the address in a field's value without the display name.
func addressIn(value string) string {
	if i := strings.LastIndexByte(value, '<'); i >= 0 {
		value, _, _ = strings.Cut(value[i+1:], ">")
	}
	return strings.TrimSpace(value)
}

// decodeWords decodes the encoded words (RFC 2047) in s, if it can.
func decodeWords(s string) string {
	if plain, err := new(mime.WordDecoder).DecodeHeader(s); err == nil {
		return plain
	}
	return s
}

func collapseSpaces(s string) string { return strings.Join(strings.Fields(s), " ") }
