//go:build !race

package demo

import (
	"errors"
	"testing"
	"time"

	"mailquorum/coordinator/history"
	"mailquorum/internal/testing/mailtest"
	"mailquorum/probes"
)

// One coordinator is away while mail is held for longer than the deadline; then all of it arrives
// late. In the end every coordinator's history agrees with the agents' journals on each canary.
func TestBooksHoldTheWholeFleet(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		away := b.Hosts["us-east"]
		b.must(away.Stop())
		b.Tenant.Set(mailtest.Hold)
		time.Sleep(6 * time.Minute) // beyond the deadline
		away.Start()
		time.Sleep(time.Minute)
		b.Tenant.Release()
		until := time.Now()
		time.Sleep(time.Minute)
		late := 0
		b.within(2*time.Minute, "the same in all histories", func() bool {
			late = 0
			for _, h := range b.Hosts {
				n, err := b.missing(h.Parts().History, until, &late)
				if err != nil {
					b.Fatal(err)
				}
				if n > 0 {
					return false
				}
			}
			return true
		})
		if late < 3*2 {
			b.Errorf("%d late canaries of two regions in three histories: nothing was tried", late)
		}
	})
}

// missing counts the canaries sent before until about which the histories know less than the agents.
func (b *bubble) missing(bk *history.History, until time.Time, late *int) (n int, err error) {
	for _, h := range b.Hosts {
		j := h.Parts().Journal
		for rev := int64(0); ; {
			changed, upto, more, e := j.After(rev, 1000)
			err = errors.Join(err, e)
			for _, c := range changed {
				if c.Canary.Sent.After(until) {
					continue
				}
				got, ok, e := bk.FindCanary(c.Canary.ID)
				err = errors.Join(err, e)
				if !ok || got.Outcome != c.Canary.Outcome {
					n++
				}
				if got.Outcome == probes.Late {
					*late++
				}
			}
			if rev = upto; !more {
				break
			}
		}
	}
	return n, err
}
