package smtp

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"strings"

	"mailquorum/probes"
)

// LogIn logs in as Send does, and quits without sending a message. It blocks as long as Send, and returns the same
// errors. cfg must be valid.
func LogIn(ctx context.Context, cfg Config) error {
	s, _, err := dialAndSubmit(ctx, cfg, Message{}, nil)
	if s != nil {
		s.close()
	}
	return err
}

// OffersLogin reports whether the server on a new connection offers AUTH after STARTTLS (RFC 4954 section 3).
// It sends no name and no password, so it accepts any certificate. It blocks until the server has answered
// or ctx ends, and closes conn.
func OffersLogin(ctx context.Context, conn net.Conn, host string) bool {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	const maxBytes = 64 << 10
	newText := func(c net.Conn) *textConn { return &textConn{c, bufio.NewReader(io.LimitReader(c, maxBytes))} }
	const hello = "mailquorum.invalid" // a canary gives the domain of its sender, which is not known yet

	text := newText(conn)
	if text.readGreeting() != nil {
		return false
	}
	if extensions, err := text.ehlo(hello); err != nil || text.starttls(extensions) != nil {
		return false
	}

	config := probes.NewTLSConfig(nil, host)
	config.InsecureSkipVerify = true // the canary verifies it, with the account's own certificates
	text = newText(tls.Client(conn, config))
	extensions, err := text.ehlo(hello)
	if err != nil {
		return false
	}

	_, _ = text.command("QUIT", 221) // the answer is known already
	return slices.ContainsFunc(extensions, func(e string) bool { return strings.HasPrefix(e, "AUTH ") })
}
