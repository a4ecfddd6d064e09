package agent

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

const routeLabels = `route="here-mail",service="mail",domain="mail",direction="none"`

func (w *world) countOutcomes(outcome string) int {
	w.Helper()
	n, err := strconv.Atoi(w.metric("mailquorum_canary_outcomes_total{" + routeLabels + `,outcome="` + outcome + `"}`))
	if err != nil {
		w.Fatalf("reading the counter of %s messages: %v", outcome, err)
	}
	return n
}

// A timeout must not be observed as a latency, and no gauge may keep its old value after a failure.
func TestAFailureShowsInItsOwnSeriesAlone(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		const latencies = `mailquorum_canary_latency_seconds_count{provider="provider",direction="none"}`
		const up = "mailquorum_route_up{" + routeLabels + "}"
		w.within(10*time.Minute, "all is well", func() bool { return w.metric(latencies) != "0" && w.metric(up) == "1" })
		w.provider.Set(mailsim.Drop) // first delivery stops, then submission fails
		time.Sleep(time.Minute)
		measured := w.metric(latencies)
		w.has(10*time.Minute, probes.Lost)
		w.provider.SetSMTPFrozen(true)
		w.has(10*time.Minute, probes.Failed)
		if now := w.metric(latencies); now != measured || now == "0" {
			t.Errorf("%s latencies after %s arrivals", now, measured)
		}
		if w.metric(up) != "0" {
			t.Error("the route is still up")
		}
		w.provider.SetSMTPFrozen(false)
	})
}

// Mail is held past its deadline, the host restarts, and then all of it arrives.
func TestEachScheduledMessageIsCountedOnce(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		time.Sleep(5 * time.Minute)
		w.provider.Set(mailsim.Hold)
		time.Sleep(12*time.Minute + 45*time.Second) // between two outcomes
		delivered, overdue := w.countOutcomes(outcomeDelivered), w.countOutcomes(outcomeOverdue)
		if delivered < 4 || overdue < 6 {
			t.Errorf("%d delivered and %d overdue, want at least 4 and 6", delivered, overdue)
		}

		w.stop()
		w.start()
		w.provider.Release()
		time.Sleep(5 * time.Minute)
		w.provider.SetSMTPFrozen(true) // so that nothing more arrives
		defer w.provider.SetSMTPFrozen(false)
		time.Sleep(10 * time.Second)

		arrived := 0
		for _, c := range w.scheduled() {
			if c.Outcome.HasArrived() {
				arrived++
			}
		}
		if counted := delivered + overdue + w.countOutcomes(outcomeDelivered) + w.countOutcomes(outcomeOverdue); counted != arrived {
			t.Errorf("the metrics count %d messages, want the %d scheduled ones that have arrived", counted, arrived)
		}
	})
}

// A message whose bounce nobody would see is overdue like any other.
func TestAMessageThatMayHaveBouncedIsOverdue(t *testing.T) {
	inWorld(t, func(c *Config) { c.Routes[0].Bounces = nil }, func(w *world) {
		time.Sleep(5 * time.Minute)
		w.provider.Set(mailsim.Drop)
		w.has(8*time.Minute, probes.Unknown)
		w.within(time.Minute, "it is overdue", func() bool { return w.countOutcomes(outcomeOverdue) > 0 })
		if n := w.countOutcomes(outcomeNotCounted); n > 0 {
			t.Errorf("%d messages are not counted, want none", n)
		}
	})
}

func TestTheLastArrivalOutlivesARestart(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		time.Sleep(5*time.Minute + 10*time.Second)
		read := func() (values []string) {
			for _, name := range []string{"last_arrival_timestamp_seconds", "last_arrival_latency_seconds", "route_up"} {
				values = append(values, w.metric("mailquorum_"+name+"{"+routeLabels+"}"))
			}
			return values
		}

		before := read()
		w.stop()
		w.start()
		if after := read(); slices.Contains(before, "") || !slices.Equal(before, after) {
			t.Errorf("after a restart, the time and latency of the last arrival and route_up = %q, want %q", after, before)
		}
	})
}
