package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

func TestTheSameMaintenanceTwiceMakesOneWindow(t *testing.T) {
	fromNow := func(length time.Duration) func(time.Time) api.Remark {
		return func(time.Time) api.Remark { return api.Remark{Until: time.Now().Add(length)} }
	}
	at := func(from, until time.Duration) func(time.Time) api.Remark {
		return func(began time.Time) api.Remark { return api.Remark{From: began.Add(from), Until: began.Add(until)} }
	}
	untilTwo := func(began time.Time) api.Remark { return api.Remark{Until: began.Add(2 * time.Hour)} }
	withText := func(began time.Time) api.Remark { return api.Remark{Until: began.Add(2 * time.Hour), Text: "another"} }

	for name, x := range map[string]struct {
		first, second func(began time.Time) api.Remark
		pause         time.Duration
		isResumed     bool // the first window is ended before the second is asked for
		isSame        bool
		pending       int
	}{
		"--for, at once": {
			first:   fromNow(time.Hour),
			second:  fromNow(time.Hour),
			pause:   20 * time.Second,
			isSame:  true,
			pending: 1,
		},
		"--for, to prolong": {
			first:   fromNow(time.Hour),
			second:  fromNow(time.Hour),
			pause:   30 * time.Minute,
			pending: 1,
		},
		"--until": {first: untilTwo, second: untilTwo, pause: time.Hour, isSame: true, pending: 1},
		"--from and --until": {
			first:   at(time.Hour, 2*time.Hour),
			second:  at(time.Hour, 2*time.Hour),
			pause:   time.Minute,
			isSame:  true,
			pending: 1,
		},
		"in the past":             {first: at(-2*time.Hour, -time.Hour), second: at(-2*time.Hour, -time.Hour), isSame: true},
		"again after resume":      {first: untilTwo, second: untilTwo, pause: time.Second, isResumed: true, pending: 1},
		"one after the other":     {first: at(time.Hour, 2*time.Hour), second: at(2*time.Hour, 3*time.Hour), pending: 2},
		"one that begins earlier": {first: at(time.Hour, 2*time.Hour), second: untilTwo, pending: 2},
		"for another reason":      {first: untilTwo, second: withText, pending: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := coordinator(t, store.NewInMemory())
				add := func(kind string, r api.Remark) api.Remark {
					r.Kind = kind
					r.Author = "ann"
					r, err := c.AddRemark(r)
					if err != nil {
						t.Fatal(err)
					}
					return r
				}

				began := time.Now()
				first := add(api.Maintenance, x.first(began))
				time.Sleep(x.pause)
				if x.isResumed {
					add(api.End, api.Remark{Of: first.ID})
				}
				asked := x.second(began)
				second := add(api.Maintenance, asked)

				wantEqual(t, "whether the second command returns the first window", first.ID == second.ID, x.isSame)
				if pending := c.Status().Silences; len(pending) != x.pending {
					t.Errorf("pending windows = %+v, want %d", pending, x.pending)
				}
				if asked.Until.Sub(second.Until) >= time.Minute {
					t.Errorf("the second window ends at %v, want less than a minute before %v, or later", second.Until, asked.Until)
				}
			})
		})
	}
}
