package setup

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"mailquorum/internal/config"
	"mailquorum/internal/providers"
	"mailquorum/probes"
	"mailquorum/probes/outbound"
	"mailquorum/probes/smtp"
)

// ErrNoLogin is in the error of FindServer if only port 25 answers, and it offers no login.
var ErrNoLogin = errors.New("port 25 answers, but offers no login")

// SubmissionPorts returns the ports on which a host may take submissions, best first. They are those of its
// provider if that is well known.
func SubmissionPorts(host string) []string {
	if p, isKnown := providers.Find(host); isKnown {
		return p.SMTPPorts
	}
	return config.SMTPPorts
}

// FindServer completes a host or host:port. For a bare host it tries the ports at once, and takes
// the first in the list that is open. Port 25 must also offer a login. On an unusual port it tries whether TLS starts
// at once. The mode is never plain. It blocks for at most probes.RequestTimeout, and fails with advice if no port of a
// bare host is open. dial may be nil.
func FindServer(
	ctx context.Context, dial probes.DialFunc, address string, ports []string,
) (string, config.TLSMode, error) {
	host, port, err := net.SplitHostPort(address)
	switch {
	case err != nil:
		port, err = findOpenPort(ctx, dial, address, ports)
		address = net.JoinHostPort(address, port)
	case !slices.Contains(ports, port) && greetsInClearText(ctx, dial, host, address):
		return address, config.StartTLS, nil
	}
	return address, config.UsualTLS(address), err
}

func greetsInClearText(ctx context.Context, dial probes.DialFunc, host, address string) bool {
	conn, err := outbound.Dialer{Dial: dial}.Connect(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeout(ctx, probes.AnswerTimeout)
	defer cancel()
	err = tls.Client(conn, probes.NewTLSConfig(nil, host)).HandshakeContext(ctx)
	return errors.As(err, new(tls.RecordHeaderError))
}

// findOpenPort returns as soon as the best port that is open is known.
func findOpenPort(ctx context.Context, dial probes.DialFunc, host string, ports []string) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	var dialing sync.WaitGroup
	defer dialing.Wait()
	defer cancel()

	results := make([]chan error, len(ports))
	for i, port := range ports {
		results[i] = make(chan error, 1)
		dialing.Go(func() { results[i] <- tryUsablePort(ctx, dial, host, port) })
	}

	var failures []error
	for i, result := range results {
		err := <-result
		if err == nil {
			return ports[i], nil
		}
		failures = append(failures, err)
	}

	return "", explainClosedPorts(host, ports, failures)
}

// explainClosedPorts returns the error for a host, given the failure of each of its ports.
func explainClosedPorts(host string, ports []string, failures []error) error {
	hint := probes.HintOfDial(net.JoinHostPort(host, ports[0]), failures[0])
	i := slices.Index(failures, ErrNoLogin)
	if i < 0 {
		return fmt.Errorf("%s answers on none of the ports %s (%w): %s. For another port, give HOST:PORT",
			host, strings.Join(ports, ", "), failures[0], hint)
	}

	if probes.IsTimeout(failures[0]) {
		hint = "the server is up, so they seem blocked. " + probes.HintOfBlockedPort(ports[0])
	}
	closed := slices.Delete(slices.Clone(ports), i, i+1)
	return fmt.Errorf("%s answers on none of the ports %s (%w): %s. Its %w. "+
		"For another port, or a relay without a login, give HOST:PORT",
		host, strings.Join(closed, ", "), failures[0], hint, ErrNoLogin)
}

// tryUsablePort is TryPort, but returns ErrNoLogin for a port 25 that takes mail only from other servers.
func tryUsablePort(ctx context.Context, dial probes.DialFunc, host, port string) error {
	conn, err := outbound.Dialer{Dial: dial}.Connect(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return err
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeout(ctx, probes.AnswerTimeout)
	defer cancel()
	if port == "25" && !smtp.OffersLogin(ctx, conn, host) {
		return ErrNoLogin
	}
	return nil
}

// TryPort returns nil if a host:port accepts a connection within probes.ConnectTimeout. It sends nothing.
// dial may be nil.
func TryPort(ctx context.Context, dial probes.DialFunc, address string) error {
	conn, err := outbound.Dialer{Dial: dial}.Connect(ctx, "tcp", address)
	if err == nil {
		conn.Close()
	}
	return err
}
