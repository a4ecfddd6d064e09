package outbound

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"mailquorum/probes"
)

// maxHeader limits the header of an answer, in bytes.
const maxHeader = 64 << 10

// Client returns an HTTP/1.1 client. It follows no redirect, so no answer can send a credential elsewhere.
// It limits each step up to the header of the answer, and the error of a timeout names that step. The caller limits
// the size of the body, and the time of the whole request, usually to probes.RequestTimeout.
func (d Dialer) Client() *http.Client {
	d.AnswerTimeout = cmp.Or(d.AnswerTimeout, probes.AnswerTimeout)
	t := &transport{dialer: d, direct: d.newTransport(d.dialGuarded), proxied: d.newTransport(d.Direct)}
	t.proxied.Proxy = func(r *http.Request) (*url.URL, error) { return d.findProxy(r.URL.Host) }
	t.proxied.OnProxyConnectResponse = func(_ context.Context, _ *url.URL, _ *http.Request, answer *http.Response) error {
		return checkProxyAnswer(answer)
	}

	return &http.Client{
		Transport:     t,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func (d Dialer) newTransport(dial probes.DialFunc) *http.Transport {
	return &http.Transport{
		DialContext:            Limit(dial),
		TLSClientConfig:        probes.NewTLSConfig(d.TLS, ""),
		TLSHandshakeTimeout:    d.AnswerTimeout,
		ResponseHeaderTimeout:  d.AnswerTimeout,
		DisableKeepAlives:      !d.KeepAlive,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeader,
	}
}

// transport has two ways, because the guard must judge the server and not the proxy, which is usually private.
type transport struct {
	dialer  Dialer
	direct  *http.Transport
	proxied *http.Transport
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	way, err := t.choose(r)
	if err == nil {
		return t.send(way, r)
	}

	if r.Body != nil {
		r.Body.Close()
	}
	return nil, err
}

// send makes a request, and words the timeouts of net/http. One before the request has left is a *net.OpError whose Op
// is "dial" or "proxyconnect".
func (t *transport) send(way *http.Transport, r *http.Request) (*http.Response, error) {
	var isSecuring, isConnected atomic.Bool
	ctx := httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		TLSHandshakeStart: func() { isSecuring.Store(true) },
		GotConn:           func(httptrace.GotConnInfo) { isConnected.Store(true) },
	})

	answer, err := way.RoundTrip(r.WithContext(ctx))
	switch {
	case !probes.IsTimeout(err) || ctx.Err() != nil:
	case isConnected.Load():
		err = probes.NewTimeout("no answer", t.dialer.AnswerTimeout)
	case isSecuring.Load():
		slow := probes.NewTimeout("no TLS handshake", t.dialer.AnswerTimeout)
		err = probes.CleanError(slow.Error(), &net.OpError{Op: "dial", Net: "tcp", Err: err})
	}
	return answer, err
}

func (t *transport) choose(r *http.Request) (*http.Transport, error) {
	guard := t.dialer.Guard
	isInOwnNetwork := guard != nil && len(guard.Allow) > 0
	if r.URL.Scheme != "https" || isInOwnNetwork {
		return t.direct, nil
	}

	proxy, err := t.dialer.findProxy(r.URL.Host)
	switch {
	case proxy == nil:
		return t.direct, err
	case guard == nil:
		return t.proxied, nil
	}
	return t.proxied, t.dialer.checkProxied(r.Context(), r.URL.Hostname())
}

// CloseIdleConnections also ends the dials that no request waits for.
func (t *transport) CloseIdleConnections() {
	t.direct.CloseIdleConnections()
	t.proxied.CloseIdleConnections()
}

// RetryAfter returns the pause that a response asks for, in seconds or by a date (RFC 9110 section 10.2.3). It is at most
// a day, and 0 without the header.
func RetryAfter(h http.Header, now time.Time) time.Duration {
	const day = 24 * time.Hour
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, day)
	}
	if at, err := http.ParseTime(value); err == nil {
		return max(0, min(at.Sub(now), day))
	}
	return 0
}
