// Package mesh carries messages between the nodes of a roster. It sees only bytes: its user verifies
// them.
//
// Nodes with an address listen (coordinators); the others only dial (agents). Each node keeps a link
// to each listening node. A link is one TLS 1.3 connection in which both ends prove their roster key.
//
// A node sends a message over all its links, and a listening node forwards each new message once. An
// exchange of state repairs missed messages: when a link comes up, when the answer to a ping shows that
// two nodes differ, and every ten minutes with a random member. hashicorp/memberlist runs that exchange
// and keeps the list of members.
package mesh

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/memberlist"
)

// MaxMessage is the largest message that Send and Receive handle, in bytes.
const MaxMessage = 384 << 10

const (
	// connectTimeout limits the lookup of a peer's name and the TCP connection. Two silent resolvers cost ten seconds.
	connectTimeout = 15 * time.Second

	slowPing     = 1500 * time.Millisecond // distance alone explains round trips of up to a second
	timeout      = 5 * time.Second         // of a handshake or any other answer from a peer
	maxRedial    = 5 * time.Second         // longest pause between two attempts to reach a peer
	leaveTimeout = 2 * time.Second
	messagesSeen = 4096 // remembered, so that each is forwarded once

	pingPeriod     = 5200 * time.Millisecond // a little longer than that of SendRoutine, whose pings come first
	repairPause    = 30 * time.Second        // between two exchanges of state on a link whose ends go on differing
	exchangePeriod = 10 * time.Minute        // between two exchanges of state for which nothing asks
)

// Peer is a node of the roster.
type Peer struct {
	Name    string            // unique
	Key     ed25519.PublicKey // unique; the node proves it in each handshake
	Next    ed25519.PublicKey // unique; the node may prove this one instead; empty: none
	Address string            // host:port where it listens; empty: it only calls others
	Expires time.Time         // after this it gets no new connection; zero: never
}

func (p Peer) isListening() bool { return p.Address != "" }
func (p Peer) hasExpired() bool  { return !p.Expires.IsZero() && time.Now().After(p.Expires) }

// Config describes one node of a mesh.
type Config struct {
	Name     string             // this node, one of Peers
	Key      ed25519.PrivateKey // the private half of its Key, or of its Next
	Peers    []Peer             // all nodes, this one included
	Listener net.Listener       // accepts calls at this node's Address; the mesh closes it; nil: it only calls others
	// Dial opens a TCP connection to the Address of a peer, and resolves its name each time.
	Dial DialFunc

	// Receive is called for each new message, by one goroutine at a time, possibly before Start
	// has returned. It may keep msg but not change it, and must not block. It returns whether the message
	// is to be forwarded; then it is not called for the same message again soon.
	Receive func(msg []byte) (forward bool)

	// ReceiveRoutine is Receive for a message from SendRoutine. Its sender says that all nodes have it, so it
	// needs forwarding only if a lie about that could do harm. Nil: Receive.
	ReceiveRoutine func(msg []byte) (forward bool)

	// State returns the newest message of each kind and sender, for nodes that missed some. Nil: none.
	State func() [][]byte

	// Digest sums up those messages of State that their senders do not repeat. Nodes whose digests differ
	// exchange their states. It is called for each ping, and must be quick. Nil: always zero.
	Digest func() uint64

	// Serve is called for each connection from DialPeer. The connection is closed when it returns.
	Serve func(peer string, conn net.Conn)

	// ServeOperator is called for each connection from Call with the key Operator, which no peer may have.
	// The connection is closed when it returns. Nil: that key is refused.
	ServeOperator func(conn net.Conn)
	Operator      ed25519.PublicKey

	Log *slog.Logger // default: discard
}

func (c Config) withDefaults() (Config, error) {
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	if c.ReceiveRoutine == nil {
		c.ReceiveRoutine = c.Receive
	}
	if c.State == nil {
		c.State = func() [][]byte { return nil }
	}
	if c.Digest == nil {
		c.Digest = func() uint64 { return 0 }
	}

	i := slices.IndexFunc(c.Peers, func(p Peer) bool { return p.Name == c.Name })
	switch {
	case i < 0:
		return c, fmt.Errorf("starting the mesh: %q is not among the peers", c.Name)
	case !c.Peers[i].Key.Equal(c.Key.Public()) && !c.Peers[i].Next.Equal(c.Key.Public()):
		return c, fmt.Errorf("starting the mesh: the roster has another key for %q", c.Name)
	}
	return c, nil
}

// Mesh is one node of the mesh. Its methods may be called from any goroutine.
type Mesh struct {
	cfg    Config
	self   *peer
	cert   tls.Certificate
	peers  []*peer          // without this node, in the order of Config.Peers
	byKey  map[string]*peer // without this node
	byAddr map[addr]*peer   // with this node
	ml     *memberlist.Memberlist

	merging   sync.Mutex                              // held by mergeState
	receiving sync.Mutex                              // held while Receive runs
	seen      *lru.Cache[[sha256.Size]byte, struct{}] // SHA-256 of the last messages that were forwarded

	packets   chan *memberlist.Packet // to memberlist
	streams   chan net.Conn           // to memberlist
	callbacks sync.Map                // callback to chan net.Conn: streams for which a peer was asked to call

	count    counters
	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	closing  sync.Once
	closeErr error
}

// Start joins the mesh in the background: it returns once this node listens.
func Start(cfg Config) (*Mesh, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}

	m := &Mesh{
		cfg:     cfg,
		byKey:   map[string]*peer{},
		byAddr:  map[addr]*peer{},
		packets: make(chan *memberlist.Packet, 256),
		streams: make(chan net.Conn),
	}
	for _, c := range cfg.Peers {
		p := newPeer(c, len(cfg.Peers))
		m.byAddr[p.addr] = p
		if c.Name == cfg.Name {
			m.self = p
			continue
		}
		m.peers = append(m.peers, p)
		m.byKey[string(c.Key)] = p
		if len(c.Next) > 0 {
			m.byKey[string(c.Next)] = p
		}
	}

	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.cert, err = certificate(cfg.Key)
	if err == nil {
		m.seen, err = lru.New[[sha256.Size]byte, struct{}](messagesSeen)
	}
	if err == nil {
		m.ml, err = memberlist.Create(m.memberlistConfig())
	}
	if err != nil {
		m.cancel()
		return nil, fmt.Errorf("starting the mesh: %w", err)
	}

	if cfg.Listener != nil {
		m.wg.Go(m.accept)
	}
	for _, p := range m.peers {
		if p.isListening() {
			m.wg.Go(func() { m.keepLink(p) })
		}
	}
	return m, nil
}

// Members returns the sorted names of the nodes that memberlist believes alive, this one included. It
// takes 30 s or more to notice a crash, so no decision should depend on it.
func (m *Mesh) Members() []string {
	var out []string
	for _, n := range m.ml.Members() {
		out = append(out, n.Name)
	}
	slices.Sort(out)
	return out
}

// Close announces that this node leaves, and stops within a few seconds. Further calls return the same
// error.
func (m *Mesh) Close() error { return m.close(leaveTimeout) }

func (m *Mesh) close(leave time.Duration) error {
	m.closing.Do(func() {
		if leave > 0 {
			if err := m.ml.Leave(leave); err != nil {
				m.cfg.Log.Debug("leaving the mesh", "error", err)
			}
		}

		m.cancel()
		if l := m.cfg.Listener; l != nil {
			if err := l.Close(); !errors.Is(err, net.ErrClosed) {
				m.closeErr = err
			}
		}
		m.wg.Wait()
		m.closeErr = errors.Join(m.closeErr, m.ml.Shutdown())
	})
	return m.closeErr
}

// sleep returns after d, or when the mesh closes.
func (m *Mesh) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-m.ctx.Done():
	}
}

// LinkState is the state of the link to one peer.
type LinkState struct {
	Name string
	Up   bool
	Why  string // why it is down, such as "its name does not resolve"; may be empty
}

// LinkStates returns the state of the link to each peer, in the order of the configuration.
func (m *Mesh) LinkStates() []LinkState {
	out := make([]LinkState, 0, len(m.peers))
	for _, p := range m.peers {
		s := LinkState{Name: p.Name, Up: p.link.Load() != nil}
		if why := p.dialError.Load(); why != nil && !s.Up {
			s.Why = *why
		} else if !s.Up && !p.isListening() && m.self.isListening() {
			s.Why = "it does not call"
		}
		out = append(out, s)
	}
	return out
}

// Stats are counters since Start, and gauges.
type Stats struct {
	BytesIn, BytesOut uint64 // of frames, before encryption
	Repaired          uint64 // messages that this node had missed, and got by an exchange of state
	Dropped           uint64 // frames: a queue was full, or the peer was not allowed to send them
	Strangers         uint64 // incoming connections that ended in the handshake

	Links   int // that are up
	Members int // as Mesh.Members
	Health  int // as Mesh.HealthScore
}

type counters struct{ bytesIn, bytesOut, repaired, dropped, strangers atomic.Uint64 }

// Stats returns the counters and gauges of this moment.
func (m *Mesh) Stats() Stats {
	c := &m.count
	up, _ := m.countLinks()
	return Stats{
		BytesIn:   c.bytesIn.Load(),
		BytesOut:  c.bytesOut.Load(),
		Repaired:  c.repaired.Load(),
		Dropped:   c.dropped.Load(),
		Strangers: c.strangers.Load(),
		Links:     up,
		Members:   m.ml.NumMembers(),
		Health:    m.HealthScore(),
	}
}

// HealthScore rates this node's own connectivity from 0 (best) to 8 (no link). It is the share of
// links with late pings, in eighths. A minority of slow peers counts for 2 at most. memberlist's own
// score is not used, because one peer can raise it by calling this node dead.
func (m *Mesh) HealthScore() int {
	up, late := m.countLinks()
	switch {
	case len(m.peers) == 0:
		return 0
	case up == 0:
		return 8
	case 2*late > up:
		return 8 * late / up
	}
	return min(2, 8*late/up)
}

// countLinks counts the links that are up, and the slow ones among them.
func (m *Mesh) countLinks() (up, late int) {
	for _, p := range m.peers {
		if l := p.link.Load(); l != nil {
			up++
			if l.isSlow() {
				late++
			}
		}
	}
	return up, late
}

// signal fills a channel of capacity 1, unless it is full.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
