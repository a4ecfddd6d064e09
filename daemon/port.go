package daemon

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"time"
)

// keptPort keeps a port open while the node reloads, so that a client only waits a moment. A mail server that finds the
// receiver's port closed may stay away for an hour, and Nagios or a reader of the public view would get an error. It is
// safe for concurrent use.
type keptPort struct {
	network Network

	mu   sync.Mutex
	open *socket // nil: it is closed
}

// socket is a listener whose connections go to whichever run of the node asks for them.
type socket struct {
	net.Listener
	address string
	conns   chan net.Conn
	closed  chan struct{}
	err     error // why it is closed; read it only after that
}

// keepAt closes the port unless it is at that address, and reports whether it is open.
func (p *keptPort) keepAt(address string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.open != nil && p.open.address != address {
		p.closeSocket(p.open, net.ErrClosed)
	}
	return p.open != nil
}

func (p *keptPort) close() { p.keepAt("") }

// closeSocket requires the lock.
func (p *keptPort) closeSocket(s *socket, why error) {
	if p.open == s {
		p.open = nil
		s.err = why
		s.Close()
		close(s.closed)
	}
}

// listen opens the port if it is closed. Closing the listener that it returns leaves the port open.
func (p *keptPort) listen(address string) (net.Listener, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.open == nil {
		l, err := p.network.listen(address)
		if err != nil {
			return nil, err
		}
		p.open = &socket{Listener: l, address: address, conns: make(chan net.Conn), closed: make(chan struct{})}
		go p.accept(p.open)
	}
	return &lease{socket: p.open, ended: make(chan struct{})}, nil
}

// accept hands on a socket's connections until it fails or is closed.
func (p *keptPort) accept(s *socket) {
	for {
		conn, err := s.Accept()
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) { // a lack of file descriptors passes
			time.Sleep(time.Second)
			continue
		}
		if err != nil {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.closeSocket(s, err)
			return
		}

		select {
		case s.conns <- conn:
		case <-s.closed:
			conn.Close()
		}
	}
}

// lease is a socket as one run of the node sees it.
type lease struct {
	*socket
	ended chan struct{}
	once  sync.Once
}

func (l *lease) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, l.err
	case <-l.ended:
		return nil, net.ErrClosed
	}
}

func (l *lease) Close() error {
	l.once.Do(func() { close(l.ended) })
	return nil
}
