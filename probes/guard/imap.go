package guard

import (
	"net"
	"slices"
)

// Limits for IMAP responses, in bytes.
const (
	// MaxLine bounds a response outside its literals. The longest real ones are
	// lists of flags and capabilities of some 2 KiB.
	MaxLine = 64 << 10
	// MaxLiteral bounds a literal, which holds a header or the start of a mail.
	MaxLiteral = 1 << 20
)

// WrapIMAP returns a connection that checks and normalizes each IMAP response before the
// library reads it. Pass g itself as top, or the TLS connection over g. These trip the guard:
//
//   - a parenthesis in a capability list, on which go-imap v2.0.0-beta.9 loops for ever
//     (readCapabilities in imapclient/capability.go)
//   - a line above MaxLine or a literal above MaxLiteral
//   - any input in which go-imap and this check might disagree on where a literal is
//
// It passes on only complete responses. On a cut literal go-imap has a data race
// (fetchLiteralReader in imapclient/fetch.go) and treats the literal as complete.
func (g *Conn) WrapIMAP(top net.Conn) net.Conn {
	return &imapConn{Conn: top, guard: g}
}

// imapConn is read by one goroutine at a time.
type imapConn struct {
	net.Conn
	guard *Conn
	lines lines
	in    []byte // the checked start of an incomplete response
	out   []byte // complete responses for the library
	err   error  // comes after out
}

// readSize is the minimum free space for a read, in bytes.
const readSize = 4 << 10

func (c *imapConn) Read(b []byte) (int, error) {
	for len(c.out) == 0 {
		if c.err != nil {
			return 0, c.err
		}
		c.fill()
	}

	n := copy(b, c.out)
	c.out = c.out[n:]
	if len(c.out) == 0 {
		c.out = nil
	}
	return n, nil
}

// fill reads once, and moves complete responses from in to out.
func (c *imapConn) fill() {
	checked := len(c.in)
	c.in = slices.Grow(c.in, readSize)
	n, err := c.Conn.Read(c.in[checked:cap(c.in)])
	c.in = c.in[:checked+n]
	c.err = err

	for checked < len(c.in) {
		n, ended, bad := c.lines.scan(c.in[checked:])
		if bad != nil {
			c.in = nil
			c.err = c.guard.fail(bad)
			return
		}

		checked += n
		if ended {
			c.out = append(c.out, normalizeResponse(c.in[:checked])...)
			c.in = c.in[checked:]
			checked = 0
		}
	}

	if len(c.in) == 0 {
		c.in = nil
	}
}

// lines is a state machine that finds the ends of responses and literals (RFC 9051 section 9).
// It may accept input that go-imap rejects anyway.
type lines struct {
	state   state
	tagged  bool
	word    [12]byte // the start of the current word, in upper case
	wordLen int
	length  int   // of this response so far, without literals
	left    int64 // of the literal that is announced
}

type state uint8

const (
	inTag     state = iota // "*", "+" or a tag; the start of a response
	inType                 // OK, CAPABILITY, FETCH, ..., or a number before it
	afterType              // of a status response: one space, then perhaps a "["
	textStart              //
	inCode                 // the name of a response code
	inCodeArg              // its arguments, up to the "]"
	codeCaps               // the arguments of the code CAPABILITY
	inCaps                 // * CAPABILITY, * ENABLED
	inText                 // human-readable text
	inData                 // structured data
	inQuoted               // a quoted string in it
	inEscape               // after a backslash in that
	inSize                 // the number in a literal's braces
	sizeEnd                // after the closing brace: go-imap allows a space
	sizeCR                 //
	sizeLF                 //
	inLiteral              //
)

const (
	cr = '\r'
	lf = '\n'
)

// scan checks b up to the end of the current response. It returns the number of bytes
// consumed, whether the response ended, and any violation.
func (l *lines) scan(b []byte) (n int, ended bool, _ *Error) {
	for i := 0; i < len(b); i++ {
		if l.state == inLiteral {
			n := min(l.left, int64(len(b)-i))
			l.left -= n
			if l.left == 0 {
				l.state = inData
			}
			i += int(n) - 1
			continue
		}

		l.length++
		if l.length > MaxLine {
			return i, false, &Error{Kind: ErrLine}
		}
		if e := l.scanByte(b[i]); e != nil {
			return i, false, e
		}
		if l.length == 0 {
			return i + 1, true, nil
		}
	}
	return len(b), false, nil
}

// scanByte consumes one byte outside of literals.
func (l *lines) scanByte(c byte) *Error {
	switch l.state {
	case inTag:
		return l.scanTag(c)
	case inType:
		return l.scanType(c)
	case afterType, textStart, inCode, inCodeArg, codeCaps:
		return l.scanStatus(c)
	case inCaps:
		if c == '(' {
			return malformedResponse("parenthesis in a capability list")
		}
		l.endAt(c)
	case inText:
		l.endAt(c)
	case inData, inQuoted, inEscape:
		return l.scanData(c)
	default:
		return l.scanSize(c)
	}
	return nil
}

func malformedResponse(detail string) *Error { return &Error{Kind: ErrResponse, Detail: detail} }

// endAt ends the response at a line feed, as go-imap does.
func (l *lines) endAt(c byte) {
	if c == lf {
		*l = lines{}
	}
}

// scanTag consumes the first word of a response.
func (l *lines) scanTag(c byte) *Error {
	switch {
	case l.wordLen == 0 && c == '+':
		l.state = inText
	case l.wordLen == 0 && c == '*':
		l.add(c)
	case c == ' ' && l.wordLen > 0:
		l.tagged = l.word[0] != '*'
		l.wordLen = 0
		l.state = inType
	case atomChar(c) && (l.wordLen == 0 || l.word[0] != '*'):
		l.add(c)
	default:
		return malformedResponse("no tag")
	}
	return nil
}

// scanType consumes the response's type and any number before it.
func (l *lines) scanType(c byte) *Error {
	if c >= 0x80 {
		return malformedResponse("type not in ASCII") // go-imap upper-cases a dotless i to I
	}
	if atomChar(c) {
		l.add(c)
		return nil
	}
	if l.wordLen == 0 {
		return malformedResponse("no type")
	}

	switch {
	case l.tagged, l.is("OK", "NO", "BAD", "BYE", "PREAUTH"):
		l.state = afterType
	case l.is("CAPABILITY", "ENABLED"):
		l.state = inCaps
	case isDigit(l.word[0]) && c == ' ':
		l.wordLen = 0
		return nil
	default:
		l.state = inData
	}
	return l.scanByte(c)
}

// scanStatus consumes the code and text of a status response, which has no literals.
func (l *lines) scanStatus(c byte) *Error {
	switch l.state {
	case afterType:
		l.state = inText
		if c == ' ' {
			l.state = textStart
		}
	case textStart:
		l.state = inText
		if c == '[' {
			l.wordLen = 0
			l.state = inCode
		}
	case inCode:
		if atomChar(c) {
			l.add(c)
			return nil
		}
		l.state = inCodeArg
		if l.is("CAPABILITY") {
			l.state = codeCaps
		}
		return l.scanStatus(c)
	case codeCaps, inCodeArg:
		switch {
		case c == '(' && l.state == codeCaps:
			return malformedResponse("parenthesis in a capability list")
		case c == ']':
			l.state = inText
		case c == lf:
			return malformedResponse("response code without end") // go-imap reads on in the next line
		}
		return nil
	}
	l.endAt(c)
	return nil
}

// scanData consumes structured data with its quoted strings.
func (l *lines) scanData(c byte) *Error {
	switch {
	case l.state != inData && (c == cr || c == lf): // go-imap would read on in the next line
		return malformedResponse("line break in a quoted string")
	case l.state == inEscape:
		l.state = inQuoted
	case l.state == inQuoted:
		switch c {
		case '"':
			l.state = inData
		case '\\':
			l.state = inEscape
		}
	case c == '"':
		l.state = inQuoted
	case c == '{':
		l.left = 0
		l.wordLen = 0
		l.state = inSize
	default:
		l.endAt(c)
	}
	return nil
}

// scanSize consumes the announcement of a literal after its opening brace.
func (l *lines) scanSize(c byte) *Error {
	switch {
	case l.state == inSize && isDigit(c):
		l.wordLen = 1
		l.left = l.left*10 + int64(c-'0')
		if l.left > MaxLiteral {
			return &Error{Kind: ErrLiteral}
		}
	case l.state == inSize && c == '}' && l.wordLen > 0:
		l.state = sizeEnd
	case l.state == sizeEnd && c == ' ':
		l.state = sizeCR
	case (l.state == sizeEnd || l.state == sizeCR) && c == cr:
		l.state = sizeLF
	case l.state >= sizeEnd && c == lf:
		l.state = inLiteral
		if l.left == 0 {
			l.state = inData
		}
	default:
		return malformedResponse("brace without a literal")
	}
	return nil
}

// add appends c to the current word.
func (l *lines) add(c byte) {
	if c >= 'a' && c <= 'z' {
		c -= 'a' - 'A'
	}
	if l.wordLen < len(l.word) {
		l.word[l.wordLen] = c
	}
	l.wordLen++
}

// is reports whether the current word is one of the names.
func (l *lines) is(names ...string) bool {
	for _, n := range names {
		if l.wordLen == len(n) && string(l.word[:min(l.wordLen, len(l.word))]) == n {
			return true
		}
	}
	return false
}

// atomChar mirrors imapwire.IsAtomChar of go-imap. Unlike RFC 9051 it allows bytes above 0x9f.
func atomChar(c byte) bool {
	switch c {
	case '(', ')', '{', ' ', '%', '*', '"', '\\', ']':
		return false
	}
	isControl := c < 0x20 || c >= 0x7f && c <= 0x9f
	return !isControl
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }
