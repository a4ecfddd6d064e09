package outbound

import (
	"context"
	"net/http"
	"net/url"

	"mailquorum/probes"
)

// maxHeader limits the header of an answer, in bytes.
const maxHeader = 64 << 10

// Client returns an HTTP/1.1 client. It follows no redirect, so no answer can send a credential elsewhere.
// The caller limits the time of a request and the size of its answer.
func (d Dialer) Client() *http.Client {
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
		DialContext:            dial,
		TLSClientConfig:        probes.NewTLSConfig(d.TLS, ""),
		TLSHandshakeTimeout:    connectTimeout,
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
		return way.RoundTrip(r)
	}

	if r.Body != nil {
		r.Body.Close()
	}
	return nil, err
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
