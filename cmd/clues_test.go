//go:build !race

package cmd

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/smtp"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/internal/wait"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// repeat calls f every 20 seconds, until the returned function is called.
func (s site) repeat(f func()) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for wait.For(ctx, 20*time.Second) {
			f()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// readPage returns a page from the host's local port.
func (s site) readPage(path string) string {
	s.Helper()
	client := http.Client{Transport: &http.Transport{DialContext: network.Dial, DisableKeepAlives: true}}
	resp, err := client.Get("http://127.0.0.1:9310" + path)
	s.must(err)
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		s.Fatalf("%s: %s, %v", path, resp.Status, err)
	}
	return string(body)
}

func (s site) wantWithout(text, unwanted string) {
	s.Helper()
	if strings.Contains(text, unwanted) {
		s.Errorf("%q is in:\n%s", unwanted, text)
	}
}

func TestAnUnverifiedBounceIsOnlyForTheOperator(t *testing.T) {
	onSite(t, twoDomains, func(s site) {
		const word = "Xylophone"
		const clue = "an unverified bounce says: 5.7.1 " + word
		recipient := probes.NewKey([]byte("its secret part is not compared")).Mailbox() + "@" + s.host.Name
		bounce := "Return-Path: <>\r\nFrom: postmaster@example.test\r\n\r\nNot delivered:\r\n-- " + recipient + "\r\n\r\n-- 5.7.1 " + word + "\r\n"
		defer s.repeat(func() { _ = s.Tenant.Put("canary", mailsim.Inbox, []byte(bounce)) })()

		time.Sleep(15 * time.Minute)
		s.wantWithout(s.want("status", "Mail is working"), word)
		if news := s.Room.Messages(); len(news) > 0 {
			s.Errorf("forged bounces have caused %q", news)
		}

		s.Gateway.Set(mailsim.Hold, mailsim.Out)
		s.awaitMessage("is stuck")
		s.want("status", clue)
		s.wantWithout(s.want("check example.test-to-regions --deadline 1m", clue, "not arrived"), "firewall")
		if !strings.Contains(s.readPage("/"), word) {
			s.Error("the status page lacks the reply")
		}
		s.wantWithout(s.readPage("/public/"), word)

		s.Gateway.Release()
		s.awaitMessage("recovered")
		s.wantWithout(s.want("status"), word)
		s.wantWithout(fmt.Sprint(s.Room.Messages()), word)
		for _, call := range s.Pager.RecordedCalls() {
			s.wantWithout(string(call.Payload), word)
		}
	})
}

func TestAFailedHandshakeIsNotBlamedOnTheFirewall(t *testing.T) {
	onSite(t, twoDomains, func(s site) {
		const clue = "reached port 25, but the TLS handshake failed"
		time.Sleep(10 * time.Minute)

		// The simulated servers do not use TLS here, so they are kept away, and this one takes their place.
		s.SetPortClosed(s.host.Name, true)
		defer s.repeat(func() {
			conn, err := s.Network.Dial("mx1.gateway.test")(s.Context(), "tcp", s.host.Name+":25")
			if err != nil {
				return
			}
			defer conn.Close()
			if client, err := smtp.NewClient(conn, s.host.Name); err == nil {
				_ = client.StartTLS(&tls.Config{ServerName: s.host.Name, RootCAs: s.CA.CertPool()})
			}
		})()

		s.wantWithout(s.want("check example.test-to-regions --deadline 1m", clue, "secrets/receiver"), "firewall")
		s.awaitMessage(clue)
		s.wantWithout(fmt.Sprint(s.Room.Messages()), "firewall")
		s.want("status", clue)
	})
}
