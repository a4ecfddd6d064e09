package history

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"mailquorum/coordinator/timeline"
	"mailquorum/internal/canarysync"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Large history for BenchmarkQuestions: five regions send each service a canary a minute for
// a hundred days, which is 720,000.
const (
	largeDays    = 100
	largeRegions = 5
)

var (
	largeEnd   = time.Date(2026, 7, 1, 0, 0, 0, 0, time.UTC)
	largeBegin = largeEnd.AddDate(0, 0, -largeDays)
	largeJune  = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	incident   = time.Date(2026, 6, 25, 9, 0, 0, 0, time.UTC) // for three hours
)

// BenchmarkQuestions queries a large history. BENCH_SERVICES sets the number of services: 14
// gives ten million canaries. BENCH_BOOKS names a file that keeps the history between runs.
func BenchmarkQuestions(b *testing.B) {
	services, err := strconv.Atoi(os.Getenv("BENCH_SERVICES"))
	if err != nil {
		services = 1
	}
	path := os.Getenv("BENCH_BOOKS")
	if path == "" {
		path = filepath.Join(b.TempDir(), "history.db")
	}
	if _, err := os.Stat(path); err != nil {
		enlarge(b, path, services)
	}
	bk, err := Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Fatal(err)
	}
	defer bk.Close()
	var n int
	if err := bk.DB().QueryRow(`SELECT count(*) FROM canary`).Scan(&n); err != nil {
		b.Fatal(err)
	}
	for _, question := range []struct {
		name string
		ask  func() (int, error)
	}{
		{"a canary", func() (int, error) {
			var id probes.ID
			copy(id[:], fmt.Sprintf("%016d", n/3))
			_, _, err := bk.FindCanary(id)
			return 1, err
		}},
		{"an incident of three hours", func() (found int, err error) {
			damaged, err := bk.ReadCanaries("service-0", incident, incident.Add(3*time.Hour), func(Row) { found++ })
			return found - damaged, err
		}},
		{"30 days out of canaries", func() (found int, err error) {
			err = bk.ReadOutcomes("service-0", largeJune, largeEnd, func(timeline.Canary) { found++ })
			return found, err
		}},
		{"30 days out of summaries", func() (int, error) {
			lanes, _, err := bk.ReadLanes("service-0", largeJune, largeEnd)
			return len(lanes), err
		}},
	} {
		b.Run(question.name, func(b *testing.B) {
			found := 0
			for range b.N {
				if found, err = question.ask(); err != nil || found == 0 {
					b.Fatal(found, err)
				}
			}
			b.ReportMetric(float64(found), "canaries")
			b.ReportMetric(float64(n), "in-the-history")
			b.ReportMetric(resident(b), "MB-resident")
		})
	}
}

// resident is the memory of this process, in MB (2^20 bytes).
func resident(b *testing.B) float64 {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		b.Skip("there is no /proc here")
	}
	var kb float64
	if m := regexp.MustCompile(`VmRSS:\s+(\d+) kB`).FindSubmatch(status); m != nil {
		kb, _ = strconv.ParseFloat(string(m[1]), 64) // digits
	}
	return kb / 1024
}

// enlarge fills a history, and summarizes it.
func enlarge(b *testing.B, path string, services int) {
	h, err := Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Fatal(err)
	}
	defer h.Close()
	h.Negligible = 10 * time.Second

	for day := largeBegin; day.Before(largeEnd); day = day.AddDate(0, 0, 1) {
		var batch Batch
		for i := range 1440 * largeRegions * services {
			c := probes.Canary{ID: probes.NewID(), Service: fmt.Sprint("service-", i/largeRegions%services), Route: "inbound",
				Sent: day.Add(time.Duration(i/largeRegions/services) * time.Minute), Outcome: probes.Delivered, Latency: time.Second}
			region := fmt.Sprint("region-", i%largeRegions)
			batch.Entries = append(batch.Entries, Entry{Entry: canarysync.Entry{Canary: c}, Node: roster.Node{Name: region, Region: region}})
		}
		if err := errors.Join(h.Take(batch, day), h.Summarize()); err != nil {
			b.Fatal(err)
		}
	}
}
