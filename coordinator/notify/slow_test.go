package notify_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/wait"
)

// never is the time of an answer for which nobody waits.
const never = 24 * time.Hour

// slowDesk takes each event at once, and answers later. All coordinators share it.
type slowDesk struct {
	answer  time.Duration
	isInbox bool

	mu     sync.Mutex
	copies []time.Time
}

func (d *slowDesk) Name() string  { return "desk" }
func (d *slowDesk) IsInbox() bool { return d.isInbox }

func (d *slowDesk) Send(ctx context.Context, _ notify.Event) error {
	d.mu.Lock()
	d.copies = append(d.copies, time.Now())
	d.mu.Unlock()

	wait.For(ctx, d.answer)
	return ctx.Err()
}

func (d *slowDesk) arrivals() []time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.copies)
}

func withDesk(t *testing.T, desk *slowDesk, story func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.routes = []notify.Route{{To: desk}}
		w.delay = time.Second / 2
		w.start()
		defer w.stop()
		sleep(time.Minute)
		story(t, w)
	})
}

// awaitSender waits for the desk's first copy, and returns the node that is sending it.
func (w *world) awaitSender(desk *slowDesk) *node {
	for len(desk.arrivals()) == 0 {
		sleep(100 * time.Millisecond)
	}
	return w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return n.ownReceipt(desk).Attempt > 0 })]
}

func (n *node) ownReceipt(to notify.Destination) store.Receipt {
	for _, r := range n.store.AllReceipts() {
		if r.Coordinator == n.name && r.Destination == to.Name() {
			return r
		}
	}
	return store.Receipt{}
}

// With a lag of four seconds, slots that count from each coordinator's own decision would coincide.
func TestASlowDestinationGetsATicketOnce(t *testing.T) {
	for _, answer := range []time.Duration{0, 7 * time.Second, 30 * time.Second} {
		for _, lag := range []time.Duration{0, time.Second, rank} {
			desk := &slowDesk{answer: answer}
			withDesk(t, desk, func(t *testing.T, w *world) {
				w.revision, w.severity = 1, notify.Warning
				for _, n := range slices.Backward(w.ranked(alertID(1))) {
					n.decide(alertID(1), true)
					sleep(lag)
				}
				sleep(time.Hour)
				for _, n := range w.nodes {
					n.decide(alertID(1), false)
					sleep(15 * lag)
				}
				sleep(time.Hour)
				what := fmt.Sprintf("tickets and resolves, with answers after %v and decisions %v apart", answer, lag)
				want(t, what, len(desk.arrivals()), 2)
			})
		}
	}
}

func TestADestinationThatNeverAnswersGetsNoFlood(t *testing.T) {
	restart := func(w *world, _ int) {
		for _, n := range w.nodes {
			n.stop()
			n.start()
		}
	}
	update := func(w *world, i int) { w.revise(fmt.Sprint("update ", i), notify.Critical, notify.Send) }

	for name, c := range map[string]struct {
		severity  notify.Severity
		meanwhile func(w *world, i int)
	}{
		"a ticket":                    {notify.Warning, func(*world, int) {}},
		"a ticket, with restarts":     {notify.Warning, restart},
		"an alert in a chat room":     {notify.Critical, func(*world, int) {}},
		"the same, with five updates": {notify.Critical, update},
	} {
		t.Run(name, func(t *testing.T) {
			desk := &slowDesk{answer: never, isInbox: c.severity == notify.Critical}
			withDesk(t, desk, func(t *testing.T, w *world) {
				w.revise("first", c.severity, notify.Send)
				sleep(2 * rank)
				want(t, "alerts at the other destination after two slots", w.openAlerts(), 1)
				for i := range 5 {
					sleep(10 * time.Minute)
					c.meanwhile(w, i)
				}
				sleep(10 * time.Minute)
				t.Logf("%d copies in the first hour", len(desk.arrivals()))
				if n := len(desk.arrivals()); n > 20 {
					t.Errorf("copies in the first hour = %d, want at most 20", n)
				}

				sleep(3 * time.Hour)
				times := append(desk.arrivals(), time.Now())
				for i, at := range times[1:] {
					if pause := at.Sub(times[i]); pause > 15*time.Minute {
						t.Errorf("the pause after copy %d = %v, want at most 15 minutes", i+1, pause)
					}
				}
				for _, n := range w.nodes {
					if n.ownReceipt(desk).Attempt == 0 {
						t.Errorf("%s has never tried, although the fault might be in the others' networks", n.name)
					}
				}
			})
		})
	}
}

func TestWhatMayBeAPagerIsTriedWithoutLongPauses(t *testing.T) {
	desk := &slowDesk{answer: never}
	withDesk(t, desk, func(t *testing.T, w *world) {
		w.revise("first", notify.Critical, notify.Send)
		sleep(7 * time.Second)
		want(t, "attempts after 7 s, while the first one hangs", len(desk.arrivals()), 2)

		sleep(time.Hour)
		times := desk.arrivals()
		if n := len(times); n < 60 || time.Since(times[n-1]) > 2*time.Minute {
			t.Errorf("%d attempts in an hour, the last %v ago; want one a minute", n, time.Since(times[n-1]))
		}
	})
}

func TestAChatRoomWaitsLittleForASenderThatDies(t *testing.T) {
	desk := &slowDesk{answer: never, isInbox: true}
	withDesk(t, desk, func(t *testing.T, w *world) {
		w.revise("first", notify.Critical, notify.Send)
		w.awaitSender(desk).crash()
		sleep(12 * time.Second)
		want(t, "attempts 12 s after the first sender has died", len(desk.arrivals()), 2)
	})
}

func TestAStopCutsALongAttemptShort(t *testing.T) {
	desk := &slowDesk{answer: never}
	withDesk(t, desk, func(t *testing.T, w *world) {
		w.revise("first", notify.Warning, notify.Send)
		sender := w.awaitSender(desk)
		began := time.Now()
		sender.stop()
		if took := time.Since(began); took != 6*time.Second {
			t.Errorf("the stop took %v, want 6 s", took)
		}
		if r := sender.ownReceipt(desk); r.State != store.Failed || !r.Maybe {
			t.Errorf("the receipt has the state %d and Maybe %v, want a failure that may have arrived", r.State, r.Maybe)
		}
	})
}

func TestAStolenKeyCannotPauseAChatRoomForLong(t *testing.T) {
	desk := &slowDesk{isInbox: true}
	withDesk(t, desk, func(t *testing.T, w *world) {
		thief := w.nodes[0]
		thief.stop()
		for i := range uint32(180) {
			thief.gossip(wire.Seal(cluster, wire.KindReceipt, thief.name, w.keys[thief.name], wire.Marshal(&wire.Receipt{
				Alert: alertID(1).ToWire(), Action: string(store.Trigger), Revision: "first", Destination: desk.Name(),
				State: uint8(store.Intent), Attempt: i + 1, Maybe: true, Unconfirmed: 1 << 31,
			})))
			sleep(time.Second)
			w.revise("first", notify.Critical, notify.Send)
		}
		want(t, "alerts in the chat room after three minutes", len(desk.arrivals()), 1)
	})
}
