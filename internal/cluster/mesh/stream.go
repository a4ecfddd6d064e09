package mesh

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"time"
)

// Kinds of frame. A connection's first frame determines its purpose.
const (
	linkFrame     = 'l' // a link; on it, a packet of memberlist's
	memberFrame   = 'm' // a stream of memberlist's
	userFrame     = 't' // a connection from DialPeer
	callbackFrame = 'c' // on a link: "call me, I have a stream for you"; as a first frame: that call
	pingFrame     = 'p' // on a link: answer with a pongFrame; its body is empty, or a message from SendRoutine
	pongFrame     = 'a' // its body sums up what the sender knows
)

// frame is a packet, or the beginning of a connection. It may travel through a node that listens.
type frame struct {
	kind     byte
	to, from addr
	body     []byte
}

// Sizes in bytes.
const (
	frameHead = 1 + 4 + 2*16    // before the body
	maxBody   = MaxMessage + 64 // deflating adds a few bytes at most
	idSize    = 8               // the body of a callbackFrame; no other first frame has one
)

func (f frame) writeTo(w io.Writer) error {
	b := binary.BigEndian.AppendUint32([]byte{f.kind}, uint32(len(f.body)))
	_, err := w.Write(slices.Concat(b, f.to[:], f.from[:], f.body))
	return err
}

func readFrame(r io.Reader, limit uint32) (f frame, err error) {
	var b [frameHead]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return f, err
	}
	n := binary.BigEndian.Uint32(b[1:])
	if n > limit {
		return f, errors.New("frame too large")
	}

	f = frame{kind: b[0], to: addr(b[5:]), from: addr(b[21:]), body: make([]byte, n)}
	_, err = io.ReadFull(r, f.body)
	return f, err
}

// isFrameAllowed checks a peer's rate and a frame's addresses. Only listening nodes may forward.
func (m *Mesh) isFrameAllowed(p *peer, f frame) bool {
	senderOK := f.from == p.addr || p.isListening()
	recipientOK := f.to == m.self.addr || m.self.isListening()
	return senderOK && recipientOK && p.rate.Allow()
}

var errNoLink = errors.New("no link to it")

// nextHop returns the peer and link for frames to a node, or nil. A node that does not listen falls
// back to any of its links.
func (m *Mesh) nextHop(to *peer) (*peer, *link) {
	if to == nil {
		return nil, nil
	}
	if l := to.link.Load(); l != nil {
		return to, l
	}

	if m.self.isListening() {
		return nil, nil
	}
	for _, i := range rand.Perm(len(m.peers)) {
		if l := m.peers[i].link.Load(); l != nil {
			return m.peers[i], l
		}
	}
	return nil, nil
}

// callback names a stream for which a peer was asked to call.
type callback struct {
	peer *peer
	id   uint64
}

// openStream opens a connection that begins with f. A node that does not listen is asked to call.
func (m *Mesh) openStream(ctx context.Context, f frame) (net.Conn, error) {
	p, l := m.nextHop(m.byAddr[f.to])
	if l == nil {
		return nil, errNoLink
	}
	if p.isListening() {
		return m.dial(ctx, p, f)
	}

	c := callback{p, rand.Uint64()}
	called := make(chan net.Conn)
	m.callbacks.Store(c, called)
	defer m.callbacks.Delete(c)
	m.enqueue(l, frame{callbackFrame, p.addr, m.self.addr, binary.BigEndian.AppendUint64(nil, c.id)})

	select {
	case conn := <-called:
		if err := f.writeTo(conn); err != nil {
			conn.Close()
			return nil, err
		}
		return conn, nil
	case <-time.After(connectTimeout + timeout):
		return nil, errors.New("it does not call back")
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-m.ctx.Done():
		return nil, m.ctx.Err()
	}
}

// callBack calls a peer that has a stream for this node.
func (m *Mesh) callBack(p *peer, f frame) {
	if !p.isListening() || len(f.body) != idSize {
		return
	}
	release, ok := p.streams.take(1)
	if !ok {
		m.count.dropped.Add(1)
		return
	}

	conn, err := m.dial(m.ctx, p, frame{callbackFrame, p.addr, m.self.addr, f.body})
	release()
	if err == nil {
		m.serveConn(p, conn)
	}
}

// serveConn serves a peer's connection, by its first frame. It refuses one beyond the peer's quota.
func (m *Mesh) serveConn(p *peer, conn net.Conn) {
	release, ok := p.streams.take(1)
	if !ok {
		m.count.dropped.Add(1)
		conn.Close()
		return
	}

	_ = conn.SetReadDeadline(time.Now().Add(2 * timeout))
	f, err := readFrame(conn, idSize)
	_ = conn.SetReadDeadline(time.Time{})

	to := m.byAddr[f.to]
	from := m.byAddr[f.from]
	inRoster := to != nil && from != nil
	if err == nil && inRoster && m.isFrameAllowed(p, f) {
		switch {
		case to != m.self:
			m.forwardStream(conn, f)
		case f.kind == linkFrame:
			release() // it replaces the peer's last link
			m.serveLink(p, conn)
		case f.kind == callbackFrame && len(f.body) == idSize:
			if called, ok := m.callbacks.Load(callback{p, binary.BigEndian.Uint64(f.body)}); ok {
				select {
				case called.(chan net.Conn) <- conn:
					release() // this node has asked for it
					return    // openStream's caller closes it
				case <-time.After(time.Second): // openStream has given up
				}
			}
		case f.kind == userFrame && m.cfg.Serve != nil:
			m.cfg.Serve(from.Name, conn)
		case f.kind == memberFrame:
			stream := &checkedStream{Conn: conn, nodes: len(m.byAddr), bytes: &p.bytes, releases: []func(){release}}
			select {
			case m.streams <- stream:
				return // memberlist closes it
			case <-m.ctx.Done():
			}
		}
	}
	release()
	conn.Close()
}

// forwardStream connects a stream with the node that it is for.
func (m *Mesh) forwardStream(conn net.Conn, f frame) {
	next, err := m.openStream(m.ctx, f)
	if err != nil {
		return
	}
	m.wg.Go(func() {
		_, _ = io.Copy(next, conn) // until either end closes
		next.Close()
	})
	_, _ = io.Copy(conn, next)
}

// DialPeer connects to Config.Serve of a node, which may be this one. The caller closes the
// connection; Close does too. Between two nodes that do not listen, a listening node relays the bytes
// and could read or change them.
func (m *Mesh) DialPeer(ctx context.Context, to string) (net.Conn, error) {
	if to == m.cfg.Name && m.cfg.Serve != nil {
		client, server := net.Pipe()
		m.wg.Go(func() {
			defer server.Close()
			defer context.AfterFunc(m.ctx, func() { server.Close() })()
			m.cfg.Serve(to, server)
		})
		return client, nil
	}
	return m.openStream(ctx, frame{kind: userFrame, to: addrOf(to), from: m.self.addr})
}
