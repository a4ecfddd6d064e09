//go:build (!race && linux) || integration

package cluster

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// fillHistory fills a host's history with the scheduled test messages of some time before another, and returns their number.
// All have arrived, and their details are gone. The same times give the same messages.
func fillHistory(t *testing.T, h *Host, length time.Duration, until time.Time) (messages int) {
	ro := h.Parts().Node.Roster
	random := rand.New(rand.NewPCG(1, 1))

	for i, s := range ro.Services {
		batch := history.Batch{Node: "past"}
		for n, age := i/3, time.Duration(random.Int64N(int64(s.Interval))); age < length; n, age = n+1, age+s.Interval { // each domain begins in another region
			e := history.Entry{Node: roster.Node{Name: batch.Node, Region: ro.Regions[n%len(ro.Regions)].Name}}
			e.Canary = probes.Canary{
				ID:      probes.ID(binary.BigEndian.AppendUint64(make([]byte, 8), random.Uint64())),
				Service: s.Name,
				Route:   s.Routes[n/len(ro.Regions)%len(s.Routes)].Name,
				Outcome: probes.Delivered,
				Sent:    until.Add(-age),
				Latency: 2*time.Second + time.Duration(random.Int64N(4e9)),
			}
			batch.Entries = append(batch.Entries, e)
		}

		if err := h.Parts().History.Take(batch, time.Now()); err != nil {
			t.Fatal(err)
		}
		messages += len(batch.Entries)
	}
	if err := h.Parts().History.Summarize(); err != nil {
		t.Fatal(err)
	}
	return messages
}
