// Package oauth gets the OAuth 2 access tokens for providers that refuse passwords
// (Microsoft 365, Gmail). It uses a refresh token, a client secret or a key, and caches each
// token until shortly before it expires. The authorization server is not the mail service,
// so its failures are never evidence of an outage.
package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/outbound"
)

const (
	renewBefore     = 5 * time.Minute  // renew this long before expiry; use the old token while that fails
	defaultLifetime = 5 * time.Minute  // if the server states no lifetime
	minRetryAge     = time.Minute      // if a younger token is refused, a new one will be too
	refusalHold     = 30 * time.Second // pause after the authorization server refused a request
)

// AnswerTimeout is how long an authorization server has for its answer, once it is connected. It is short, because a
// daemon that is stopping waits for a request that may replace a refresh token.
const AnswerTimeout = 10 * time.Second

// Config configures a Source.
type Config struct {
	Endpoint     string        // token endpoint, https://...
	ClientID     string        // of the registered application
	ClientSecret secret.Secret // empty for a public client
	RefreshToken secret.Secret // of the canary's account; empty: client credentials
	Scopes       []string      // such as https://outlook.office.com/SMTP.Send offline_access
	Key          *Key          // in place of ClientSecret and RefreshToken; may be nil
	Subject      string        // the account for which a service account acts

	// BasicAuth sends client id and secret in the Authorization header instead of
	// the form (RFC 6749 section 2.3.1). Most servers accept both.
	BasicAuth bool

	Client  *http.Client  // makes the requests; nil: that of outbound.Dialer. Redirects are not followed
	Timeout time.Duration // of one whole request; 0: probes.ConnectTimeout and AnswerTimeout together

	Store Store // keeps the newest refresh token; nil: only this Source has it
}

// Store shares an account's newest refresh token between processes. Many servers replace it with each use, and
// revoke the whole grant if an old one comes again (RFC 9700 section 4.14.2).
type Store interface {
	// Lock waits until no other process is using the token, or ctx ends. saved is empty if there is none.
	Lock(ctx context.Context) (saved secret.Secret, unlock func(), err error)
	// Save is called between Lock and unlock. It reports its own failure, since the token still works from memory.
	Save(newest secret.Secret)
}

// Validate returns all problems of the configuration, joined.
func (c Config) Validate() error {
	var errs []error
	u, err := url.Parse(c.Endpoint)
	isHTTPS := err == nil && u.Scheme == "https" && u.Host != ""
	if !isHTTPS || u.User != nil {
		errs = append(errs, errors.New("endpoint: expected an https:// address without a password in it"))
	}

	if c.Key != nil && c.Key.ServiceAccount != "" {
		if c.Subject == "" {
			errs = append(errs, errors.New("subject: missing"))
		}
	} else if c.ClientID == "" {
		errs = append(errs, errors.New("client id: missing"))
	}
	if c.RefreshToken.Empty() && c.ClientSecret.Empty() && c.Key == nil {
		errs = append(errs, errors.New("expected a refresh token, or a client secret or key for client credentials"))
	}

	if c.Timeout < 0 {
		errs = append(errs, fmt.Errorf("timeout: %v is negative", c.Timeout))
	}
	return errors.Join(errs...)
}

// Source gets and caches tokens. It is safe for concurrent use and makes one request at a time.
type Source struct {
	cfg  Config
	http *http.Client

	busy     chan struct{} // locks the fields below
	current  oauth2.Token
	issued   time.Time     // of current
	refresh  secret.Secret // newest refresh token
	saved    secret.Secret // as Config.Store last had it
	refused  *Error        // the last refusal
	failedAt time.Time     // of the last request that failed
}

// New returns a source; it makes no request yet.
func New(cfg Config) (*Source, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("token source: %w", err)
	}
	return &Source{cfg: cfg, http: cfg.httpClient(), busy: make(chan struct{}, 1), refresh: cfg.RefreshToken}, nil
}

func (c Config) httpClient() *http.Client {
	client := *cmp.Or(c.Client, outbound.Dialer{AnswerTimeout: AnswerTimeout}.Client())
	client.Timeout = cmp.Or(c.Timeout, probes.ConnectTimeout+AnswerTimeout)
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &client
}

// userFlow returns the configuration for authorization codes and refresh tokens.
func (c Config) userFlow() oauth2.Config {
	style := oauth2.AuthStyleInParams
	if c.BasicAuth {
		style = oauth2.AuthStyleInHeader
	}
	return oauth2.Config{
		ClientID:     c.ClientID,
		ClientSecret: c.ClientSecret.RevealValue(),
		Scopes:       c.Scopes,
		Endpoint:     oauth2.Endpoint{TokenURL: c.Endpoint, AuthStyle: style},
	}
}

// Token returns a valid token and requests one if necessary. It blocks until the request
// ends or times out. Unless it may replace a stored token, it also ends with ctx.
// The error is an *Error.
func (s *Source) Token(ctx context.Context) (secret.Secret, error) {
	select {
	case s.busy <- struct{}{}:
	case <-ctx.Done():
		return secret.Secret{}, &Error{Err: context.Cause(ctx)}
	}
	defer func() { <-s.busy }()
	return s.token(ctx)
}

// Reject drops a token that a mail server refused. It reports whether a retry with a new
// token may succeed, which it assumes unless the token was less than a minute old.
func (s *Source) Reject(token secret.Secret) (again bool) {
	s.busy <- struct{}{}
	defer func() { <-s.busy }()
	if token.RevealValue() != s.current.AccessToken {
		return true // already replaced
	}

	again = time.Since(s.issued) >= minRetryAge
	s.current = oauth2.Token{}
	return again
}

// token does the work of Token; the caller holds busy.
func (s *Source) token(ctx context.Context) (secret.Secret, error) {
	now := time.Now()
	left := s.current.Expiry.Sub(now)
	if s.current.AccessToken != "" && left > min(renewBefore, s.current.Expiry.Sub(s.issued)/2) {
		return secret.New(s.current.AccessToken), nil
	}
	isValid := s.current.AccessToken != "" && left > 0
	if isValid && now.Sub(s.failedAt) < refusalHold {
		return secret.New(s.current.AccessToken), nil // or each poll of Graph would wait for a failing server
	}

	fresh, err := s.request(ctx, now)
	if err != nil {
		if isValid {
			return secret.New(s.current.AccessToken), nil
		}
		return secret.Secret{}, err
	}

	if fresh.Expiry.IsZero() {
		fresh.Expiry = now.Add(defaultLifetime)
	}
	s.current = *fresh
	s.issued = now
	return secret.New(fresh.AccessToken), nil
}

// request asks the authorization server.
func (s *Source) request(ctx context.Context, now time.Time) (*oauth2.Token, error) {
	if s.refused != nil && now.Sub(s.failedAt) < refusalHold {
		return nil, s.refused
	}

	ctx = context.WithValue(ctx, oauth2.HTTPClient, s.http)
	var (
		flow = s.cfg.userFlow()
		form url.Values
		tok  *oauth2.Token
		err  error
	)
	switch {
	case s.cfg.Key != nil:
		if form, err = s.cfg.assertionForm(now); err == nil {
			grant := clientcredentials.Config{
				TokenURL:       s.cfg.Endpoint,
				EndpointParams: form,
				AuthStyle:      oauth2.AuthStyleInParams,
			}
			tok, err = grant.Token(ctx)
		}
	case s.refresh.Empty():
		grant := clientcredentials.Config{
			ClientID:     flow.ClientID,
			ClientSecret: flow.ClientSecret,
			TokenURL:     s.cfg.Endpoint,
			Scopes:       flow.Scopes,
			AuthStyle:    flow.Endpoint.AuthStyle,
		}
		tok, err = grant.Token(ctx)
	default:
		tok, err = s.useRefreshToken(ctx, flow)
	}
	if err != nil {
		e := translateError(ctx, s.cfg.Endpoint, err, flow.ClientSecret,
			s.cfg.RefreshToken.RevealValue(), s.refresh.RevealValue(),
			s.current.AccessToken, form.Get("assertion"), form.Get("client_assertion"))
		e.serviceAccount = form.Has("assertion")

		s.failedAt = time.Now()
		s.refused = nil
		if e.Refused {
			s.refused = e
		}
		return nil, e
	}

	s.refused = nil
	return tok, nil
}

// useRefreshToken asks with the newest refresh token of any process, and keeps its successor.
func (s *Source) useRefreshToken(ctx context.Context, flow oauth2.Config) (*oauth2.Token, error) {
	if s.cfg.Store != nil {
		saved, unlock, err := s.cfg.Store.Lock(ctx)
		if err != nil {
			return nil, err
		}
		defer unlock()

		if !saved.Empty() && saved.RevealValue() != s.saved.RevealValue() { // else ours may be newer: the disk was full
			s.refresh = saved
			s.saved = saved
		}
		ctx = context.WithoutCancel(ctx) // an answer that nobody reads would take the only valid token with it
	}

	tok, err := flow.TokenSource(ctx, &oauth2.Token{RefreshToken: s.refresh.RevealValue()}).Token()
	if err != nil || tok.RefreshToken == s.refresh.RevealValue() { // the library repeats it if the server names none
		return tok, err
	}

	s.refresh = secret.New(tok.RefreshToken)
	if s.cfg.Store != nil {
		s.cfg.Store.Save(s.refresh)
	}
	return tok, nil
}
