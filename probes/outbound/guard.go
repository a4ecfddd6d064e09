package outbound

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// Guard keeps requests to a configured URL out of the host's own network.
type Guard struct {
	Allow  []netip.Prefix // always allowed. With any, the server is taken to be near, and no proxy is used
	Public bool           // public addresses are allowed too
}

// ErrForbidden means that a host has no address that the guard allows.
var ErrForbidden = errors.New("no public address, and none of its addresses is listed under allow")

func (g *Guard) allows(address string) bool {
	parsed, _ := netip.ParseAddrPort(address) // an invalid one is neither listed nor public
	plain := parsed.Addr().Unmap().WithZone("")
	isListed := slices.ContainsFunc(g.Allow, func(p netip.Prefix) bool { return p.Contains(plain) })
	isAllowedPublic := g.Public && IsPublic(parsed.Addr())
	return isListed || isAllowedPublic
}

// dialGuarded checks each address just before it connects there. A name server therefore cannot give one answer
// to the check and another to the dial.
func (d Dialer) dialGuarded(ctx context.Context, network, address string) (net.Conn, error) {
	if d.Guard == nil {
		return d.Direct(ctx, network, address)
	}
	if d.Dial != nil {
		return d.dialThenCheck(ctx, network, address)
	}

	var hasTried atomic.Bool
	system := d.system()
	system.Control = func(_, resolved string, _ syscall.RawConn) error {
		if !d.Guard.allows(resolved) {
			return ErrForbidden
		}
		hasTried.Store(true)
		return nil
	}

	conn, err := system.DialContext(ctx, network, address)
	if errors.Is(err, ErrForbidden) && hasTried.Load() { // net.Dialer returns only the first address's error
		cause := fmt.Errorf("no allowed address of %s accepts a connection", address)
		err = &net.OpError{Op: "dial", Net: network, Err: cause}
	}
	return conn, err
}

// dialThenCheck guards a replaced network, which shows the address only once it is connected.
func (d Dialer) dialThenCheck(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := d.Dial(ctx, network, address)
	if err == nil && !d.Guard.allows(conn.RemoteAddr().String()) {
		conn.Close()
		return nil, fmt.Errorf("%w: %s", ErrForbidden, address)
	}
	return conn, err
}

// lookupPatience limits the lookup of a name that the proxy will resolve again.
const lookupPatience = 2 * time.Second

// publicName matches a name below a top-level domain. A proxy may take "127.1" or "intranet" for an inner host.
var publicName = regexp.MustCompile(`\.[A-Za-z][A-Za-z0-9-]*\.?$`)

// checkProxied refuses a host that is known here to be an inner one. Behind a proxy, outside names often do not
// resolve. Only the proxy can judge those.
func (d Dialer) checkProxied(ctx context.Context, host string) error {
	ctx, cancel := context.WithTimeout(ctx, lookupPatience)
	defer cancel()

	addresses, err := d.resolver.LookupNetIP(ctx, "ip", host)
	isInner := slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !IsPublic(a) })
	mayBeInner := err != nil && !publicName.MatchString(host)
	if isInner || mayBeInner {
		return fmt.Errorf("%w: %s", ErrForbidden, host)
	}
	return nil
}

// special are the blocks that are not globally reachable, or that carry another
// address inside (IANA special-purpose registries, RFC 6890).
var special = func() (out []netip.Prefix) {
	for _, s := range []string{
		"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12",
		"192.0.0.0/24", "192.0.2.0/24", "192.31.196.0/24", "192.52.193.0/24", "192.88.99.0/24", "192.168.0.0/16",
		"192.175.48.0/24", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/4", "240.0.0.0/4",
		"2001::/23", "2001:db8::/32", "2002::/16", "3fff::/20",
	} {
		out = append(out, netip.MustParsePrefix(s))
	}
	return out
}()

// allocated is all of IPv6 that is in use as global unicast.
var allocated = netip.MustParsePrefix("2000::/3")

// IsPublic reports whether an address is globally reachable. That excludes loopback,
// link-local, private and shared addresses, cloud metadata services, and addresses that
// embed another one.
func IsPublic(a netip.Addr) bool {
	a = a.Unmap()
	if !a.IsValid() || a.Zone() != "" || !a.IsGlobalUnicast() {
		return false
	}
	if a.Is6() && !allocated.Contains(a) {
		return false
	}
	return !slices.ContainsFunc(special, func(p netip.Prefix) bool { return p.Contains(a) })
}
