// Package graph sends and reads canaries through Microsoft Graph, for tenants that forbid SMTP
// AUTH or IMAP. It takes the configurations of the packages smtp and reader, and returns their types.
//
// It follows the reference at learn.microsoft.com/graph/api and needs four calls: user-sendmail,
// message-delta, message-get and message-permanentdelete. The search for a missing canary adds
// user-list-messages and mailfolder-get. It dials only the configured host and follows no redirect,
// so no answer can send the token elsewhere.
package graph

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"time"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/oauth"
	"mailquorum/probes/outbound"
	"mailquorum/probes/transcript"
)

// maxBody is the length in bytes at which a body is cut.
const maxBody = 1 << 20

// client makes requests for one account, one at a time and on one connection.
type client struct {
	address  string // https://host
	user     string // the mailbox's user principal name
	tokens   oauth.TokenSource
	tls      *tls.Config
	dial     probes.DialFunc // nil: the system's
	timeout  time.Duration   // of an answer; a new connection has probes.ConnectTimeout before that
	throttle *throttle
	tap      *transcript.Tap
	progress func(probes.Timing) // may be nil
	maxBody  int64               // 0: the constant

	http *http.Client // nil: no connection is open
	last requestState // of the last request
}

// response is an answer of Graph.
type response struct {
	status int
	header http.Header
	body   []byte
	id     string // request-id, for Microsoft's support; safe to print
}

// userURL returns the URL of a path below the account.
func (c *client) userURL(path string) string {
	return c.address + "/v1.0/users/" + url.PathEscape(c.user) + path
}

// call makes a request. Any status but 2xx is a failure. It retries once if a token was revoked.
func (c *client) call(ctx context.Context, method, link string, body []byte) (response, *failure) {
	if f := c.throttle.current(); f != nil {
		c.tap.Note("no request: Retry-After has not passed")
		return response{}, f
	}

	for attempt := 1; ; attempt++ {
		req, err := c.newRequest(method, link, body)
		if err != nil {
			return response{}, unknownFailure(err)
		}
		token, err := c.tokens.Token(ctx) // outside the time-out, which measures the provider
		if err != nil {
			return response{}, &failure{probe: *oauth.ClassifyError(probes.StageAuth, err)}
		}

		res, f := c.exchange(ctx, req, token)
		if res.status != http.StatusUnauthorized || !c.tokens.Reject(token) || attempt > 1 {
			c.throttle.record(f)
			return res, f
		}
		c.close()
	}
}

// newRequest refuses a link that leads away from the configured server.
func (c *client) newRequest(method, link string, body []byte) (*http.Request, error) {
	own, ok := probes.GraphServer(c.address)
	if !ok || c.tokens == nil {
		return nil, errors.New("expected an address such as https://graph.microsoft.com, and a token source")
	}

	req, err := http.NewRequest(method, link, bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("the server names a malformed link")
	}
	if server, _ := probes.GraphServer(req.URL.Scheme + "://" + req.URL.Host); server != own {
		return nil, errors.New("the server names a link to another host")
	}

	req.Header.Set("User-Agent", "mailquorum")
	req.Header.Set("Prefer", `IdType="ImmutableId", odata.maxpagesize=200`)
	if body != nil {
		req.Header.Set("Content-Type", "text/plain") // MIME in base64
	} else {
		// This header is not sent. It lets net/http repeat a deletion if the kept connection was dead.
		req.Header["Idempotency-Key"] = nil
	}
	return req, nil
}

// exchange sends a request with a token, and records and classifies the result.
func (c *client) exchange(ctx context.Context, req *http.Request, token secret.Secret) (response, *failure) {
	limit := probes.ConnectTimeout + c.timeout
	ctx, cancel := context.WithTimeoutCause(ctx, limit, probes.NewTimeout("no complete answer", limit))
	defer cancel()

	req.Header.Set("Authorization", "Bearer "+token.RevealValue())
	c.tap.SetToken(token.RevealValue())
	res, err := c.roundTrip(ctx, req)
	if err != nil {
		f := c.classifyError(ctx, err)
		c.tap.Note("%v", f.probe.Err)
		return response{}, f
	}

	res.id = probes.Clean(c.tap.Redact(res.header.Get("request-id")))
	c.tap.Record(probes.Server,
		fmt.Sprintf("%d %s, %d bytes, request-id %s", res.status, http.StatusText(res.status), len(res.body), res.id))
	if res.status/100 == 2 {
		return res, nil
	}

	f := c.classifyResponse(res)
	c.tap.Record(probes.Server, f.probe.Reply.Text)
	return res, f
}

// roundTrip connects if necessary, writes the request and reads its response. It sets c.last.
func (c *client) roundTrip(ctx context.Context, req *http.Request) (response, error) {
	if c.http == nil {
		c.http = outbound.Dialer{Dial: c.dial, TLS: c.tls, KeepAlive: true, AnswerTimeout: c.timeout}.Client()
	}

	trace := newRequestTrace()
	hooks := trace.hooks(func(isNew bool) {
		if s := trace.current(); isNew {
			c.tap.Note("connected to %s from %s: %s, %s", s.server, s.egress, s.facts.Version, s.facts.Cipher)
		}
		c.reportStages(trace)
		c.tap.Record(probes.Client, req.Method+" "+req.URL.Path)
	})
	r, err := c.http.Do(req.WithContext(httptrace.WithClientTrace(ctx, hooks)))
	c.reportStages(trace)
	c.last = trace.current()

	if withURL, ok := errors.AsType[*url.Error](err); ok {
		return response{}, withURL.Err // a link holds the state of a listing
	}
	defer r.Body.Close()

	body, err := io.ReadAll(io.LimitReader(r.Body, cmp.Or(c.maxBody, maxBody)))
	return response{status: r.StatusCode, header: r.Header, body: body}, err
}

func (c *client) reportStages(trace *requestTrace) {
	for _, timing := range trace.takeTimings() {
		if c.progress != nil {
			c.progress(timing)
		}
	}
}

func (c *client) close() {
	if c.http != nil {
		c.http.CloseIdleConnections()
		c.http = nil
	}
}
