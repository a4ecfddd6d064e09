package node

import (
	"errors"
	"fmt"
	stdlog "log"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// StartHTTP serves h on l until stop is called. It limits slow clients and the number of connections. Other web sites
// can neither frame nor fetch its answers, unless h replaces the two headers that forbid it. stop closes l, and gives
// those who have connected a second to get their answers.
func StartHTTP(l net.Listener, h http.Handler, log *slog.Logger) (stop func()) {
	log.Info("serving HTTP", "address", "http://"+l.Addr().String())
	return startHTTP(l, keepFromOtherSites(h), log, func(srv *http.Server) error { return srv.Serve(l) })
}

// keepFromOtherSites has browsers refuse h's answers to another site's frames, scripts and images. Whether a URL gives
// an error would tell that site which domains are monitored (Fetch Standard, "Cross-Origin-Resource-Policy").
func keepFromOtherSites(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "frame-ancestors 'none'")
		w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
		h.ServeHTTP(w, r)
	})
}

func startHTTP(l net.Listener, h http.Handler, log *slog.Logger, serve func(*http.Server) error) (stop func()) {
	conns := &connections{limit: maxConnections()}
	srv := &http.Server{
		Handler:           limitBody(h),
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       10 * time.Second,
		WriteTimeout:      30 * time.Second,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          stdlog.New(newErrorLog(log), "", 0),
		ConnContext:       conns.newContext,
		ConnState:         conns.trackState,
		Protocols:         new(http.Protocols),
	}
	// The pages gain nothing from HTTP/2, and strangers reach its code before any login (GO-2026-6617).
	srv.Protocols.SetHTTP1(true)

	var isStopping atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := serve(srv); !isStopping.Load() {
			log.Error("the HTTP server has stopped", "err", err)
		}
	}()

	// Server.Shutdown would hang up on a client that has connected, but whose request has not been read yet.
	return func() {
		isStopping.Store(true)
		srv.SetKeepAlivesEnabled(false)
		l.Close()
		<-done

		conns.awaitNone(time.Second)
		srv.Close()
	}
}

// errorLog takes the lines that an HTTP server logs. Anybody can cause a failed TLS handshake, so of those it passes on
// only the first few, and then one a minute.
type errorLog struct {
	log        *slog.Logger
	handshakes rate.Sometimes
	failures   atomic.Int64 // of handshakes, since the last line about one
}

func newErrorLog(log *slog.Logger) *errorLog {
	return &errorLog{log: log, handshakes: rate.Sometimes{First: 3, Interval: time.Minute}}
}

// Write implements io.Writer, for one line.
func (e *errorLog) Write(p []byte) (int, error) {
	line := strings.TrimSpace(string(p))
	if !strings.HasPrefix(line, "http: TLS handshake error") {
		e.log.Warn(line)
		return len(p), nil
	}

	e.failures.Add(1)
	e.handshakes.Do(func() { e.log.Warn(fmt.Sprintf("%.300s", line), "failures_not_logged", e.failures.Swap(0)-1) })
	return len(p), nil
}

// CheckHost refuses a request for another host than these. Otherwise any web page that a browser on this machine opens
// could point its own name here, and read the answers (DNS rebinding). IP addresses and names without a dot pass,
// because no outsider controls them. Paths that begin with one of exempt pass too.
func CheckHost(h http.Handler, hosts, exempt []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := (&url.URL{Host: r.Host}).Hostname()
		_, notIP := netip.ParseAddr(host)
		isSafe := notIP == nil || !strings.Contains(host, ".")
		isKnown := slices.ContainsFunc(hosts, func(known string) bool {
			return strings.EqualFold(known, strings.TrimSuffix(host, "."))
		})
		isExempt := slices.ContainsFunc(exempt, func(prefix string) bool {
			return strings.HasPrefix(path.Clean(r.URL.Path), prefix)
		})

		if isSafe || isKnown || isExempt {
			h.ServeHTTP(w, r)
			return
		}
		http.Error(w, "mailquorum does not know this host name: use its IP address, or set http.url",
			http.StatusMisdirectedRequest)
	})
}

// HandleHealth adds /metrics, /-/healthy (the jobs' main loops run) and /-/ready (the node has a job,
// and each is ready) to a mux.
func (n *Node) HandleHealth(mux *http.ServeMux) {
	mux.Handle("GET /metrics", n.Metrics)
	mux.Handle("GET /-/healthy", healthHandler(n.checkHealthy))
	mux.Handle("GET /-/ready", healthHandler(n.checkReady))
}

func healthHandler(check func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if err := check(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	}
}

func (n *Node) checkHealthy() error {
	if !n.IsAlive() {
		return errors.New("a main loop has stalled")
	}
	return nil
}

func (n *Node) checkReady() error {
	if len(n.jobs) == 0 {
		return errors.New("this host has no job yet: see `mailquorum region list`")
	}

	for _, j := range n.jobs {
		if j.Ready == nil {
			continue
		}
		if err := j.Ready(); err != nil {
			return err
		}
	}
	return nil
}
