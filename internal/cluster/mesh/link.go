package mesh

import (
	"bufio"
	"bytes"
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v7"
	"github.com/hashicorp/memberlist"
	"golang.org/x/time/rate"
)

const (
	maxQueue   = 1024    // frames that wait to be written to one peer
	maxQueued  = 4 << 20 // and bytes
	frameRate  = 200     // frames and streams a second from one peer, for each node that it forwards for
	frameBurst = 2000    // and at once
)

// peer is a node of the roster, and the link to it.
type peer struct {
	Peer
	addr      addr
	link      atomic.Pointer[link]
	dialError atomic.Pointer[string] // why the last dial failed; nil: it succeeded

	rate    *rate.Limiter // of frames and streams from it
	streams quota         // that it has opened, except its link
	bytes   quota         // of the exchanges of state that it has begun
}

func newPeer(c Peer, nodes int) *peer {
	senders := 1
	if c.isListening() { // it forwards for others
		senders = nodes
	}
	return &peer{
		Peer:    c,
		addr:    addrOf(c.Name),
		rate:    rate.NewLimiter(rate.Limit(frameRate*senders), frameBurst*senders),
		streams: quota{limit: int64(maxStreams * senders)},
		bytes:   quota{limit: maxState},
	}
}

// link is the connection that carries frames to and from a peer. Either node may have dialled.
type link struct {
	net.Conn
	ended  chan struct{} // closed when it is no longer the peer's link, as when the mesh closes
	queue  chan frame
	queued atomic.Int64 // bytes
	rtt    atomic.Int64 // of the last ping, ns
	pinged atomic.Int64 // when the unanswered ping was sent, Unix ns; 0: none

	hasPinged chan struct{} // capacity 1: SendRoutine has sent a ping
	differs   atomic.Bool   // the last pong had another summary than this node's
}

// remoteHost returns the IP address of the other end, which may be a proxy.
func (l *link) remoteHost() string {
	host, _, _ := net.SplitHostPort(l.RemoteAddr().String())
	return host
}

// isSlow reports whether the last ping, or the unanswered one, has taken longer than slowPing.
func (l *link) isSlow() bool {
	sent := l.pinged.Load()
	isOverdue := sent != 0 && time.Now().UnixNano()-sent > int64(slowPing)
	return isOverdue || l.rtt.Load() > int64(slowPing)
}

// keepLink dials a listening peer whenever there is no link to it, until the mesh closes. It logs each
// reason for a failure once, until the peer is reached.
func (m *Mesh) keepLink(p *peer) {
	// Each pause lies between half of a limit and the limit, which doubles up to maxRedial.
	pauses := backoff.ExponentialBackOff{
		InitialInterval: maxRedial / 32 * 3 / 4, MaxInterval: maxRedial * 3 / 4, Multiplier: 2, RandomizationFactor: 1.0 / 3,
	}
	logged := map[string]bool{}
	var lastDial time.Duration // how long the last one took, if it succeeded
	for m.ctx.Err() == nil {
		// Both dial, and links that open at the same moment close each other. A fixed head start could be just what the
		// other's slow lookup takes, so a part of it is random.
		if m.self.isListening() && m.cfg.Name > p.Name {
			m.sleep(maxRedial/8 + rand.N(1+min(lastDial, maxRedial)))
			lastDial = 0
		}
		if l := p.link.Load(); l != nil {
			clear(logged)
			<-l.ended
			m.sleep(maxRedial / 8)
			pauses.Reset()
			continue
		}

		began := time.Now()
		conn, err := m.dial(m.ctx, p, frame{kind: linkFrame, to: p.addr, from: m.self.addr})
		if err == nil {
			lastDial = time.Since(began)
			clear(logged)
			m.serveLink(p, conn)
		} else if m.ctx.Err() == nil && err != errLinked {
			why := describeDialError(err)
			level := slog.LevelWarn
			if logged[why] {
				level = slog.LevelDebug
			}
			logged[why] = true
			p.dialError.Store(&why)
			m.cfg.Log.Log(m.ctx, level, "mesh peer not reached", "peer", p.Name, "why", why, "error", err)
		}

		if time.Since(began) > 2*timeout {
			pauses.Reset()
		}
		pause := pauses.NextBackOff()
		if err != nil {
			pause -= time.Since(began) // a dial that timed out has waited already
		}
		m.sleep(pause)
	}
}

// serveLink serves a link until it breaks. A new link replaces the peer's old one, which must be dead.
func (m *Mesh) serveLink(p *peer, conn net.Conn) {
	defer conn.Close()

	l := &link{
		Conn:      conn,
		ended:     make(chan struct{}),
		queue:     make(chan frame, maxQueue),
		hasPinged: make(chan struct{}, 1),
	}
	defer close(l.ended)

	old := p.link.Swap(l)
	if old != nil {
		old.Close()
	}
	if old == nil || old.remoteHost() != l.remoteHost() {
		m.cfg.Log.Info("mesh link up", "peer", p.Name, "address", l.remoteHost())
	}
	p.dialError.Store(nil)

	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	m.wg.Go(func() { m.writeFrames(ctx, l) })
	m.wg.Go(func() { m.keepAlive(ctx, p, l) })
	err := m.readFrames(p, l)
	if p.link.CompareAndSwap(l, nil) {
		m.cfg.Log.Info("mesh link down", "peer", p.Name, "error", err)
	}
}

// enqueue queues a frame. It never blocks: a full queue drops the frame, as a network would.
func (m *Mesh) enqueue(l *link, f frame) {
	if l.queued.Add(int64(len(f.body))) <= maxQueued {
		select {
		case l.queue <- f:
			return
		default:
		}
	}
	l.queued.Add(-int64(len(f.body)))
	m.count.dropped.Add(1)
}

// writeFrames writes queued frames, and flushes when the queue is empty.
func (m *Mesh) writeFrames(ctx context.Context, l *link) {
	defer l.Close()
	w := bufio.NewWriterSize(l, 16<<10)
	for {
		select {
		case f := <-l.queue:
			l.queued.Add(-int64(len(f.body)))
			m.count.bytesOut.Add(uint64(frameHead + len(f.body)))

			_ = l.SetWriteDeadline(time.Now().Add(2 * timeout))
			err := f.writeTo(w)
			if err == nil && len(l.queue) == 0 {
				err = w.Flush()
			}
			if err != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// readFrames reads a peer's frames, and forwards those for other nodes.
func (m *Mesh) readFrames(p *peer, l *link) error {
	r := bufio.NewReader(l)
	for {
		f, err := readFrame(r, maxBody)
		if err != nil {
			return err
		}
		m.count.bytesIn.Add(uint64(frameHead + len(f.body)))

		to := m.byAddr[f.to]
		switch {
		case to == nil || !m.isFrameAllowed(p, f):
			m.count.dropped.Add(1)
		case to != m.self:
			if next := to.link.Load(); next != nil {
				m.enqueue(next, f)
			}
		case f.kind == pingFrame:
			m.enqueue(l, frame{pongFrame, p.addr, m.self.addr, m.summarize()})
			if len(f.body) > 0 {
				m.receiveMessage(f.body, p, m.cfg.ReceiveRoutine)
			}
		case f.kind == pongFrame:
			if sent := l.pinged.Swap(0); sent != 0 {
				l.rtt.Store(time.Now().UnixNano() - sent)
			}
			l.differs.Store(!bytes.Equal(f.body, m.summarize()))
		case f.kind == callbackFrame:
			m.wg.Go(func() { m.callBack(p, f) })
		case len(f.body) > 0 && f.body[0] == userMsg: // not through memberlist's queue: a flood slows only its own link
			m.receiveMessage(f.body[1:], p, m.cfg.Receive)
		case !isPlainPacket(f.body):
			m.count.dropped.Add(1)
		default:
			select {
			case m.packets <- &memberlist.Packet{Buf: f.body, From: f.from, Timestamp: time.Now()}:
			case <-m.ctx.Done():
				return m.ctx.Err()
			}
		}
	}
}

// keepAlive pings the peer, and closes the link if it does not answer. It also joins a listening peer
// that is not a member, because memberlist never retries dead members, so a partition would never heal.
// Joining exchanges state, so it does the same if the peer's answers show that one of the two has missed something.
func (m *Mesh) keepAlive(ctx context.Context, p *peer, l *link) {
	defer l.Close()
	var joined time.Time // when that last succeeded
	m.ping(p, l, nil)
	for ctx.Err() == nil {
		if sent := l.pinged.Load(); sent != 0 && time.Now().UnixNano()-sent >= int64(2*timeout) {
			return
		}

		if p.isListening() {
			isMember := !joined.IsZero() && slices.Contains(m.Members(), p.Name)
			needsRepair := l.differs.Load() && time.Since(joined) >= repairPause
			if !isMember || needsRepair {
				if _, err := m.ml.Join([]string{p.Name + "/" + p.addr.String()}); err == nil {
					joined = time.Now()
				}
			}
		}

		select {
		case <-time.After(pingPeriod):
			if l.pinged.Load() == 0 {
				m.ping(p, l, nil)
			}
		case <-l.hasPinged:
		case <-ctx.Done():
		}
	}
}

// ping asks the peer for a pong. deflated is a message for it, or nil.
func (m *Mesh) ping(p *peer, l *link, deflated []byte) {
	l.pinged.CompareAndSwap(0, time.Now().UnixNano())
	m.enqueue(l, frame{pingFrame, p.addr, m.self.addr, deflated})
}
