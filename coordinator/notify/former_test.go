package notify_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/testing/wiretest"
)

// loneCoordinator keeps its store from one configuration to the next.
type loneCoordinator struct {
	*notify.Pipeline
	store *store.Store
}

// run starts a pipeline, calls prepare, and lets it work for some time.
func (c *loneCoordinator) run(t *testing.T, d time.Duration, cfg notify.Config, prepare func()) {
	if c.store == nil {
		c.store = store.NewInMemory()
	}
	cfg.Self, cfg.Roster, cfg.Store = "coordinator-a", wiretest.NewRoster(nil, "a"), c.store
	cfg.Needed = func(notify.Event) notify.Need { return notify.Send }
	cfg.Seal = func(body []byte) []byte { return body }
	cfg.Gossip = func([]byte) {}

	var err error
	if c.Pipeline, err = notify.New(cfg); err != nil {
		t.Fatal(err)
	}
	prepare()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	c.Run(ctx)
}

func (c *loneCoordinator) open() {
	c.RequeueUndelivered(notify.TriggerJob(time.Now(), event(alertID(1))))
}
func (c *loneCoordinator) close() {
	c.store.Note(store.Change{Jobs: notify.ResolveJobs(time.Now(), rank, event(alertID(1)))})
}

// actions returns those of the pager's events, without repetitions.
func (d *mergingPager) actions() string {
	var actions []store.Action
	for _, e := range d.got {
		actions = append(actions, e.Action)
	}
	return fmt.Sprint(slices.Compact(actions))
}

func TestAFormerPagerGetsOnlyItsResolve(t *testing.T) {
	for name, x := range map[string]struct {
		alias, successor string
		answer           error
		hasNoSecret      bool
		actions          string
		isOrphaned       bool
	}{
		"removed":            {alias: "pager", successor: "other", actions: "[resolve]"},
		"replaced":           {alias: "pager.former", successor: "pager", actions: "[resolve]"},
		"no longer working":  {"pager.former", "pager", errors.New("gone"), false, "[resolve]", true},
		"its secret is gone": {"pager.former", "pager", nil, true, "[]", true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var c loneCoordinator
				c.run(t, time.Hour, notify.Config{Routes: []notify.Route{{To: &mergingPager{name: "pager"}}}}, c.open)

				old, successor := &mergingPager{name: x.alias, answer: x.answer}, &mergingPager{name: x.successor}
				former := notify.FormerPager{Name: x.alias, Was: "pager", Until: time.Now(), Pager: old}
				if x.hasNoSecret {
					former.Pager = nil
				}
				cfg := notify.Config{Routes: []notify.Route{{To: successor}}, Former: []notify.FormerPager{former}}
				for range 2 {
					c.run(t, time.Hour, cfg, c.open)
				}
				want(t, "events at the successor, also after a restart", len(successor.got), 1)
				want(t, "events at the former pager while the alert is open", old.actions(), "[]")
				want(t, "orphaned while it is open", c.OrphanedAlerts() != nil, x.hasNoSecret)

				c.run(t, time.Hour, cfg, c.close)
				want(t, "events at the successor", successor.actions(), "[trigger resolve]")
				want(t, "events at the former pager", old.actions(), x.actions)
				want(t, "orphaned in the end", c.OrphanedAlerts() != nil, x.isOrphaned)
				want(t, "waiting notifications", c.CountWaiting(), 0)
				want(t, "a failure is worth a ticket", slices.ContainsFunc(c.ListReceiptsForTickets(), store.Receipt.HasFailed), false)
			})
		})
	}
}

func TestAReplacedPagerGetsNothingOfAnAlertThatWasOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c loneCoordinator
		cfg := notify.Config{Routes: []notify.Route{{To: &mergingPager{name: "pager"}}}}
		c.run(t, time.Hour, cfg, c.open)
		c.run(t, time.Hour, cfg, c.close)

		old := &mergingPager{name: "pager.former"}
		cfg.Former = []notify.FormerPager{{Name: old.name, Was: "pager", Until: time.Now(), Pager: old}}
		c.run(t, time.Hour, cfg, func() {})
		want(t, "events at the former pager", old.actions(), "[]")
	})
}

// Other nodes retain the receipts of the former pager under its old name, and pass them on after each start.
func TestAnOldReceiptDoesNotPassForTheSuccessors(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.decide(alertID(1), true)
		sleep(5 * time.Minute)
		n := w.ranked(alertID(1))[2] // the other two have sent it
		n.stop()
		retained := n.store.AllReceipts()

		p, err := notify.New(notify.Config{
			Self: n.name, Roster: w.roster, Store: n.store,
			Former: []notify.FormerPager{{Name: "pagerduty.former", Was: "pagerduty", Until: time.Now()}},
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range retained {
			e, _ := wire.Parse(r.Raw)
			isNew, err := p.ReceiveReceipt(time.Now(), e, r.Raw)
			want(t, fmt.Sprint("a retained receipt is new, or refused: ", err), isNew || err != nil, false)
		}

		want(t, "receipts", len(n.store.AllReceipts()), 2)
		for _, r := range n.store.AllReceipts() {
			want(t, "the destination of a receipt", r.Destination, "pagerduty.former")
		}
	})
}
