package mailsim

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
)

// listener is a port of the provider that can go down and come back. It tracks its open
// connections.
type listener struct {
	listen   func(address string) (net.Listener, error)
	address  string      // as configured, with the port that was picked
	tls      *tls.Config // nil: the connections start in clear
	reserved []net.Conn  // see reservePort
	freezer  *freezer
	running  *sync.WaitGroup // an entry for each connection that the server holds

	mu     sync.Mutex
	change sync.Cond
	inner  net.Listener // nil while down
	conns  map[*serverConn]struct{}
	closed bool
}

func openListener(
	listen func(string) (net.Listener, error), address string, cfg *tls.Config, b *freezer, running *sync.WaitGroup,
) (*listener, error) {
	ln := &listener{listen: listen, tls: cfg, freezer: b, running: running, conns: map[*serverConn]struct{}{}}
	ln.change.L = &ln.mu

	l, err := listen(address)
	if err != nil {
		return nil, fmt.Errorf("listening on %s: %w", address, err)
	}
	if tcp, ok := l.(*net.TCPListener); ok {
		ln.reserved, err = reservePort(tcp)
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}

	host, _, _ := net.SplitHostPort(address)
	_, port, _ := net.SplitHostPort(l.Addr().String())
	ln.inner = l
	ln.address = net.JoinHostPort(host, port)
	return ln, nil
}

// reservePort returns both ends of a connection to l. While they are open, the kernel does
// not pick l's port for another socket, so the server can close it and listen again.
func reservePort(l *net.TCPListener) ([]net.Conn, error) {
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return nil, err
	}
	server, err := l.Accept()
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return []net.Conn{client, server}, nil
}

// Accept waits for a connection, also while the server is down.
func (ln *listener) Accept() (net.Conn, error) {
	for {
		l, err := ln.waitUntilUp()
		if err != nil {
			return nil, err
		}

		c, err := l.Accept()
		if err != nil {
			if ln.current() != l {
				continue
			}
			return nil, err
		}
		if conn := ln.trackConn(l, c); conn != nil {
			return conn, nil
		}
	}
}

// waitUntilUp returns the inner listener as soon as there is one.
func (ln *listener) waitUntilUp() (net.Listener, error) {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	for ln.inner == nil && !ln.closed {
		ln.change.Wait()
	}
	if ln.closed {
		return nil, net.ErrClosed
	}
	return ln.inner, nil
}

func (ln *listener) current() net.Listener {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	return ln.inner
}

// trackConn registers a new connection. It returns nil if the server went down meanwhile.
func (ln *listener) trackConn(l net.Listener, c net.Conn) net.Conn {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	if ln.inner != l {
		c.Close()
		return nil
	}

	conn := &serverConn{Conn: c, listener: ln, dead: make(chan struct{})}
	ln.conns[conn] = struct{}{}
	ln.running.Add(1)
	if ln.tls != nil {
		return tls.Server(conn, ln.tls)
	}
	return conn
}

func (ln *listener) untrackConn(c *serverConn) {
	ln.mu.Lock()
	delete(ln.conns, c)
	ln.mu.Unlock()
	ln.running.Done()
}

// setDown closes the port and cuts open connections, or opens it again.
func (ln *listener) setDown(down bool) error {
	ln.mu.Lock()
	defer ln.mu.Unlock()

	switch {
	case ln.closed:
		return net.ErrClosed
	case down && ln.inner != nil:
		ln.inner.Close()
		ln.inner = nil
		ln.killLocked()
	case !down && ln.inner == nil:
		l, err := ln.listen(ln.address)
		if err != nil {
			return fmt.Errorf("listening on %s again: %w", ln.address, err)
		}
		ln.inner = l
		ln.change.Broadcast()
	}
	return nil
}

func (ln *listener) killLocked() {
	for c := range ln.conns {
		c.kill()
	}
}

// Close ends Accept and closes all connections.
func (ln *listener) Close() error {
	ln.mu.Lock()
	defer ln.mu.Unlock()

	for _, c := range ln.reserved {
		c.Close()
	}

	ln.closed = true
	if ln.inner != nil {
		ln.inner.Close()
		ln.inner = nil
	}
	ln.killLocked()
	ln.change.Broadcast()
	return nil
}

// Addr returns the inner listener's address, or a placeholder while the server is down.
func (ln *listener) Addr() net.Addr {
	if l := ln.current(); l != nil {
		return l.Addr()
	}
	return &net.TCPAddr{}
}

// netConn unwraps a TLS connection.
func netConn(c net.Conn) *serverConn {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	ln, _ := c.(*serverConn)
	return ln
}

// freezer freezes the server's side of all connections of a protocol, as a
// SIGSTOP of the server's processes would.
type freezer struct {
	mu   sync.Mutex
	thaw chan struct{} // nil: running; closed when running again
}

func (b *freezer) set(frozen bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case frozen && b.thaw == nil:
		b.thaw = make(chan struct{})
	case !frozen && b.thaw != nil:
		close(b.thaw)
		b.thaw = nil
	}
}

// thawSignal returns the channel that is closed on thawing, nil when running.
func (b *freezer) thawSignal() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.thaw
}

// wait blocks while frozen, or until dead is closed.
func (b *freezer) wait(dead <-chan struct{}) error {
	for thaw := b.thawSignal(); thaw != nil; thaw = b.thawSignal() {
		select {
		case <-thaw:
		case <-dead:
			return net.ErrClosed
		}
	}
	return nil
}

// serverConn is the server's end of a connection. While frozen, reads block and writes are
// buffered. Writes must not block, because the server may hold a mailbox's lock.
type serverConn struct {
	net.Conn
	listener *listener
	dead     chan struct{} // closed by kill
	once     sync.Once
	untrack  sync.Once // guards untrackConn

	mu   sync.Mutex
	held []byte
}

func (c *serverConn) Read(b []byte) (int, error) {
	if err := c.listener.freezer.wait(c.dead); err != nil {
		return 0, err
	}

	n, err := c.Conn.Read(b)
	if stop := c.listener.freezer.wait(c.dead); stop != nil {
		return 0, stop
	}
	return n, err
}

func (c *serverConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held == nil && c.listener.freezer.thawSignal() == nil {
		return c.Conn.Write(b)
	}

	if c.held == nil {
		c.listener.running.Go(c.flush)
	}
	c.held = append(c.held, b...)
	return len(b), nil
}

// flush sends the buffered writes when the server resumes.
func (c *serverConn) flush() {
	if c.listener.freezer.wait(c.dead) != nil {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.Conn.Write(c.held) // a failure shows in the server's next Read
	c.held = nil
}

// kill closes the connection without the server's knowledge.
func (c *serverConn) kill() {
	c.once.Do(func() {
		close(c.dead)
		c.Conn.Close()
	})
}

// Close is the last call that the server makes.
func (c *serverConn) Close() error {
	c.kill()
	c.untrack.Do(func() { c.listener.untrackConn(c) })
	return nil
}
