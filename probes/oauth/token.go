// Package oauth gets the OAuth 2 access tokens for providers that refuse passwords
// (Microsoft 365, Gmail). It uses a refresh token, a client secret or a key, and caches each
// token until shortly before it expires. The authorization server is not the mail service,
// so its failures are never evidence of an outage.
package oauth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"syscall"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"mailquorum/internal/outbound"
	"mailquorum/internal/replace"
	"mailquorum/internal/secret"
)

const (
	renewBefore     = 5 * time.Minute  // renew this long before expiry; use the old token while that fails
	defaultLifetime = 5 * time.Minute  // if the server states no lifetime
	minRetryAge     = time.Minute      // if a younger token is refused, a new one will be too
	refusalHold     = 30 * time.Second // pause after the authorization server refused a request
	defaultTimeout  = 10 * time.Second // Config.Timeout
)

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
	Timeout time.Duration // of one request; 0: 10 s

	// Rotated, if not nil, receives a new refresh token (Microsoft replaces them).
	// Save it, or the login may fail after a restart. It runs without a lock and may block.
	Rotated func(secret.Secret)
}

// Validate returns all problems of the configuration, joined.
func (c Config) Validate() error {
	var errs []error
	if u, err := url.Parse(c.Endpoint); err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil {
		errs = append(errs, errors.New("endpoint: want an https:// address without a password in it"))
	}
	if c.Key != nil && c.Key.ServiceAccount != "" {
		if c.Subject == "" {
			errs = append(errs, errors.New("subject: missing"))
		}
	} else if c.ClientID == "" {
		errs = append(errs, errors.New("client id: missing"))
	}
	if c.RefreshToken.Empty() && c.ClientSecret.Empty() && c.Key == nil {
		errs = append(errs, errors.New("want a refresh token, or a client secret or key for client credentials"))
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
	client := *cmp.Or(c.Client, outbound.Dialer{}.Client())
	client.Timeout = cmp.Or(c.Timeout, defaultTimeout)
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &client
}

// userFlow returns the configuration for authorization codes and refresh tokens.
func (c Config) userFlow() oauth2.Config {
	style := oauth2.AuthStyleInParams
	if c.BasicAuth {
		style = oauth2.AuthStyleInHeader
	}
	return oauth2.Config{ClientID: c.ClientID, ClientSecret: c.ClientSecret.RevealValue(), Scopes: c.Scopes,
		Endpoint: oauth2.Endpoint{TokenURL: c.Endpoint, AuthStyle: style}}
}

// Token returns a valid token and requests one if necessary. It blocks until the request
// ends, times out, or ctx ends. The error is an *Error.
func (s *Source) Token(ctx context.Context) (secret.Secret, error) {
	select {
	case s.busy <- struct{}{}:
	case <-ctx.Done():
		return secret.Secret{}, &Error{Err: context.Cause(ctx)}
	}
	tok, rotated, err := s.token(ctx)
	<-s.busy
	if !rotated.Empty() && s.cfg.Rotated != nil {
		s.cfg.Rotated(rotated)
	}
	return tok, err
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
func (s *Source) token(ctx context.Context) (tok, rotated secret.Secret, _ error) {
	now := time.Now()
	left := s.current.Expiry.Sub(now)
	if s.current.AccessToken != "" && left > min(renewBefore, s.current.Expiry.Sub(s.issued)/2) {
		return secret.New(s.current.AccessToken), rotated, nil
	}
	if s.current.AccessToken != "" && left > 0 && now.Sub(s.failedAt) < refusalHold {
		return secret.New(s.current.AccessToken), rotated, nil // or each poll of Graph would wait for a failing server
	}
	fresh, err := s.request(ctx, now)
	if err != nil {
		if s.current.AccessToken != "" && left > 0 {
			return secret.New(s.current.AccessToken), rotated, nil // still good
		}
		return tok, rotated, err
	}
	if fresh.Expiry.IsZero() {
		fresh.Expiry = now.Add(defaultLifetime)
	}
	s.current, s.issued = *fresh, now
	if r := fresh.RefreshToken; r != "" && !s.refresh.Empty() && r != s.refresh.RevealValue() {
		s.refresh = secret.New(r)
		rotated = s.refresh
	}
	return secret.New(fresh.AccessToken), rotated, nil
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
			tok, err = (&clientcredentials.Config{TokenURL: s.cfg.Endpoint, EndpointParams: form, AuthStyle: oauth2.AuthStyleInParams}).Token(ctx)
		}
	case s.refresh.Empty():
		tok, err = (&clientcredentials.Config{ClientID: flow.ClientID, ClientSecret: flow.ClientSecret,
			TokenURL: s.cfg.Endpoint, Scopes: flow.Scopes, AuthStyle: flow.Endpoint.AuthStyle}).Token(ctx)
	default:
		tok, err = flow.TokenSource(ctx, &oauth2.Token{RefreshToken: s.refresh.RevealValue()}).Token()
	}
	if err != nil {
		e := translateError(ctx, err, flow.ClientSecret, s.cfg.RefreshToken.RevealValue(), s.refresh.RevealValue(), s.current.AccessToken,
			form.Get("assertion"), form.Get("client_assertion"))
		e.serviceAccount = form.Has("assertion")
		s.refused, s.failedAt = nil, time.Now()
		if e.Refused {
			s.refused = e
		}
		return nil, e
	}
	s.refused = nil
	return tok, nil
}

// savedToken is the content of a refresh token's file.
type savedToken struct {
	From  string `json:"from"`  // SHA-256 of the configured token that it descends from
	Token string `json:"token"` // the newest one
}

// LoadRefreshToken returns the token that SaveRefreshToken wrote to path. It returns the
// configured token if the file is missing, belongs to another configured token, or cannot
// be read. Only the last case is an error, which contains no token.
func LoadRefreshToken(path string, configured secret.Secret) (secret.Secret, error) {
	// Root's commands read the daemon's file: a link must not lead elsewhere, nor a pipe block.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, os.ErrNotExist) {
		return configured, nil
	}
	if err != nil {
		return configured, fmt.Errorf("reading the saved refresh token: %w", err)
	}
	defer f.Close()
	var k savedToken
	if err := json.NewDecoder(io.LimitReader(f, 1<<20)).Decode(&k); err != nil {
		return configured, fmt.Errorf("reading the saved refresh token: %s is damaged", path)
	}
	if k.From != hashSecret(configured) || k.Token == "" {
		return configured, nil
	}
	return secret.New(k.Token), nil
}

// SaveRefreshToken replaces the file at path with the newest refresh token. Only the owner
// can read the file.
func SaveRefreshToken(path string, configured, newest secret.Secret) error {
	b, err := json.Marshal(savedToken{hashSecret(configured), newest.RevealValue()})
	if err == nil {
		err = replace.File(path, b)
	}
	if err != nil {
		return fmt.Errorf("saving a new refresh token: %w", err)
	}
	return nil
}

func hashSecret(s secret.Secret) string {
	h := sha256.Sum256([]byte(s.RevealValue()))
	return hex.EncodeToString(h[:])
}
