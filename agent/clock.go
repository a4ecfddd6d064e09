package agent

import (
	"time"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/instant"
	"mailquorum/probes"
)

// moveBackFutureCanaries corrects the canaries that were journalled before the clock was set back. Left in the future,
// their arrivals would seem to follow each new failure, and end every outage. Leaving them out would lose the evidence
// of an outage that is going on. Nobody knows how long the host was off, so all are moved back by the same time, until
// the newest of them lies just before now.
func (j *recorder) moveBackFutureCanaries(now time.Time) error {
	if j.LastChange().Sub(now) <= wire.MaxClockError {
		return nil
	}

	var future []probes.Canary
	var newest time.Time
	collect := func(c probes.Canary) {
		if last := instant.Max(c.AttemptStart(), c.Resolved); last.Sub(now) > wire.MaxClockError {
			future = append(future, c)
			newest = instant.Max(newest, last)
		}
	}

	const endOfTime = 1 << 47 // in Unix milliseconds
	if err := j.All(now.Add(-j.node.Timing.Window), time.UnixMilli(endOfTime), collect); err != nil || future == nil {
		return err
	}

	step := newest.Sub(now) + time.Millisecond
	j.node.Log.Warn("the clock was set back: correcting the times of test messages that lie in the future",
		"messages", len(future), "by", step.Round(time.Second))
	for _, c := range future {
		for _, t := range []*time.Time{&c.Sent, &c.Accepted, &c.Seen, &c.Resolved} {
			if !t.IsZero() {
				*t = t.Add(-step)
			}
		}
		j.enqueue(c)
	}
	return nil
}
