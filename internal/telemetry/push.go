package telemetry

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"mailquorum/internal/panics"
	"mailquorum/internal/secret"
	"mailquorum/probes"
)

// Push says where a node that nobody can scrape sends its metrics.
type Push struct {
	URL      string        // takes the text format, as VictoriaMetrics' /api/v1/import/prometheus does
	Login    secret.Secret // USER:PASSWORD, a bearer token, or empty
	Instance string
	Every    time.Duration
	Log      *slog.Logger
}

// RunPush pushes until ctx ends. It adds what a scrape would: the series up, and the labels instance and job. The
// job is "mailquorum", unless the URL has an extra_label for it. It logs when pushes begin to fail, and when that ends.
func (m *Metrics) RunPush(ctx context.Context, p Push) {
	write := func(w io.Writer) {
		m.WritePrometheus(w)
		fmt.Fprintln(w, "up 1")
	}
	options := p.options()
	ticker := time.NewTicker(p.Every)
	defer ticker.Stop()

	for isFailing := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		attempt, cancel := context.WithTimeout(ctx, probes.RequestTimeout)
		err := panics.Catch(p.Log, func() error { return metrics.PushMetricsExt(attempt, p.URL, write, options) })
		cancel()

		switch {
		case err != nil && !isFailing:
			reason, _, _ := strings.Cut(err.Error(), "; response body") // it may echo the login
			p.Log.Warn("cannot push the metrics", "err", reason)
		case err == nil && isFailing && ctx.Err() == nil:
			p.Log.Info("pushing the metrics works again")
		}
		isFailing = err != nil
	}
}

func (p Push) options() *metrics.PushOptions {
	o := &metrics.PushOptions{Method: http.MethodPost, ExtraLabels: fmt.Sprintf("instance=%q", p.Instance)}
	isJob := func(label string) bool { return strings.HasPrefix(label, "job=") }
	if u, err := url.Parse(p.URL); err == nil && !slices.ContainsFunc(u.Query()["extra_label"], isJob) {
		o.ExtraLabels += `,job="mailquorum"`
	}

	switch login := p.Login.RevealValue(); {
	case strings.Contains(login, ":"):
		o.Headers = []string{"Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(login))}
	case login != "":
		o.Headers = []string{"Authorization: Bearer " + login}
	}
	return o
}
