package node

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/tests/fake/memnet"
)

// serveInBubble starts a server. send connects, and writes a request in the background.
func serveInBubble(t *testing.T, h http.HandlerFunc) (send func(request string) *bufio.Reader) {
	network := memnet.NewNetwork()
	l, err := network.Listen("monitor.test:80")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // the server lingers before it closes a connection
	t.Cleanup(StartHTTP(l, h, slog.New(slog.DiscardHandler)))

	return func(request string) *bufio.Reader {
		conn, err := network.Dial("client.test")(t.Context(), "tcp", "monitor.test:80")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		go io.WriteString(conn, request) // the server may hang up
		return bufio.NewReader(conn)
	}
}

func TestNoBodyIsReadBeyondTheLimit(t *testing.T) {
	const head = " / HTTP/1.1\r\nHost: test\r\nContent-Type: multipart/form-data; boundary=x\r\n"
	form := func(n int) string {
		return "--x\r\nContent-Disposition: form-data; name=domain\r\n\r\n" + strings.Repeat("a", n) + "\r\n--x--\r\n"
	}
	sized := func(body string) string { return fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(body), body) }
	chunked := func(body string) string {
		return fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(body), body)
	}

	for name, c := range map[string]struct{ request, want string }{
		"a form":                  {"POST" + head + sized(form(200_000)), "200 kept 200000"},
		"a form in chunks":        {"POST" + head + chunked(form(200_000)), "200 kept 200000"},
		"too large":               {"POST" + head + sized(form(2*maxBody)), "413 the request is too large"},
		"too large, in chunks":    {"POST" + head + chunked(form(2*maxBody)), "200 kept 0"},
		"a GET with a body":       {"GET" + head + sized(form(1000)), "200 kept 0"},
		"a GET that announces it": {"GET" + head + "Content-Length: 33000000\r\n\r\n", "413 the request is too large"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				send := serveInBubble(t, func(w http.ResponseWriter, r *http.Request) {
					fmt.Fprint(w, "kept ", len(r.FormValue("domain")))
				})
				answer, err := http.ReadResponse(send(c.request), nil)
				if err != nil {
					t.Fatal(err)
				}
				body, _ := io.ReadAll(answer.Body)
				if got := fmt.Sprintf("%d %s", answer.StatusCode, body); !strings.HasPrefix(got, c.want) {
					t.Errorf("the answer is %q, want %q", got, c.want)
				}
			})
		})
	}
}

// The times are virtual. Each wave of slow clients would otherwise get a whole grace.
func TestSlowClientsDelayAnotherByOneGraceOnly(t *testing.T) {
	const waves = 8
	for name, c := range map[string]struct {
		request string
		state   http.ConnState
	}{
		"half a head":     {"GET / HTTP/1.1\r\n", http.StateNew},
		"a POST, no body": {"POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 9\r\n\r\n", http.StateActive},
		"a GET, no body":  {"GET / HTTP/1.1\r\nHost: test\r\nContent-Length: 9\r\n\r\n", http.StateActive},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				send := serveInBubble(t, func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) })
				began := time.Now()
				for range waves * maxConnections() {
					send(c.request)
				}

				_, err := http.ReadResponse(send("GET /-/healthy HTTP/1.1\r\nHost: test\r\n\r\n"), nil)
				if waited, most := time.Since(began), graces[c.state]+waves*hurriedGrace; err != nil || waited > most {
					t.Errorf("the answer comes after %v with the error %v, want it within %v", waited, err, most)
				}
			})
		})
	}
}
