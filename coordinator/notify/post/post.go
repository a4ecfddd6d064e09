// Package post sends small HTTP requests to configured URLs and classifies their failures.
//
// It prevents requests into the host's own network, with an outbound.Guard. Anybody who knows a
// webhook's URL can use it, so errors never contain the URL.
package post

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/outbound"
)

// maxAnswer is how many bytes of an answer are read.
const maxAnswer = 64 << 10

// Config is where to send.
type Config struct {
	URL       secret.Secret  // a USER:PASSWORD@ in it is sent as basic authentication (RFC 7617)
	BasicAuth secret.Secret  // USER:PASSWORD, for a URL that is not secret itself; optional
	Token     secret.Secret  // sent as "Authorization: Bearer TOKEN" (RFC 6750), in place of those; optional
	Allow     []netip.Prefix // private addresses that are allowed

	// RefusesWith503 says that the service has not accepted a request if it answers 503. After any other status from 500
	// on, only the answer may have failed.
	RefusesWith503 bool

	Dialer outbound.Dialer // New sets its Guard
}

// Client sends to one URL. It is safe for concurrent use, and keeps no connection.
type Client struct {
	url           secret.Secret
	authorization secret.Secret // the header's value; may be empty
	http          *http.Client
	redacted      []secret.Secret // removed from errors

	refusesWith503 bool
}

// urlToken matches the parts of a path or query that are long enough to be a key. An error page may quote just that.
var urlToken = regexp.MustCompile(`[^/?&=]{16,}`)

// New returns a client, or an error if the URL is invalid. The URL must use https, or http
// with an address in Allow.
func New(cfg Config) (*Client, error) {
	u, err := url.Parse(cfg.URL.RevealValue())
	if err != nil || u.Host == "" || u.Opaque != "" {
		return nil, errors.New("url: expected https://host/path")
	}
	isAllowedHTTP := u.Scheme == "http" && len(cfg.Allow) > 0
	if u.Scheme != "https" && !isAllowedHTTP {
		return nil, errors.New("url: expected https (http needs allowed addresses)")
	}

	login := cfg.BasicAuth.RevealValue()
	if u.User != nil {
		password, _ := u.User.Password()
		login = u.User.Username() + ":" + password
	}
	_, password, _ := strings.Cut(login, ":")
	basic := base64.StdEncoding.EncodeToString([]byte(login))

	cfg.Dialer.Guard = &outbound.Guard{Allow: cfg.Allow, Public: u.Scheme == "https"} // clear text must stay within Allow
	c := &Client{url: cfg.URL, http: cfg.Dialer.Client(), refusesWith503: cfg.RefusesWith503}
	for _, part := range []string{
		cfg.URL.RevealValue(), cfg.Token.RevealValue(),
		u.RequestURI(), u.Path, u.RawQuery,
		basic, login, password,
	} {
		c.redacted = append(c.redacted, secret.New(part))
	}
	for _, token := range urlToken.FindAllString(u.RequestURI(), -1) {
		decoded, _ := url.PathUnescape(token)
		c.redacted = append(c.redacted, secret.New(token), secret.New(decoded))
	}

	switch {
	case !cfg.Token.Empty():
		c.authorization = secret.New("Bearer " + cfg.Token.RevealValue())
	case login != "":
		c.authorization = secret.New("Basic " + basic)
	}
	return c, nil
}

// NewUnguarded returns a client that may use any address. A nil transport means that of the zero
// outbound.Dialer. The client removes key from its errors, instead of the URL.
func NewUnguarded(url string, transport http.RoundTripper, key secret.Secret) *Client {
	c := &Client{url: secret.New(url), http: outbound.Dialer{}.Client(), redacted: []secret.Secret{key}}
	if transport != nil {
		c.http.Transport = transport
	}
	return c
}

// PostJSON is Post with v encoded as JSON.
func (c *Client) PostJSON(ctx context.Context, v any) ([]byte, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return nil, c.fail(&notify.Error{Permanent: true, Rejected: true}, err)
	}
	return c.Post(ctx, http.Header{"Content-Type": {"application/json"}}, body)
}

// Post sends a body and returns the response body if the status is 2xx, and the body reports no failure. Every error
// is a *notify.Error. It blocks for at most probes.RequestTimeout.
func (c *Client) Post(ctx context.Context, header http.Header, body []byte) ([]byte, error) {
	timedOut := probes.NewTimeout("no complete answer", probes.RequestTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, probes.RequestTimeout, timedOut)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url.RevealValue(), bytes.NewReader(body))
	if err != nil {
		return nil, c.fail(&notify.Error{Permanent: true, Rejected: true}, err)
	}
	maps.Copy(req.Header, header)
	req.Header.Set("User-Agent", "mailquorum")
	if !c.authorization.Empty() {
		req.Header.Set("Authorization", c.authorization.RevealValue())
	}

	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.fail(&notify.Error{Permanent: errors.Is(err, outbound.ErrForbidden), Rejected: hasNotLeft(err)}, err)
	}
	defer resp.Body.Close()

	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	status := resp.StatusCode
	if status/100 == 2 {
		if err != nil {
			return nil, c.fail(&notify.Error{}, err)
		}
		if status = findHiddenStatus(answer); status == 0 {
			return answer, nil
		}
	}

	e := &notify.Error{IsAnswer: true, RetryAfter: outbound.RetryAfter(resp.Header, time.Now())}
	switch {
	case status == http.StatusTooManyRequests,
		status == http.StatusServiceUnavailable && c.refusesWith503:
		e.Rejected = true
	case status == http.StatusRequestTimeout, status >= 500: // perhaps only the answer failed
	case status/100 == 4:
		e.Rejected = true
		e.Permanent = true
	}
	return nil, c.fail(e, fmt.Errorf("HTTP status %d: %s", resp.StatusCode, probes.Clean(c.redact(string(answer)))))
}

// teamsFailure matches the answer with which a connector of Microsoft Teams passes on an error.
var teamsFailure = regexp.MustCompile(`^(?:Webhook message delivery failed|Microsoft Teams endpoint returned)(?:.*? error ([45]\d\d))?`)

// findHiddenStatus returns the status of a failure that a service reports in the body of a 2xx answer, or 0. Nobody
// would notice such a failure otherwise.
//
// Healthchecks.io also answers "OK (rate limited)". That is no failure, because another host has just pinged the check.
func findHiddenStatus(answer []byte) int {
	text := strings.TrimSpace(string(answer))
	if text == "OK (not found)" { // https://healthchecks.io/docs/http_api/
		return http.StatusNotFound
	}
	if m := teamsFailure.FindStringSubmatch(text); m != nil {
		status, _ := strconv.Atoi(m[1])
		return cmp.Or(status, http.StatusBadGateway)
	}

	// Many JSON APIs have one of these fields. Slack's and Uptime Kuma's have the first.
	var result struct{ OK, Success any }
	if json.Unmarshal(answer, &result) == nil && (result.OK == false || result.Success == false) {
		return http.StatusBadRequest
	}
	return 0
}

// hasNotLeft reports whether an error shows that the server has got nothing of a request.
func hasNotLeft(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	isUnconnected := ok && op.Op == "dial"
	isBlocked := errors.Is(err, outbound.ErrForbidden) || probes.IsProxyFailure(err)
	return isUnconnected || isBlocked || probes.HintOfTLS(err) != ""
}

// fail sets the cause of e to err, with secrets removed.
func (c *Client) fail(e *notify.Error, err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}

	text := c.redact(err.Error())
	if hint := probes.HintOfConnectError(err); hint != "" {
		text += "; " + hint
	}
	e.Err = errors.New(text)
	return e
}

func (c *Client) redact(text string) string {
	for _, s := range c.redacted {
		if v := s.RevealValue(); len(v) > 1 {
			text = strings.NewReplacer(v, "<secret>", url.QueryEscape(v), "<secret>").Replace(text)
		}
	}
	return text
}
