package probes

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
)

// MaxServerText limits, in bytes, any stored text that a server sent.
const MaxServerText = 256

// redacted replaces a secret.
const redacted = "<secret>"

// Clean makes untrusted text safe to store, log and show. It returns at most MaxServerText
// bytes of printable ASCII, writes other bytes as \xNN, and redacts the MACs of tags.
func Clean(s string) string {
	var b strings.Builder
	for _, c := range []byte(hideTags(s[:min(len(s), 8*MaxServerText)])) {
		printable := string(rune(c))
		if c < 0x20 || c > 0x7e {
			printable = fmt.Sprintf(`\x%02x`, c)
		}
		if b.Len()+len(printable) > MaxServerText {
			break
		}
		b.WriteString(printable)
	}
	return b.String()
}

// CleanError returns an error that wraps cause but prints only Clean(text).
func CleanError(text string, cause error) error { return &cleanError{Clean(text), cause} }

type cleanError struct {
	text  string
	cause error
}

func (e *cleanError) Error() string { return e.text }
func (e *cleanError) Unwrap() error { return e.cause }

// A server may cut a secret that it echoes. A secret of at least longSecret characters is
// therefore recognised by its first secretHead characters.
const (
	longSecret = 32
	secretHead = 16
)

// Redactor removes secrets from text. It finds them plain, quoted as in IMAP, in upper or
// lower case, and encoded in base64, hexadecimal or a URL. The zero value removes nothing.
type Redactor struct {
	forms []string // longest first
}

var quoting = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// NewRedactor returns a redactor for the secrets. It ignores empty ones.
func NewRedactor(secrets ...string) Redactor {
	var r Redactor
	for _, s := range secrets {
		if s == "" {
			continue
		}

		b64 := base64.StdEncoding.EncodeToString([]byte(s))
		hexed := hex.EncodeToString([]byte(s))
		forms := []string{
			s, quoting.Replace(s),
			b64, strings.TrimRight(b64, "="), base64.RawURLEncoding.EncodeToString([]byte(s)),
			url.QueryEscape(s),
			strings.ToLower(s), strings.ToUpper(s),
			hexed, strings.ToUpper(hexed),
		}
		for _, form := range forms {
			if !slices.Contains(r.forms, form) {
				r.forms = append(r.forms, form)
			}
		}
	}

	slices.SortStableFunc(r.forms, func(a, b string) int { return len(b) - len(a) })
	return r
}

// Redact returns text without the secrets.
func (r Redactor) Redact(text string) string {
	for _, form := range r.forms {
		text = strings.ReplaceAll(text, form, redacted)
	}
	for _, form := range r.forms {
		if len(form) >= longSecret {
			text = redactWords(text, form[:secretHead])
		}
	}
	return text
}

// redactWords redacts from each occurrence of head to the next space, quote or line end.
func redactWords(text, head string) string {
	for from := 0; ; {
		i := strings.Index(text[from:], head)
		if i < 0 {
			return text
		}

		i += from
		end := len(text)
		if n := strings.IndexAny(text[i+len(head):], " \t\r\n\"'<>"); n >= 0 {
			end = i + len(head) + n
		}

		text = text[:i] + redacted + text[end:]
		from = i + len(redacted)
	}
}

// A transcript keeps this many lines at its start and at its end, and omits the middle.
const (
	transcriptHead = 60
	transcriptTail = 60
)

// Side is the sender of a line in a transcript.
type Side string

// The sides of a dialogue.
const (
	Client Side = "C"
	Server Side = "S"
	Note   Side = "-" // a remark of the probe
)

// Line is one line of a dialogue.
type Line struct {
	At   time.Duration `json:"ns"` // since the start of the dialogue
	Side Side          `json:"side"`
	Text string        `json:"text"` // through Clean
}

// Transcript is the dialogue of one attempt: at most 120 lines of MaxServerText bytes.
// It is not safe for concurrent use. Package transcript records one from a connection.
type Transcript struct {
	Lines   []Line `json:"lines,omitempty"`
	Omitted int    `json:"omitted,omitempty"` // lines left out after the first 60
}

// Add appends a line. The caller must have redacted passwords and tokens.
func (t *Transcript) Add(at time.Duration, side Side, text string) {
	if len(t.Lines) >= transcriptHead+transcriptTail {
		copy(t.Lines[transcriptHead:], t.Lines[transcriptHead+1:])
		t.Lines = t.Lines[:len(t.Lines)-1]
		t.Omitted++
	}
	t.Lines = append(t.Lines, Line{at, side, Clean(text)})
}

// String formats the dialogue, with the milliseconds since its start:
//
//	 0  -  connected to 192.0.2.1
//	31  S  220 mail.example
//	31  C  EHLO canary.example
func (t Transcript) String() string {
	var b strings.Builder
	for i, m := range t.Lines {
		if i == transcriptHead && t.Omitted > 0 {
			fmt.Fprintf(&b, "        (%d lines left out)\n", t.Omitted)
		}
		fmt.Fprintf(&b, "%6d  %s  %s\n", m.At.Milliseconds(), m.Side, m.Text)
	}
	return b.String()
}
