package receiver

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"
)

// Anybody can connect, but only real senders know the recipient. So a connection gets little until it has
// named the recipient, and a newcomer takes the place of one that has not.
const (
	maxConns          = 256
	maxConnsPerSource = 32 // Postfix opens at most 20 to one destination
	maxKnownSources   = 4096

	maxMessageSize = 1 << 20  // bytes; a canary has 2 KB before gateways add their banners
	maxLineLength  = 32 << 10 // bytes; banners often ignore the 1000 of RFC 5321 section 4.5.3.1.6
	maxRecipients  = 10

	// These count from the start of the connection, and again from each canary that it delivers.
	maxEnvelopeTime  = time.Minute // until it names the recipient
	maxEnvelopeBytes = 64 << 10    // until then, with the TLS handshake
	maxReplyLines    = 200         // limits commands and errors; two EHLO take 15

	// These count from the recipient.
	maxMessageTime  = 5 * time.Minute
	maxMessageBytes = 2 * maxMessageSize // with commands, TLS records and doubled dots

	// usualEnvelopeTime is more than a real sender takes to name the recipient.
	usualEnvelopeTime = 20 * time.Second
)

var errTooMuch = errors.New("too many commands or bytes")

// port is a listener that limits its connections. It is safe for concurrent use.
type port struct {
	net.Listener
	reportTrouble   func(error)            // must not block
	reportHandshake func(HandshakeFailure) // must not block

	mu    sync.Mutex
	conns []*conn               // oldest first
	known map[netip.Prefix]bool // sources that have delivered a canary
}

func newPort(l net.Listener, reportTrouble func(error), reportHandshake func(HandshakeFailure)) *port {
	return &port{
		Listener:        l,
		reportTrouble:   reportTrouble,
		reportHandshake: reportHandshake,
		known:           map[netip.Prefix]bool{},
	}
}

// Accept returns the next connection for which there is room.
func (p *port) Accept() (net.Conn, error) {
	for {
		accepted, err := p.Listener.Accept()
		if err != nil {
			return nil, fmt.Errorf("%w", err) // go-smtp would silently retry a temporary net.Error
		}

		c := p.newConn(accepted)
		switch evicted := p.admit(c); evicted {
		case nil:
			return c, nil
		case c:
			c.SetDeadline(time.Now().Add(time.Second))
			io.WriteString(c.Conn, "421 4.3.2 Too many connections, try again later\r\n")
			c.Close()
		default:
			evicted.Close()
			return c, nil
		}
	}
}

// admit adds a connection, and returns the one that must go for it, or nil. That is c itself if all its rivals
// are sending a message.
func (p *port) admit(c *conn) (evicted *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()

	crowds := map[netip.Prefix]int{}
	for _, other := range p.conns {
		crowds[other.source]++
	}

	rivals := p.conns
	isSourceFull := crowds[c.source] >= maxConnsPerSource
	if isSourceFull {
		rivals = slices.DeleteFunc(slices.Clone(rivals), func(other *conn) bool { return other.source != c.source })
	}
	p.conns = append(p.conns, c)
	if !isSourceFull && len(rivals) < maxConns {
		return nil
	}

	evicted = slices.MinFunc(rivals, func(a, b *conn) int { // the oldest of equals
		return cmp.Or(cmp.Compare(a.standing(), b.standing()), cmp.Compare(crowds[b.source], crowds[a.source]))
	})
	if evicted.standing() == sending {
		evicted = c
	}

	// Trouble excuses an outage, so a stranger must not be able to cause it. A private address may be that of a proxy,
	// which strangers share with real senders.
	mayBeProxy := evicted.address.IsPrivate() || evicted.address.IsLoopback()
	if evicted == c || evicted.standing() == familiar && !mayBeProxy {
		p.reportTrouble(fmt.Errorf("too many connections to this host's mail server: one from %s was closed",
			evicted.address))
	}
	return evicted
}

func (p *port) closeConns() {
	p.mu.Lock()
	conns := slices.Clone(p.conns)
	p.mu.Unlock()

	for _, c := range conns {
		c.Close()
	}
}

// conn is a connection that fails once it has used up its time, bytes or replies.
type conn struct {
	net.Conn
	port    *port
	address netip.Addr
	source  netip.Prefix // its address, or its /64 with IPv6

	// The lock of the port guards these.
	since        time.Time // when it was accepted, or delivered its last canary
	bytesLeft    int
	repliesLeft  int
	hasRecipient bool // it has named ours since then
	hasGuessed   bool // it has named another

	handshake HandshakeFailure // to report if it is closed now; zero unless it is between STARTTLS and the next EHLO
}

func (p *port) newConn(accepted net.Conn) *conn {
	remote, _ := netip.ParseAddrPort(accepted.RemoteAddr().String())
	c := &conn{Conn: accepted, port: p, address: remote.Addr().Unmap().WithZone("")}
	c.source, _ = c.address.Prefix(min(c.address.BitLen(), 64))
	c.awaitEnvelope()
	return c
}

// standing says how likely a connection is to bring a canary. The lowest is evicted first.
type standing uint8

const (
	stranger standing = iota // it has named a wrong recipient, or none for a long time
	newcomer
	familiar // a newcomer whose source has delivered a canary before
	sending  // it has named our recipient
)

// standing requires the lock of the port.
func (c *conn) standing() standing {
	switch {
	case c.hasRecipient:
		return sending
	case c.hasGuessed, time.Since(c.since) > usualEnvelopeTime:
		return stranger
	case c.port.known[c.source]:
		return familiar
	}
	return newcomer
}

// awaitEnvelope sets the limits of a connection that has yet to name the recipient.
func (c *conn) awaitEnvelope() {
	c.since = time.Now()
	c.bytesLeft = maxEnvelopeBytes
	c.repliesLeft = maxReplyLines
	c.hasRecipient = false
	c.hasGuessed = false
	c.SetDeadline(c.since.Add(maxEnvelopeTime))
}

func (c *conn) setHandshake(f HandshakeFailure) {
	c.port.mu.Lock()
	defer c.port.mu.Unlock()
	c.handshake = f
}

func (c *conn) recordWrongRecipient() {
	c.port.mu.Lock()
	defer c.port.mu.Unlock()
	c.hasGuessed = true
}

// recordRecipient allows the connection one message. Only a canary earns it another.
func (c *conn) recordRecipient() {
	c.port.mu.Lock()
	defer c.port.mu.Unlock()
	if !c.hasRecipient {
		c.hasRecipient = true
		c.bytesLeft = maxMessageBytes
		c.SetDeadline(time.Now().Add(maxMessageTime))
	}
}

func (c *conn) recordDelivery() {
	c.port.mu.Lock()
	defer c.port.mu.Unlock()
	c.awaitEnvelope()

	if len(c.port.known) >= maxKnownSources {
		clear(c.port.known)
	}
	c.port.known[c.source] = true
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	return n, c.charge(n, 0, err)
}

func (c *conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	return n, c.charge(0, 1, err)
}

// charge counts a read or write that has ended with err. If a limit is reached, it closes the connection,
// because go-smtp ignores failed writes.
func (c *conn) charge(bytes, replies int, err error) error {
	c.port.mu.Lock()
	c.bytesLeft -= bytes
	c.repliesLeft -= replies
	isUsedUp := c.bytesLeft < 0 || c.repliesLeft < 0
	hasRecipient := c.hasRecipient
	c.port.mu.Unlock()

	if isUsedUp {
		err = errTooMuch
	} else if !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}

	if hasRecipient {
		c.port.reportTrouble(fmt.Errorf("a message from %s was cut off, because it took too long or was too large",
			c.address))
	}
	c.Close()
	return err
}

// Close frees the connection's place. It may be called more than once.
func (c *conn) Close() error {
	c.port.mu.Lock()
	c.port.conns = slices.DeleteFunc(c.port.conns, func(other *conn) bool { return other == c })
	failed := c.handshake
	c.handshake = HandshakeFailure{}
	c.port.mu.Unlock()

	if !failed.At.IsZero() {
		c.port.reportHandshake(failed)
	}
	return c.Conn.Close()
}
