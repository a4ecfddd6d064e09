package imap

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/emersion/go-imap/v2"

	"mailquorum/probes"
	"mailquorum/probes/guard"
	"mailquorum/probes/reader"
)

// failure is a classified error of a session.
type failure struct {
	probe        *probes.Error
	lost         bool // the connection was closed, without another error
	refused      bool // the server answered NO or BAD, and the connection still works
	noFolder     bool // the server says that the folder does not exist
	skipsMessage bool // a message broke our parser or the server, and readBatch is isolating it
	wantsLogin   bool // nothing has failed: the session ends so that a new one checks an absence
	isOfSearch   bool // the search of the stray folders has broken the connection, which says nothing about the mailbox

	unexplained string // the server's words, if it refuses the login with neither a response code nor a known phrase
}

func (f *failure) Error() string { return f.probe.Error() }
func (f *failure) Unwrap() error { return f.probe }

// errTimeout means that Config.Watchdog expired.
type errTimeout struct{ after time.Duration }

func (e errTimeout) Error() string { return fmt.Sprintf("no answer within %v", e.after) }

// providerFailure returns a failure that counts against the provider.
func providerFailure(op string, err error, hint string) *failure {
	return newFailure(probes.Failed, op, err, hint)
}

// unknownFailure returns a failure that is not evidence.
func unknownFailure(op string, err error, hint string) *failure {
	return newFailure(probes.Unknown, op, err, hint)
}

func newFailure(o probes.Outcome, op string, err error, hint string) *failure {
	return &failure{probe: &probes.Error{
		Stage:     probes.StageRetrieve,
		Outcome:   o,
		Temporary: true,
		Hint:      hint,
		Err:       wrapError(op, err),
	}}
}

// wrapError adds the operation to err and cleans its text, which may come from the server.
func wrapError(op string, err error) error {
	return fmt.Errorf("%s: %w", op, probes.CleanError(err.Error(), err))
}

// asFailure returns the failure in err, or wraps err as an unknown one.
func asFailure(err error) *failure {
	var f *failure
	if errors.As(err, &f) {
		return f
	}
	return unknownFailure("watching", err, "")
}

// isRefused reports whether the server answered a command with NO or BAD.
func isRefused(err error) bool { return err != nil && asFailure(err).refused }

// isProtocolViolation reports whether the guard rejected the server's bytes.
func isProtocolViolation(err error) bool {
	violations := []error{guard.ErrBytes, guard.ErrLine, guard.ErrLiteral, guard.ErrResponse}
	return slices.ContainsFunc(violations, func(violation error) bool { return errors.Is(err, violation) })
}

// dialFailure classifies an error up to the end of the TLS handshake.
func (m *Mailbox) dialFailure(op string, err error) *failure {
	var dns *net.DNSError
	var notTLS tls.RecordHeaderError
	switch {
	case errors.Is(err, guard.ErrDeadline):
		return providerFailure(op, errors.New("no answer in time"), hintOfSilence(m.cfg.TLS, op))
	case probes.IsResourceExhausted(err):
		return unknownFailure(op, err, probes.HintOfConnectError(err))
	case isProtocolViolation(err) || errors.Is(err, bufio.ErrBufferFull):
		return unknownFailure(op, err, hintHostile)
	case errors.As(err, &dns) && !dns.IsTimeout:
		return providerFailure(op, err, "the name of the IMAP server does not resolve here: check address")
	case op == opConnect:
		return providerFailure(op, err, probes.HintOfDial(m.cfg.Address, err))
	case errors.As(err, &notTLS):
		return providerFailure(op, err, m.hintOfClearText(string(notTLS.RecordHeader[:])))
	}
	return providerFailure(op, err, probes.HintOfTLS(err))
}

// throttledFor is how long after the server has said that it throttles us its silence is taken for more of that.
const throttledFor = 10 * time.Minute

// classify classifies an error of the library. The library drops the causes of I/O errors,
// so it gets them from the wire.
func (c *connection) classify(op string, err error) *failure {
	var e *imap.Error
	if errors.As(err, &e) {
		f := c.classifyIMAPError(op, e)
		f.refused = e.Type == imap.StatusResponseTypeNo || e.Type == imap.StatusResponseTypeBad
		return f
	}

	bye, ended := c.wire.closeReason()
	if greeting := c.wire.lastReceived(); op == opGreeting && isSMTPGreeting(greeting) {
		return unknownFailure(op, errors.New("not IMAP: "+greeting), hintSMTP)
	}

	switch {
	case isProtocolViolation(ended):
		return unknownFailure(op, ended, hintHostile)
	case errors.Is(ended, guard.ErrDeadline) && time.Since(c.m.throttled) < throttledFor:
		return newFailure(probes.Throttled, op, errTimeout{c.m.cfg.Watchdog},
			"the provider has said that it throttles the account: close other mail programs that use it")
	case errors.Is(ended, guard.ErrDeadline):
		return providerFailure(op, errTimeout{c.m.cfg.Watchdog}, hintOfSilence(c.m.cfg.TLS, op))
	case bye != "":
		return classifyRefusal(op, errors.New("BYE "+c.tap.Redact(bye)))
	case ended != nil:
		f := providerFailure(op, ended, "the connection was cut")
		f.lost = true
		return f
	}

	// The connection did not fail, so the library closed it after a parse error.
	return unknownFailure(op, errors.New(c.tap.Redact(err.Error())), "our IMAP parser does not understand the server")
}

// classifyIMAPError classifies a negative answer of the server to a command.
func (c *connection) classifyIMAPError(op string, e *imap.Error) *failure {
	text := c.tap.Redact(e.Text)
	low := strings.ToLower(text)
	if e.Code != "" {
		text = fmt.Sprintf("[%s] ", e.Code) + text
	}
	err := errors.New(string(e.Type) + " " + text)

	mayBeMissing := c.opening != nil && !strings.EqualFold(c.opening.Name, "INBOX") // there is always an INBOX
	missingByCode := e.Code == imap.ResponseCodeNonExistent || e.Code == imap.ResponseCodeTryCreate
	missingByText := e.Code == "" && mayBeMissing && isFolderMissing(low)
	if !missingByCode && !missingByText {
		return classifyRefusal(op, err)
	}

	f := unknownFailure(op, err, c.hintOfFolder())
	f.noFolder = true
	if mayBeMissing && !c.opening.discovered {
		f.probe.Outcome = reader.FolderMissing
	}
	return f
}

// classifyRefusal classifies the text of a NO, BAD or BYE.
func classifyRefusal(op string, err error) *failure {
	stage := probes.StageRetrieve
	if op == opLogin {
		stage = probes.StageAuth
	}
	text := probes.Clean(err.Error())
	o, hint := probes.ClassifyRefusal(stage, text)

	f := newFailure(o, op, err, hint)
	f.lost = o == probes.Failed && strings.HasPrefix(strings.ToUpper(text), "BYE")
	switch {
	case f.lost:
		f.probe.Hint = "the server closed the connection"
	case o == probes.AuthFailed:
		f.probe.Temporary = false
		if hint == "" {
			f.probe.Hint = hintOfLogin(strings.ToLower(text))
		}
		if hint == "" && !strings.HasPrefix(text, "NO [") {
			f.unexplained = text
		}
	}
	return f
}

// refusalOfRightSecret returns the error for an unexplained refusal of a login whose secret is right.
func (f *failure) refusalOfRightSecret() *probes.Error {
	e := *f.probe
	e.Outcome = probes.Failed
	e.RefusesLogin = true
	e.Temporary = true
	e.Reply.Text = f.unexplained
	e.Hint = "the same secret works for SMTP: the mailbox server may be failing, " +
		"or IMAP may have been switched off for this mailbox"
	return &e
}

func isFolderMissing(low string) bool {
	return containsAny(low, "does not exist", "doesn't exist", "no such", "unknown mailbox", "unknown folder",
		"nonexistent", "non-existent", "not found")
}

// isSMTPGreeting reports whether an SMTP server sent the greeting (RFC 5321 section 4.2).
func isSMTPGreeting(greeting string) bool {
	return containsAny(greeting[:min(4, len(greeting))], "220 ", "220-", "421 ", "554 ")
}

func containsAny(text string, words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(text, word) })
}

const hintSMTP = "this is an SMTP server: check address and port (IMAP is usually port 993)"

const hintHostile = "the server is broken or hostile: it sends too much data or malformed lines"

// hintOfSilence returns advice for a server that does not answer.
func hintOfSilence(mode probes.TLSMode, op string) string {
	switch {
	case mode != probes.Implicit && op == opGreeting:
		return "the server sends no greeting: if the port expects TLS first, set imap_tls: implicit (usually port 993)"
	case mode == probes.Implicit && op == opTLS:
		return "the server is silent: if the port is for STARTTLS (143), set imap_tls: starttls"
	}
	return "the server is silent"
}

// hintOfClearText returns advice for a server that answers the TLS handshake with clear text.
func (m *Mailbox) hintOfClearText(text string) string {
	switch {
	case isSMTPGreeting(text):
		return hintSMTP
	case strings.HasPrefix(text, "* ") && m.cfg.TLS == probes.Implicit:
		_, port, _ := net.SplitHostPort(m.cfg.Address)
		return "the server greets in clear text on port " + port + ": set imap_tls: starttls"
	case m.cfg.TLS == probes.Implicit:
		return "the port does not speak TLS: check address; a port for STARTTLS (143) needs imap_tls: starttls"
	}
	return "STARTTLS was not followed by TLS: " + hintAttacker
}

// hintOfFolder returns advice for a missing folder.
func (c *connection) hintOfFolder() string {
	f := c.opening
	if f == nil {
		return "there is no such folder: check its name in the configuration"
	}

	name := probes.Clean(f.Name)
	switch {
	case f.discovered:
		return fmt.Sprintf("the server lists the folder %q but does not open it: set junk: to the right one", name)
	case f.Role == reader.Other:
		return fmt.Sprintf("there is no folder %q: correct its name in folders:, or leave it out", name)
	case f.Role == reader.Junk:
		return fmt.Sprintf("there is no folder %q: set junk: to the name of one that exists, or leave it out", name)
	}
	return fmt.Sprintf("there is no folder %q: set folder: to the one in which test messages arrive", name)
}

// hintOfLogin returns advice for a login that was refused without a reason.
func hintOfLogin(low string) string {
	if strings.Contains(low, "authenticate failed") {
		return "wrong user name or password, or the provider refuses passwords for IMAP: Microsoft 365 requires a token"
	}
	return "the server refuses the login: check user name and password, and that IMAP is allowed for the account"
}
