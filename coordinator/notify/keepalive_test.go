package notify_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
)

type dormantRoom struct{ mergingPager }

func (*dormantRoom) Deduplicates() bool { return false }
func (*dormantRoom) FallsAsleep() bool  { return true }

// The coordinator restarts each day.
func TestADormantRoomGetsOneMessageAMonth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		room, other := &dormantRoom{mergingPager{name: "teams"}}, &mergingPager{name: "pager"}
		cfg := notify.Config{Routes: []notify.Route{{To: room, StandIn: other, Only: &notify.Selection{}}, {To: other}}}

		var c loneCoordinator
		for range 100 {
			c.run(t, 24*time.Hour, cfg, func() { c.KeepAlive(time.Now()) })
			want(t, "waiting notifications", c.CountWaiting(), 0)
		}

		var got []string
		for _, e := range room.got {
			got = append(got, fmt.Sprint(e.At.UTC().Format("Jan 2 15:04 "), e.Action, " ", e.Severity))
		}
		want(t, "the messages", fmt.Sprint(got), "[Feb 1 12:00 trigger info Mar 1 12:00 trigger info Apr 1 12:00 trigger info]")
		want(t, "events at another destination", other.actions(), "[]")

		c.run(t, time.Hour, notify.Config{}, func() {})
		want(t, "orphaned alerts once the room is removed", len(c.OrphanedAlerts()), 0)
	})
}

func TestAMonthlyMessageThatIsRefusedIsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		off := &notify.Error{Permanent: true, Rejected: true, Err: errors.New("the workflow is switched off")}
		room := &dormantRoom{mergingPager{name: "teams", answer: off}}
		cfg := notify.Config{Routes: []notify.Route{{To: room}}}

		var c loneCoordinator
		for range 3 {
			c.run(t, time.Minute, cfg, func() { c.KeepAlive(time.Now()) })
			time.Sleep(40 * 24 * time.Hour)
		}
		want(t, "it is worth a ticket", slices.ContainsFunc(c.ListReceiptsForTickets(), store.Receipt.HasFailed), true)
		want(t, "waiting notifications", c.CountWaiting(), 1)
	})
}
