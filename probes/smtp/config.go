package smtp

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/emersion/go-msgauth/dkim"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/oauth"
)

// Family is a version of the internet protocol.
type Family string

// The families.
const (
	IPv4 Family = "ipv4"
	IPv6 Family = "ipv6"
)

// FamilyOf returns the family of an IP address, or "" if ip is not an address.
func FamilyOf(ip string) Family {
	switch a, err := netip.ParseAddr(ip); {
	case err != nil:
		return ""
	case a.Unmap().Is4():
		return IPv4
	}
	return IPv6
}

// DefaultTimeout applies if Config.Timeout is 0.
const DefaultTimeout = 30 * time.Second

// Config describes how to submit mail to a provider.
type Config struct {
	Address string         // host:port
	Domain  string         // instead of Address: submit to this domain's mail exchangers, without a login
	TLS     probes.TLSMode // required; Implicit cannot be combined with Domain

	// DKIM signs each message; nil: none is signed.
	DKIM *DKIM

	// TLSConfig may be nil. probes.NewTLSConfig lists the fields that are used.
	TLSConfig *tls.Config

	Username  string            // empty: no authentication
	Password  secret.Secret     // sent only under TLS, or with AllowPlainAuth
	Tokens    oauth.TokenSource // in place of a password
	Mechanism string            // see probes.LoginMechanisms; empty: the best that the server offers

	// AllowPlainAuth allows a login in clear text if TLS is Plain. Use it only for a
	// connection that stays on this machine.
	AllowPlainAuth bool

	From  string // default envelope sender: see probes.ValidAddress
	To    string // default envelope recipient
	Hello string // name for EHLO: see probes.ValidHello; empty: the domain of From

	Dial probes.DialFunc // nil: the system's

	// Resolver looks up Domain or the host of Address; nil: the system's. If only Dial
	// is set, Dial resolves Address itself and the stage resolve is not timed.
	Resolver Resolver

	Timeout time.Duration // for the lookups, and again for the rest of the submission; 0: DefaultTimeout
}

// Validate returns all problems of the configuration, joined.
func (c Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }

	host, port, err := net.SplitHostPort(c.Address)
	if c.Domain != "" {
		switch {
		case c.Address != "":
			bad("domain: cannot be combined with address")
		case !probes.ValidHost(c.Domain):
			bad("domain: %q is not a domain", probes.Clean(c.Domain))
		case c.TLS == probes.Implicit:
			bad("tls: MX servers have no implicit TLS: expected opportunistic, starttls or plain")
		case c.Username != "":
			bad("username: MX servers do not accept a login")
		}
	} else if err != nil || port == "" {
		bad("address: %q: expected host:port", probes.Clean(c.Address))
	} else if !isHostOrIP(host) {
		bad("address: %q is not a host name or IP address", probes.Clean(host))
	}

	switch c.TLS {
	case probes.Implicit, probes.STARTTLS, probes.Plain:
	case probes.Opportunistic:
		if c.Domain == "" {
			bad("tls: opportunistic is for the MX servers of a domain")
		}
	default:
		bad("tls: %q: expected implicit, starttls or plain", probes.Clean(string(c.TLS)))
	}

	if _, err := probes.LoginMechanisms(c.Mechanism, c.Tokens != nil); err != nil {
		errs = append(errs, err)
	}
	switch {
	case c.Username == "":
	case c.Tokens != nil && !c.Password.Empty():
		bad("password: cannot be combined with a token source")
	case c.Tokens == nil && c.Password.Empty():
		bad("password: missing although there is a username")
	}
	if strings.ContainsAny(c.Username, "\x00\x01\r\n") || strings.ContainsAny(c.Password.RevealValue(), "\x00\r\n") {
		bad("username or password: holds a line end or a zero byte")
	}
	if c.Username != "" && c.TLS == probes.Plain && !c.AllowPlainAuth {
		bad("tls: plain would send the password in clear text: use implicit or starttls")
	}

	if !probes.ValidAddress(c.From) {
		bad("from: %q is not a plain mail address", probes.Clean(c.From))
	}
	if !probes.ValidAddress(c.To) {
		bad("to: %q is not a plain mail address", probes.Clean(c.To))
	}
	if c.Hello != "" && !probes.ValidHello(c.Hello) {
		bad("hello: %q is not a host name or address literal", probes.Clean(c.Hello))
	}
	if c.Timeout < 0 {
		bad("timeout: %v is negative", c.Timeout)
	}
	return errors.Join(errs...)
}

// isHostOrIP also accepts underscores, which the DNS allows, and a final dot.
func isHostOrIP(host string) bool {
	name := strings.ReplaceAll(strings.TrimSuffix(host, "."), "_", "x")
	return probes.ValidHost(name) || net.ParseIP(host) != nil
}

func (c Config) hello() string {
	_, domain, _ := strings.Cut(c.From, "@")
	return cmp.Or(c.Hello, domain)
}

func (c Config) timeout() time.Duration { return cmp.Or(c.Timeout, DefaultTimeout) }

// DKIM signs messages: RFC 6376, and RFC 8463 for ed25519.
type DKIM struct {
	Domain   string        // the signing domain
	Selector string        // the DNS has the public key at <selector>._domainkey.<domain>
	Key      crypto.Signer // *rsa.PrivateKey or ed25519.PrivateKey
}

// signedFields are a canary's fields from RFC 6376 section 5.4.1, and its own.
var signedFields = []string{
	"From", "To", "Subject", "Date", "Message-ID", "MIME-Version", "Content-Type", "Content-Transfer-Encoding",
	"Auto-Submitted", "X-Mailquorum-Canary",
}

func (d *DKIM) sign(message []byte) ([]byte, error) {
	var out bytes.Buffer
	err := dkim.Sign(&out, bytes.NewReader(message), &dkim.SignOptions{
		Domain:                 d.Domain,
		Selector:               d.Selector,
		Signer:                 d.Key,
		HeaderKeys:             signedFields,
		HeaderCanonicalization: dkim.CanonicalizationRelaxed,
		BodyCanonicalization:   dkim.CanonicalizationRelaxed,
	})
	if err != nil {
		return nil, fmt.Errorf("signing the message: %w", err)
	}
	return out.Bytes(), nil
}
