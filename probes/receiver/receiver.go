// Package receiver is a host's own mail server, which receives its outbound canaries and nothing else. It
// implements reader.Reader. It has no queue and never opens a connection, so it can neither relay nor bounce.
//
//	receiver.go  opens the port, and tells the handler what has arrived and when mail may have been kept out
//	session.go   the SMTP commands: one recipient, and only mail with a tag of ours
//	limits.go    what a connection may use, and which one must go when there are too many
//	checks.go    hands the canaries of `mailquorum check` to that command
//	tls.go       the certificates for STARTTLS, and why a handshake has failed
package receiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/emersion/go-smtp"

	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
)

const (
	// troublePause is the shortest time between two failures that the limits cause. The trouble is over
	// once that long has passed without any.
	troublePause = 10 * time.Second

	inbox = "INBOX" // the folder of all sightings

	defaultBackoff = 30 * time.Second
	defaultIdle    = 5 * time.Minute
)

// Receiver is an SMTP server that implements reader.Reader.
//
// While it listens, it reports a complete scan at once whenever one is requested. It reports a failure
// with the outcome probes.Unknown instead while it cannot listen, and while its limits keep out
// a real sender's connections. The next scan says that this is over.
type Receiver struct {
	storeless
	cfg        reader.Config
	recorder   *reader.Recorder
	checks     *checks
	uid        uint32 // of the newest message
	scans      chan struct{}
	troubles   chan error // why a sender may have been kept out
	deliveries chan delivery
}

// delivery is a message on its way from a session to the goroutine of Run.
type delivery struct {
	mail  reader.Sighting
	reply chan error // has room for the answer; nil accepts the message
}

// New returns a receiver. Of the configuration it uses Name, Address, Listen, Host, TLSConfig, Keys, Senders,
// Backoff and Idle.
func New(c reader.Config, h reader.Handler) *Receiver {
	c.Backoff = cmp.Or(c.Backoff, defaultBackoff)
	c.Idle = cmp.Or(c.Idle, defaultIdle)
	if c.Listen == nil {
		c.Listen = func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	}

	return &Receiver{
		cfg:        c,
		recorder:   reader.NewRecorder(c, h),
		checks:     newChecks(c),
		scans:      make(chan struct{}, 1),
		troubles:   make(chan error, 1),
		deliveries: make(chan delivery),
	}
}

// Run implements reader.Reader. When it returns, the port and all connections are closed.
func (r *Receiver) Run(ctx context.Context) error {
	if !probes.ValidHost(r.cfg.Host) || len(r.cfg.Keys) == 0 {
		return errors.New("the receiver needs a public name and a key")
	}

	var err error
	r.cfg.TLSConfig, err = newTLSConfig(r.cfg.TLSConfig, r.cfg.Host)
	if err != nil {
		return fmt.Errorf("making a certificate: %w", err)
	}

	for {
		err := r.serve(ctx)
		if ctx.Err() != nil {
			return nil
		}
		r.fail(fmt.Errorf("this host cannot receive mail: %w", err), hintOfListenError(err))

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(r.cfg.Backoff):
		}
	}
}

// serve opens the port, and receives mail until ctx ends or the port fails.
func (r *Receiver) serve(ctx context.Context) error {
	l, err := r.cfg.Listen(r.cfg.Address)
	if err != nil {
		return err
	}

	ctx, stop := context.WithCancelCause(ctx)
	port := newPort(l, r.reportTrouble, r.checks.setHandshake)
	server := r.newServer(ctx)
	served := make(chan struct{})
	go func() {
		defer close(served)
		stop(server.Serve(port))
	}()

	r.callHandler(ctx)

	port.Close()
	<-served
	port.closeConns()
	_ = server.Shutdown(context.Background()) // waits for the sessions; it fails because the port is closed already
	return context.Cause(ctx)
}

func (r *Receiver) newServer(ctx context.Context) *smtp.Server {
	s := smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) { return r.newSession(ctx, c), nil }))
	s.Domain = r.cfg.Host
	s.TLSConfig = r.cfg.TLSConfig
	s.MaxMessageBytes = maxMessageSize
	s.MaxLineLength = maxLineLength
	s.MaxRecipients = maxRecipients
	s.ErrorLog = log.New(io.Discard, "", 0) // strangers must not be able to fill the log
	return s
}

// callHandler passes all events to the handler, until ctx ends.
func (r *Receiver) callHandler(ctx context.Context) {
	var pause <-chan time.Time // nil unless there is trouble
	scanOrFail := func() {
		select {
		case err := <-r.troubles:
			r.fail(err, hintCrowded)
			pause = time.After(troublePause)
		default:
			r.checks.setFailure("", "")
			recordScan(r.recorder, time.Now())
			pause = nil
		}
	}

	scanOrFail()
	for idle := time.Tick(r.cfg.Idle); ; {
		troubles := r.troubles
		if pause != nil {
			troubles = nil
		}

		select {
		case <-ctx.Done():
			return
		case d := <-r.deliveries:
			d.reply <- r.recordMail(d.mail)
		case err := <-troubles:
			r.fail(err, hintCrowded)
			pause = time.After(troublePause)
		case <-pause:
			scanOrFail()
		case <-idle:
			r.Scan()
		case <-r.scans:
			if pause == nil {
				scanOrFail()
			}
		}
	}
}

// recordScan records that all mail up to some time was seen.
func recordScan(r *reader.Recorder, asOf time.Time) {
	r.RecordLogin(false) // there is no session that could be stale
	r.RecordScan(asOf, time.Time{})
}

// recordMail passes a message to the handler, and returns the reply that refuses it, or nil.
func (r *Receiver) recordMail(mail reader.Sighting) error {
	r.uid++
	mail.UID = r.uid
	mail.At = time.Now()

	owner := r.recorder.RecordMail(&reader.Folder{Name: inbox}, []reader.Sighting{mail})[0]
	if owner == reader.Ours || owner == reader.Quoted {
		r.recorder.MayDelete() // writes the outcome to disk; if that fails, a second copy would not help
		return nil
	}
	if r.checks.keep(mail) {
		return nil
	}

	// A check may have the port while the daemon is stopped, or the daemon may be unable to read its journal.
	// A bounce would then be held against the domain.
	if _, hasOurTag := message.SearchTags(mail.Text, r.cfg.Keys); hasOurTag {
		return errTryLater
	}
	return errNoCanary
}

// reportTrouble notes that a limit has kept out a real sender. It does not block.
func (r *Receiver) reportTrouble(err error) {
	select {
	case r.troubles <- err:
	default:
	}
}

func (r *Receiver) fail(err error, hint string) {
	r.checks.setFailure(err.Error(), hint)
	r.recorder.RecordFailure(newFailure(err, hint))
}

func newFailure(err error, hint string) *probes.Error {
	return &probes.Error{Outcome: probes.Unknown, Temporary: true, Err: err, Hint: hint}
}

const hintCrowded = "senders will try again; " +
	"if this goes on, look at who connects to port 25, and block them in the firewall"

func hintOfListenError(err error) string {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return "another program has the port, probably a mail server such as Postfix or Exim: stop it, " +
			"or set receiver.listen to this host's public address if that program needs only 127.0.0.1"
	case errors.Is(err, os.ErrPermission):
		return "a port below 1024 needs root or CAP_NET_BIND_SERVICE: use the packaged systemd unit, " +
			"or forward port 25 to a higher port and set receiver.listen to that"
	case probes.IsResourceExhausted(err):
		return "this process is out of open files or memory: raise its limits"
	}
	return "check that receiver.listen names an address of this host"
}

// LastHandshakeFailure implements HandshakeWatcher.
func (r *Receiver) LastHandshakeFailure() HandshakeFailure { return r.checks.lastHandshake() }

// Scan implements reader.Reader.
func (r *Receiver) Scan() {
	select {
	case r.scans <- struct{}{}:
	default:
	}
}

// storeless has the methods of a reader.Reader that keeps no mail.
type storeless struct{}

// Expect does nothing, because mail needs no polling.
func (storeless) Expect(time.Duration) {}

// FolderPlaces returns nil, because no mail is stored.
func (storeless) FolderPlaces() map[string]reader.Place { return nil }

// FailureTranscript returns no lines: the dialogues are those of strangers.
func (storeless) FailureTranscript() probes.Transcript { return probes.Transcript{} }

// CurrentTranscript returns no lines either.
func (storeless) CurrentTranscript() probes.Transcript { return probes.Transcript{} }
