package coordinator

import (
	"fmt"
	"slices"
	"time"

	"mailquorum/coordinator/records"
	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/internal/api"
)

// Latencies returns how long one service's mail took in the last days, oldest first: a sample for every two hours of
// up to a week, and for each day of more. The summaries have no latencies, so it reads the service's canaries, at most
// every 15 probe intervals. It waits for at most a second, and returns false if it has no reading yet.
func (c *Coordinator) Latencies(service string, days int) ([]api.Sample, bool) {
	step := 2 * time.Hour
	if days > 7 {
		step = day
	}

	read := func() ([]api.Sample, error) {
		if c.cfg.History == nil {
			return nil, records.ErrNoHistory
		}
		c.records.Refresh()
		now := time.Now().UTC()
		return readLatencies(c.cfg.History, service, now.Add(-time.Duration(days)*day), now, step)
	}
	return c.overview.latencies.find(fmt.Sprint(service, " ", days),
		cachedViews).get(records.CompareIntervals*c.node.Timing.Upkeep, read)
}

// readLatencies holds the canaries of only one step at a time. A step in which none has arrived has an empty sample.
func readLatencies(
	h *history.History, service string, from, to time.Time, step time.Duration,
) (samples []api.Sample, err error) {
	var latencies []time.Duration
	for start := from.Truncate(step); start.Before(to); start = start.Add(step) {
		latencies = latencies[:0]
		err := h.ReadOutcomes(service, start, start.Add(step), func(x downtime.Canary) {
			if x.Outcome.HasArrived() && !x.Confirm && x.SetAside == "" {
				latencies = append(latencies, max(x.Latency, time.Millisecond))
			}
		})
		if err != nil {
			return nil, err
		}

		sample := api.Sample{At: start.Add(min(step, to.Sub(start)) / 2)}
		if n := len(latencies); n > 0 {
			slices.Sort(latencies)
			sample.Latency = latencies[n/2]
		}
		samples = append(samples, sample)
	}
	return samples, nil
}
