package node

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/tests/fake/memnet"
)

// TestIdleConnectionsKeepNobodyOut: 4,200 idle connections once took every file descriptor of a coordinator, which could then neither
// page nor answer. Now the one that has been idle for longest makes room.
func TestIdleConnectionsKeepNobodyOut(t *testing.T) {
	most := maxConnections()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer StartHTTP(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") }), slog.New(slog.DiscardHandler))()
	var all []*bufio.ReadWriter
	ask := func(c *bufio.ReadWriter) error {
		fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: test\r\n\r\n")
		if err := c.Flush(); err != nil {
			return err
		}
		resp, err := http.ReadResponse(c.Reader, nil)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		_, err = io.Copy(io.Discard, resp.Body)
		return err
	}
	for i := range most + 20 {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(30 * time.Second))
		all = append(all, bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn)))
		if err := ask(all[i]); err != nil {
			t.Fatalf("connection %d is not answered: %v", i+1, err)
		}
		if err := ask(all[0]); err != nil {
			t.Fatalf("the connection that is in use was closed for number %d: %v", i+1, err)
		}
	}
	open := 0
	for _, c := range all {
		if ask(c) == nil {
			open++
		}
	}
	if open != most {
		t.Errorf("%d of %d connections are open, want %d", open, len(all), most)
	}
}

func TestHealthCoversEveryJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &roster.Roster{Cluster: "test"}
		wiretest.AddNode(r, "eu", roster.Both, "eu")
		n, err := New(Config{Roster: r, Name: "eu", Key: wiretest.Key("eu")})
		if err != nil {
			t.Fatal(err)
		}

		mux := http.NewServeMux()
		n.HandleHealth(mux)
		want := func(path string, code int, text string) {
			t.Helper()
			w := httptest.NewRecorder()
			mux.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
			if w.Code != code || !strings.Contains(w.Body.String(), text) {
				t.Errorf("%s answers %d %q, want %d %q", path, w.Code, w.Body, code, text)
			}
		}
		want("/metrics", http.StatusOK, "mailquorum_build_info")
		want("/-/healthy", http.StatusOK, "ok")
		want("/-/ready", http.StatusServiceUnavailable, "no job yet")

		jobs := []roster.Role{roster.Agent, roster.Coordinator}
		notReady := map[roster.Role]error{}
		for _, role := range jobs {
			n.jobs = append(n.jobs, Job{Role: role, Ready: func() error { return notReady[role] }})
			n.Heartbeat(role)
		}
		want("/-/ready", http.StatusOK, "ok")
		want("/-/healthy", http.StatusOK, "ok")

		for _, role := range jobs {
			notReady[role] = errors.New(string(role) + " waits")
			want("/-/ready", http.StatusServiceUnavailable, string(role)+" waits")
			clear(notReady)

			time.Sleep(time.Minute)
			n.Heartbeat(role)
			want("/-/healthy", http.StatusServiceUnavailable, "stalled")
		}
	})
}

func TestCrowdQueuesAtTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &connections{limit: 2}
		connect := func() (conn net.Conn, waited time.Duration) {
			conn, _ = net.Pipe()
			began := time.Now()
			c.trackState(conn, http.StateNew)
			return conn, time.Since(began).Round(50 * time.Millisecond)
		}
		isOpen := func(conn net.Conn) bool { return conn.SetDeadline(time.Time{}) == nil }

		first, _ := connect()
		second, _ := connect()
		c.trackState(first, http.StateActive)
		c.trackState(second, http.StateActive)
		time.AfterFunc(time.Second, func() { c.trackState(second, http.StateClosed) })
		silent, waited := connect()
		if waited != time.Second || !isOpen(first) {
			t.Errorf("waited %v, want until an answer was complete", waited)
		}

		third, waited := connect()
		if waited != graces[http.StateNew] || isOpen(silent) || !isOpen(first) {
			t.Errorf("waited %v, want until the silent connection was evicted", waited)
		}

		c.trackState(third, http.StateActive)
		if connect(); isOpen(first) || !isOpen(third) {
			t.Error("want the slowest reader evicted")
		}
	})
}

// The server does not watch a connection whose request has a body that nobody has read.
func TestNoMoreRequestsWaitThanThereAreConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.NewNetwork()
		l, err := network.Listen("monitor.test:80")
		if err != nil {
			t.Fatal(err)
		}

		var waiting atomic.Int64
		defer StartHTTP(l, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			waiting.Add(1)
			defer waiting.Add(-1)
			select {
			case <-r.Context().Done():
			case <-t.Context().Done():
			}
		}), slog.New(slog.DiscardHandler))()
		t.Cleanup(func() { time.Sleep(time.Minute) }) // the server lingers before it closes a connection

		for range 2 * maxConnections() {
			conn, err := network.Dial("stranger.test")(t.Context(), "tcp", "monitor.test:80")
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: test\r\nContent-Length: 1\r\n\r\n")
			time.Sleep(time.Second)
			conn.Close()
		}
		if n := int(waiting.Load()); n == 0 || n > maxConnections() {
			t.Errorf("%d requests wait, want 1 to %d", n, maxConnections())
		}
	})
}

// A reload stops the server, and must not cut off a reader of the public view who has only just connected.
func TestAStoppingServerAnswersWhoeverHasConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.NewNetwork()
		l, err := network.Listen("monitor.test:80")
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		stop := StartHTTP(l, http.NotFoundHandler(), slog.New(slog.NewTextHandler(&log, nil)))

		connect := func() net.Conn {
			conn, err := network.Dial("reader.test")(t.Context(), "tcp", "monitor.test:80")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			return conn
		}
		reader, silent := connect(), connect()
		time.Sleep(100 * time.Millisecond)

		began := time.Now()
		time.AfterFunc(100*time.Millisecond, func() { fmt.Fprint(reader, "GET / HTTP/1.1\r\nHost: test\r\n\r\n") })
		stop()

		if answer, err := io.ReadAll(reader); !strings.HasPrefix(string(answer), "HTTP/1.1 404") {
			t.Errorf("the reader got %q (%v), want an answer", answer, err)
		}
		if _, err := silent.Read(make([]byte, 1)); err == nil || time.Since(began) > 2*time.Second {
			t.Errorf("a silent connection ends with %v after %v, want it closed after a second", err, time.Since(began))
		}
		if strings.Contains(log.String(), "ERROR") {
			t.Errorf("an ordinary stop logs an error: %s", &log)
		}
	})
}
