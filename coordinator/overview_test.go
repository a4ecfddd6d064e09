package coordinator

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/probes"
)

func TestCacheSharesLoadsAndOutlastsAHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cache[int]
		results, loads := make(chan error, 1), 0
		check := func(what string, want int, wait time.Duration) {
			t.Helper()
			synctest.Wait()
			began := time.Now()
			got, ok := c.get(time.Minute, func() (int, error) { loads++; return loads, <-results })
			if got != want || ok != (want > 0) {
				t.Errorf("%s: get() = %d, %v; want %d, %v", what, got, ok, want, want > 0)
			}
			wantEqual(t, what+": time that get() takes", time.Since(began), wait)
		}
		results <- nil
		check("first view", 1, 0)
		check("second view", 1, 0)
		time.Sleep(time.Minute)
		check("the database hangs", 1, time.Second)
		check("it still hangs", 1, 0)
		time.Sleep(time.Hour)
		check("the value is too old", 0, 0)
		results <- errors.New("timeout")
		check("the load has failed", 0, 0)
		time.Sleep(time.Second)
		results <- nil
		check("the database is back", 3, 0)
	})
}

func TestAScrapeNeverWaitsForTheHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cache[int]
		results, loads := make(chan error, 1), 0
		check := func(what string, want int) {
			t.Helper()
			synctest.Wait()
			began := time.Now()
			wantEqual(t, what+": peek()", c.peek(12*time.Minute, 15*time.Minute, func() (int, error) { loads++; return loads, <-results }), want)
			wantEqual(t, what+": time that peek() takes", time.Since(began), 0)
		}
		check("first scrape", 0)
		results <- nil
		check("second scrape", 1)
		time.Sleep(12 * time.Minute)
		check("the database hangs", 1)
		time.Sleep(3*time.Minute + time.Second)
		check("the value is too old", 0)
		results <- nil
		check("the database is back", 2)
	})
}

func TestDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		began := time.Now() // a midnight
		at := func(hour int) time.Time { return began.Add(time.Duration(hour) * time.Hour) }
		fill(t, c, at(23), 26*60, func(minute int, _ string) probes.Outcome {
			if minute >= 30 && minute < 180 {
				return probes.Bounced
			}
			return probes.Delivered
		})
		note := func(in api.Incident) {
			in.Subject = "delivery/provider"
			in.Services = []string{"mail"}
			c.cfg.Store.Note(store.Change{Incident: &in})
		}
		note(api.Incident{ID: "night", Onset: at(24), Closed: at(27)})

		time.Sleep(76 * time.Hour)
		c.Days([]string{"mail"})
		note(api.Incident{ID: "short", Onset: at(40), Closed: at(49)}) // it must show, although the days are cached

		want := []api.Day{
			{
				Start:    at(0),
				State:    api.Down,
				Watched:  59 * time.Minute,
				Unknown:  time.Minute,
				Down:     30 * time.Minute,
				Incident: "night",
			},
			{Start: at(24), State: api.Down, Watched: day, Down: 2 * time.Hour, Incident: "night"},
			{Start: at(48), State: api.Degraded, Watched: 59 * time.Minute, Unknown: day - 59*time.Minute, Incident: "short"},
			{Start: at(72), State: api.Unknown, Unknown: 4 * time.Hour},
		}
		days := c.Days([]string{"mail"})["mail"]
		wantEqual(t, "number of days", len(days), daysShown)
		if diff := cmp.Diff(want, days[len(days)-len(want):]); diff != "" {
			t.Errorf("the last four days (-want +got):\n%s", diff)
		}
	})
}
