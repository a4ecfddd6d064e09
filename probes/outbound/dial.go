// Package outbound opens the connections that leave the program, and builds its HTTP clients. So each of them
// tries both address families (RFC 8305), verifies TLS in the same way, and treats a proxy in the same way.
//
// HTTPS and the mesh use the proxy that HTTPS_PROXY and NO_PROXY select. SMTP, IMAP, DNS and plain HTTP never do.
package outbound

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/net/http/httpproxy"

	"mailquorum/probes"
)

// longestDial limits a dial whose caller has set no earlier deadline.
const longestDial = time.Minute

// Dialer says how to connect. The zero value uses the system's network and trust store.
type Dialer struct {
	// Dial replaces the system's network, and its proxy, in the demo and in tests. It may be nil.
	Dial probes.DialFunc

	// TLS has the private CA and client certificate of HTTPS. It may be nil: see probes.NewTLSConfig.
	TLS *tls.Config

	// Guard limits the addresses of HTTP requests. Nil: all are allowed.
	Guard *Guard

	// KeepAlive keeps an HTTP connection for the next request. The client's owner must then call
	// CloseIdleConnections.
	KeepAlive bool

	// AnswerTimeout is how long an HTTP server has for the TLS handshake, and again for the header of its answer.
	// Zero means probes.AnswerTimeout.
	AnswerTimeout time.Duration

	resolver *net.Resolver // nil: the system's
}

// Direct connects without a proxy, like net.Dialer.DialContext.
func (d Dialer) Direct(ctx context.Context, network, address string) (net.Conn, error) {
	if d.Dial != nil {
		return d.Dial(ctx, network, address)
	}
	return d.system().DialContext(ctx, network, address)
}

// Connect is Direct, but blocks for at most probes.ConnectTimeout. The error of a timeout says whether the lookup or
// the connection was slow. The caller begins its deadline for the server's answer afterwards.
func (d Dialer) Connect(ctx context.Context, network, address string) (net.Conn, error) {
	return Limit(d.Direct)(ctx, network, address)
}

// Limit gives any way of dialling the deadline and the errors of Dialer.Connect.
func Limit(dial probes.DialFunc) probes.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, probes.ConnectTimeout)
		defer cancel()

		conn, err := dial(ctx, network, address)
		return conn, probes.NameSlowStep(err, probes.ConnectTimeout)
	}
}

func (d Dialer) system() *net.Dialer {
	return &net.Dialer{Timeout: longestDial, Resolver: d.resolver}
}

// findProxy returns the proxy for TLS to a host:port, or nil. Loopback never has one.
func (d Dialer) findProxy(address string) (*url.URL, error) {
	if d.Dial != nil {
		return nil, nil
	}

	config := httpproxy.FromEnvironment()
	proxy, err := config.ProxyFunc()(&url.URL{Scheme: "https", Host: address})
	if err != nil || !isProxyURL(config.HTTPSProxy) { // err may show its password
		return nil, proxyError(
			errors.New("HTTPS_PROXY is not a URL: expected http://[USER:PASSWORD@]HOST:PORT, with %23 for # and %25 for %"))
	}
	return proxy, nil
}

// isProxyURL reports whether a setting is empty or can be used. httpproxy ignores one that cannot, and
// connections would then go past the proxy.
func isProxyURL(setting string) bool {
	if !strings.Contains(setting, "://") {
		setting = "http://" + setting
	}
	u, err := url.Parse(setting)
	return err == nil && u.Fragment == ""
}

// proxyError marks a failure of the proxy, as net/http does.
func proxyError(err error) error {
	return &net.OpError{Op: "proxyconnect", Net: "tcp", Err: err}
}

// checkProxyAnswer returns an error unless the proxy has agreed to CONNECT.
func checkProxyAnswer(answer *http.Response) error {
	if answer.StatusCode != http.StatusOK {
		return proxyError(probes.ProxyRefusal(answer.StatusCode))
	}
	return nil
}

// Tunnel connects through the proxy, if there is one for the address, with CONNECT (RFC 9110 section 9.3.6).
// The client must speak first. A failure of the proxy is a *net.OpError whose Op is "proxyconnect".
func (d Dialer) Tunnel(ctx context.Context, network, address string) (net.Conn, error) {
	proxy, err := d.findProxy(address)
	switch {
	case err != nil:
		return nil, err
	case proxy == nil:
		return d.Direct(ctx, network, address)
	case proxy.Scheme != "http":
		return nil, proxyError(errors.New("HTTPS_PROXY is not an http:// URL"))
	}

	conn, err := d.Direct(ctx, network, net.JoinHostPort(proxy.Hostname(), cmp.Or(proxy.Port(), "80")))
	if err != nil {
		return nil, proxyError(err)
	}

	stop := context.AfterFunc(ctx, func() { conn.Close() })
	err = askProxy(conn, proxy.User, address)
	if !stop() {
		err = proxyError(context.Cause(ctx))
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func askProxy(conn net.Conn, user *url.Userinfo, address string) error {
	r := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{}}
	if user != nil {
		password, _ := user.Password()
		r.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := r.Write(conn); err != nil {
		return proxyError(err)
	}

	answer, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxHeader)), r)
	if err != nil {
		return proxyError(err)
	}
	return checkProxyAnswer(answer)
}
