package observer

import (
	"fmt"
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// One exchanger releases the mail that it has held. That does not make the other one idle.
func TestABacklogMakesNoExchangerIdle(t *testing.T) {
	now := time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)
	for kept, want := range map[time.Duration]int{time.Second: 1, 10 * time.Minute: 0} {
		t.Run(fmt.Sprint("kept for ", kept), func(t *testing.T) {
			var f Facts
			f.RecordMX(now.Add(-time.Hour), []Exchanger{{10, "mx1"}, {10, "mx2"}})
			arrive := func(host string, kept time.Duration) {
				hops := []probes.Hop{{By: host, At: now.Add(-kept)}, {By: "mailboxes", At: now}}
				f.RecordArrival(now, probes.Canary{Sent: hops[0].At, Hops: hops}, true)
			}

			for range 20 {
				arrive("mx1", time.Second)
				arrive("mx2", time.Second)
			}
			for range 40 {
				arrive("mx2", kept)
			}
			if got := f.Changes(now, roster.DefaultTiming()); len(got) != want {
				t.Errorf("changes after 40 mails in a row through mx2 = %+v, want %d", got, want)
			}
		})
	}
}
