// Package smtp submits a canary to the provider. It returns the duration of each stage, or
// the stage and the reason of a failure.
//
// It uses go-smtp's client, but dials, guards and encrypts each connection itself.
// session.translateError turns every error of a dialogue into a *probes.Error.
package smtp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/guard"
	"mailquorum/probes/oauth"
)

// Result describes a submission. After a failure it is filled as far as the dialogue got.
type Result struct {
	Timings  []probes.Timing // of the stages passed, in the order of the dialogue; a failed stage has none
	Accepted time.Time       // arrival of the final reply, with a monotonic reading; transit starts here
	Reply    probes.Reply    // the final reply, or the refusal
	QueueID  string          // from the final reply; empty where the server names none
	TLS      probes.TLSFacts // zero without TLS
	Egress   string          // local address of the connection
	Server   string          // remote address of the connection
	Reused   bool            // sent on a kept connection, so Timings start at the envelope

	Dialogue probes.Transcript // without secrets and without the message

	preferred *serverFailure // see ResultAfterGreylisting
}

// Message is a mail with its envelope.
type Message struct {
	Content  []byte // from message.Message.Bytes
	From, To string // return path and recipient of this message; empty: those of the Config

	// ID is the ENVID for a server that offers DSN (RFC 3461 section 4.4). A bounce returns
	// it as Original-Envelope-Id. It has at most 100 letters, digits and . _ - and may be empty.
	ID string
}

// Limits for Message.ID. RFC 3461 allows more characters, but they would need encoding.
const (
	maxEnvelopeID   = 100
	envelopeIDChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
)

// Send submits the message on a new connection. It blocks for at most cfg.Timeout, plus a
// second for QUIT and the time for the lookups and a token. It retries once if a token was revoked.
// An error is always a *probes.Error without secrets.
//
// Send calls progress, if not nil, after each stage and on the same goroutine. The stages
// start again with a new token, the next server, or the fallback to clear text.
//
// When ctx ends, the error wraps context.Cause(ctx). The outcome is Ambiguous if the whole
// message was sent. Otherwise it is Failed for a deadline and Unknown for a cancellation.
func Send(ctx context.Context, cfg Config, message Message, progress func(probes.Timing)) (Result, error) {
	cfg, message, err := prepare(cfg, message)
	if err != nil {
		return Result{}, err
	}

	s, res, err := dialAndSubmit(ctx, cfg, message, progress)
	if s != nil {
		s.close()
	}
	return res, err
}

// prepare copies the message's envelope into the configuration, validates both, and signs
// the message. An error is our own fault, so its outcome is Unknown.
func prepare(cfg Config, message Message) (Config, Message, error) {
	cfg.From = cmp.Or(message.From, cfg.From)
	cfg.To = cmp.Or(message.To, cfg.To)

	err := cfg.Validate()
	if len(message.Content) == 0 {
		err = errors.Join(err, errors.New("the message is empty"))
	}
	if len(message.ID) > maxEnvelopeID || strings.Trim(message.ID, envelopeIDChars) != "" {
		err = errors.Join(err, fmt.Errorf("envelope id: %q: expected at most %d letters, digits and . _ -",
			probes.Clean(message.ID), maxEnvelopeID))
	}

	if err == nil && cfg.DKIM != nil {
		message.Content, err = cfg.DKIM.sign(message.Content)
	}
	if err != nil {
		return cfg, message, &probes.Error{
			Stage:   probes.StageNone,
			Outcome: probes.Unknown,
			Hint:    "correct the configuration of the route",
			Err:     fmt.Errorf("submitting: %w", err),
		}
	}
	return cfg, message, nil
}

// dialAndSubmit submits on a new connection. The caller must close the session if it is not nil.
func dialAndSubmit(
	ctx context.Context, cfg Config, message Message, progress func(probes.Timing),
) (*session, Result, error) {
	if cfg.TLS == probes.Opportunistic {
		return submitOpportunistic(ctx, cfg, message, progress)
	}

	var res Result
	for attempt := 1; ; attempt++ {
		token, err := accessToken(ctx, cfg)
		if err != nil {
			return nil, res, err
		}

		s := newSession(cfg, token, progress)
		res, err = s.submit(ctx, message)
		isTokenRefused := cfg.Tokens != nil && isLoginRefused(err)
		if !isTokenRefused || attempt > 1 || !cfg.Tokens.Reject(token) {
			return s, res, err
		}
		s.close() // the token may have been revoked: retry with a new one
	}
}

// accessToken gets the token outside of the submission's time-out, so that a slow
// authorization server does not look like a slow provider.
func accessToken(ctx context.Context, cfg Config) (secret.Secret, error) {
	if cfg.Tokens == nil || cfg.Username == "" {
		return secret.Secret{}, nil
	}
	tok, err := cfg.Tokens.Token(ctx)
	if err != nil {
		return secret.Secret{}, oauth.ClassifyError(probes.StageAuth, err)
	}
	return tok, nil
}

// isLoginRefused reports whether the server replied that our credentials are bad.
func isLoginRefused(err error) bool {
	var e *probes.Error
	return errors.As(err, &e) && e.Outcome == probes.AuthFailed && e.Reply.Code != 0
}

// submitOpportunistic tries TLS and then clear text, within one time-out. Broken TLS does
// not stop other mail servers, so it is not an outage.
func submitOpportunistic(
	ctx context.Context, cfg Config, message Message, progress func(probes.Timing),
) (*session, Result, error) {
	s := newSession(cfg, secret.Secret{}, progress)
	res, err := s.submit(ctx, message)
	left := time.Until(s.deadline)
	if e, ok := errors.AsType[*probes.Error](err); !ok || !s.canRetryPlaintext(e) || left <= 0 {
		return s, res, err
	}

	s.close()
	cfg.TLS = probes.Plain
	cfg.Timeout = left
	targets := s.targets
	s = newSession(cfg, secret.Secret{}, progress)
	s.targets = targets
	s.recordTiming(probes.StageResolve, res.Timings[0].Duration)
	s.result.TLS = res.TLS // describes a rejected certificate
	s.result.TLS.Missing = probes.Clean(err.Error())
	res, err = s.offer(ctx, message)
	return s, res, err
}

// canRetryPlaintext reports whether optional TLS failed without a sign of an attack.
func (s *session) canRetryPlaintext(e *probes.Error) bool {
	tlsFailed := e.Stage == probes.StageTLS && e.Outcome == probes.Failed
	return s.cfg.TLS == probes.Opportunistic && tlsFailed && !errors.Is(e, errInjected)
}

// asResult keeps a nil *probes.Error from becoming an error that is not nil.
func asResult(res Result, e *probes.Error) (Result, error) {
	if e == nil {
		return res, nil
	}
	return res, e
}

// Keep limits how long a Sender keeps its connection.
type Keep struct {
	Idle     time.Duration // longest pause; 0: 4 minutes (servers wait 5, RFC 5321 section 4.5.3.2.7)
	Messages int           // for each connection; 0: 100
}

// maxRefusals ends the reuse of a connection. A server slows down or hangs up after many
// errors in one session (Postfix after 10 and 20), and that would look like its own failure.
const maxRefusals = 3

// Sender submits like Send but keeps the connection for the next message. Use it only if a
// provider limits connections or logins: a kept connection does not test the stages before
// the envelope. It silently replaces a dead connection, because healthy servers and NATs
// drop idle ones. It is safe for concurrent use and sends one message at a time.
type Sender struct {
	cfg  Config
	keep Keep

	busy      chan struct{} // locks the fields below
	kept      *session      // nil: none
	idleTimer *time.Timer   // closes it
	sent      int           // messages on it
	refused   int           // of these, refused
	closed    bool
}

// NewSender returns a sender; it connects when there is a message.
func NewSender(cfg Config, keep Keep) *Sender {
	if keep.Idle <= 0 {
		keep.Idle = 4 * time.Minute
	}
	if keep.Messages <= 0 {
		keep.Messages = 100
	}
	return &Sender{cfg: cfg, keep: keep, busy: make(chan struct{}, 1)}
}

// Send works like the function Send. It first waits for earlier messages, until ctx ends.
func (k *Sender) Send(ctx context.Context, message Message, progress func(probes.Timing)) (Result, error) {
	cfg, message, err := prepare(k.cfg, message)
	if err != nil {
		return Result{}, err
	}

	select {
	case k.busy <- struct{}{}:
		defer func() { <-k.busy }()
	case <-ctx.Done():
		return Result{}, &probes.Error{Outcome: probes.Unknown, Temporary: true, Err: context.Cause(ctx)}
	}
	if k.closed {
		return Result{}, &probes.Error{Outcome: probes.Unknown, Err: errors.New("submitting: the sender is closed")}
	}

	if s := k.take(); s != nil {
		began := time.Now()
		s.cfg = cfg
		if res, err, ok := k.reuseSession(ctx, s, message, progress); ok {
			return res, err
		}
		cfg.Timeout = max(cfg.timeout()-time.Since(began), minServerTime)
	}

	s, res, err := dialAndSubmit(ctx, cfg, message, progress)
	k.sent = 0
	k.refused = 0
	k.put(s, err)
	return res, err
}

// Close waits for the current message, then sends QUIT and closes a kept connection.
// QUIT takes at most a second.
func (k *Sender) Close() error {
	k.busy <- struct{}{}
	defer func() { <-k.busy }()
	k.closed = true
	if s := k.take(); s != nil {
		s.close()
	}
	return nil
}

// take removes and returns the kept session, or nil if none is open.
func (k *Sender) take() *session {
	s := k.kept
	k.kept = nil
	if s == nil || !k.idleTimer.Stop() {
		return nil
	}
	return s
}

// put keeps the session for the next message, or closes it.
func (k *Sender) put(s *session, err error) {
	if s == nil {
		return
	}

	k.sent++
	if err != nil {
		k.refused++
	}
	if !s.isReusable(err) || k.sent >= k.keep.Messages || k.refused >= maxRefusals {
		s.close()
		return
	}

	s.guard.SetLimits(guard.SMTPReply, time.Now().Add(k.keep.Idle+quitGrace))
	k.kept = s
	k.idleTimer = time.AfterFunc(k.keep.Idle, func() { s.guard.Close() })
}

// reuseSession submits on a kept session. It returns false if the caller must dial again:
// the connection was dead, or its server failed and there are others.
func (k *Sender) reuseSession(
	ctx context.Context, s *session, message Message, progress func(probes.Timing),
) (res Result, _ error, ok bool) {
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()

	s.startNextMessage(ctx, progress)
	if s.sendRSET() != nil {
		s.stopContextWatch()
		s.broken = true
		s.close()
		return Result{}, nil, false
	}

	res, e := s.buildResult(ctx, s.sendMessage(message))
	s.stopContextWatch()
	canTryOthers := s.hasFallback && ctx.Err() == nil
	if e != nil && canTryOthers && !s.isFinalFailure(ctx, e) {
		s.close()
		return Result{}, nil, false
	}

	res, err := asResult(res, e)
	k.put(s, err)
	return res, err, true
}

// startNextMessage makes an open session ready for another message.
func (s *session) startNextMessage(ctx context.Context, progress func(probes.Timing)) {
	s.progress = progress
	s.stage = probes.StageEnvelope
	s.messageSent = false
	s.result = Result{TLS: s.result.TLS, Egress: s.result.Egress, Server: s.result.Server, Reused: true}

	s.deadline, _ = ctx.Deadline()
	s.serverDeadline = s.deadline

	s.tap.Begin()
	s.tap.Note("reusing the connection to %s", s.result.Server)
	s.stop = s.guard.WatchContext(ctx)
}

// sendRSET checks that the server is still there, within a quarter of the time-out. go-smtp's
// Reset would repeat EHLO, which makes some servers forget the login.
func (s *session) sendRSET() error {
	s.guard.SetLimits(guard.SMTPReply, time.Now().Add(time.Until(s.deadline)/4))
	_, err := newTextConn(s.wire).command("RSET", 250)
	return err
}

// isReusable reports whether the server still listens after a message that ended with err.
func (s *session) isReusable(err error) bool {
	if s.guard == nil || s.guard.Err() != nil || s.broken {
		return false
	}

	var e *probes.Error
	if !errors.As(err, &e) {
		return err == nil
	}
	return e.Stage >= probes.StageEnvelope && e.Reply.Code != 0 && e.Reply.Code != 421
}
