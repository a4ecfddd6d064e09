package control

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"net/smtp"
	"slices"
	"strings"
	"sync"

	"mailquorum/probes"
	"mailquorum/probes/outbound"
)

// Server is a mail server as an agent finds it and connects to it.
type Server struct {
	Host     string // a name or an IP address
	Port     string
	IsDomain bool        // Host is a domain, whose preferred MX server is meant
	OnlyIPv4 bool        // Lookup leaves out its IPv6 addresses
	IsHTTPS  bool        // it is reached through the proxy, if there is one
	TLS      *tls.Config // nil: no certificate is checked

	// Hello is set for SMTP with STARTTLS, and is our name in EHLO. Otherwise TLS begins at once.
	Hello string
}

// String returns host:port.
func (s Server) String() string { return net.JoinHostPort(s.Host, s.Port) }

// Resolver is the part of net.Resolver that this package uses. Both methods return when ctx ends.
type Resolver interface {
	LookupHost(ctx context.Context, host string) (addresses []string, err error)
	LookupMX(ctx context.Context, name string) ([]*net.MX, error)
}

// Lookup returns the server's IP addresses according to a resolver. The error is not nil if there are none. It blocks
// for at most probes.ConnectTimeout, or twice that for a domain.
func (s Server) Lookup(ctx context.Context, r Resolver) ([]string, error) {
	if _, err := netip.ParseAddr(s.Host); err == nil {
		return []string{s.Host}, nil
	}

	host := s.Host
	if s.IsDomain {
		ctx, cancel := context.WithTimeout(ctx, probes.ConnectTimeout)
		defer cancel()

		// Without MX records, mail goes to the domain's own address (RFC 5321 section 5.1).
		if records, _ := r.LookupMX(ctx, host); len(records) > 0 {
			host = slices.MinFunc(records, func(a, b *net.MX) int { return cmp.Compare(a.Pref, b.Pref) }).Host
		}
	}

	ctx, cancel := context.WithTimeout(ctx, probes.ConnectTimeout)
	defer cancel()
	addresses, err := r.LookupHost(ctx, host)
	if s.OnlyIPv4 {
		addresses = slices.DeleteFunc(slices.Clone(addresses), func(address string) bool {
			return strings.Contains(address, ":")
		})
	}
	if err == nil && len(addresses) == 0 {
		err = &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return addresses, err
}

// Reach reports whether the server answers at an address: with a certificate for its name, or else with a
// friendly greeting in SMTP or IMAP. It does not log in, and blocks for at most Timeout.
func (c Checker) Reach(ctx context.Context, s Server, address string) bool {
	dial := c.dialer().Direct
	if s.IsHTTPS {
		dial = c.dialer().Tunnel
	}
	conn, err := outbound.Limit(dial)(ctx, "tcp", net.JoinHostPort(address, s.Port))
	if err != nil {
		return false
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	switch {
	case s.TLS == nil:
		greeting := make([]byte, 3)
		_, err = io.ReadFull(conn, greeting)
		return err == nil && (string(greeting) == "220" || string(greeting) == "* O")
	case s.Hello != "":
		return s.startTLS(conn) == nil
	}
	return tls.Client(conn, probes.NewTLSConfig(s.TLS, s.Host)).HandshakeContext(ctx) == nil
}

// maxDialogue limits the bytes that a server may send up to the end of STARTTLS, certificates included.
const maxDialogue = 512 << 10

type limitedConn struct {
	net.Conn
	r io.Reader
}

func (c limitedConn) Read(b []byte) (int, error) { return c.r.Read(b) }

func (s Server) startTLS(conn net.Conn) error {
	client, err := smtp.NewClient(limitedConn{conn, io.LimitReader(conn, maxDialogue)}, s.Host)
	if err != nil {
		return err
	}
	if err := client.Hello(s.Hello); err != nil {
		return err
	}
	if err := client.StartTLS(probes.NewTLSConfig(s.TLS, s.Host)); err != nil {
		return err
	}
	_ = client.Quit() // only good manners
	return nil
}

// Answer is what one resolver has said.
type Answer struct {
	Resolver string   // Target.Name
	Records  []string // nil if Err is not
	Err      error
}

// IsDefinite reports whether the resolver has given records, or has said that there are none.
func (a Answer) IsDefinite() bool {
	dns, isDNS := errors.AsType[*net.DNSError](a.Err)
	return a.Err == nil || isDNS && dns.IsNotFound
}

// String returns the answer on one line, safe to print.
func (a Answer) String() string {
	if a.Err != nil {
		return a.Resolver + " says " + probes.Clean(resolverError(a.Err).Error())
	}
	return a.Resolver + " says " + probes.Clean(strings.Join(a.Records, " "))
}

// Question looks up some records at a resolver. Server.Lookup is one.
type Question func(context.Context, Resolver) (records []string, err error)

// Ask puts a question to each target of the kind DNS. It blocks for at most Timeout.
func (c Checker) Ask(ctx context.Context, targets []Target, q Question) []Answer {
	resolvers := slices.DeleteFunc(slices.Clone(targets), func(t Target) bool { return t.Kind != DNS })
	answers := make([]Answer, len(resolvers))

	var all sync.WaitGroup
	for i, t := range resolvers {
		a := &answers[i]
		a.Resolver = t.Name
		ask := func(ctx context.Context, r *net.Resolver) (err error) {
			a.Records, err = q(ctx, rooted{r})
			return err
		}
		all.Go(func() { a.Err = c.askAt(ctx, t.Address, ask) })
	}
	all.Wait()
	return answers
}

// rooted is a resolver that does not use this host's search domains.
type rooted struct{ *net.Resolver }

func (r rooted) LookupHost(ctx context.Context, host string) ([]string, error) {
	return r.Resolver.LookupHost(ctx, strings.TrimSuffix(host, ".")+".")
}

func (r rooted) LookupMX(ctx context.Context, name string) ([]*net.MX, error) {
	return r.Resolver.LookupMX(ctx, strings.TrimSuffix(name, ".")+".")
}
