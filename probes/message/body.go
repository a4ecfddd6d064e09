package message

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"html"
	"regexp"
	"slices"
	"strings"
)

// Limits for the parts of a received mail. They keep the time linear, whereas a MIME parser is
// quadratic on nested parts.
const (
	maxParts     = 8 // of one multipart; a DSN has three, RFC 6522 section 3
	maxPartDepth = 3 // Gmail has an alternative in a related in a report
)

// part is a part of a mail without its transfer encoding.
type part struct {
	typ     string // in lower case; may be empty
	content []byte
}

// decodeParts returns the textual parts of a mail or a part, in order. It opens at most depth levels
// of multiparts, and no attached mail. A multipart that it cannot open is one part.
func decodeParts(entity []byte, depth int) (parts []part) {
	header := ParseHeader(entity)
	typ, params := header.contentType()
	_, body := CutHeader(entity)
	if depth < maxPartDepth && header.has(tagFields...) { // a returned mail without a part's header
		body = entity
	}

	if strings.HasPrefix(typ, "multipart/") && params["boundary"] != "" && depth > 0 {
		for _, inner := range cutParts(body, params["boundary"]) {
			parts = append(parts, decodeParts(inner, depth-1)...)
		}
	}
	if len(parts) > 0 || strings.HasPrefix(typ, "image/") {
		return parts
	}

	switch strings.ToLower(header.get("content-transfer-encoding")) {
	case "base64":
		body, _ = base64.StdEncoding.AppendDecode(nil, bytes.Join(bytes.Fields(body), nil)) // keeps the valid start
	case "quoted-printable": // mime/quotedprintable would stop at the first malformed line
		body = decodeEscapes(quotedPrintable, body)
	}
	return []part{{typ, body}}
}

// cutParts returns the first maxParts parts of a multipart body (RFC 2046 section 5.1.1).
func cutParts(body []byte, boundary string) (parts [][]byte) {
	delimiter := []byte("--" + boundary)
	for line := range bytes.Lines(body) {
		rest, isDelimiter := bytes.CutPrefix(bytes.TrimSpace(line), delimiter)
		beginsPart := isDelimiter && len(rest) == 0

		switch {
		case isDelimiter && string(rest) == "--", beginsPart && len(parts) == maxParts:
			return parts
		case beginsPart:
			parts = append(parts, nil)
		case len(parts) > 0:
			parts[len(parts)-1] = append(parts[len(parts)-1], line...)
		}
	}
	return parts
}

var (
	htmlBreak  = regexp.MustCompile(`(?i)<(?:br|/p|/div|/tr|/h\d)\b[^<>]*>`)
	htmlMarkup = regexp.MustCompile(`<[^<>]*>`)
)

// stripHTML returns the text of a page, roughly.
func stripHTML(page []byte) []byte {
	text := htmlMarkup.ReplaceAll(htmlBreak.ReplaceAll(page, []byte("\n\n")), nil)
	return []byte(html.UnescapeString(string(text)))
}

// minBase64Line is the shortest line that can start a part in base64. The usual length is 76
// (RFC 2045 section 6.8), but some software writes 60 or 64.
const minBase64Line = 60

// The signs with which an escape begins.
const (
	quotedPrintable = '=' // RFC 2045 section 6.7
	xtext           = '+' // RFC 3461 section 4
)

// decodeEscapes replaces each sign and two hexadecimal digits with their byte, and removes the soft line
// breaks of quoted-printable. It may return text itself.
func decodeEscapes(sign byte, text []byte) []byte {
	if bytes.IndexByte(text, sign) < 0 {
		return text
	}

	out := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c != sign {
			out = append(out, c)
			continue
		}

		rest := text[i+1:]
		if len(rest) >= 2 && hexDigits[rest[0]] && hexDigits[rest[1]] {
			out, _ = hex.AppendDecode(out, rest[:2])
			i += 2
		} else if n := lineEndLength(rest); sign == quotedPrintable && n > 0 {
			i += n
		} else {
			out = append(out, c)
		}
	}
	return out
}

var hexDigits = newByteSet("0123456789abcdefABCDEF")

// lineEndLength returns the length of the white space and the line feed with which text begins, or 0.
func lineEndLength(text []byte) int {
	for i, c := range text {
		if c == '\n' {
			return i + 1
		}
		if c != ' ' && c != '\t' && c != '\r' {
			break
		}
	}
	return 0
}

// decodeBody decodes a body whose structure is unknown, such as a quoted or forwarded mail. It decodes
// the lines that look like base64, and treats all others as quoted-printable.
func decodeBody(body []byte) []byte {
	var out, encoded []byte
	flush := func() {
		if len(encoded) > 0 {
			out, _ = base64.StdEncoding.AppendDecode(out, encoded[:len(encoded)/4*4]) // keeps the valid start
			out = append(out, '\n')
			encoded = nil
		}
	}

	for line := range bytes.Lines(body) {
		line = bytes.TrimRight(line, " \t\r\n")
		canBeBase64 := len(line) > 0 && (len(encoded) > 0 || len(line) >= minBase64Line)
		if canBeBase64 && isBase64(line) {
			encoded = append(encoded, line...)
			continue
		}

		flush()
		out = append(out, decodeEscapes(quotedPrintable, append(slices.Clip(line), '\n'))...)
	}
	flush()
	return out
}
