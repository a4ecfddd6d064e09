// Package control checks targets outside the provider, to find out whether the agent's own
// network works. While most of them fail, the region's failed canaries are not evidence.
package control

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"mailquorum/probes"
	"mailquorum/probes/outbound"
)

// Kind is how a target is checked.
type Kind string

// The kinds of check.
const (
	TLS   Kind = "tls"   // TCP and a verified TLS handshake with host:port
	HTTPS Kind = "https" // GET of a URL, over verified TLS, answers with 200 or 204
	DNS   Kind = "dns"   // host:port of a resolver knows the root name servers
)

// Target is one thing outside the provider that should be reachable.
type Target struct {
	Name    string
	Kind    Kind
	Address string // host:port, or a URL for https
}

// answerTimeout is how long a target has for its answer, once it is connected.
const answerTimeout = 10 * time.Second

// Timeout bounds one check.
const Timeout = probes.ConnectTimeout + answerTimeout

// Checker checks targets. Only those of the kind HTTPS use a proxy, as Graph does.
type Checker struct {
	Dial probes.DialFunc // nil: the system's
	TLS  *tls.Config     // nil: defaults; ServerName is set from the address
}

// Result is the result of one check.
type Result struct {
	Err    error  // nil: it passed
	Answer string // the target's answer, safe to print
	Took   time.Duration
}

// All checks the targets concurrently and returns their results in order. It blocks for at
// most Timeout.
func (c Checker) All(ctx context.Context, targets []Target) []Result {
	results := make([]Result, len(targets))
	var all sync.WaitGroup
	for i, t := range targets {
		all.Go(func() { results[i] = c.Check(ctx, t) })
	}
	all.Wait()
	return results
}

// Check checks one target. It blocks for at most Timeout.
func (c Checker) Check(ctx context.Context, t Target) Result {
	ctx, cancel := context.WithTimeoutCause(ctx, Timeout, fmt.Errorf("no answer within %v", Timeout))
	defer cancel()

	began := time.Now()
	var answer string
	var err error
	switch t.Kind {
	case TLS:
		answer, err = c.checkTLS(ctx, t.Address)
	case HTTPS:
		answer, err = c.checkHTTPS(ctx, t.Address)
	case DNS:
		answer, err = c.checkDNS(ctx, t.Address)
	default:
		err = fmt.Errorf("unknown kind %q", t.Kind)
	}

	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return Result{Err: err, Answer: probes.Clean(answer), Took: time.Since(began)}
}

func (c Checker) checkTLS(ctx context.Context, address string) (answer string, err error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}

	conn, err := c.dialer().Connect(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeoutCause(ctx, answerTimeout, probes.NewTimeout("no TLS handshake", answerTimeout))
	defer cancel()
	secure := tls.Client(conn, probes.NewTLSConfig(c.TLS, host))
	if err := secure.HandshakeContext(ctx); err != nil {
		return "", cmp.Or(context.Cause(ctx), err)
	}
	return tls.VersionName(secure.ConnectionState().Version) + " with " + conn.RemoteAddr().String(), nil
}

func (c Checker) dialer() outbound.Dialer {
	return outbound.Dialer{Dial: c.Dial, TLS: c.TLS, AnswerTimeout: answerTimeout}
}

func (c Checker) checkHTTPS(ctx context.Context, url string) (answer string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}

	resp, err := c.dialer().Client().Do(req)
	if err != nil {
		return "", err
	}
	resp.Body.Close()

	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNoContent {
		return resp.Status, fmt.Errorf("status %s, expected 200 or 204", probes.Clean(resp.Status))
	}
	return resp.Status, nil
}

// askAt calls ask with a resolver that uses only the server at a host:port, and with the deadline for its answer.
func (c Checker) askAt(ctx context.Context, address string, ask func(context.Context, *net.Resolver) error) error {
	// net.Resolver would count the lookup of the server's own name towards the five seconds of each query.
	if _, err := netip.ParseAddrPort(address); err != nil {
		conn, err := c.dialer().Connect(ctx, "udp", address)
		if err != nil {
			return errors.New(err.Error()) // "no such host" must not pass for the answer to the question
		}
		address = conn.RemoteAddr().String()
		conn.Close()
	}

	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return c.dialer().Direct(ctx, network, address)
	}
	err := ask(ctx, &net.Resolver{PreferGo: true, Dial: dial})
	if probes.IsTimeout(err) {
		return probes.NewTimeout("no answer", answerTimeout)
	}
	return err
}

// checkDNS asks for the root name servers. Every real resolver knows them, but a captive
// portal that answers each query with its own address does not.
func (c Checker) checkDNS(ctx context.Context, address string) (answer string, err error) {
	var servers []*net.NS
	err = c.askAt(ctx, address, func(ctx context.Context, r *net.Resolver) (err error) {
		servers, err = r.LookupNS(ctx, ".")
		return err
	})
	if err != nil {
		return "", resolverError(err)
	}

	names := make([]string, len(servers))
	for i, s := range servers {
		names[i] = s.Host
	}
	slices.Sort(names)
	answer = strings.Join(names, " ")

	if !strings.Contains(strings.ToLower(answer), ".root-servers.net.") {
		return answer, fmt.Errorf("these are not root name servers: %s", probes.Clean(answer))
	}
	return answer, nil
}

// resolverError drops the server from a DNS error, because package net names the system's
// resolver there instead of the one we asked.
func resolverError(err error) error {
	var dns *net.DNSError
	if errors.As(err, &dns) {
		return errors.New(dns.Err)
	}
	return err
}
