//go:build integration && linux

package integration

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"mailquorum/internal/decision/vote"
	"mailquorum/probes"
)

var soakFor = flag.Duration("soak", 0, "how long TestSoak kills nodes")

// TestSoak kills nodes as a power failure would, one after the other, for the configured time, while
// canaries flow and the provider fails now and then. Each outage is one alert, each canary comes to
// its outcome, and no journal is damaged.
func TestSoak(t *testing.T) {
	if *soakFor == 0 {
		t.Skip("it runs for long in real time: make soak runs it")
	}
	c := startCluster(startLab(t, "tenant"), partedFile, nil)

	stopKilling := c.killAround()
	defer stopKilling()
	outages := 0
	for end := time.Now().Add(*soakFor); time.Now().Before(end); outages++ {
		time.Sleep(min(*soakFor/6, 2*time.Minute))
		c.awaitOutageAlerts(outages, 0)
		c.set("tenant", "smtp-down")
		c.awaitOutageAlerts(outages+1, 1)
		time.Sleep(min(*soakFor/12, time.Minute))
		c.heal()
		c.awaitOutageAlerts(outages+1, 0)
	}
	t.Logf("%d nodes killed, %d outages", stopKilling(), outages)

	c.awaitVotes(vote.Up)
	killed := time.Now()
	time.Sleep(c.file.Timing.Deadline + 2*c.file.Timing.Interval)
	c.awaitOutageAlerts(outages, 0)
	for _, region := range c.agents() {
		c.stop(region)
		count := map[string]int{}
		for id, canary := range c.journal(region) {
			count[canary.Outcome.String()]++

			// A submission interrupted by a kill may never have been sent, so its outcome is unknown.
			isUnknown := canary.Outcome == probes.Unknown && !canary.Accepted.IsZero()
			if canary.Sent.Before(killed) && canary.Outcome.Open() || canary.Outcome == probes.Lost || isUnknown {
				t.Errorf("%s: canary %v, sent %v, accepted %v, is %s", region, id, canary.Sent, canary.Accepted, canary.Outcome)
			}
		}
		t.Logf("%s: %v", region, count)
	}
	c.wantNoDamage()
}

// killAround kills and starts random nodes. The returned function ends that, and
// returns how many it has killed.
func (c *cluster) killAround() func() int {
	stop := make(chan struct{})
	pause := func(most time.Duration) bool {
		select {
		case <-stop:
			return false
		case <-time.After(rand.N(most)):
			return true
		}
	}

	kills := 0
	var wg sync.WaitGroup
	wg.Go(func() {
		for pause(c.file.Timing.Fresh) {
			d := c.nodes[regions[rand.IntN(len(regions))]]
			d.kill()
			kills++
			pause(c.file.Timing.Report)
			if err := d.start(); err != nil {
				c.Error(err)
			}
		}
	})
	return sync.OnceValue(func() int {
		close(stop)
		wg.Wait()
		return kills
	})
}

// awaitOutageAlerts waits until so many alerts of outages have been opened, and so many of them are open.
// It wants no more.
func (c *cluster) awaitOutageAlerts(opened, stillOpen int) {
	c.Helper()
	within(c.T, 3*patience, fmt.Sprintf("%d alerts, %d of them open", opened, stillOpen), func() string {
		alerts := slices.DeleteFunc(c.alerts(), isBlind)
		if len(alerts) > opened {
			c.Fatalf("want %d alerts: %+v", opened, alerts)
		}

		n := 0
		for _, alert := range alerts {
			if alert.Open() {
				n++
			}
		}
		if len(alerts) != opened || n != stillOpen {
			return fmt.Sprintf("%+v", alerts)
		}
		return ""
	})
}
