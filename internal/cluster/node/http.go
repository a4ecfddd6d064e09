package node

import (
	"context"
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
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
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
		Handler:           h,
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

// maxConnections returns the limit of each of up to four HTTP servers: 256, and at most an eighth of the
// file descriptors. Alerting, DNS, the mesh and the databases need the rest.
func maxConnections() int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return 256
	}
	return int(min(256, limit.Cur/8))
}

// connections limits the connections of an HTTP server. At the limit, a new connection evicts the
// one that has been idle longest, so an attacker cannot lock others out by holding connections. If all
// are busy, it waits for their graces, so that a crowd queues and does not cut itself off.
type connections struct {
	limit   int
	cancels sync.Map // from each net.Conn to the context.CancelFunc of its requests

	mu   sync.Mutex
	open []connection // longest unchanged first
}

type connection struct {
	net.Conn
	spared time.Time // it is not evicted before
}

// graces are how long a connection may take to send its first request, and to get an answer, without being evicted.
var graces = map[http.ConnState]time.Duration{http.StateNew: 250 * time.Millisecond, http.StateActive: 3 * time.Second}

// proxyGrace replaces both graces on loopback. A busy proxy opens many connections before it writes to the first.
const proxyGrace = 5 * time.Second

func graceOf(conn net.Conn, state http.ConnState) time.Duration {
	if peer, ok := conn.RemoteAddr().(*net.TCPAddr); ok && peer.IP.IsLoopback() && state != http.StateIdle {
		return proxyGrace
	}
	return graces[state]
}

// newContext is the server's ConnContext hook. The server does not notice that a client has gone if that has sent more
// than was read. Its requests therefore end with the eviction, or any number of them could wait for their turns.
func (c *connections) newContext(ctx context.Context, conn net.Conn) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	c.cancels.Store(conn, cancel)
	return ctx
}

func (c *connections) cancelRequests(conn net.Conn) {
	if cancel, ok := c.cancels.LoadAndDelete(conn); ok {
		cancel.(context.CancelFunc)()
	}
}

// trackState is the server's ConnState hook. The server accepts no further connection while it waits for a new one.
func (c *connections) trackState(conn net.Conn, state http.ConnState) {
	for state == http.StateNew && !c.makeRoom() {
		time.Sleep(time.Millisecond)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.open, func(o connection) bool { return o.Conn == conn }); i >= 0 {
		c.open = slices.Delete(c.open, i, i+1)
	} else if state != http.StateNew {
		return // already evicted
	}
	if state == http.StateClosed || state == http.StateHijacked {
		c.cancelRequests(conn)
	} else {
		c.open = append(c.open, connection{conn, time.Now().Add(graceOf(conn, state))})
	}
}

// makeRoom reports whether there is room for one more connection. It evicts one if it must and may.
func (c *connections) makeRoom() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) < c.limit {
		return true
	}

	now := time.Now()
	i := slices.IndexFunc(c.open, func(o connection) bool { return !now.Before(o.spared) })
	if i >= 0 {
		c.open[i].Close()
		c.cancelRequests(c.open[i].Conn)
		c.open = slices.Delete(c.open, i, i+1)
	}
	return i >= 0
}

// awaitNone blocks until all connections have ended, but no longer than timeout.
func (c *connections) awaitNone(timeout time.Duration) {
	for began := time.Now(); c.count() > 0 && time.Since(began) < timeout; {
		time.Sleep(10 * time.Millisecond)
	}
}

func (c *connections) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.open)
}
