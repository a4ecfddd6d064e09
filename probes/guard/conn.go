// Package guard protects a mail library from a broken or hostile server. It enforces three
// limits that the library cannot lift:
//
//   - the bytes that the server may send in one step of the dialogue
//   - a deadline for that step
//   - the syntax of IMAP responses, some of which hang go-imap
//
// TLS goes between the Conn and the IMAP check, which needs plain text:
//
//	g := guard.New(conn, guard.Handshake, deadline)
//	c := imapclient.New(g.WrapIMAP(tls.Client(g, config)), options)
//	g.SetLimits(guard.IMAPReply, time.Now().Add(timeout)) // before each command
//	err := g.CauseOf(c.Noop().Wait())
//
// A violation trips the guard for good. It closes the connection, and every Read and Write
// returns the reason.
package guard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// Budget limits the bytes that a server may send in one step, including TLS overhead.
type Budget uint8

// The budgets. Each is several times the largest answer of a healthy server.
const (
	// Handshake covers the TLS handshake and the greeting. crypto/tls accepts
	// certificate messages of up to 256 KiB.
	Handshake Budget = iota + 1
	// SMTPReply covers one reply: EHLO has about 20 lines of at most 512 bytes.
	SMTPReply
	// IMAPReply covers a command that fetches no mail, and unsolicited responses
	// of about 40 bytes for each mail that arrives meanwhile.
	IMAPReply
	// IMAPIdle covers one IDLE command.
	IMAPIdle
	// IMAPFetch covers one FETCH: twice 64 headers of 64 KiB. Limit the number and
	// size of the parts that you fetch, or any sender can exceed it.
	IMAPFetch
)

var budgets = [...]struct {
	name  string
	bytes int64
}{
	0:         {"none", 0},
	Handshake: {"handshake", 512 << 10},
	SMTPReply: {"SMTP reply", 64 << 10},
	IMAPReply: {"IMAP reply", 1 << 20},
	IMAPIdle:  {"IMAP idle", 1 << 20},
	IMAPFetch: {"IMAP fetch", 8 << 20},
}

// Bytes returns the budget's size.
func (b Budget) Bytes() int64 { return budgets[b].bytes }

// String returns the budget's name for error messages.
func (b Budget) String() string { return budgets[b].name }

// The reasons for which a guard trips, for errors.Is.
var (
	ErrBytes    = errors.New("server sent more than the budget")
	ErrDeadline = errors.New("deadline passed") // is also an os.ErrDeadlineExceeded
	ErrLine     = errors.New("line too long")
	ErrLiteral  = errors.New("literal too long")
	ErrResponse = errors.New("malformed response")
	ErrContext  = errors.New("cancelled") // also wraps the context's cause
)

// Error is the reason why a guard tripped.
type Error struct {
	Kind   error  // one of the above
	Budget Budget // in force at that time
	Detail string // may be empty; never holds text from the server
	Cause  error  // of ErrContext
}

// Error names the limit that was exceeded.
func (e *Error) Error() string {
	msg := "guard: " + e.Budget.String() + ": " + e.Kind.Error()
	switch {
	case e.Cause != nil:
		msg += ": " + e.Cause.Error()
	case e.Kind == ErrBytes:
		msg += fmt.Sprintf(" of %d bytes", e.Budget.Bytes())
	case e.Detail != "":
		msg += ": " + e.Detail
	}
	return msg
}

// Unwrap returns the kind, the cause, and os.ErrDeadlineExceeded for ErrDeadline.
func (e *Error) Unwrap() []error {
	errs := []error{e.Kind}
	if e.Cause != nil {
		errs = append(errs, e.Cause)
	}
	if e.Kind == ErrDeadline {
		errs = append(errs, os.ErrDeadlineExceeded)
	}
	return errs
}

// Timeout implements net.Error. It is true for ErrDeadline.
func (e *Error) Timeout() bool { return e.Kind == ErrDeadline }

// Temporary is false: a tripped guard stays tripped.
func (e *Error) Temporary() bool { return false }

// Conn is a guarded connection. It is safe for concurrent use.
type Conn struct {
	net.Conn
	left atomic.Int64          // bytes that may still be read in this step
	trip atomic.Pointer[Error] // nil until the guard trips

	mu        sync.Mutex
	budget    Budget
	limit     time.Time // ours; never zero
	wantRead  time.Time // the library's deadline; zero: none
	wantWrite time.Time
}

// New guards a connection, with the limits for its first step.
func New(c net.Conn, b Budget, deadline time.Time) *Conn {
	g := &Conn{Conn: c}
	g.SetLimits(b, deadline)
	return g
}

// SetLimits starts a step of the dialogue with a fresh budget and a deadline. The zero time
// counts as past. A tripped guard stays tripped.
func (g *Conn) SetLimits(b Budget, deadline time.Time) {
	if deadline.IsZero() {
		deadline = time.Unix(1, 0) // net.Conn takes the zero time for "no deadline"
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.budget = b
	g.limit = deadline
	g.left.Store(b.Bytes())

	// On a closed connection the next Read or Write fails.
	g.Conn.SetReadDeadline(earlierDeadline(g.wantRead, deadline))
	g.Conn.SetWriteDeadline(earlierDeadline(g.wantWrite, deadline))
}

// earlierDeadline returns the library's deadline if it is earlier than our limit.
func earlierDeadline(want, limit time.Time) time.Time {
	if want.IsZero() || want.After(limit) {
		return limit
	}
	return want
}

// WatchContext trips the guard when ctx ends. Call stop, as with context.AfterFunc,
// when the dialogue is over.
func (g *Conn) WatchContext(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() {
		g.fail(&Error{Kind: ErrContext, Cause: context.Cause(ctx)})
	})
}

// Err returns the *Error that tripped the guard, or nil.
func (g *Conn) Err() error {
	if e := g.trip.Load(); e != nil {
		return e
	}
	return nil
}

// CauseOf replaces a non-nil err with the guard's error if the guard tripped. Call it before
// classifying an error, because go-imap does not wrap errors.
func (g *Conn) CauseOf(err error) error {
	if e := g.trip.Load(); e != nil && err != nil {
		return e
	}
	return err
}

// fail trips the guard and closes the connection. It returns the first reason.
func (g *Conn) fail(e *Error) error {
	g.mu.Lock()
	e.Budget = g.budget
	g.mu.Unlock()

	if g.trip.CompareAndSwap(nil, e) {
		g.Conn.Close()
	}
	return g.trip.Load()
}

// Read reads within the budget. A read that exceeds it returns no data.
func (g *Conn) Read(b []byte) (int, error) {
	for {
		if e := g.trip.Load(); e != nil {
			return 0, e
		}

		if room := max(g.left.Load(), 0) + 1; int64(len(b)) > room {
			b = b[:room]
		}
		n, err := g.Conn.Read(b)
		if n > 0 && g.left.Add(-int64(n)) < 0 {
			return 0, g.fail(&Error{Kind: ErrBytes})
		}
		if err == nil || n > 0 {
			return n, err
		}

		if again, err := g.classifyTimeout(err, &g.wantRead); !again {
			return 0, err
		}
	}
}

// Write writes until the deadline.
func (g *Conn) Write(b []byte) (sent int, err error) {
	for {
		if e := g.trip.Load(); e != nil {
			return sent, e
		}

		n, err := g.Conn.Write(b[sent:])
		sent += n
		if err == nil {
			return sent, nil
		}
		if again, err := g.classifyTimeout(err, &g.wantWrite); !again {
			return sent, err
		}
	}
}

// classifyTimeout trips the guard if our deadline passed, and returns err if the library's did.
// It asks for a retry if SetLimits moved the deadline just as it expired.
func (g *Conn) classifyTimeout(err error, want *time.Time) (again bool, _ error) {
	if e := g.trip.Load(); e != nil {
		return false, e
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false, err
	}

	now := time.Now()
	g.mu.Lock()
	ours := !now.Before(g.limit)
	theirs := !want.IsZero() && !now.Before(*want)
	g.mu.Unlock()

	if ours {
		return false, g.fail(&Error{Kind: ErrDeadline})
	}
	return !theirs, err
}

// SetDeadline sets both deadlines, within the guard's own.
func (g *Conn) SetDeadline(t time.Time) error {
	return errors.Join(g.SetReadDeadline(t), g.SetWriteDeadline(t))
}

// SetReadDeadline sets the read deadline, within the guard's own.
func (g *Conn) SetReadDeadline(t time.Time) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wantRead = t
	return g.Conn.SetReadDeadline(earlierDeadline(t, g.limit))
}

// SetWriteDeadline sets the write deadline, within the guard's own.
func (g *Conn) SetWriteDeadline(t time.Time) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wantWrite = t
	return g.Conn.SetWriteDeadline(earlierDeadline(t, g.limit))
}
