package coordinator

import (
	"context"
	"fmt"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/records/terms"
	"mailquorum/internal/decision/vote"
)

// mergingTeam is a team with a pager that merges events by their key.
type mergingTeam struct {
	team
	triggered []time.Time // with the first alert
}

func (d *mergingTeam) Send(_ context.Context, e notify.Event) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e.Action == store.Trigger && e.Alert.Key() == firstAlert {
		d.triggered = append(d.triggered, time.Now())
	}
	return nil
}

func (*mergingTeam) Deduplicates() bool { return true }

// As in the tests of reminders, only every third minute is this coordinator's turn.
func TestAPagerGetsItsAlertAgainWhileMailFails(t *testing.T) {
	fail := func(minutes int) func(*stage) { return func(s *stage) { s.run(minutes, vote.Refused, works) } }
	for name, c := range map[string]struct {
		repeat  time.Duration // in minutes
		windows []terms.Window
		script  func(*stage)
		want    []int // the minutes of the repetitions
	}{
		"at each alerts.repeat":     {9, nil, fail(22), []int{12, 21}},
		"hourly if that is 0s":      {0, nil, fail(65), []int{63}},
		"not during a silence":      {9, []terms.Window{window(5, 60, "in")}, fail(22), nil},
		"as soon as a silence ends": {9, []terms.Window{window(5, 14, "in")}, fail(17), []int{15}},
		"other mail is silenced":    {9, []terms.Window{window(5, 60, "out")}, fail(13), []int{12}},
		"until it is acknowledged":  {9, nil, func(s *stage) { fail(13)(s); s.acknowledge(firstIncident); fail(12)(s) }, []int{12}},
		"until mail works":          {9, nil, func(s *stage) { fail(13)(s); s.run(12, works, works) }, []int{12}},
		"not while nobody can tell": {9, nil, func(s *stage) { fail(6)(s); s.run(7, vote.NoData, vote.NoData) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			pager := &mergingTeam{team: team{name: "pager"}}
			playWith(t, func(cfg *Config) {
				cfg.Routes = []notify.Route{{To: pager}}
				cfg.Repeat = map[string]time.Duration{"in": c.repeat * time.Minute, "out": c.repeat * time.Minute}
				cfg.Maintenance = c.windows
			}, func(s *stage) {
				go s.c.notifier.runReminders(s.Context())
				c.script(s)

				pager.mu.Lock()
				defer pager.mu.Unlock()
				var got []int
				for _, at := range pager.triggered[1:] {
					got = append(got, int(at.Sub(pager.triggered[0].Truncate(time.Hour)).Minutes()))
				}
				wantEqual(s, "minutes of the repetitions", fmt.Sprint(got), fmt.Sprint(c.want))
			})
		})
	}
}
