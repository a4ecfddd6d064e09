package node

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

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
//
// Clients that do not finish their requests would make that queue as long as they like. So once one of them has been
// evicted, all whose requests are unfinished get only hurriedGrace, for as long as such evictions go on.
type connections struct {
	limit   int
	cancels sync.Map // from each net.Conn to the context.CancelFunc of its requests

	mu   sync.Mutex
	open []connection // longest unchanged first

	hurriedUntil time.Time
}

type connection struct {
	net.Conn
	since        time.Time // of its state
	spared       time.Time // it is not evicted before, unless the server is hurried
	isUnfinished bool      // the server is waiting for the rest of its request
}

// graces are how long a connection may take to send its first request, and to get an answer, without being evicted.
var graces = map[http.ConnState]time.Duration{http.StateNew: 250 * time.Millisecond, http.StateActive: 3 * time.Second}

// proxyGrace replaces both graces on loopback. A busy proxy opens many connections before it writes to the first.
const proxyGrace = 5 * time.Second

// A server is hurried for hurriedFor after it has evicted an unfinished request.
const (
	hurriedGrace = 100 * time.Millisecond
	hurriedFor   = time.Second
)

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
	return context.WithValue(ctx, unfinishedKey{}, func(is bool) { c.setUnfinished(conn, is) })
}

// unfinishedKey is the key of a request's func(bool), which says whether the server is waiting for its body.
type unfinishedKey struct{}

func (c *connections) setUnfinished(conn net.Conn, is bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.open, func(o connection) bool { return o.Conn == conn }); i >= 0 {
		c.open[i].isUnfinished = is
	}
}

// maxBody limits the body of any request, in bytes.
const maxBody = 256 << 10

// limitBody refuses a body that is too large before it is read. It hides that of a GET, which Request.FormValue would
// otherwise read into memory.
func limitBody(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setUnfinished, isTracked := r.Context().Value(unfinishedKey{}).(func(bool))
		if r.ContentLength == 0 || !isTracked {
			h.ServeHTTP(w, r)
			return
		}

		setUnfinished(true)
		if r.ContentLength > maxBody {
			http.Error(w, fmt.Sprintf("the request is too large: its body may have at most %d KiB", maxBody>>10),
				http.StatusRequestEntityTooLarge)
			return
		}

		limited := *r
		limited.Body = watchedBody{http.MaxBytesReader(w, r.Body, maxBody), func() { setUnfinished(false) }}
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			limited.Body = http.NoBody
		}
		h.ServeHTTP(w, &limited)
	})
}

// watchedBody calls finished once it has been read to its end.
type watchedBody struct {
	io.ReadCloser
	finished func()
}

func (b watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF {
		b.finished()
	}
	return n, err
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
		now := time.Now()
		c.open = append(c.open, connection{conn, now, now.Add(graceOf(conn, state)), state == http.StateNew})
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
	i := slices.IndexFunc(c.open, func(o connection) bool {
		isHurried := o.isUnfinished && now.Before(c.hurriedUntil)
		return !now.Before(o.spared) || isHurried && now.Sub(o.since) >= hurriedGrace
	})
	if i >= 0 {
		if c.open[i].isUnfinished {
			c.hurriedUntil = now.Add(hurriedFor)
		}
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
