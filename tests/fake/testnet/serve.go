// Package testnet has servers for tests to put on a network: a DNS resolver, and hostile mail servers.
package testnet

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"

	"golang.org/x/net/dns/dnsmessage"
)

// ServeDNS runs a resolver that uses DNS over TCP (RFC 7766). names maps host names,
// without a final dot, to their addresses, or to MX records such as "10 mx.test.", and "." to the
// root's name servers. See also
// ReadyDNS.
func ServeDNS(l net.Listener, names map[string][]string) (stop func()) {
	return Serve(l, nil, func(c net.Conn) {
		for {
			var size [2]byte
			if _, err := io.ReadFull(c, size[:]); err != nil {
				return
			}
			question := make([]byte, binary.BigEndian.Uint16(size[:]))
			if _, err := io.ReadFull(c, question); err != nil {
				return
			}
			reply, err := answerDNS(question, names)
			if err != nil {
				return
			}
			if _, err := c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...)); err != nil {
				return
			}
		}
	})
}

// ReadyDNS initializes the state that package net's resolvers share. Call it from the init
// of tests that resolve names in a bubble: a channel made in one bubble cannot be used
// outside it.
func ReadyDNS() {
	r := net.Resolver{
		PreferGo: true,
		Dial:     func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed },
	}
	_, _ = r.LookupNS(context.Background(), ".") // both fail
	_, _ = r.LookupHost(context.Background(), "a.test.")
}

func answerDNS(question []byte, names map[string][]string) ([]byte, error) {
	var m dnsmessage.Message
	if err := m.Unpack(question); err != nil || len(m.Questions) != 1 {
		return nil, io.ErrUnexpectedEOF
	}
	q := m.Questions[0]
	name := strings.ToLower(q.Name.String())
	if name != "." {
		name = strings.TrimSuffix(name, ".")
	}
	values, known := names[name]
	m = dnsmessage.Message{
		Header:    dnsmessage.Header{ID: m.ID, Response: true, RecursionAvailable: true},
		Questions: m.Questions,
	}
	if !known {
		m.RCode = dnsmessage.RCodeNameError
	}
	for _, v := range values {
		var body dnsmessage.ResourceBody
		switch ip := net.ParseIP(v); {
		case q.Type == dnsmessage.TypeA && ip.To4() != nil:
			body = &dnsmessage.AResource{A: [4]byte(ip.To4())}
		case q.Type == dnsmessage.TypeAAAA && ip != nil && ip.To4() == nil:
			body = &dnsmessage.AAAAResource{AAAA: [16]byte(ip)}
		case q.Type == dnsmessage.TypeMX && ip == nil:
			var mx dnsmessage.MXResource
			var host string
			if _, err := fmt.Sscan(v, &mx.Pref, &host); err != nil {
				return nil, err
			}
			mx.MX = dnsmessage.MustNewName(host)
			body = &mx
		case q.Type == dnsmessage.TypeNS && ip == nil:
			server, err := dnsmessage.NewName(v)
			if err != nil {
				return nil, err
			}
			body = &dnsmessage.NSResource{NS: server}
		default:
			continue
		}
		m.Answers = append(m.Answers, dnsmessage.Resource{
			Header: dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class, TTL: 60},
			Body:   body,
		})
	}
	return m.Pack()
}

// Serve runs a server on a listener, over TLS where cfg is given. Stop closes
// the listener and all connections, and waits for their goroutines.
func Serve(l net.Listener, cfg *tls.Config, serve func(net.Conn)) (stop func()) {
	var running sync.WaitGroup
	var mu sync.Mutex
	open := map[net.Conn]struct{}{}
	closed := false
	running.Go(func() {
		for {
			raw, err := l.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			if closed {
				raw.Close()
			}
			open[raw] = struct{}{}
			mu.Unlock()
			running.Go(func() {
				c := raw
				if cfg != nil {
					c = tls.Server(raw, cfg)
				}
				serve(c)
				c.Close()
				mu.Lock()
				delete(open, raw)
				mu.Unlock()
			})
		}
	})
	return func() {
		l.Close()
		mu.Lock()
		closed = true
		for c := range open {
			c.Close()
		}
		mu.Unlock()
		running.Wait()
	}
}

// Transport is an http.RoundTripper that calls its handler in this process. A handler that panics cuts the connection.
type Transport struct{ http.Handler }

// RoundTrip blocks until the handler returns.
func (t Transport) RoundTrip(r *http.Request) (_ *http.Response, err error) {
	defer func() {
		if e := recover(); e != nil {
			err = fmt.Errorf("connection cut: %v", e)
		}
	}()

	w := httptest.NewRecorder()
	t.ServeHTTP(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}
