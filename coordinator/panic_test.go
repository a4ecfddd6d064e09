package coordinator

import (
	"database/sql"
	"errors"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/panics"
)

func TestAReadingThatPanicsIsOnlyAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := fillDays(t)
		var log strings.Builder
		c.overview.bugs.log = slog.New(slog.NewTextHandler(&log, nil))

		shared := c.overview.traffic.find("a page", cachedTraffic)
		for range 10 { // the history has fewer connections
			_, ok := shared.get(0, readInTurn(c, func() (api.Traffic, error) {
				return api.Traffic{}, c.cfg.History.ReadOutcomes("mail", began, time.Now(), func(downtime.Canary) { panic("planted") })
			}))
			wantEqual(t, "a reading that has panicked has a value", ok, false)
		}
		wantContains(t, "the log", log.String(), "panic=planted", "panic_test.go")
		wantContains(t, "the page's error", c.DescribeHistoryProblem(), "A bug")

		// A page has the summaries written, and SQLite's writer is another goroutine.
		err := c.cfg.History.Write(func(tx *sql.Tx) error {
			if _, err := tx.Exec(`DELETE FROM canary`); err != nil {
				return err
			}
			panic("planted")
		})
		wantEqual(t, "a write that has panicked returns ErrBug", errors.Is(err, panics.ErrBug), true)

		_, ok := shared.get(0, func() (api.Traffic, error) { return api.Traffic{}, nil })
		wantEqual(t, "the same page's next reading has a value", ok, true)
		wantEqual(t, "messages of the next page", readTraffic(t, c, day, began.Add(day)).Directions["mail"].Mail.Sent, 3*1440)

		opened := transition(c, incident.TransitionOpened, time.Now())
		c.decider.commitTransitions([]incident.Transition{opened}, snapshotMachine(c.decider.providers["provider"].machine))
		wantEqual(t, "alerts in the outbox", len(waitingTriggers(c.cfg.Store)), 1)

		time.Sleep(bugShownFor)
		wantEqual(t, "the error of later pages", c.DescribeHistoryProblem(), "")
	})
}

func TestEachCacheReportsItsPanics(t *testing.T) {
	for field, value := range reflect.ValueOf(&coordinator(t, store.NewInMemory()).overview).Elem().Fields() {
		if strings.HasPrefix(field.Type.Name(), "cache") && value.FieldByName("bugs").IsNil() {
			t.Errorf("overviewCaches.prepare leaves out %s", field.Name)
		}
	}
}
