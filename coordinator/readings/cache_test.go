package readings

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// loadAfter returns a load that takes some time. It fails if its value is negative.
func loadAfter(takes time.Duration, value int) func() (int, error) {
	return func() (int, error) {
		time.Sleep(takes)
		if value < 0 {
			return value, errors.New("the history is away")
		}
		return value, nil
	}
}

func TestACacheLoadsWhenItsValueIsStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cache[int]
		for _, step := range []struct {
			name         string
			after, takes time.Duration
			loads, want  int // 0 is no value
			waits        time.Duration
		}{
			{"at first", 0, 0, 1, 1, 0},
			{"while it is fresh", 59 * time.Second, 0, 2, 1, 0},
			{"at its greatest age", time.Second, 0, 3, 3, 0},
			{"when the load fails", time.Minute, 0, -4, 0, 0},
			{"just after that", 999 * time.Millisecond, 0, 5, 0, 0},
			{"a second after that", time.Millisecond, 0, 6, 6, 0},
			{"when the load hangs", time.Minute, 5 * time.Minute, 7, 6, time.Second},
			{"at four times its greatest age", 179 * time.Second, 0, 8, 6, 0},
			{"beyond that", time.Second, 0, 9, 0, 0},
			{"once that load has ended", 2 * time.Minute, 0, 10, 7, 0},
		} {
			time.Sleep(step.after)
			asked := time.Now()
			got, ok := c.get(time.Minute, loadAfter(step.takes, step.loads))
			wantEqual(t, "value "+step.name, got, step.want)
			wantEqual(t, "has a value "+step.name, ok, step.want > 0)
			wantEqual(t, "wait "+step.name, time.Since(asked), step.waits)
		}
	})
}

func TestAPeekLoadsForTheNextCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cache[int]
		for _, step := range []struct {
			name        string
			after       time.Duration
			loads, want int
		}{
			{"at first", 0, 1, 0},
			{"while it is fresh", 59 * time.Second, 2, 1},
			{"when a load is due", time.Second, 3, 1},
			{"at its greatest age", time.Hour, 4, 3},
			{"beyond that", time.Hour + time.Second, -5, 0},
			{"after a failed load", 0, 6, 0},
		} {
			time.Sleep(step.after)
			wantEqual(t, "value "+step.name, c.peek(time.Minute, time.Hour, loadAfter(0, step.loads)), step.want)
			synctest.Wait()
		}
	})
}

func TestASetOfCachesExpiresAndStaysWithinItsCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var set cacheSet[int]
		get := func(key string, loads int) int {
			value, _ := set.find(key, 2).get(time.Hour, loadAfter(0, loads))
			return value
		}

		wantEqual(t, "a, b and a", [3]int{get("a", 1), get("b", 2), get("a", 3)}, [3]int{1, 2, 1})
		set.expire()
		wantEqual(t, "the same once they have expired", [3]int{get("a", 4), get("b", 5), get("a", 6)}, [3]int{4, 5, 4})
		wantEqual(t, "a third key, and then a", [2]int{get("c", 7), get("a", 8)}, [2]int{7, 8})
	})
}

func TestAnOrdinaryErrorIsNotShownAsABug(t *testing.T) {
	var bugs bugRecorder
	wantEqual(t, "the error", bugs.catch(func() error { return errors.ErrUnsupported }), errors.ErrUnsupported)
	wantEqual(t, "a bug is shown", bugs.hasRecentBug(), false)
}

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
