// Package memnet is an in-memory network of named hosts, whose links can be cut and delayed. It works in
// real time, and in a testing/synctest bubble.
package memnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// synTimeout is how long a dial waits for a silent host (Linux's tcp_syn_retries = 6).
const synTimeout = 127 * time.Second

// Network is an in-memory network of named hosts. A host gets an address in 10.0.0.0/8
// when it first listens or dials. Use NewNetwork. It is safe for concurrent use.
type Network struct {
	mu        sync.Mutex
	hosts     map[string]*net.TCPAddr // by name; the port is 0
	names     map[string]string       // by address or alias
	listeners map[string]*listener    // by "name:port"
	pipes     map[*pipe]struct{}
	cut       map[pair]bool
	delay     map[pair]time.Duration
	distance  map[string]time.Duration // by host
	isolated  map[string]bool
	changed   chan struct{} // closed and replaced when a cut heals
	port      int           // last ephemeral port
}

// pair is two host names in order.
type pair [2]string

func sortedPair(a, b string) pair {
	if b < a {
		a, b = b, a
	}
	return pair{a, b}
}

// pipe is an established connection.
type pipe struct {
	hosts pair
	ends  [2]*conn
	open  int
}

// NewNetwork returns an empty network.
func NewNetwork() *Network {
	return &Network{
		hosts:     map[string]*net.TCPAddr{},
		names:     map[string]string{},
		listeners: map[string]*listener{},
		pipes:     map[*pipe]struct{}{},
		cut:       map[pair]bool{},
		delay:     map[pair]time.Duration{},
		distance:  map[string]time.Duration{},
		isolated:  map[string]bool{},
		changed:   make(chan struct{}),
		port:      39999,
	}
}

func hostAddr(i, port int) *net.TCPAddr {
	return &net.TCPAddr{IP: net.IPv4(10, byte(i>>16), byte(i>>8), byte(i)), Port: port}
}

// ensureHost returns the address of a host, and creates the host if it is new.
func (n *Network) ensureHost(name string) *net.TCPAddr {
	addr, ok := n.hosts[name]
	if !ok {
		addr = hostAddr(len(n.hosts)+1, 0)
		if ip, err := netip.ParseAddr(name); err == nil {
			addr = &net.TCPAddr{IP: ip.AsSlice()}
		}
		n.hosts[name] = addr
		n.names[addr.IP.String()] = name
	}
	return addr
}

// IP returns the address of a host, and creates the host if it is new.
func (n *Network) IP(host string) net.IP {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ensureHost(host).IP
}

// Alias gives a host a further name, under which others can dial it.
func (n *Network) Alias(alias, host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.names[alias] = host
}

// Listen listens on "host:port" for any host name. Port 0 picks a port. It returns
// EADDRINUSE if the port is taken.
func (n *Network) Listen(address string) (net.Listener, error) {
	name, port, err := splitAddress(address)
	if err != nil || name == "" {
		return nil, fmt.Errorf("listening on %q: want host:port", address)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if port == 0 {
		port = n.ephemeralPort()
	}

	l := &listener{network: n, key: net.JoinHostPort(name, strconv.Itoa(port))}
	l.change.L = &l.mu
	l.addr = &net.TCPAddr{IP: n.ensureHost(name).IP, Port: port}
	if n.listeners[l.key] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: l.addr, Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	n.listeners[l.key] = l
	return l, nil
}

func splitAddress(address string) (name string, port int, err error) {
	name, service, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	port, err = strconv.Atoi(service)
	return name, port, err
}

func (n *Network) ephemeralPort() int {
	n.port++
	return n.port
}

// Dial returns the dial function of a host. It connects to a host by name or by
// its address. Errors are those of a real network: an unknown name is a
// *net.DNSError, nobody listening is ECONNREFUSED, a cut path is an i/o timeout
// when the context ends (or after 127 s, as on Linux).
func (n *Network) Dial(from string) func(ctx context.Context, network, address string) (net.Conn, error) {
	n.IP(from)
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := n.dial(ctx, from, network, address)
		if err != nil {
			return nil, err
		}
		return c, nil
	}
}

func (n *Network) dial(ctx context.Context, from, network, address string) (*conn, error) {
	host, port, err := splitAddress(address)
	if err != nil || !strings.HasPrefix(network, "tcp") {
		return nil, &net.OpError{Op: "dial", Net: network, Err: &net.AddrError{Err: "bad network or address", Addr: address}}
	}

	to, addr, ok := n.resolve(host, port)
	if !ok {
		notFound := &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
		return nil, &net.OpError{Op: "dial", Net: network, Err: notFound}
	}

	ctx, cancel := context.WithTimeout(ctx, synTimeout)
	defer cancel()
	if err := n.waitReachable(ctx, from, to); err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: addr, Err: err}
	}
	c, err := n.connect(from, to, addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: addr, Err: err}
	}
	return c, nil
}

// resolve finds a host by name or address.
func (n *Network) resolve(host string, port int) (name string, addr *net.TCPAddr, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if named, ok := n.names[host]; ok {
		host = named
	}
	at, ok := n.hosts[host]
	if !ok {
		return "", nil, false
	}
	return host, &net.TCPAddr{IP: at.IP, Port: port}, true
}

// waitReachable waits until the path is not cut, and then for one round trip.
func (n *Network) waitReachable(ctx context.Context, from, to string) error {
	for {
		n.mu.Lock()
		cut := n.isCut(from, to)
		changed := n.changed
		delay := n.delayOf(from, to)
		n.mu.Unlock()

		if !cut {
			return sleep(ctx, 2*delay)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return dialError(ctx)
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	if ctx.Err() != nil {
		return dialError(ctx)
	}
	if d <= 0 {
		return nil
	}

	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return dialError(ctx)
	}
}

func dialError(ctx context.Context) error {
	if ctx.Err() == context.Canceled {
		return context.Canceled
	}
	return timeout{ctx.Err()}
}

func (n *Network) connect(from, to string, addr *net.TCPAddr) (*conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[net.JoinHostPort(to, strconv.Itoa(addr.Port))]
	if l == nil {
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}

	a, b := newPair(n.delayOf(from, to))
	a.connect(b, &net.TCPAddr{IP: n.ensureHost(from).IP, Port: n.ephemeralPort()}, addr)

	p := &pipe{hosts: sortedPair(from, to), ends: [2]*conn{a, b}, open: 2}
	a.onClose = func() { n.release(p) }
	b.onClose = a.onClose
	n.pipes[p] = struct{}{}
	l.enqueueConn(b)
	return a, nil
}

// release forgets a connection when both ends are closed.
func (n *Network) release(p *pipe) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p.open--
	if p.open == 0 {
		delete(n.pipes, p)
	}
}

// Cut breaks, or heals, the path between two hosts in both directions: packets vanish. Dials wait,
// established connections stall; healing delivers the bytes written meanwhile, as TCP's retransmission
// does.
func (n *Network) Cut(a, b string, cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[sortedPair(a, b)] = cut
	n.apply()
}

// Isolate cuts or restores the paths between a host and all other hosts.
func (n *Network) Isolate(host string, isolated bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated[host] = isolated
	n.apply()
}

// Delay sets the one-way latency between two hosts, for all later writes.
func (n *Network) Delay(a, b string, oneWay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay[sortedPair(a, b)] = oneWay
	n.apply()
}

// SetDistance sets the least one-way latency between a host and all other hosts, for all later writes. Between two
// hosts, the longest of their distances and their Delay counts.
func (n *Network) SetDistance(host string, oneWay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.distance[host] = oneWay
	n.apply()
}

func (n *Network) isCut(a, b string) bool {
	isIsolated := a != b && (n.isolated[a] || n.isolated[b])
	return isIsolated || n.cut[sortedPair(a, b)]
}

func (n *Network) delayOf(a, b string) time.Duration {
	if a == b {
		return 0
	}
	return max(n.delay[sortedPair(a, b)], n.distance[a], n.distance[b])
}

// apply applies the current cuts and delays to open connections and waiting dials.
func (n *Network) apply() {
	for p := range n.pipes {
		for _, end := range p.ends {
			end.w.setDelay(n.delayOf(p.hosts[0], p.hosts[1]))
			end.w.setCut(n.isCut(p.hosts[0], p.hosts[1]))
		}
	}
	close(n.changed)
	n.changed = make(chan struct{})
}

// Reset breaks all open connections of a host at once: both ends get
// ECONNRESET. Listeners stay.
func (n *Network) Reset(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for p := range n.pipes {
		if p.hosts[0] == host || p.hosts[1] == host {
			p.ends[0].w.reset()
			p.ends[1].w.reset()
		}
	}
}

// listener is a net.Listener on a Network.
type listener struct {
	network *Network
	key     string
	addr    *net.TCPAddr

	mu      sync.Mutex
	change  sync.Cond
	backlog []*conn
	closed  bool
}

// enqueueConn queues a new connection; the network's lock is held.
func (l *listener) enqueueConn(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.backlog = append(l.backlog, c)
	l.change.Signal()
}

// Accept waits for a connection, or returns net.ErrClosed after Close.
func (l *listener) Accept() (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.closed && len(l.backlog) == 0 {
		l.change.Wait()
	}

	if l.closed {
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.addr, Err: net.ErrClosed}
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

// Close stops listening and closes the connections in the backlog.
func (l *listener) Close() error {
	l.network.mu.Lock()
	if l.network.listeners[l.key] == l {
		delete(l.network.listeners, l.key)
	}
	l.network.mu.Unlock()

	l.mu.Lock()
	waiting := l.backlog
	was := l.closed
	l.backlog = nil
	l.closed = true
	l.change.Broadcast()
	l.mu.Unlock()

	for _, c := range waiting {
		c.Close()
	}
	if was {
		return &net.OpError{Op: "close", Net: "tcp", Addr: l.addr, Err: net.ErrClosed}
	}
	return nil
}

// Addr is the listener's *net.TCPAddr; Network.Dial takes it too.
func (l *listener) Addr() net.Addr { return l.addr }
