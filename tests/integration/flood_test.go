//go:build linux

package integration

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	goimap "github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"
	"golang.org/x/sys/unix"

	"mailquorum/agent"
	"mailquorum/agent/journal"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/internal/telemetry"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
	"mailquorum/probes/imap"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
)

// BenchmarkLateFlood measures an agent into whose mailbox a backlog is delivered: each canary was
// lost, is found in the journal, and is on disk as late before its mail is deleted. It also measures
// the same IMAP server without saving anything: arrivals/s cannot be more than server/s.
func BenchmarkLateFlood(b *testing.B) { floods(b, embedded(b)) }

func floods(b *testing.B, account mailAccount) {
	for _, backlog := range []int{1000, 100_000} {
		b.Run(fmt.Sprint(backlog), func(b *testing.B) {
			for b.Loop() {
				flood(b, account, backlog, min(backlog, 5000))
			}
		})
	}
}

// flood has so many of the lost canaries arrive at once.
func flood(b *testing.B, account mailAccount, lost, arrive int) {
	pem, err := os.ReadFile(account.caFile)
	if err != nil {
		b.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	box := reader.Config{Name: "canaries", Address: account.imaps, TLSConfig: &tls.Config{RootCAs: roots},
		Username: account.address, Password: secret.New(account.password)}
	j, err := journal.Open(filepath.Join(b.TempDir(), "agent.db"))
	if err != nil {
		b.Fatal(err)
	}
	defer j.Close()
	begin := time.Now().Add(-time.Hour)
	key := wiretest.Key("agent-here")
	tags := probes.NewKey(key.Seed())
	cs, mails := make([]probes.Canary, lost), make([][]byte, arrive)
	for i := range cs {
		cs[i] = probes.Canary{ID: probes.NewID(), Route: "flood", Service: "mail", Sent: begin, Accepted: begin, Resolved: begin, Outcome: probes.Lost}
		if i < arrive {
			mails[i] = message.Message{Canary: cs[i], Tag: tags.Tag(cs[i].ID), From: account.address, To: account.address, Cluster: "test", Region: "here", Date: begin}.Bytes()
		}
	}
	if err := j.Save(cs...); err != nil {
		b.Fatal(err)
	}

	deliver(b, account, roots, mails)
	ctx, stop := context.WithCancel(b.Context())
	began := time.Now()
	seen := 0
	stopIfDrained := func(_, unread time.Time) {
		if unread.IsZero() { // a backlog takes several scans
			stop()
		}
	}
	if err := imap.New(box, reader.Handler{Scanned: stopIfDrained, Failed: func(err *probes.Error) { b.Error(err) },
		Seen: func(mails []reader.Sighting) []bool {
			own := make([]bool, len(mails))
			for i, m := range mails {
				_, own[i] = tags.Verify(strings.Join(m.Tags, ""))
				seen++
			}
			return own
		}}).Run(ctx); err != nil || seen != arrive {
		b.Fatalf("%d seen of %d; %v", seen, arrive, err)
	}
	server := float64(arrive) / time.Since(began).Seconds()

	deliver(b, account, roots, mails)
	metrics := telemetry.NewMetrics("test")
	ro := wiretest.NewRoster([]string{"mail"}, "here", "there", "beyond")
	ro.Services[0].Routes = []roster.Route{{Name: "flood"}}
	nd, err := node.New(node.Config{Roster: ro, Name: "agent-here", Key: key,
		Dial:    func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("alone") },
		Metrics: metrics})
	if err != nil {
		b.Fatal(err)
	}
	_, err = agent.New(agent.Config{Node: nd, Journal: j, Mailboxes: []reader.Config{box},
		Routes: []agent.Route{{Name: "flood", Service: "mail", To: account.address, Mailbox: "canaries",
			Submit: smtp.Config{Address: "127.0.0.1:1", TLS: probes.Implicit, From: account.address}}}})
	if err != nil {
		b.Fatal(err)
	}
	ctx, stop = context.WithCancel(b.Context())
	done := make(chan error)
	cpu := cpuTime(b)
	began = time.Now()
	go func() { done <- nd.Run(ctx) }()
	countArrived := func() (n int) {
		var text strings.Builder
		metrics.WritePrometheus(&text)
		_, rest, _ := strings.Cut(text.String(), "\nmailquorum_canary_latency_seconds_count{")
		fmt.Sscanf(rest, "%s %d", new(string), &n)
		return n
	}
	for countArrived() < arrive {
		if time.Sleep(10 * time.Millisecond); time.Since(began) > 5*time.Minute {
			b.Fatalf("%d of %d are late after %v", countArrived(), arrive, time.Since(began))
		}
	}
	took := time.Since(began)
	cpu = cpuTime(b) - cpu
	journaled := 0
	err = j.All(time.Time{}, time.Now(), func(c probes.Canary) {
		if c.Outcome == probes.Late {
			journaled++
		}
	})
	if err != nil || journaled != arrive {
		b.Errorf("the journal has %d late canaries; %v", journaled, err)
	}
	stop()
	if err := <-done; err != nil {
		b.Error(err)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(arrive)/took.Seconds(), "arrivals/s")
	b.ReportMetric(server, "server/s")
	b.ReportMetric(float64(cpu.Microseconds())/float64(arrive), "cpu-µs/arrival")
}

// cpuTime returns this process's CPU time, including that of the embedded provider.
func cpuTime(b *testing.B) time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// deliver replaces the inbox's contents with the mails. The previous reader may have stopped before it
// deleted everything.
func deliver(b *testing.B, account mailAccount, roots *x509.CertPool, mails [][]byte) {
	b.Helper()
	c, err := imapclient.DialTLS(account.imaps, &imapclient.Options{TLSConfig: &tls.Config{RootCAs: roots}})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	if err := c.Login(account.address, account.password).Wait(); err != nil {
		b.Fatal(err)
	}
	box, err := c.Select("INBOX", nil).Wait()
	if err == nil && box.NumMessages > 0 {
		err = c.Store(goimap.SeqSet{{Start: 1}}, &goimap.StoreFlags{Op: goimap.StoreFlagsAdd, Silent: true, Flags: []goimap.Flag{goimap.FlagDeleted}}, nil).Close()
		if err == nil {
			err = c.Expunge().Close()
		}
	}
	if err != nil {
		b.Fatal(err)
	}
	for _, m := range mails {
		put := c.Append("INBOX", int64(len(m)), nil)
		_, _ = put.Write(m) // Wait returns the error
		if err := put.Close(); err != nil {
			b.Fatal(err)
		}
		if _, err := put.Wait(); err != nil {
			b.Fatal(err)
		}
	}
}
