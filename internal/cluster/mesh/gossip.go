package mesh

import (
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/memberlist"
)

// Messages travel compressed, and the SHA-256 of that form identifies them.

// Send sends msg to all nodes, without blocking and without a guarantee of delivery. It keeps no
// reference to msg.
func (m *Mesh) Send(msg []byte) {
	if len(msg) == 0 || len(msg) > MaxMessage {
		m.count.dropped.Add(1)
		return
	}

	b := deflate(msg)
	m.seen.Add(sha256.Sum256(b), struct{}{}) // others send it back
	m.sendToLinked(b, nil)
}

// SendRoutine is Send for a message that is sent every five seconds, and whose loss the next one makes good. If
// this node has a link to every other node, and all have answered their last ping, the message travels in the next
// ping, and need not be forwarded. So a link that dies silently loses one such message, and the next goes around it.
func (m *Mesh) SendRoutine(msg []byte) {
	if len(m.peers) == 0 {
		return
	}

	var links []*link
	for _, p := range m.peers {
		l := p.link.Load()
		if l == nil || l.pinged.Load() != 0 || l.isSlow() || len(msg) > MaxMessage {
			m.Send(msg)
			return
		}
		links = append(links, l)
	}

	b := deflate(msg)
	m.seen.Add(sha256.Sum256(b), struct{}{})
	for i, l := range links {
		m.ping(m.peers[i], l, b)
		signal(l.hasPinged)
	}
}

// sendToLinked sends a message over all links, except back to the peer from which it came, which may be nil.
// memberlist's own broadcasts took 45 s to reach the last of 50 nodes, and four times the bytes.
func (m *Mesh) sendToLinked(deflated []byte, from *peer) {
	packet := append([]byte{userMsg}, deflated...)
	for _, p := range m.peers {
		if l := p.link.Load(); l != nil && p != from {
			m.enqueue(l, frame{linkFrame, p.addr, m.self.addr, packet})
		}
	}
}

// receiveMessage gives a message to receive, unless it is known, and forwards it if that says so. It returns whether
// it did. from is the peer on whose link it came, or nil.
func (m *Mesh) receiveMessage(deflated []byte, from *peer, receive func([]byte) bool) bool {
	m.receiving.Lock()
	defer m.receiving.Unlock()

	id := sha256.Sum256(deflated)
	if m.seen.Contains(id) {
		return false
	}
	msg, err := inflate(deflated, MaxMessage)
	if err != nil || !receive(msg) {
		return false
	}

	m.seen.Add(id, struct{}{})
	if m.self.isListening() {
		m.sendToLinked(deflated, from)
	}
	return true
}

// summarize returns eight bytes that are the same at two nodes that have nothing to tell each other in an
// exchange of state: they have the same lasting messages, and know as many members.
func (m *Mesh) summarize() []byte {
	return binary.BigEndian.AppendUint64(nil, m.cfg.Digest()+uint64(m.ml.NumMembers()))
}

// localState encodes the messages of State, for another node.
func (m *Mesh) localState() []byte {
	b, err := cbor.Marshal(m.cfg.State())
	if err != nil {
		panic(err) // byte strings can be encoded
	}
	return deflate(b)
}

// mergeState receives the messages of another node's localState. It inflates one state at a time.
func (m *Mesh) mergeState(b []byte) {
	m.merging.Lock()
	defer m.merging.Unlock()

	var msgs [][]byte
	b, err := inflate(b, maxState)
	if err == nil {
		err = cbor.Unmarshal(b, &msgs)
	}
	if err != nil {
		m.cfg.Log.Warn("the state of a mesh peer cannot be read", "error", err)
		return
	}

	for _, msg := range msgs {
		if len(msg) <= MaxMessage && m.receiveMessage(deflate(msg), nil, m.cfg.Receive) {
			m.count.repaired.Add(1)
		}
	}
}

var deflaters = sync.Pool{New: func() any {
	w, err := flate.NewWriter(nil, flate.BestSpeed)
	if err != nil {
		panic(err) // the level exists
	}
	return w
}}

func deflate(b []byte) []byte {
	var out bytes.Buffer
	w := deflaters.Get().(*flate.Writer)
	defer deflaters.Put(w)

	w.Reset(&out)
	_, _ = w.Write(b) // a bytes.Buffer takes everything
	_ = w.Close()
	return out.Bytes()
}

var inflaters = sync.Pool{New: func() any { return flate.NewReader(nil) }}

// inflate fails if the result is longer than limit bytes.
func inflate(b []byte, limit int64) ([]byte, error) {
	r := inflaters.Get().(io.Reader)
	defer inflaters.Put(r)
	if err := r.(flate.Resetter).Reset(bytes.NewReader(b), nil); err != nil {
		return nil, err
	}

	out, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err == nil && int64(len(out)) > limit {
		err = errors.New("too long")
	}
	return out, err
}

func (m *Mesh) memberlistConfig() *memberlist.Config {
	c := memberlist.DefaultWANConfig()
	c.Name = m.cfg.Name
	c.Transport = transport{m}
	c.Delegate = delegate{m}
	c.Alive = delegate{m}
	c.Logger = slog.NewLogLogger(m.cfg.Log.Handler(), slog.LevelDebug) // its errors are mostly peers that are down

	c.BindPort = 1
	c.AdvertisePort = 1
	c.RequireNodeNames = false // indirect probes have none
	c.EnableCompression = false

	c.ProbeInterval = 10 * time.Second
	c.SuspicionMult = 3 // a suspect has 30 s or more to answer
	c.ProbeTimeout = 3 * time.Second
	c.PushPullInterval = exchangePeriod
	c.TCPTimeout = 2 * timeout
	c.HandoffQueueDepth = frameBurst
	c.DeadNodeReclaimTime = time.Millisecond // 0 would mean never

	// A node that is alone has nobody to gossip with, and memberlist starts no timer for an interval of zero. The peers
	// are fixed for the life of a mesh.
	if len(m.peers) == 0 {
		c.GossipInterval, c.ProbeInterval, c.PushPullInterval = 0, 0, 0
	}
	return c
}

// addr is a node's name as a private IPv6 address (RFC 4193), for memberlist. It never changes, so a
// node that moves causes no conflict.
type addr [net.IPv6len]byte

func addrOf(name string) addr {
	sum := sha256.Sum256([]byte("mailquorum mesh address\x00" + name))
	a := addr(sum[:])
	a[0] = 0xfd
	return a
}

func (a addr) Network() string { return "udp" }
func (a addr) String() string  { return net.JoinHostPort(net.IP(a[:]).String(), "1") }

func parseAddr(s string) addr {
	a, _ := netip.ParseAddrPort(s) // an invalid address matches no node
	return a.Addr().As16()
}

// transport implements memberlist.NodeAwareTransport.
type transport struct{ m *Mesh }

func (t transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.m.self.addr[:], 1, nil
}

// WriteToAddress drops a packet that cannot be sent, as UDP does.
func (t transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	to := parseAddr(a.Addr)
	if _, l := t.m.nextHop(t.m.byAddr[to]); l != nil {
		t.m.enqueue(l, frame{linkFrame, to, t.m.self.addr, b})
	}
	return time.Now(), nil
}

func (t transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	conn, err := t.m.openStream(t.m.ctx, frame{kind: memberFrame, to: parseAddr(a.Addr), from: t.m.self.addr})
	if err != nil {
		// After any other type of error, memberlist would not suspect the node.
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}

	own := &quota{limit: maxState} // memberlist opens few streams at once
	return &checkedStream{Conn: conn, nodes: len(t.m.byAddr), bytes: own}, conn.SetDeadline(time.Now().Add(timeout))
}

func (t transport) WriteTo(b []byte, to string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: to})
}

func (t transport) DialTimeout(to string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: to}, timeout)
}

func (t transport) PacketCh() <-chan *memberlist.Packet { return t.m.packets }
func (t transport) StreamCh() <-chan net.Conn           { return t.m.streams }
func (t transport) Shutdown() error                     { return nil } // Close has ended everything

// delegate implements memberlist.Delegate and memberlist.AliveDelegate.
type delegate struct{ m *Mesh }

func (d delegate) NodeMeta(int) []byte               { return nil }
func (d delegate) GetBroadcasts(int, int) [][]byte   { return nil }
func (d delegate) NotifyMsg([]byte)                  {} // readFrames takes these
func (d delegate) LocalState(bool) []byte            { return d.m.localState() }
func (d delegate) MergeRemoteState(b []byte, _ bool) { d.m.mergeState(b) }

// NotifyAlive refuses members that are not in the roster.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	if a := addrOf(n.Name); d.m.byAddr[a] == nil || n.Address() != a.String() {
		return errors.New("not in the roster, or not at its address")
	}
	return nil
}
