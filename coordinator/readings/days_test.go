package readings

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/probes"
)

func TestDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd := newReadings(t)
		began := time.Now() // a midnight
		at := func(hour int) time.Time { return began.Add(time.Duration(hour) * time.Hour) }
		fillTimed(t, rd, at(23), 26*60, func(minute int, _ string) (probes.Outcome, time.Duration) {
			if minute >= 30 && minute < 180 {
				return probes.Bounced, 0
			}
			return probes.Delivered, 0
		})
		note := func(in api.Incident) {
			in.Subject = "delivery/provider"
			in.Services = []string{"mail"}
			rd.records.Store.Note(store.Change{Incident: &in})
		}
		note(api.Incident{ID: "night", Onset: at(24), Closed: at(27)})

		time.Sleep(76 * time.Hour)
		rd.Days([]string{"mail"})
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
		days := rd.Days([]string{"mail"})["mail"]
		wantEqual(t, "number of days", len(days), daysShown)
		if diff := cmp.Diff(want, days[len(days)-len(want):]); diff != "" {
			t.Errorf("the last four days (-want +got):\n%s", diff)
		}
	})
}
