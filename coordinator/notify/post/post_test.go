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
	return Config{URL: secret.New(srv.URL + "/hook/T0KENMARKER?k=QUERYMARKER"), Allow: loopback, Dialer: outbound.Dialer{TLS: &tls.Config{RootCAs: roots}}}
}

func client(t *testing.T, cfg Config) *Client {
	t.Helper()
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestPostArrives(t *testing.T) {
	cfg := hook(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		if r.Method != http.MethodPost || r.URL.String() != "/hook/T0KENMARKER?k=QUERYMARKER" || string(b) != "hello" || r.Header.Get("X-Test") != "1" {
			t.Errorf("%s %s %s", r.Method, r.URL, b)
		}
		_, _ = io.WriteString(w, "ok")
	}))
	if answer, err := client(t, cfg).Post(t.Context(), http.Header{"X-Test": {"1"}}, []byte("hello")); err != nil || string(answer) != "ok" {
		t.Errorf("%q, %v", answer, err)
	}
}

// Package outbound has the table of addresses.
func TestAnInnerAddressIsRefusedForGood(t *testing.T) {
	cfg := hook(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("it was reached") }))
	cfg.Allow = nil

	_, err := client(t, cfg).Post(t.Context(), nil, nil)
	if e, ok := errors.AsType[*notify.Error](err); !ok || !e.Permanent || !e.Rejected {
		t.Error(err)
	}
}

func TestAllowedAddressesAndPlainHTTP(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(srv.Close)
	if _, err := client(t, Config{URL: secret.New(srv.URL), Allow: loopback}).Post(t.Context(), nil, nil); err != nil {
		t.Error(err)
	}
	if _, err := New(Config{URL: secret.New(srv.URL)}); err == nil {
		t.Error("http was accepted without allowed addresses")
	}

	network := memnet.NewNetwork()
	l, err := network.Listen("93.184.216.34:80")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	public := Config{URL: secret.New("http://93.184.216.34/"), Allow: loopback, Dialer: outbound.Dialer{Dial: network.Dial("coordinator")}}
	if _, err := client(t, public).Post(t.Context(), nil, nil); err == nil || !strings.Contains(err.Error(), outbound.ErrForbidden.Error()) {
		t.Errorf("in clear to a public address: %v", err)
	}
}

func TestALoginIsSentAndNeverShown(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"in the URL": func(c *Config) {
			c.URL = secret.New(strings.Replace(c.URL.RevealValue(), "//", "//ops:p%40MARKER@", 1))
		},
		"beside it": func(c *Config) { c.BasicAuth = secret.New("ops:p@MARKER") },
	} {
		cfg := hook(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			user, password, _ := r.BasicAuth()
			http.Error(w, fmt.Sprintln(user == "ops" && password == "p@MARKER", password, r.Header.Get("Authorization")), http.StatusUnauthorized)
		}))
		change(&cfg)

		if _, err := client(t, cfg).Post(t.Context(), nil, nil); err == nil || !strings.Contains(err.Error(), "401: true <secret> Basic <secret>") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAnUnknownAuthorityGetsAdvice(t *testing.T) {
	cfg := hook(t, http.NotFoundHandler())
	cfg.Dialer.TLS.RootCAs = x509.NewCertPool()

	_, err := client(t, cfg).Post(t.Context(), nil, nil)
	if e, ok := errors.AsType[*notify.Error](err); !ok || !e.Rejected || e.Permanent || !strings.Contains(err.Error(), "SSL_CERT_FILE") {
		t.Error(err)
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
		_, err := client(t, hook(t, c.h)).Post(t.Context(), nil, []byte("x"))
		var e *notify.Error
		if !errors.As(err, &e) || e.Permanent != c.permanent || e.Rejected != c.rejected || e.RetryAfter != c.after {
			t.Errorf("%s: %+v", name, err)
			continue
		}
		if s := err.Error(); strings.Contains(s, "MARKER") || len(s) > 500 {
			t.Errorf("%s: %q", name, s)
		}
	}

	network := memnet.NewNetwork()
	for name, cfg := range map[string]Config{
		"no such host": {URL: secret.New("https://example.com/MARKER"), Dialer: outbound.Dialer{Dial: network.Dial("coordinator")}},
		"refused":      {URL: secret.New("https://coordinator/MARKER"), Dialer: outbound.Dialer{Dial: network.Dial("coordinator")}},
	} {
		_, err := client(t, cfg).Post(t.Context(), nil, nil)
		var e *notify.Error
		if !errors.As(err, &e) || !e.Rejected || e.Permanent || strings.Contains(err.Error(), "MARKER") {
			t.Errorf("%s: %+v", name, err)
		}
	}
}

func TestURLIsChecked(t *testing.T) {
	for _, u := range []string{"", "example.com", "ftp://example.com", "https://", "https:opaque", "https://user:MARKER@/", "http://example.com/", "https://[::1"} {
		if _, err := New(Config{URL: secret.New(u)}); err == nil || strings.Contains(err.Error(), "MARKER") {
			t.Errorf("%q: %v", u, err)
		}
	}
}
