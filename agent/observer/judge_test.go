package observer

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/decision/excuse"
	"mailquorum/probes"
)

// absent scans the mailbox until a canary has been absent for that long, and returns the canary with its judgement.
func (w *endsWorld) absent(route Route, c probes.Canary, d time.Duration) probes.Canary {
	for w.now.Sub(c.Sent) < d {
		w.wait(5 * time.Second)
		w.RecordScan(w.now, route, w.now, time.Time{})
	}
	w.wait(2 * time.Second)
	return w.WithJudgement(c)
}

// resolve gives a canary its outcome now, and returns its judgement.
func (w *endsWorld) resolve(route Route, c probes.Canary, o probes.Outcome, stage probes.Stage) probes.Canary {
	c.Outcome, c.Stage, c.Resolved = o, stage, w.now
	if o.HasArrived() {
		c.Seen, c.Latency = w.now, w.now.Sub(c.Sent)
	}
	w.RecordCanary(w.now, route, c, false)
	w.wait(2 * time.Second)
	return w.WithJudgement(c)
}

func TestTheJudgementThatIsStored(t *testing.T) {
	for name, x := range map[string]struct {
		play      func(w *endsWorld) probes.Canary
		hasFailed bool
		setAside  probes.Excuse
	}{
		"a little slow": {play: func(w *endsWorld) probes.Canary {
			c := w.absent(outbound, w.send(outbound), 20*time.Second)
			return w.resolve(outbound, c, probes.Delivered, probes.StageNone)
		}},
		"overdue": {hasFailed: true, play: func(w *endsWorld) probes.Canary {
			return w.absent(outbound, w.send(outbound), time.Minute)
		}},
		"refused by the domain's provider": {hasFailed: true, play: func(w *endsWorld) probes.Canary {
			return w.resolve(outbound, w.send(outbound), probes.Failed, probes.StageData)
		}},
		"refused by our relay": {setAside: excuse.Outside, play: func(w *endsWorld) probes.Canary {
			return w.resolve(inbound, w.send(inbound), probes.Failed, probes.StageData)
		}},
		"our password is wrong": {setAside: excuse.Account, play: func(w *endsWorld) probes.Canary {
			return w.resolve(outbound, w.send(outbound), probes.AuthFailed, probes.StageAuth)
		}},
		"the relay drops the mail to its address": {setAside: excuse.Suppressed, play: func(w *endsWorld) probes.Canary {
			w.arrives[FreshAddress] = true
			c := w.absent(inbound, w.send(inbound), time.Minute)
			w.absent(inbound, w.send(inbound), time.Minute)
			return w.WithJudgement(c)
		}},
		"mail to a fresh address had failed too": {hasFailed: true, play: func(w *endsWorld) probes.Canary {
			c := w.absent(inbound, w.send(inbound), time.Minute)
			w.absent(inbound, w.send(inbound), time.Minute)
			w.arrives[FreshAddress] = true
			w.absent(inbound, w.send(inbound), 3*time.Minute)
			return w.WithJudgement(c)
		}},
		"mail to a fresh address comes out of a queue": {hasFailed: true, play: func(w *endsWorld) probes.Canary {
			w.absent(inbound, w.send(inbound), time.Minute)
			test := Extra{Route: inbound, Kind: FreshAddress, Sent: w.now, Plus: "fresh"}
			w.absent(inbound, w.send(inbound), 10*time.Minute)
			c := w.absent(inbound, w.send(inbound), time.Minute)
			w.RecordExtra(w.now, test, true)
			return w.WithJudgement(c)
		}},
		"the controls fail just afterwards": {setAside: excuse.Network, play: func(w *endsWorld) probes.Canary {
			c := w.resolve(outbound, w.send(outbound), probes.Failed, probes.StageConnect)
			w.RecordControls(w.now, 0, 3)
			return w.WithJudgement(c)
		}},
		"it waits for our closed port": {setAside: excuse.Port, play: func(w *endsWorld) probes.Canary {
			c := w.send(outbound)
			w.RecordClosedPort(w.now, w.now)
			return w.resolve(outbound, w.absent(outbound, c, 3*time.Minute), probes.Delivered, probes.StageNone)
		}},
		"it had failed before the port was closed": {hasFailed: true, setAside: excuse.Port,
			play: func(w *endsWorld) probes.Canary {
				c := w.absent(outbound, w.send(outbound), time.Minute)
				w.RecordClosedPort(w.now, w.now)
				return w.resolve(outbound, w.absent(outbound, c, 3*time.Minute), probes.Delivered, probes.StageNone)
			}},
	} {
		t.Run(name, func(t *testing.T) {
			c := x.play(newEndsWorld())
			if c.HasFailed != x.hasFailed {
				t.Errorf("the stored canary's HasFailed = %t, want %t", c.HasFailed, x.hasFailed)
			}
			if c.SetAside != x.setAside {
				t.Errorf("the stored canary's excuse = %q, want %q", c.SetAside, x.setAside)
			}
		})
	}
}

func TestAMailboxThatCannotBeReadIsStored(t *testing.T) {
	for outcome, want := range map[probes.Outcome]probes.Excuse{probes.Failed: "", probes.AuthFailed: excuse.Account} {
		t.Run(outcome.String(), func(t *testing.T) {
			w := newEndsWorld()
			w.TakeJudged()

			for range 20 {
				w.RecordFailedScan(w.now, inbound, &probes.Error{Outcome: outcome})
				w.wait(5 * time.Second)
			}
			w.RecordScan(w.now, inbound, w.now, time.Time{})

			stored := w.TakeJudged()
			if len(stored) == 0 || len(stored) > 5 {
				t.Fatalf("records stored for 20 failed scans = %d, want 1 to 5", len(stored))
			}

			last := stored[len(stored)-1]
			type record struct {
				ID                probes.ID
				IsScan, HasFailed bool
				Latency           time.Duration
				SetAside          probes.Excuse
			}
			if diff := cmp.Diff(
				record{ID: stored[0].ID, IsScan: true, HasFailed: want == "", Latency: 100 * time.Second, SetAside: want},
				record{last.ID, last.IsScan, last.HasFailed, last.Latency, last.SetAside},
			); diff != "" {
				t.Errorf("last record of scans that failed for 100s (-want +got):\n%s", diff)
			}
		})
	}
}

// An outbound canary is missing. After some time, the outside mailbox cannot be read for a while.
func TestWhatAnUnreadableOutsideMailboxExcuses(t *testing.T) {
	for name, x := range map[string]struct {
		after, lasts time.Duration
		restarts     bool // just before the last failed scan
		want         probes.Excuse
	}{
		"one failed read":                     {after: 5 * time.Second},
		"five seconds":                        {after: 5 * time.Second, lasts: 5 * time.Second},
		"ten seconds":                         {after: 5 * time.Second, lasts: 10 * time.Second, want: excuse.Outside},
		"for longer than it was missing":      {after: time.Minute, lasts: 70 * time.Second, want: excuse.Outside},
		"for less than that":                  {after: time.Minute, lasts: 50 * time.Second},
		"from just before the deadline":       {after: 290 * time.Second, lasts: time.Hour, want: excuse.Outside},
		"from just after the deadline":        {after: 310 * time.Second, lasts: time.Hour},
		"before the deadline, with a restart": {after: time.Minute, lasts: 2 * time.Minute, restarts: true, want: excuse.Outside},
		"after the deadline, with a restart":  {after: time.Hour, lasts: time.Minute, restarts: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newEndsWorld()
			c := w.absent(outbound, w.send(outbound), x.after)

			for end := w.now.Add(x.lasts); !w.now.After(end); w.now = w.now.Add(5 * time.Second) {
				if x.restarts && w.now.Equal(end) {
					saved := w.Save(w.now)
					w.Observer = New(w.roster, 0, w.order)
					w.Restore(w.now, saved, "canary@mon.test")
					w.RecordCanary(w.now, outbound, c, true)
				}
				w.RecordFailedScan(w.now, outbound, &probes.Error{Outcome: probes.Failed})
			}
			w.RecordScan(w.now, outbound, w.now, time.Time{})

			if got := w.absent(outbound, c, time.Minute); got.SetAside != x.want || got.HasFailed != (x.want == "") {
				t.Errorf("the canary has the excuse %q and HasFailed = %t, want the excuse %q", got.SetAside, got.HasFailed, x.want)
			}
		})
	}
}
