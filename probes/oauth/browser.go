package oauth

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"mailquorum/internal/secret"
	"mailquorum/probes"
)

// SignIn gets a refresh token through a person's browser, with an authorization code, PKCE and a
// listener on loopback (RFC 8252). It is safe for concurrent use.
type SignIn struct {
	URL string // for the browser

	client          *http.Client
	flow            oauth2.Config
	state, verifier string
	server          *http.Server
	answer          chan url.Values // capacity 1: the first one counts
}

// Grant is the result of a sign-in. It is a TokenSource for as long as its access token lasts.
type Grant struct {
	RefreshToken secret.Secret
	accessToken  secret.Secret
}

// Token returns the access token.
func (g Grant) Token(context.Context) (secret.Secret, error) { return g.accessToken, nil }

// Reject returns false: there is no other token.
func (Grant) Reject(secret.Secret) (again bool) { return false }

// StartSignIn starts listening; the caller must call Wait. authorize is the authorization endpoint.
// cfg needs Endpoint and ClientID, and its Subject preselects the account.
func StartSignIn(cfg Config, authorize string) (*SignIn, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listening for the browser: %w", err)
	}

	s := &SignIn{
		client:   cfg.httpClient(),
		flow:     cfg.userFlow(),
		state:    rand.Text(),
		verifier: oauth2.GenerateVerifier(),
		answer:   make(chan url.Values, 1),
	}
	s.flow.Endpoint.AuthURL = authorize
	// Entra allows any port only with the name localhost.
	s.flow.RedirectURL = fmt.Sprintf("http://localhost:%d", l.Addr().(*net.TCPAddr).Port)

	prompt := "consent" // for a refresh token: OpenID Connect Core section 11; Google gives one only the first time
	if strings.Contains(authorize, "/oauth2/v2.0/") {
		prompt = "select_account" // Entra: forcing consent would fail in tenants where only administrators may consent
	}
	s.URL = s.flow.AuthCodeURL(s.state, oauth2.S256ChallengeOption(s.verifier), oauth2.AccessTypeOffline,
		oauth2.SetAuthURLParam("prompt", prompt), oauth2.SetAuthURLParam("login_hint", cfg.Subject))

	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := s.Answer(r.URL.String()); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		fmt.Fprintln(w, "mailquorum has the answer. Close this tab and return to the terminal.")
	})
	s.server = &http.Server{ReadHeaderTimeout: 10 * time.Second, Handler: handler}
	go s.server.Serve(l) // until Wait ends
	return s, nil
}

// Answer takes the address at which a browser on another machine ended. After an error the
// sign-in goes on, so that neither a slip nor a stranger's request can end it.
func (s *SignIn) Answer(address string) error {
	u, err := url.Parse(strings.TrimSpace(address))
	isAnswer := err == nil && (u.Query().Has("code") || u.Query().Has("error"))
	if !isAnswer {
		return fmt.Errorf("expected the whole address that begins with %s", s.flow.RedirectURL)
	}
	if subtle.ConstantTimeCompare([]byte(u.Query().Get("state")), []byte(s.state)) != 1 {
		return errors.New("this address is cut short, or belongs to another sign-in")
	}

	select {
	case s.answer <- u.Query():
	default:
	}
	return nil
}

// Wait blocks until an answer comes or ctx ends, and stops listening. The error is an *Error.
func (s *SignIn) Wait(ctx context.Context) (Grant, error) {
	defer func() {
		ctx, cancel := context.WithTimeout(ctx, time.Second) // for the browser's last page
		defer cancel()
		if s.server.Shutdown(ctx) != nil {
			s.server.Close()
		}
	}()

	var answer url.Values
	select {
	case answer = <-s.answer:
	case <-ctx.Done():
		return Grant{}, &Error{Err: context.Cause(ctx)}
	}
	if answer.Has("error") {
		return Grant{}, &Error{
			Refused: true,
			Code:    probes.Clean(answer.Get("error")),
			Detail:  probes.Clean(answer.Get("error_description")),
		}
	}

	withClient := context.WithValue(ctx, oauth2.HTTPClient, s.client)
	token, err := s.flow.Exchange(withClient, answer.Get("code"), oauth2.VerifierOption(s.verifier))
	if err != nil {
		return Grant{}, translateError(ctx, s.flow.Endpoint.TokenURL, err,
			s.flow.ClientSecret, s.verifier, answer.Get("code"))
	}
	if token.RefreshToken == "" {
		return Grant{}, &Error{Detail: "the authorization server gives no refresh token: add offline_access to scopes"}
	}
	return Grant{secret.New(token.RefreshToken), secret.New(token.AccessToken)}, nil
}
