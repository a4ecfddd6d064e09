package memnet

import (
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// conn is one end of an in-memory connection. It behaves as a *net.TCPConn
// does: buffered, with working deadlines, errors of type *net.OpError.
type conn struct {
	local, remote *net.TCPAddr
	r, w          *half
	closed        atomic.Bool
	onClose       func()
}

// Pipe returns the two ends of a buffered in-memory connection that belongs to
// no Network. Unlike net.Pipe, a Write does not wait for the peer's Read (until
// 1 MiB is on the way), so that a failing TLS handshake cannot deadlock.
func Pipe() (net.Conn, net.Conn) {
	a, b := newPair(0)
	a.connect(b, hostAddr(1, 40000), hostAddr(2, 25))
	return a, b
}

func newPair(delay time.Duration) (a, b *conn) {
	forth := newHalf(delay)
	back := newHalf(delay)
	return &conn{r: back, w: forth}, &conn{r: forth, w: back}
}

// connect gives both ends of a pair their addresses.
func (c *conn) connect(peer *conn, local, remote *net.TCPAddr) {
	c.local = local
	c.remote = remote
	peer.local = remote
	peer.remote = local
}

// IsClosed reports whether either end has closed, without reading.
func (c *conn) IsClosed() bool {
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	return c.r.writerGone || c.r.readerGone
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.r.recv(b)
	return n, c.opError("read", err)
}

func (c *conn) Write(b []byte) (int, error) {
	n, err := c.w.send(b)
	return n, c.opError("write", err)
}

// Close closes both directions. Data that was already written still arrives.
func (c *conn) Close() error {
	if c.closed.Swap(true) {
		return c.opError("close", net.ErrClosed)
	}

	c.r.closeRead()
	c.w.closeWrite()
	if c.onClose != nil {
		c.onClose()
	}
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	return c.setDeadline(c.r, &c.r.read, t)
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.setDeadline(c.w, &c.w.write, t)
}

func (c *conn) setDeadline(h *half, d *deadline, t time.Time) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c.closed.Load() {
		return c.opError("set", net.ErrClosed)
	}
	d.at = t
	h.change.Broadcast()
	return nil
}

func (c *conn) opError(op string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

// timeout is the error of a dial that nobody answered.
type timeout struct{ cause error }

func (timeout) Error() string        { return "i/o timeout" }
func (timeout) Timeout() bool        { return true }
func (timeout) Temporary() bool      { return true }
func (t timeout) Unwrap() error      { return t.cause }
func (timeout) Is(target error) bool { return target == os.ErrDeadlineExceeded }

// window is how many bytes one direction of a connection holds before a writer
// has to wait for the reader, as TCP's buffers do. It is far more than any TLS
// flight, so that no handshake can deadlock.
const window = 1 << 20

// segment holds the bytes of one Write, or marks the end of the stream.
type segment struct {
	data []byte
	end  bool
	due  time.Time // arrives then; zero: held back by a cut
}

// half is one direction of a connection.
type half struct {
	mu         sync.Mutex
	change     sync.Cond // any field changed, or a timer ran out
	queue      []segment
	size       int // bytes in queue
	delay      time.Duration
	cut        bool
	readerGone bool
	writerGone bool
	refused    bool // the writer has been told that the reader is gone
	broken     bool // by reset
	read       deadline
	write      deadline
}

func newHalf(delay time.Duration) *half {
	h := &half{delay: delay}
	h.change.L = &h.mu
	return h
}

// wake makes all blocked readers and writers check their condition again.
func (h *half) wake() {
	h.mu.Lock()
	h.change.Broadcast()
	h.mu.Unlock()
}

func (h *half) recv(b []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	for {
		switch {
		case h.readerGone:
			return 0, net.ErrClosed
		case h.broken:
			return 0, os.NewSyscallError("read", syscall.ECONNRESET)
		case h.read.isExceeded():
			return 0, os.ErrDeadlineExceeded
		case len(b) == 0:
			return 0, nil
		}
		if len(h.queue) > 0 && h.queue[0].hasArrived() {
			return h.take(b)
		}
		h.wait(h.read)
	}
}

// take copies from the first segment, which has arrived.
func (h *half) take(b []byte) (int, error) {
	s := &h.queue[0]
	if s.end {
		return 0, io.EOF
	}

	n := copy(b, s.data)
	s.data = s.data[n:]
	h.size -= n
	if len(s.data) == 0 {
		h.queue = h.queue[1:]
	}
	h.change.Broadcast()
	return n, nil
}

func (s segment) hasArrived() bool { return !s.due.IsZero() && !time.Now().Before(s.due) }

func (h *half) send(b []byte) (sent int, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	for {
		switch {
		case h.writerGone:
			return sent, net.ErrClosed
		case h.broken:
			return sent, os.NewSyscallError("write", syscall.ECONNRESET)
		case h.write.isExceeded():
			return sent, os.ErrDeadlineExceeded
		case h.refused:
			return sent, os.NewSyscallError("write", syscall.EPIPE)
		case len(b) == 0:
			return sent, nil
		case h.readerGone && !h.cut:
			// as with TCP, the first write to a closed peer meets no error,
			// its answer (RST) makes the next one fail
			h.refused = true
			return sent + len(b), nil
		}
		if n := min(window-h.size, len(b)); n > 0 {
			h.push(segment{data: b[:n]})
			sent += n
			b = b[n:]
			continue
		}
		h.wait(h.write)
	}
}

// push queues a copy of a segment.
func (h *half) push(s segment) {
	h.size += len(s.data)
	if !h.cut {
		s.due = time.Now().Add(h.delay)
	}

	last := len(h.queue) - 1
	canMerge := last >= 0 && !s.end && (h.delay == 0 || h.queue[last].due.Equal(s.due))
	if canMerge && h.queue[last].due.IsZero() == h.cut {
		h.queue[last].data = append(h.queue[last].data, s.data...)
	} else {
		s.data = append([]byte(nil), s.data...)
		h.queue = append(h.queue, s)
	}
	h.wakeReader()
}

// wakeReader wakes the reader, now or when the delay is over.
func (h *half) wakeReader() {
	if h.delay > 0 && !h.cut {
		time.AfterFunc(h.delay, h.wake)
		return
	}
	h.change.Broadcast()
}

// setCut holds back the segments in transit, or retransmits them.
func (h *half) setCut(cut bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.cut == cut {
		return
	}

	h.cut = cut
	due := time.Time{}
	if !cut {
		due = time.Now().Add(h.delay)
	}

	for i := range h.queue {
		if !h.queue[i].hasArrived() {
			h.queue[i].due = due
		}
	}
	h.wakeReader()
	h.change.Broadcast()
}

func (h *half) setDelay(d time.Duration) {
	h.mu.Lock()
	h.delay = d
	h.mu.Unlock()
}

func (h *half) reset() {
	h.mu.Lock()
	h.broken = true
	h.queue = nil
	h.size = 0
	h.change.Broadcast()
	h.mu.Unlock()
}

func (h *half) closeRead() {
	h.mu.Lock()
	h.readerGone = true
	h.queue = nil
	h.size = 0
	h.change.Broadcast()
	h.mu.Unlock()
}

func (h *half) closeWrite() {
	h.mu.Lock()
	h.writerGone = true
	if !h.readerGone {
		h.push(segment{end: true})
	}
	h.change.Broadcast()
	h.mu.Unlock()
}

// deadline is the time limit of reads or writes. Zero means none.
type deadline struct {
	at time.Time
}

func (d *deadline) isExceeded() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

// wait blocks until the half changes or the deadline passes. The caller holds the lock.
func (h *half) wait(d deadline) {
	if !d.at.IsZero() {
		defer time.AfterFunc(time.Until(d.at), h.wake).Stop()
	}
	h.change.Wait()
}
