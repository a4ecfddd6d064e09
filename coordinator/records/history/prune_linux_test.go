package history

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

var pruneDomains = flag.Int("domains", 0, "have TestCostOfPruning measure so many domains")

// TestCostOfPruning prints how much a host writes when it deletes the signed entries of a day.
func TestCostOfPruning(t *testing.T) {
	if *pruneDomains == 0 {
		t.Skip("make bench runs it")
	}

	synctest.Test(t, func(t *testing.T) {
		const interval = 6 * time.Minute // of each service
		h, began := inFile(t), time.Now()
		for ; time.Since(began) < 2*roster.Day; time.Sleep(interval) {
			var batch Batch
			for i := range 3 * *pruneDomains {
				c := probes.Canary{ID: probes.NewID(), Service: fmt.Sprint("service-", i), Outcome: probes.Delivered, Sent: time.Now()}
				batch.Entries = append(batch.Entries, Entry{Entry: canarysync.Entry{Canary: c}, Raw: make([]byte, 1900)})
			}
			must(t, h.Take(batch, time.Now()))
		}
		must(t, h.Summarize())

		before := countWritten(t)
		must(t, h.Prune(t.Context(), began, began.Add(roster.Day), func(string) []Period { return nil }))
		fmt.Printf("| the daily deletion of %d domains' entries writes, MB | %.0f |\n", *pruneDomains, (countWritten(t)-before)/1e6)
	})
}

// countWritten returns the bytes that this process has passed to the kernel.
func countWritten(t *testing.T) (written float64) {
	text, err := os.ReadFile("/proc/self/io")
	must(t, err)
	_, err = fmt.Sscanf(string(text), "rchar: %f\nwchar: %f", new(float64), &written)
	must(t, err)
	return written
}
