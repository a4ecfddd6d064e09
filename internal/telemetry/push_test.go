package telemetry

import (
	"compress/gzip"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/secret"
)

func TestPushActsLikeAScrape(t *testing.T) {
	for _, c := range []struct{ query, login, header, series string }{
		{"", "ann:sesame", "Basic YW5uOnNlc2FtZQ==", `up{instance="eu",job="mailquorum"} 1`},
		{"?extra_label=job=mailquorum-eu", "sesame", "Bearer sesame", `up{instance="eu"} 1`},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		pushes := 0
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var body []byte
			if plain, err := gzip.NewReader(r.Body); err == nil {
				body, _ = io.ReadAll(plain)
			}
			if got := r.Header.Get("Authorization"); r.Method != "POST" || got != c.header || !strings.Contains(string(body), c.series) {
				t.Errorf("%s with %q:\n%s", r.Method, got, body)
			}

			if pushes++; pushes == 3 {
				cancel()
			}
			http.Error(w, "who is "+c.login, http.StatusUnauthorized)
		}))

		var log strings.Builder
		push := Push{URL: server.URL + c.query, Login: secret.New(c.login), Instance: "eu", Every: time.Millisecond, Log: slog.New(slog.NewTextHandler(&log, nil))}
		NewMetrics("test").RunPush(ctx, push)
		server.Close()

		if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), ": 401") || strings.Contains(log.String(), "sesame") {
			t.Errorf("want one warning without the login:\n%s", &log)
		}
	}
}

func TestAPushOutlastsAPanic(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { cancel() }))
	defer server.Close()

	m, calls := NewMetrics("test"), 0
	m.AddCollector(func(SetGauge) {
		if calls++; calls == 1 {
			panic("planted")
		}
	})

	var log strings.Builder
	m.RunPush(ctx, Push{URL: server.URL, Every: time.Millisecond, Log: slog.New(slog.NewTextHandler(&log, nil))})
	if !strings.Contains(log.String(), "panic=planted") {
		t.Errorf("the log lacks the panic:\n%s", &log)
	}
}
