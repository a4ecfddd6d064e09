//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"
)

// A monitor whose mail has worked does not say that it waits for its first test messages.
func TestADeadOutsideMailboxIsNotTooEarly(t *testing.T) {
	inBubble(t, edited(File, "[outside-1, outside-2]", "[outside-1]"), func(b *bubble) {
		watch := func(looks int, pause time.Duration) {
			b.Helper()
			for range looks {
				time.Sleep(pause)
				page := b.readText("/")
				if strings.Contains(page, "first test message") || strings.Contains(page, "Too early") {
					b.Fatalf("the page says that the regions wait for their first test messages:\n%s", page)
				}
			}
		}

		time.Sleep(15 * time.Minute)
		b.Outside1.SetDown(true)
		watch(18, time.Minute)

		for _, h := range b.Hosts {
			b.must(h.Stop())
		}
		time.Sleep(25 * time.Hour) // the page no longer shows the last arrival
		for _, h := range b.Hosts {
			h.Start()
		}
		watch(12, 5*time.Second)
	})
}
