//go:build !race

package cluster

import (
	"context"
	"encoding/binary"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/daemon"
)

// meteredConn adds the bytes in both directions to a sum.
type meteredConn struct {
	net.Conn
	sum *atomic.Int64
}

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.sum.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.sum.Add(int64(n))
	return n, err
}

// meterMesh returns the number of bytes that hosts, which must not have started yet, send to each other.
func (b *bubble) meterMesh() *atomic.Int64 {
	var sum atomic.Int64
	b.opt.Adjust = func(_ string, o *daemon.Options) {
		dial := o.Network.Dial
		o.Network.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err == nil && strings.Contains(address, ".monitor.test:") {
				conn = meteredConn{conn, &sum}
			}
			return conn, err
		}
	}
	return &sum
}

// sumCommits returns the bytes that the commits in a write-ahead log have cost, in whole blocks of the disk.
// A log grows with each commit, until it has 4 MB. Its format is in sqlite.org/fileformat.html, section 4.1.
func sumCommits(log []byte) (sum int64) {
	const logHeader, frameHeader, block = 32, 24, 4096
	frame := frameHeader + int(binary.BigEndian.Uint32(log[8:]))

	begin := logHeader
	for end := logHeader + frame; end <= len(log); end += frame {
		if isCommit := binary.BigEndian.Uint32(log[end-frame+4:]) != 0; isCommit {
			sum += int64((end-1)/block-begin/block+1) * block
			begin = end
		}
	}
	return sum
}

// sumLogs adds up sumCommits for the databases of all hosts.
func (b *bubble) sumLogs() (sum int64) {
	for _, h := range b.Hosts {
		for _, name := range []string{daemon.JournalFile, "coordinator.db", "history.db"} {
			log, err := os.ReadFile(h.StatePath(name + "-wal"))
			b.must(err)
			sum += sumCommits(log)
		}
	}
	return sum
}

// The figures leave out the headers of TCP and IP, and SQLite's checkpoints and index of the log. BenchmarkAgedHosts has them.
func TestAHealthyHostWritesAndSendsLittle(t *testing.T) {
	skipIfShort(t)
	inWorld(t, File, func(b *bubble) {
		sent := b.meterMesh()
		b.startCluster()
		time.Sleep(2 * time.Minute)

		const span = 20 * time.Minute
		sent.Store(0)
		logged := b.sumLogs()
		time.Sleep(span)

		daily := func(bytes int64) float64 {
			return float64(bytes) / 1e6 * float64(24*time.Hour/span) / float64(len(b.Hosts))
		}
		written := daily(b.sumLogs() - logged)
		traffic := daily(sent.Load())
		b.Logf("a host commits %.0f MB a day, and sends %.0f MB to the others", written, traffic)
		if written > 50 || traffic > 30 {
			b.Error("want at most 50 MB and 30 MB")
		}
		b.quiet()
	})
}

// While all is calm, the history is minutes behind until somebody looks.
func TestAViewerSeesTheNewestTestMessages(t *testing.T) {
	inWorld(t, withMoreMail(File), func(b *bubble) {
		b.startCluster()
		time.Sleep(time.Minute)

		for range 3 {
			time.Sleep(40 * time.Second)
			for _, s := range b.Hosts["eu-west"].Parts().Coordinator.Overview().Services {
				if age := time.Since(s.LastArrival); age > 30*time.Second {
					b.Errorf("%s: the last test message has arrived %v ago", s.Name, age)
				}
			}
		}
	})
}
