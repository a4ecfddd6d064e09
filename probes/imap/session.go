package imap

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"mailquorum/probes/transcript"
)

// session watches the folders of a mailbox over one connection. Only Run's goroutine calls its
// methods, except for recordMessageCount.
type session struct {
	connection

	newMail  chan struct{}                  // capacity 1: the server sent EXISTS
	exists   atomic.Pointer[existsResponse] // the last EXISTS since the folder was listed
	selected *folder

	isReadOnly bool // the selected folder

	canIdle    bool
	canDelete  bool
	nextScan   time.Time
	nextStatus time.Time
}

// existsResponse is a message count and the time at which the server sent it. That is the
// arrival time of new messages up to that count.
type existsResponse struct {
	messages uint32
	at       time.Time
}

// runSession connects, logs in and watches until ctx ends or something fails. It returns the
// time since the first complete scan, and the failure. It calls loggedIn once the login has succeeded.
func (m *Mailbox) runSession(ctx context.Context, loggedIn func()) (up time.Duration, f *failure) {
	tap := transcript.New(transcript.IMAP)
	m.mu.Lock()
	m.tap = tap
	m.mu.Unlock()
	defer func() { m.saveTranscript(ctx, tap, f) }()

	w, err := m.connect(ctx, tap)
	if err != nil {
		return 0, asFailure(err)
	}
	defer w.release()

	s := &session{connection: connection{m: m, wire: w, tap: tap}, newMail: make(chan struct{}, 1)}
	s.client = imapclient.New(s.wire, &imapclient.Options{
		UnilateralDataHandler: &imapclient.UnilateralDataHandler{Mailbox: s.recordMessageCount},
	})
	defer s.client.Close()

	if err := s.begin(ctx); err != nil {
		return 0, asFailure(err)
	}
	loggedIn()

	if err := s.scan(ctx); err != nil {
		return 0, asFailure(err)
	}

	began := time.Now()
	err = s.watchMailbox(ctx)
	return time.Since(began), asFailure(err)
}

// recordMessageCount is called from the library's goroutine.
func (s *session) recordMessageCount(d *imapclient.UnilateralDataMailbox) {
	if d.NumMessages == nil {
		return
	}
	s.exists.Store(&existsResponse{*d.NumMessages, time.Now()})
	s.signalNewMail()
}

func (s *session) signalNewMail() {
	select {
	case s.newMail <- struct{}{}:
	default:
	}
}

// takeNewMailSignal reports whether the server announced mail since the last call.
func (s *session) takeNewMailSignal() bool {
	select {
	case <-s.newMail:
		return true
	default:
		return false
	}
}

// begin reads the greeting, logs in and reads the server's capabilities.
func (s *session) begin(ctx context.Context) error {
	if err := s.greetAndLogIn(ctx); err != nil {
		return err
	}
	s.m.recorder.RecordLoggedIn(s.wire.tls)

	// After the login the library sends CAPABILITY from its own goroutine, and hangs if
	// we are in IDLE by then. After a NOOP, fetchCapabilities waits for that command.
	if err := s.sendNoop(); err != nil {
		return err
	}
	if err := s.fetchCapabilities(); err != nil {
		return err
	}
	if err := s.sendID(); err != nil {
		return err
	}

	s.canIdle = s.caps.Has(imap.CapIdle)
	s.canDelete = s.caps.Has(imap.CapUIDPlus)
	return s.findFolders()
}
