package mesh

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// dial connects to a listening peer, waits until it has accepted this node, and sends the first frame.
func (m *Mesh) dial(ctx context.Context, p *peer, first frame) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()

	isPeer := func(key ed25519.PublicKey) bool { return m.peerOf(key) == p }
	conn, err := dialTLS(ctx, m.cfg.Dial, p.Address, tlsConfig(m.cert, p.Address, isPeer))
	if err != nil {
		return nil, err
	}
	if first.kind == linkFrame && p.link.Load() != nil {
		conn.NetConn().Close()
		return nil, errLinked
	}

	_ = conn.SetWriteDeadline(time.Now().Add(timeout))
	if err := first.writeTo(conn); err != nil {
		conn.NetConn().Close()
		return nil, err
	}
	return m.closeWithMesh(conn), nil
}

var (
	errLinked        = errors.New("the peer has opened the link meanwhile")
	errSlowHandshake = errors.New("it accepts the connection, but the TLS handshake times out")
)

// dialTLS connects within connectTimeout, and then waits at most 5 s until the other end has accepted this one's key.
func dialTLS(ctx context.Context, dial DialFunc, address string, config *tls.Config) (*tls.Conn, error) {
	connecting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	raw, err := dial(connecting, "tcp", address)
	if err != nil {
		return nil, err
	}

	ctx, cancel = context.WithTimeoutCause(ctx, timeout, errSlowHandshake)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	conn := tls.Client(raw, config)
	if err = conn.HandshakeContext(ctx); err == nil {
		_, err = io.ReadFull(conn, make([]byte, 1)) // see acceptTLS
	}
	if !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

// isRemoteRefusal reports whether the other end has ended the handshake with an alert.
func isRemoteRefusal(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

// describeDialError returns a short reason for the log and the status page.
func describeDialError(err error) string {
	var dns *net.DNSError
	var op *net.OpError
	switch {
	case errors.As(err, &op) && op.Op == "proxyconnect":
		return "the proxy does not connect to it"
	case errors.Is(err, errSlowHandshake):
		return err.Error()
	case errors.As(err, &dns) && dns.IsTimeout:
		return "the DNS lookup of its name times out"
	case errors.As(err, &dns):
		return "its name does not resolve"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "nothing listens at its address"
	case errors.Is(err, errKey):
		return "it has another key than the roster says"
	case isRemoteRefusal(err):
		return "it does not accept this node's key"
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded):
		return "it does not answer"
	}
	return "it cannot be reached"
}

// closeWithMesh makes a connection end with the mesh.
func (m *Mesh) closeWithMesh(conn *tls.Conn) net.Conn {
	_ = conn.SetDeadline(time.Time{})
	return &meshConn{conn, context.AfterFunc(m.ctx, func() { conn.NetConn().Close() })}
}

type meshConn struct {
	*tls.Conn
	stop func() bool
}

func (c *meshConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

const (
	maxHandshakes  = 128         // unfinished at once
	peerHandshakes = 16          // of those, a known peer's host may always have this many
	handshakeGrace = time.Second // a younger handshake is not evicted for one from an equally busy host
)

// certificate wraps the node's key. Peers ignore all other fields.
func certificate(key ed25519.PrivateKey) (tls.Certificate, error) {
	c := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("making the certificate: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

var errKey = errors.New("the roster has another key")

// tlsConfig accepts the keys that isKnown accepts. In TLS 1.3 both ends prove that they hold their
// certificate's private key, and the roster names its owner. So authorities, names and dates need no
// check. address is empty for a server.
func tlsConfig(cert tls.Certificate, address string, isKnown func(ed25519.PublicKey) bool) *tls.Config {
	host, _, _ := net.SplitHostPort(address) // for proxies that route by it
	return &tls.Config{
		ServerName:             host,
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{cert},
		NextProtos:             []string{"mailquorum/3"},
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true,
		SessionTicketsDisabled: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if key := keyOf(cs); key == nil || !isKnown(key) {
				return errKey
			}
			return nil
		},
	}
}

// keyOf returns the key that the other end has proved, or nil.
func keyOf(cs tls.ConnectionState) ed25519.PublicKey {
	if len(cs.PeerCertificates) == 0 {
		return nil
	}
	key, _ := cs.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
	return key
}

// peerOf returns the peer that has this key, or nil if none has or it has expired.
func (m *Mesh) peerOf(key ed25519.PublicKey) *peer {
	p := m.byKey[string(key)]
	if p == nil || p.hasExpired() {
		return nil
	}
	return p
}

// accept accepts connections until the mesh closes.
func (m *Mesh) accept() {
	g := gate{peers: map[string]bool{}}
	for m.ctx.Err() == nil {
		raw, err := m.cfg.Listener.Accept()
		if err != nil {
			if m.ctx.Err() == nil {
				m.cfg.Log.Warn("accepting a mesh connection", "error", err) // out of file descriptors, most likely
				m.sleep(time.Second / 10)
			}
			continue
		}

		if !g.beginHandshake(raw) {
			m.count.strangers.Add(1)
			raw.Close()
			continue
		}
		m.wg.Go(func() { m.serveCall(&g, raw) })
	}
}

// serveCall runs the handshake that the gate has admitted, and serves the operator or peer that has called.
func (m *Mesh) serveCall(g *gate, raw net.Conn) {
	conn, err := m.acceptTLS(raw)
	g.endHandshake(raw, err == nil)
	if err != nil {
		raw.Close()
		if m.ctx.Err() == nil && !errors.Is(err, io.EOF) { // EOF may be a peer that is shutting down
			m.count.strangers.Add(1)
			m.cfg.Log.Debug("mesh connection refused", "from", raw.RemoteAddr(), "error", err)
		}
		return
	}

	key := keyOf(conn.ConnectionState())
	if m.isOperator(key) {
		m.serveOperator(m.closeWithMesh(conn))
		return
	}
	m.serveConn(m.byKey[string(key)], m.closeWithMesh(conn))
}

// acceptTLS runs the server's handshake and confirms it with one byte. In TLS 1.3 the client finishes
// before the server has checked its certificate.
func (m *Mesh) acceptTLS(raw net.Conn) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(m.ctx, timeout)
	defer cancel()

	isKnown := func(key ed25519.PublicKey) bool { return m.peerOf(key) != nil || m.isOperator(key) }
	conn := tls.Server(raw, tlsConfig(m.cert, "", isKnown))
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}

	_ = conn.SetWriteDeadline(time.Now().Add(timeout))
	_, err := conn.Write([]byte{0})
	return conn, err
}

// gate limits unfinished handshakes. At the limit, a new one evicts the oldest of the busiest host, if
// that host is busier than its own, if handshakeGrace has passed, or if it comes from a known peer's
// host. Otherwise it is refused. It never waits, because peers would queue behind it.
type gate struct {
	mu    sync.Mutex
	open  []handshake     // oldest first
	peers map[string]bool // hosts from which peers have called
}

type handshake struct {
	host  string
	conn  net.Conn
	since time.Time
}

// beginHandshake reports whether there is room. If so, the caller must call endHandshake.
func (g *gate) beginHandshake(conn net.Conn) bool {
	host, _, err := net.SplitHostPort(conn.RemoteAddr().String())
	if err != nil {
		host = conn.RemoteAddr().String()
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.open) >= maxHandshakes {
		perHost := map[string]int{}
		for _, h := range g.open {
			perHost[h.host]++
		}
		oldest := 0
		for i, h := range g.open {
			if perHost[h.host] > perHost[g.open[oldest].host] {
				oldest = i
			}
		}

		old := g.open[oldest]
		isBusier := perHost[old.host] > perHost[host]+1
		graceIsOver := time.Since(old.since) >= handshakeGrace
		hasPriority := g.peers[host] && perHost[host] < peerHandshakes
		if !isBusier && !graceIsOver && !hasPriority {
			return false
		}
		old.conn.Close()
		g.open = slices.Delete(g.open, oldest, oldest+1)
	}
	g.open = append(g.open, handshake{host, conn, time.Now()})
	return true
}

// endHandshake frees the room, and remembers a peer's host.
func (g *gate) endHandshake(conn net.Conn, isPeer bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, h := range g.open {
		if h.conn == conn {
			if isPeer {
				g.peers[h.host] = true
			}
			g.open = slices.Delete(g.open, i, i+1)
			return
		}
	}
}
