package post

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/internal/secret"
	"mailquorum/probes/outbound"
	"mailquorum/tests/fake/memnet"
)

var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}

// hook starts a TLS server on loopback.
func hook(t *testing.T, h http.Handler) Config {
	t.Helper()
	srv := httptest.NewTLSServer(h)
	t.Cleanup(srv.Close)

	roots := x509.NewCertPool()
	roots.AddCert(srv.Certificate())
	return Config{
		URL:    secret.New(srv.URL + "/hook/T0KENMARKER?k=QUERYMARKER"),
		Allow:  loopback,
		Dialer: outbound.Dialer{TLS: &tls.Config{RootCAs: roots}},
	}
}

func client(t *testing.T, cfg Config) *Client {
	t.Helper()
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// wantFailure checks that err is a *notify.Error with these flags, and returns it.
func wantFailure(t *testing.T, err error, permanent, rejected bool) *notify.Error {
	t.Helper()
	e, ok := errors.AsType[*notify.Error](err)
	if !ok {
		t.Fatalf("error of Post = %v, want a *notify.Error", err)
	}
	if e.Permanent != permanent {
		t.Errorf("Permanent of the error %q = %v, want %v", err, e.Permanent, permanent)
	}
	if e.Rejected != rejected {
		t.Errorf("Rejected of the error %q = %v, want %v", err, e.Rejected, rejected)
	}
	return e
}

func TestPostArrives(t *testing.T) {
	cfg := hook(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		type request struct{ Method, URL, Body, XTest string }
		want := request{http.MethodPost, "/hook/T0KENMARKER?k=QUERYMARKER", "hello", "1"}
		if got := (request{r.Method, r.URL.String(), string(b), r.Header.Get("X-Test")}); got != want {
			t.Errorf("request at the server = %+v, want %+v", got, want)
		}
		_, _ = io.WriteString(w, "ok")
	}))
	answer, err := client(t, cfg).Post(t.Context(), http.Header{"X-Test": {"1"}}, []byte("hello"))
	if err != nil || string(answer) != "ok" {
		t.Errorf(`Post() = %q, %v; want "ok", nil`, answer, err)
	}
}

// One inner address is enough here: package outbound tests which addresses are forbidden.
func TestAnInnerAddressIsRefusedForGood(t *testing.T) {
	cfg := hook(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the server on loopback got a request, want none without allowed addresses")
	}))
	cfg.Allow = nil

	_, err := client(t, cfg).Post(t.Context(), nil, nil)
	wantFailure(t, err, true, true)
}

func TestAllowedAddressesAndPlainHTTP(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(srv.Close)
	if _, err := client(t, Config{URL: secret.New(srv.URL), Allow: loopback}).Post(t.Context(), nil, nil); err != nil {
		t.Errorf("error of Post by http to an allowed address = %v, want nil", err)
	}
	if _, err := New(Config{URL: secret.New(srv.URL)}); err == nil {
		t.Error("New accepts an http URL without allowed addresses, want an error")
	}

	network := memnet.NewNetwork()
	l, err := network.Listen("93.184.216.34:80")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	public := Config{
		URL:    secret.New("http://93.184.216.34/"),
		Allow:  loopback,
		Dialer: outbound.Dialer{Dial: network.Dial("coordinator")},
	}
	_, err = client(t, public).Post(t.Context(), nil, nil)
	if err == nil || !strings.Contains(err.Error(), outbound.ErrForbidden.Error()) {
		t.Errorf("error of Post by http to a public address = %v, want %q in it", err, outbound.ErrForbidden)
	}
}

func TestALoginIsSentAndNeverShown(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"in the URL": func(c *Config) {
			c.URL = secret.New(strings.Replace(c.URL.RevealValue(), "//", "//ops:p%40MARKER@", 1))
		},
		"beside it": func(c *Config) { c.BasicAuth = secret.New("ops:p@MARKER") },
	} {
		t.Run(name, func(t *testing.T) {
			cfg := hook(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				user, password, _ := r.BasicAuth()
				http.Error(w, fmt.Sprintln(user == "ops" && password == "p@MARKER", password, r.Header.Get("Authorization")),
					http.StatusUnauthorized)
			}))
			change(&cfg)

			// The server's answer says whether the login was right, and repeats the password and the header.
			const want = "401: true <secret> Basic <secret>"
			if _, err := client(t, cfg).Post(t.Context(), nil, nil); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("error of Post to a server that repeats the login = %v, want %q in it", err, want)
			}
		})
	}
}

func TestAnUnknownAuthorityGetsAdvice(t *testing.T) {
	cfg := hook(t, http.NotFoundHandler())
	cfg.Dialer.TLS.RootCAs = x509.NewCertPool()

	_, err := client(t, cfg).Post(t.Context(), nil, nil)
	wantFailure(t, err, false, true)
	if !strings.Contains(err.Error(), "SSL_CERT_FILE") {
		t.Errorf("error for a certificate of an unknown authority = %q, want SSL_CERT_FILE in it", err)
	}
}

func TestErrorsHoldNoAddressAndSayWhetherToTryAgain(t *testing.T) {
	status := func(code int, header ...string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			for i := 0; i < len(header); i += 2 {
				w.Header().Set(header[i], header[i+1])
			}
			w.WriteHeader(code)
			_, _ = io.WriteString(w, "you sent "+r.URL.String()+strings.Repeat("\x07", 1<<20))
		}
	}
	for name, c := range map[string]struct {
		h                   http.HandlerFunc
		permanent, rejected bool
		after               time.Duration
	}{
		"429":      {status(429, "Retry-After", "30"), false, true, 30 * time.Second},
		"404":      {status(404), true, true, 0},
		"500":      {status(500), false, false, 0},
		"redirect": {status(307, "Location", "https://169.254.169.254/"), false, false, 0},
		"cut":      {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, false, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := client(t, hook(t, c.h)).Post(t.Context(), nil, []byte("x"))
			if e := wantFailure(t, err, c.permanent, c.rejected); e.RetryAfter != c.after {
				t.Errorf("RetryAfter = %v, want %v", e.RetryAfter, c.after)
			}
			wantNoSecret(t, err)
			if n := len(err.Error()); n > 500 {
				t.Errorf("the error has %d bytes, want at most 500: %.600q", n, err)
			}
		})
	}

	network := memnet.NewNetwork()
	for name, cfg := range map[string]Config{
		"no such host": {
			URL:    secret.New("https://example.com/MARKER"),
			Dialer: outbound.Dialer{Dial: network.Dial("coordinator")},
		},
		"refused": {
			URL:    secret.New("https://coordinator/MARKER"),
			Dialer: outbound.Dialer{Dial: network.Dial("coordinator")},
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := client(t, cfg).Post(t.Context(), nil, nil)
			wantFailure(t, err, false, true)
			wantNoSecret(t, err)
		})
	}
}

// wantNoSecret checks that err lacks the word MARKER, which is in all secret parts of these tests' URLs.
func wantNoSecret(t *testing.T, err error) {
	t.Helper()
	if strings.Contains(err.Error(), "MARKER") {
		t.Errorf("error = %q, want it without the secret MARKER", err)
	}
}

func TestURLIsChecked(t *testing.T) {
	for _, u := range []string{
		"", "example.com", "ftp://example.com", "https://", "https:opaque",
		"https://user:MARKER@/", "http://example.com/", "https://[::1",
	} {
		t.Run(u, func(t *testing.T) {
			_, err := New(Config{URL: secret.New(u)})
			if err == nil {
				t.Fatalf("New accepts the URL %q, want an error", u)
			}
			wantNoSecret(t, err)
		})
	}
	if _, err := New(Config{URL: secret.New("https://example.com/")}); err != nil {
		t.Errorf("error of New for a valid URL = %v, want nil", err)
	}
}
