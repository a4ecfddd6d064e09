package smtp

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/guard"
	"mailquorum/probes/oauth"
	"mailquorum/probes/transcript"
)

var (
	errNoAuth    = errors.New("the server offers no AUTH")
	errMechanism = errors.New("the server does not offer the mechanism")
	errClearText = errors.New("a password is not sent over a connection without TLS")
)

// session is the dialogue with a server, from the dial to QUIT. One goroutine uses it.
type session struct {
	cfg      Config
	progress func(probes.Timing)
	result   Result
	token    secret.Secret   // in place of a password
	tap      *transcript.Tap // records the dialogue, knows the secrets

	stage          probes.Stage // the current stage
	targets        []target     // the servers to try, once they are looked up
	server         string       // name of the server, for its certificate
	connecting     time.Time    // start of the stage connect at the first server
	hasFallback    bool         // there are several servers to try
	deadline       time.Time    // of the submission
	serverDeadline time.Time    // for this server to accept DATA
	size           int          // of the message, in bytes
	messageSent    bool         // the final dot was written

	connection
}

// connection is the part of a session that starts anew with each server.
type connection struct {
	guard  *guard.Conn  // around the connection, once there is one
	stop   func() bool  // ends the guard's watch over the context
	conn   net.Conn     // the guard, or TLS over it, with the tap on top
	wire   *wire        // conn as the library sees it
	client *smtp.Client // once the server has been greeted
	silent bool         // the server sent no byte of its clear-text greeting
	broken bool         // the dialogue is out of step: no QUIT
}

func newSession(cfg Config, tok secret.Secret, progress func(probes.Timing)) *session {
	s := &session{
		cfg:      cfg,
		progress: progress,
		token:    tok,
		tap:      transcript.New(transcript.SMTP),
		stage:    probes.StageResolve,
	}

	s.tap.AddSecrets(tok.RevealValue())
	if pw := cfg.Password.RevealValue(); pw != "" {
		s.tap.AddSecrets(pw, "\x00"+cfg.Username+"\x00"+pw)
	}
	return s
}

// redactTags keeps the message's MACs out of replies, errors and the transcript.
func (s *session) redactTags(message Message) {
	header, _, _ := bytes.Cut(message.Content, []byte("\r\n\r\n"))
	s.tap.SetTags(strings.Join([]string{message.ID, s.cfg.From, s.cfg.To, string(header)}, " "))
}

// withTimeout puts the submission's time-out on ctx.
func (s *session) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	d := s.cfg.timeout()
	timedOut := probes.NewTimeout("the dialogue did not end", d)
	return context.WithTimeoutCause(ctx, d, timedOut)
}

// open connects to the first of the targets, starts TLS and logs in, as configured.
func (s *session) open(ctx context.Context, targets []target) error {
	text, err := s.connectServer(ctx, targets)
	if err != nil {
		return err
	}
	connecting := time.Since(s.connecting)

	if s.cfg.TLS == probes.Implicit {
		s.stage = probes.StageTLS
		began := time.Now()
		if err := s.handshake(ctx); err != nil {
			return err
		}
		s.recordTiming(probes.StageTLS, time.Since(began))
		text = newTextConn(s.conn)
	}

	s.stage = probes.StageConnect
	began := time.Now()
	if s.cfg.TLS == probes.Implicit {
		if err := text.readGreeting(); err != nil {
			return err
		}
	}

	if s.cfg.TLS == probes.Implicit || s.cfg.TLS == probes.Plain {
		if err := s.hello(text); err != nil {
			return err
		}
		s.recordTiming(probes.StageConnect, connecting+time.Since(began))
		return s.authenticate()
	}

	extensions, err := text.ehlo(s.cfg.hello())
	if err != nil {
		return err
	}
	s.recordTiming(probes.StageConnect, connecting+time.Since(began))

	if err := s.upgrade(ctx, text, extensions); err != nil {
		return err
	}
	return s.authenticate()
}

// upgrade runs STARTTLS, the handshake and the second EHLO (RFC 3207 section 4.2) as one stage.
func (s *session) upgrade(ctx context.Context, text *textConn, extensions []string) error {
	s.stage = probes.StageTLS
	began := time.Now()
	if err := text.starttls(extensions); err != nil {
		return err
	}

	if err := s.handshake(ctx); err != nil {
		return err
	}
	if err := s.hello(newTextConn(s.conn)); err != nil {
		return err
	}
	s.recordTiming(probes.StageTLS, time.Since(began))
	return nil
}

// handshake starts TLS. It never resumes a session, so each canary verifies the certificate.
func (s *session) handshake(ctx context.Context) error {
	s.guard.SetLimits(guard.Handshake, s.serverDeadline)
	c := tls.Client(s.guard, probes.NewTLSConfig(s.cfg.TLSConfig, s.server))
	err := c.HandshakeContext(ctx)
	s.result.TLS = probes.DescribeHandshake(c.ConnectionState(), err)
	if err != nil {
		return err
	}

	s.conn = s.tap.Conn(c)
	s.tap.Note("%s, %s", s.result.TLS.Version, s.result.TLS.Cipher)
	return nil
}

// hello sends EHLO and hands the connection to the library.
func (s *session) hello(text *textConn) error {
	s.setReplyLimits()
	extensions, err := text.ehlo(s.cfg.hello())
	if err != nil {
		return err
	}

	s.wire = newWire(text, extensions)
	s.client = smtp.NewClient(s.wire)
	s.client.CommandTimeout = s.cfg.timeout() // the guard's deadline is the earlier one
	s.client.SubmissionTimeout = s.cfg.timeout()
	return s.client.Hello(s.cfg.hello()) // the wire answers it
}

// setReplyLimits gives the server the budget for one reply.
func (s *session) setReplyLimits() { s.guard.SetLimits(guard.SMTPReply, s.serverDeadline) }

// authenticate logs in if there is a username.
func (s *session) authenticate() error {
	if s.cfg.Username == "" {
		return nil
	}

	s.stage = probes.StageAuth
	began := time.Now()

	// Validate checks this too, but no code path may send a password unprotected.
	allowsClearText := s.cfg.TLS == probes.Plain && s.cfg.AllowPlainAuth
	if !s.result.TLS.Verified && !allowsClearText {
		return errClearText
	}
	mech, err := s.chooseMechanism()
	if err != nil {
		return err
	}

	s.setReplyLimits()
	s.tap.Note("logging in as %s", s.cfg.Username)
	s.tap.SetClientPaused(true)
	err = s.wire.checkTruncation(s.client.Auth(mech))
	s.tap.SetClientPaused(false)
	if err != nil {
		return err
	}

	s.recordTiming(probes.StageAuth, time.Since(began))
	return nil
}

// chooseMechanism returns the best allowed mechanism that the server offers.
func (s *session) chooseMechanism() (sasl.Client, error) {
	if ok, _ := s.client.Extension("AUTH"); !ok {
		return nil, errNoAuth
	}

	choice, _ := probes.LoginMechanisms(s.cfg.Mechanism, s.cfg.Tokens != nil) // validated
	for _, name := range choice {
		if s.client.SupportsAuth(name) {
			return s.saslClient(name), nil
		}
	}
	return nil, errMechanism
}

func (s *session) saslClient(name string) sasl.Client {
	user := s.cfg.Username
	password := s.cfg.Password.RevealValue()
	switch name {
	case probes.MechanismPlain:
		return sasl.NewPlainClient("", user, password)
	case probes.MechanismLogin:
		return &loginClient{user, password}
	}

	m := oauth.NewMechanism(name, user, s.cfg.Address, s.token)
	_, initial, _ := m.Start()
	s.tap.AddSecrets(string(initial))
	return m
}

// loginClient implements LOGIN. It answers any two challenges with name and password,
// whereas go-sasl requires the exact text "Password:".
type loginClient struct{ user, password string }

func (l *loginClient) Start() (string, []byte, error) { return "LOGIN", nil, nil }

func (l *loginClient) Next([]byte) ([]byte, error) {
	for _, answer := range []*string{&l.user, &l.password} {
		if *answer != "" {
			out := []byte(*answer)
			*answer = ""
			return out, nil
		}
	}
	return nil, sasl.ErrUnexpectedServerChallenge
}

// sendMessage runs the stages envelope and data.
func (s *session) sendMessage(message Message) error {
	s.stage = probes.StageEnvelope
	s.size = len(message.Content)
	s.redactTags(message)
	began := time.Now()

	mail := &smtp.MailOptions{Size: int64(s.size)}
	var rcpt *smtp.RcptOptions
	if message.ID != "" { // the library sends it only if the server offers DSN
		mail.Return = smtp.DSNReturnHeaders
		mail.EnvelopeID = message.ID
		rcpt = &smtp.RcptOptions{Notify: []smtp.DSNNotify{smtp.DSNNotifyFailure}}
	}

	s.setReplyLimits()
	if err := s.wire.checkTruncation(s.client.Mail(s.cfg.From, mail)); err != nil {
		return err
	}

	s.setReplyLimits()
	if err := s.wire.checkTruncation(s.client.Rcpt(s.cfg.To, rcpt)); err != nil {
		return err
	}
	s.recordTiming(probes.StageEnvelope, time.Since(began))

	s.stage = probes.StageData
	began = time.Now()
	s.setReplyLimits()
	w, err := s.client.Data()
	if err := s.wire.checkTruncation(err); err != nil {
		return err
	}
	reply, err := s.sendContent(w, message.Content)
	if err != nil {
		return err
	}

	s.result.Accepted = time.Now()
	s.result.Reply = reply
	s.result.QueueID = queueID(reply.Text)
	s.recordTiming(probes.StageData, s.result.Accepted.Sub(began))
	return nil
}

// sendContent writes the message and reads the final reply. The server may deliver the message
// as soon as the final dot is written, and not before (RFC 5321 section 4.1.1.4).
func (s *session) sendContent(w *smtp.DataCommand, message []byte) (probes.Reply, error) {
	s.tap.Note("the message, %d bytes", len(message))
	s.tap.SetClientPaused(true)
	if _, err := w.Write(message); err != nil {
		return probes.Reply{}, fmt.Errorf("sending the message: %w", err)
	}

	s.serverDeadline = s.deadline // too late to try another server
	s.setReplyLimits()
	resp, err := w.CloseWithResponse()
	s.tap.SetClientPaused(false)
	s.messageSent = s.wire.writeErr == nil

	if err := s.wire.checkTruncation(nil); err != nil {
		return probes.Reply{}, err
	}
	if reply, ok := s.replyFromError(err); ok && reply.Code/100 == 2 { // the first digit counts, RFC 5321 section 4.2.1
		return reply, nil
	}
	if err != nil {
		return probes.Reply{}, err
	}
	return s.newReply(250, resp.StatusText), nil
}

// recordTiming stores the duration of a stage. It keeps the timings in stage order, although
// implicit TLS ends before the greeting.
func (s *session) recordTiming(stage probes.Stage, d time.Duration) {
	t := probes.Timing{Stage: stage, Duration: d}
	ts := s.result.Timings
	at, _ := slices.BinarySearchFunc(ts, stage, func(t probes.Timing, s probes.Stage) int { return int(t.Stage) - int(s) })
	s.result.Timings = slices.Insert(ts, at, t)
	if s.progress != nil {
		s.progress(t)
	}
}

// buildResult returns the result of a dialogue that ended with err, which may be nil.
func (s *session) buildResult(ctx context.Context, err error) (Result, *probes.Error) {
	if err == nil {
		s.result.Dialogue = s.tap.Transcript()
		return s.result, nil
	}

	e := s.translateError(ctx, err)
	s.tap.Note("%s: %s", e.Outcome, e)
	s.result.Dialogue = s.tap.Transcript()
	return s.result, e
}

// stopContextWatch detaches the connection from the context. If the context has already
// ended, the connection is closed.
func (s *session) stopContextWatch() {
	if s.guard != nil && !s.stop() {
		s.broken = true
	}
}

// quitGrace limits the wait for the reply to QUIT.
const quitGrace = time.Second

// close sends QUIT unless the dialogue is broken, and closes the connection.
func (s *session) close() {
	if s.guard == nil {
		return // never connected
	}
	if !s.broken {
		s.guard.SetLimits(guard.SMTPReply, time.Now().Add(quitGrace))
		if _, err := io.WriteString(s.conn, "QUIT\r\n"); err == nil {
			s.conn.Read(make([]byte, 512)) // the reply, if any: the outcome is known
		}
	}
	s.guard.Close()
}
