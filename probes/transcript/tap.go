// Package transcript records the dialogue on a connection as a probes.Transcript. It redacts
// each line before it stores it. A Tap sits between TLS and the mail library:
//
//	t := transcript.New(transcript.SMTP)
//	t.AddSecrets(password)
//	client := smtp.NewClient(t.Conn(tlsConn))
//	...
//	t.Transcript()
package transcript

import (
	"bytes"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"mailquorum/probes"
)

// Protocol selects how a Tap interprets lines.
type Protocol uint8

// The protocols.
const (
	SMTP Protocol = iota
	IMAP          // skips literals, which hold mail, and folds polls that find nothing
	HTTP          // the probe calls Record for each request and response
)

const (
	maxLine  = 2048 // bytes buffered of a line; the rest is cut
	tailSize = 24   // bytes kept of the end of a cut line, enough to announce a literal
)

// Tap records a dialogue. It is safe for concurrent use.
type Tap struct {
	protocol Protocol

	mu       sync.Mutex
	began    time.Time
	dialogue probes.Transcript
	secrets  []string
	token    string
	redactor probes.Redactor
	macs     probes.Redactor
	paused   bool          // the client's side is not recorded
	sides    [2]lineBuffer // client, server
	polls    polls
}

// New returns a tap whose dialogue starts now.
func New(p Protocol) *Tap { return &Tap{protocol: p, began: time.Now()} }

// Begin starts a new transcript on the same connection. The secrets stay.
func (t *Tap) Begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.began = time.Now()
	t.dialogue = probes.Transcript{}
	t.paused = false
	t.sides = [2]lineBuffer{}
	t.polls = polls{}
}

// AddSecrets redacts the secrets in all later lines.
func (t *Tap) AddSecrets(secrets ...string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.secrets = append(t.secrets, secrets...)
	t.redactor = probes.NewRedactor(append(t.secrets, t.token)...)
}

// SetToken redacts an access token in all later lines. It replaces an earlier token.
func (t *Tap) SetToken(token string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if token != t.token {
		t.token = token
		t.redactor = probes.NewRedactor(append(t.secrets, token)...)
	}
}

// SetTags redacts the MACs of the tags in text in all later lines. It replaces earlier tags.
func (t *Tap) SetTags(text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.macs = probes.NewTagRedactor(text)
}

// Redact returns text without the tap's secrets and MACs.
func (t *Tap) Redact(text string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.macs.Redact(t.redactor.Redact(text))
}

// Note adds a remark of the probe to the transcript.
func (t *Tap) Note(format string, args ...any) { t.Record(probes.Note, fmt.Sprintf(format, args...)) }

// Record adds a line that did not pass through Conn.
func (t *Tap) Record(from probes.Side, text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.add(from, text)
}

// SetClientPaused pauses or resumes recording the client, for credentials and the message.
func (t *Tap) SetClientPaused(paused bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.paused = paused
	t.sides[0] = lineBuffer{}
}

// Transcript returns the dialogue so far. It shows only the length of an unfinished line,
// because the redactor would not recognise half a secret.
func (t *Tap) Transcript() probes.Transcript {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := t.dialogue
	out.Lines = append([]probes.Line(nil), t.dialogue.Lines...)
	for i, from := range []probes.Side{probes.Client, probes.Server} {
		if s := &t.sides[i]; len(s.line) > 0 {
			out.Add(time.Since(t.began), from, fmt.Sprintf("(%d bytes without a line end)", len(s.line)))
		}
	}
	return out
}

// Conn returns conn with its traffic recorded.
func (t *Tap) Conn(conn net.Conn) net.Conn { return &tappedConn{conn, t} }

type tappedConn struct {
	net.Conn
	tap *Tap
}

func (c *tappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.tap.recordReceived(b[:n])
	return n, err
}

func (c *tappedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.tap.recordSent(b[:n])
	return n, err
}

func (t *Tap) recordSent(b []byte) { t.addBytes(0, probes.Client, b) }

func (t *Tap) recordReceived(b []byte) { t.addBytes(1, probes.Server, b) }

// addBytes splits the bytes of side i into lines and records them.
func (t *Tap) addBytes(i int, from probes.Side, b []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i == 0 && t.paused {
		return
	}

	s := &t.sides[i]
	for len(b) > 0 {
		if s.skip > 0 {
			n := min(s.skip, int64(len(b)))
			b = b[n:]
			s.skip -= n
			continue
		}

		line, rest, ended := bytes.Cut(b, []byte("\n"))
		b = rest
		s.appendToLine(line)
		if !ended {
			return
		}

		text, last := s.endLine()
		if t.protocol == IMAP {
			s.skip = literalSize(last)
		}
		t.add(from, text)
	}
}

func (t *Tap) add(from probes.Side, text string) {
	now := time.Now()
	text = t.macs.Redact(t.redactor.Redact(text))
	t.dialogue.Add(now.Sub(t.began), from, text)
	if t.protocol == IMAP {
		t.polls.foldLine(&t.dialogue, from, text, now)
	}
}

// lineBuffer holds the unfinished line of one side.
type lineBuffer struct {
	line []byte
	tail []byte // the last bytes of a line that was cut
	skip int64  // bytes of a literal still to come
}

func (s *lineBuffer) appendToLine(b []byte) {
	room := maxLine - len(s.line)
	if len(b) <= room {
		s.line = append(s.line, b...)
		return
	}
	s.line = append(s.line, b[:room]...)
	s.tail = append(s.tail, b[max(room, len(b)-tailSize):]...)
	s.tail = s.tail[max(0, len(s.tail)-tailSize):]
}

// endLine empties the buffer. It returns the line's text and its last bytes.
func (s *lineBuffer) endLine() (text string, last []byte) {
	text = string(bytes.TrimSuffix(s.line, []byte("\r")))
	last = s.line
	if len(s.tail) > 0 {
		text += "..."
		last = s.tail
	}

	s.line = nil
	s.tail = nil
	return text, bytes.TrimSuffix(last, []byte("\r"))
}

var literalPattern = regexp.MustCompile(`\{(\d{1,18})\+?\}$`)

// literalSize returns the size of the literal that an IMAP line announces at its end
// ("{12}" or "{12+}", RFC 9051 section 4.3), or 0.
func literalSize(line []byte) (size int64) {
	if m := literalPattern.FindSubmatch(line); m != nil {
		size, _ = strconv.ParseInt(string(m[1]), 10, 64)
	}
	return size
}

// polls folds a run of IMAP polls that find nothing into one line. Otherwise thousands of
// them would push the useful lines out of the transcript.
type polls struct {
	current    poll
	lastStatus map[string]string // the last answer to each STATUS command

	counts      [3]int // polls in the run, indexed like pollNames
	lines       int    // length of the run in the transcript
	at          time.Duration
	first, last time.Time
}

// poll is a command that waits for its answer.
type poll struct {
	tag, command string
	kind         int
	lines        int // recorded so far; 0: no poll is running
	answer       string
	at           time.Duration
	began        time.Time
}

// maxPollLines limits a poll that can be folded. It must fit into a transcript's tail.
const maxPollLines = 6

var pollNames = [...]string{"NOOP", "IDLE", "STATUS"}

// foldLine inspects the line that was just added. If the line ends a poll that found nothing,
// it folds that poll into the run.
func (p *polls) foldLine(dialogue *probes.Transcript, from probes.Side, text string, now time.Time) {
	word, rest, _ := strings.Cut(text, " ")
	if p.current.lines == 0 {
		p.begin(dialogue, from, word, rest, now)
		return
	}

	p.current.lines++
	isPlainOK := strings.HasPrefix(rest, "OK") && !strings.Contains(rest, "[") // keep an [ALERT]
	switch {
	case p.current.lines > maxPollLines:
		p.endRun()
	case from == probes.Client && text == "DONE", from == probes.Server && word == "+":
	case from == probes.Server && word == "*" && strings.HasPrefix(rest, "STATUS "):
		p.current.answer += rest
	case from == probes.Server && word == p.current.tag && isPlainOK:
		p.end(dialogue, now)
	default:
		p.endRun()
	}
}

// endRun leaves the run and the current poll in the transcript as they are.
func (p *polls) endRun() {
	p.current = poll{}
	p.lines = 0
}

func (p *polls) begin(dialogue *probes.Transcript, from probes.Side, tag, command string, now time.Time) {
	name, _, _ := strings.Cut(command, " ")
	for kind, n := range pollNames {
		if from == probes.Client && name == n {
			command, _, _ = strings.Cut(command, " (") // the order of the items varies
			at := dialogue.Lines[len(dialogue.Lines)-1].At
			p.current = poll{tag: tag, command: command, kind: kind, lines: 1, at: at, began: now}
			return
		}
	}
	p.endRun()
}

func (p *polls) end(dialogue *probes.Transcript, now time.Time) {
	done := p.current
	p.current = poll{}

	if done.answer != p.lastStatus[done.command] {
		if p.lastStatus == nil {
			p.lastStatus = map[string]string{}
		}
		p.lastStatus[done.command] = done.answer
		p.endRun()
		return
	}

	if p.lines == 0 { // a single poll is not folded
		p.counts = [3]int{}
		p.lines = done.lines
		p.at = done.at
		p.first = done.began
		p.counts[done.kind]++
		return
	}

	p.counts[done.kind]++
	p.last = now
	dialogue.Lines = dialogue.Lines[:len(dialogue.Lines)-p.lines-done.lines]
	dialogue.Add(p.at, probes.Note, p.String())
	p.lines = 1
}

// String returns the line that replaces the run.
func (p *polls) String() string {
	var each []string
	for kind, n := range p.counts {
		if n > 0 {
			each = append(each, fmt.Sprintf("%d %s", n, pollNames[kind]))
		}
	}

	first := p.first.UTC().Format(time.TimeOnly)
	last := p.last.UTC().Format(time.TimeOnly)
	return fmt.Sprintf("nothing new between %s and %s UTC: %s, all answered OK", first, last, strings.Join(each, ", "))
}
