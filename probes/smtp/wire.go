package smtp

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/emersion/go-smtp"

	"mailquorum/probes"
)

var (
	errNoSTARTTLS = errors.New("the server offers no STARTTLS")
	errInjected   = errors.New("the server's reply to STARTTLS was followed by more bytes in clear text")
)

// textConn runs the greeting, EHLO and STARTTLS before go-smtp's client takes over. go-smtp
// misses oddly spelled extensions and bytes injected after STARTTLS. It also waits for ever
// on a greeting such as "SSH-2.0", which looks like the start of a multi-line reply.
type textConn struct {
	conn net.Conn
	in   *bufio.Reader
}

func newTextConn(conn net.Conn) *textConn { return &textConn{conn, bufio.NewReader(conn)} }

func (c *textConn) readGreeting() error {
	_, err := c.readReply(220)
	return err
}

// ehlo sends EHLO and returns the server's extensions. It falls back to HELO.
func (c *textConn) ehlo(name string) ([]string, error) {
	lines, err := c.command("EHLO "+name, 250)
	e, isReply := errors.AsType[*textproto.Error](err)
	if isReply && (e.Code == 500 || e.Code == 502) {
		_, err = c.command("HELO "+name, 250)
		return nil, err
	}
	if err != nil {
		return nil, err
	}
	return parseExtensions(lines[1:]), nil
}

// parseExtensions normalizes case and spaces in a reply to EHLO. It merges the AUTH lines,
// because old servers send "AUTH=PLAIN" and others send AUTH twice.
func parseExtensions(lines []string) (out []string) {
	auth := "AUTH"
	for _, line := range lines {
		words := strings.Fields(strings.Replace(strings.ToUpper(line), "AUTH=", "AUTH ", 1))
		switch {
		case len(words) == 0:
		case words[0] == "AUTH":
			auth = strings.Join(append([]string{auth}, words[1:]...), " ")
		default:
			out = append(out, strings.Join(words, " "))
		}
	}

	if auth != "AUTH" {
		out = append(out, auth)
	}
	return out
}

// starttls sends STARTTLS. Bytes after the reply are an error, because they could pass for
// part of the encrypted dialogue (RFC 3207 section 6, CVE-2011-0411).
func (c *textConn) starttls(extensions []string) error {
	if !slices.Contains(extensions, "STARTTLS") {
		return errNoSTARTTLS
	}
	if _, err := c.command("STARTTLS", 220); err != nil {
		return err
	}
	if n := c.in.Buffered(); n > 0 {
		return fmt.Errorf("%w (%d)", errInjected, n)
	}
	return nil
}

func (c *textConn) command(line string, expect int) ([]string, error) {
	if _, err := io.WriteString(c.conn, line+"\r\n"); err != nil {
		return nil, err
	}
	return c.readReply(expect)
}

// readReply reads one reply (RFC 5321 section 4.2) and returns the text of its lines. The error
// is a *textproto.Error for an unexpected class of code, and a ProtocolError for bad syntax.
func (c *textConn) readReply(expect int) ([]string, error) {
	var lines []string
	for first := 0; ; {
		line, err := c.readLine()
		if err != nil {
			return nil, err
		}

		code, text, last, ok := cutReply(line)
		codeChanged := first != 0 && code != first
		if !ok || codeChanged {
			return nil, textproto.ProtocolError("not an SMTP reply: " + line)
		}

		first = code
		lines = append(lines, text)
		switch {
		case !last:
		case code/100 != expect/100:
			return nil, &textproto.Error{Code: code, Msg: strings.Join(lines, "\n")}
		default:
			return lines, nil
		}
	}
}

// readLine reads a line of at most 4 KiB. RFC 5321 section 4.5.3.1.5 allows 512 bytes.
func (c *textConn) readLine() (string, error) {
	b, err := c.in.ReadSlice('\n')
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return "", textproto.ProtocolError("line too long")
	case errors.Is(err, io.EOF) && len(b) > 0:
		return "", io.ErrUnexpectedEOF
	case err != nil:
		return "", err
	}
	return strings.TrimRight(string(b), "\r\n"), nil
}

// cutReply splits a line such as "250-text", "250 text" or "250".
func cutReply(line string) (code int, text string, last, ok bool) {
	if len(line) < 3 {
		return 0, "", false, false
	}
	code, err := strconv.Atoi(line[:3])
	if err != nil || code < 200 || code > 599 {
		return 0, "", false, false
	}

	if len(line) == 3 {
		return code, "", true, true
	}
	separator := line[3]
	return code, line[4:], separator == ' ', separator == ' ' || separator == '-'
}

// wire is the connection that go-smtp's client gets. It replays the greeting and the reply to
// EHLO, and remembers I/O errors. It also answers the "*" that the library sends after every
// refused AUTH, which the server would count as another error (RFC 4954 section 4).
type wire struct {
	net.Conn
	in       *bufio.Reader
	injected string // Read returns this before the server's bytes
	hello    string // the reply to the library's EHLO; empty once used
	writeErr error  // the first write that failed
	readErr  error  // the first read that failed
	last     byte   // the last byte read
}

func newWire(c *textConn, extensions []string) *wire {
	hello := "250-greeted\r\n"
	for _, e := range extensions {
		hello += "250-" + e + "\r\n"
	}
	return &wire{Conn: c.conn, in: c.in, injected: "220 greeted\r\n", hello: hello + "250 HELP\r\n"}
}

func (w *wire) Read(b []byte) (n int, err error) {
	if w.injected != "" {
		n = copy(b, w.injected)
		w.injected = w.injected[n:]
	} else {
		n, err = w.in.Read(b)
	}

	// A reply may be only a code (RFC 5321 section 4.2), but the library wants a space after that.
	if n == len("334\r\n") && w.last == '\n' && string(b[3:n]) == "\r\n" {
		n, w.injected = 3, " \r\n"
	}

	if n > 0 {
		w.last = b[n-1]
	}
	if err != nil && w.readErr == nil {
		w.readErr = err
	}
	return n, err
}

func (w *wire) Write(b []byte) (int, error) {
	if w.hello != "" {
		w.injected = w.hello
		w.hello = ""
		return len(b), nil
	}
	if string(b) == "*\r\n" {
		w.injected = "501 aborted\r\n"
		return len(b), nil
	}

	n, err := w.Conn.Write(b)
	if w.writeErr == nil {
		w.writeErr = err
	}
	return n, err
}

// checkTruncation returns an error if the connection ended within a reply, and err otherwise.
// The library treats such a fragment as a complete line.
func (w *wire) checkTruncation(err error) error {
	if w.readErr != nil && w.last != '\n' {
		return fmt.Errorf("the reply was cut short: %w", w.readErr)
	}
	return err
}

// replyFromError returns the server's reply in err, if there is one.
func (s *session) replyFromError(err error) (probes.Reply, bool) {
	if e, ok := errors.AsType[*smtp.SMTPError](err); ok {
		msg := e.Message
		if c := e.EnhancedCode; c[0] > 0 {
			msg = fmt.Sprintf("%d.%d.%d %s", c[0], c[1], c[2], msg)
		}
		return s.newReply(e.Code, msg), true
	}
	if e, ok := errors.AsType[*textproto.Error](err); ok {
		return s.newReply(e.Code, e.Msg), true
	}
	return probes.Reply{}, false
}

// newReply parses a reply after redacting the session's secrets.
func (s *session) newReply(code int, msg string) probes.Reply {
	return parseReply(code, s.tap.Redact(msg))
}

var enhancedPattern = regexp.MustCompile(`^([245]\.\d{1,3}\.\d{1,3})(?:\s+|$)`)

// parseReply joins the lines of a reply, extracts the enhanced code (RFC 2034) and cleans the text.
func parseReply(code int, msg string) probes.Reply {
	r := probes.Reply{Code: code}
	var lines []string
	for line := range strings.Lines(msg) {
		line = strings.TrimSpace(line)
		if m := enhancedPattern.FindStringSubmatch(line); m != nil && (r.Enhanced == "" || r.Enhanced == m[1]) {
			r.Enhanced = m[1]
			line = line[len(m[0]):]
		}
		if line != "" {
			lines = append(lines, line)
		}
	}

	r.Text = probes.Clean(strings.Join(lines, " "))
	return r
}

// queueIDPatterns find the queue id in a final reply, the most specific first.
var queueIDPatterns = []*regexp.Regexp{
	regexp.MustCompile(`(?i)\bqueued as ([\w./-]{4,64})`),                          // Postfix, SendGrid
	regexp.MustCompile(`\[InternalId=(\d{4,32})`),                                  // Exchange
	regexp.MustCompile(`\bid=([\w.-]{4,64})`),                                      // Exim
	regexp.MustCompile(`(?i)\bwith id ([\w.-]{3,63}\w)`),                           // Stalwart
	regexp.MustCompile(`\b\d{9,10} ([\w.-]{4,64}) - gsmtp`),                        // Gmail
	regexp.MustCompile(`\bReceived OK \[([\w.-]{4,64})\]`),                         // Mimecast
	regexp.MustCompile(`(?i)([\w.-]{4,64}) message accepted for delivery`),         // Sendmail, Proofpoint
	regexp.MustCompile(`(?i)\bqp (\d{2,10})\b`),                                    // qmail
	regexp.MustCompile(`(?i)\bmessage queued \(([\w.-]{4,64})\)`),                  // Haraka
	regexp.MustCompile(`(?i)^ok ([0-9a-f]{16}-[0-9a-f-]{36}-\d{6}|[0-9a-z]{40})$`), // Amazon SES, outward and inward
}

// queueID returns the queue id in the text of a final reply, or "".
func queueID(text string) string {
	for _, pattern := range queueIDPatterns {
		if m := pattern.FindStringSubmatch(text); m != nil {
			return m[1]
		}
	}
	return ""
}
