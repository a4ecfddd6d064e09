package post

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/internal/secret"
	"mailquorum/internal/wait"
	"mailquorum/probes/outbound"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

func TestEachStepHasItsOwnDeadline(t *testing.T) {
	const never = time.Minute
	for _, c := range []struct {
		lookup, connect, handshake, answer time.Duration
		want                               string
	}{
		{lookup: 11 * time.Second, connect: time.Second, handshake: time.Second, answer: 19 * time.Second},
		{lookup: never, want: "the DNS lookup of desk.test timed out"},
		{connect: never, want: "no connection within 15s"},
		{handshake: never, want: "no TLS handshake within 20s"},
		{lookup: 11 * time.Second, answer: never, want: "no answer within 20s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(2 * never)
			ca, err := mailsim.NewCA()
			if err != nil {
				t.Fatal(err)
			}
			cert, err := ca.Leaf("desk.test")
			if err != nil {
				t.Fatal(err)
			}

			serve := func(conn net.Conn) {
				defer conn.Close()
				time.Sleep(c.handshake)
				conn = tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{cert}})
				http.ReadRequest(bufio.NewReader(conn))
				time.Sleep(c.answer)
				io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n")
			}
			dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
				if !wait.For(ctx, c.lookup) {
					return nil, &net.OpError{Op: "dial", Err: &net.DNSError{Name: "desk.test", IsTimeout: true}}
				}
				if !wait.For(ctx, c.connect) {
					return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
				}
				client, server := memnet.Pipe()
				go serve(server)
				return client, nil
			}

			transport := outbound.Dialer{Dial: dial, TLS: &tls.Config{RootCAs: ca.CertPool()}}.Client().Transport
			_, err = NewUnguarded("https://desk.test/", transport, secret.Secret{}).Post(t.Context(), nil, nil)
			failure, hasFailed := errors.AsType[*notify.Error](err)
			switch {
			case hasFailed != (c.want != ""), hasFailed && err.Error() != c.want:
				t.Errorf("%+v: the error is %v", c, err)
			case hasFailed && failure.Rejected == (c.answer == never):
				t.Errorf("%+v: Rejected is %v, want it only if the request has not left", c, failure.Rejected)
			}
		})
	}
}
