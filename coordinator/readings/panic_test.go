package readings

import (
	"database/sql"
	"errors"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/panics"
)

func TestAReadingThatPanicsIsOnlyAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd, began := fillDays(t)
		var log strings.Builder
		rd.bugs.log = slog.New(slog.NewTextHandler(&log, nil))

		shared := rd.traffic.find("a page", cachedTraffic)
		for range 10 { // the history has fewer connections
			_, ok := shared.get(0, readInTurn(rd, func() (api.Traffic, error) {
				return api.Traffic{}, rd.records.History.ReadOutcomes("mail", began, time.Now(), func(downtime.Canary) { panic("planted") })
			}))
			wantEqual(t, "a reading that has panicked has a value", ok, false)
		}
		wantContains(t, "the log", log.String(), "panic=planted", "panic_test.go")
		wantContains(t, "the page's error", rd.DescribeHistoryProblem(), "A bug")

		// A page has the summaries written, and SQLite's writer is another goroutine.
		err := rd.records.History.Write(func(tx *sql.Tx) error {
			if _, err := tx.Exec(`DELETE FROM canary`); err != nil {
				return err
			}
			panic("planted")
		})
		wantEqual(t, "a write that has panicked returns ErrBug", errors.Is(err, panics.ErrBug), true)

		_, ok := shared.get(0, func() (api.Traffic, error) { return api.Traffic{}, nil })
		wantEqual(t, "the same page's next reading has a value", ok, true)
		wantEqual(t, "messages of the next page", readTraffic(t, rd, day, began.Add(day)).Directions["mail"].Mail.Sent, 3*1440)

		time.Sleep(bugShownFor)
		wantEqual(t, "the error of later pages", rd.DescribeHistoryProblem(), "")
	})
}

func TestEachCacheReportsItsPanics(t *testing.T) {
	for field, value := range reflect.ValueOf(newReadings(t)).Elem().Fields() {
		if strings.HasPrefix(field.Type.Name(), "cache") && value.FieldByName("bugs").IsNil() {
			t.Errorf("New leaves out %s", field.Name)
		}
	}
}
