//go:build !race

package demo

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/internal/testing/mailtest"
)

// A fault begins at six moments of an interval. The time is virtual, so the machine has no part in it.
func TestAnOutageOfTheGatewayIsKnownSoon(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	const moments = 6
	for mode, limit := range map[mailtest.Mode]time.Duration{mailtest.Reject: 17 * time.Second, mailtest.Hold: 61 * time.Second} {
		var sum atomic.Int64
		t.Run(mode.String(), func(t *testing.T) {
			for i := range moments {
				t.Run(fmt.Sprint(i), func(t *testing.T) {
					inBubble(t, File, func(b *bubble) {
						const step = 70 * time.Second / moments // the regions' inbound canaries are 10 s apart
						time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(4*time.Minute + time.Duration(i)*step)))
						began := time.Now()
						b.Gateway.Set(mode, mailtest.In)
						sum.Add(int64(b.awaitPage(b.Pager, 1).Opened.Sub(began)))
					})
				})
			}
		})

		mean := time.Duration(sum.Load() / moments)
		if t.Logf("%v: paged after %v in the mean", mode, mean.Round(time.Second)); mean > limit {
			t.Errorf("%v: want at most %v", mode, limit)
		}
	}
}
