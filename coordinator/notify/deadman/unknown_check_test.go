package deadman

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"testing"

	"mailquorum/coordinator/notify/post"
	"mailquorum/internal/secret"
	"mailquorum/probes/outbound"
)

// pingOnce returns the result of a ping that is answered with status 200 and a body.
func pingOnce(t *testing.T, body string) (string, error) {
	network := &inMemory{conns: make(chan net.Conn), done: make(chan struct{})}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, body) })}
	go func() { _ = srv.Serve(network) }()
	defer srv.Close()

	p, err := New(Config{
		Post: post.Config{
			URL:    secret.New("http://switch.example/check"),
			Allow:  []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")},
			Dialer: outbound.Dialer{Dial: network.dial},
		},
		Well: func() error { return nil },
		Log:  slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	return p.ping(t.Context())
}

// Healthchecks.io answers 200 for a check that it does not know. Nobody would then hear that the monitor has died.
func TestAPingToAnUnknownCheckHasFailed(t *testing.T) {
	for body, want := range map[string]string{
		"OK (not found)":    "failed",
		"OK":                "sent",
		"OK (rate limited)": "sent", // several hosts ping one check
		"":                  "sent",
	} {
		if got, err := pingOnce(t, body); got != want {
			t.Errorf("after the answer %q, the result is %q (%v), want %q", body, got, err, want)
		}
	}
}
