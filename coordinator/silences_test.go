package coordinator

import (
	"testing"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/records/terms"
	"mailquorum/internal/decision/vote"
)

func TestTheEndOfAWindowSaysHowItsMailFares(t *testing.T) {
	for fate, want := range map[vote.Reason]string{
		works:        "is over).\n",
		vote.Refused: "is still failing.",
		vote.Slow:    "is still delayed or partly failing.",
		vote.NoData:  "The monitor cannot test",
	} {
		playTeams(t, []terms.Window{window(0, 12, "in")}, func(s *stage, in, _, _ *team) {
			s.c.notifier.repeatTriggers(s.Context())
			s.run(12, fate, vote.Refused)
			s.c.notifier.repeatTriggers(s.Context())
			s.run(1, fate, vote.Refused)
			wantContains(s, "the end of the window", in.newest(notify.Silence, store.Resolve), want)
		})
	}
}

func TestAResolveSaysUntilWhenAlertsStayOff(t *testing.T) {
	windows := []terms.Window{window(20, 30, "in"), window(2, 20, "in"), window(31, 40, "in"), window(2, 50, "out")}
	playTeams(t, windows, func(s *stage, in, _, _ *team) {
		s.run(2, vote.Refused, works)
		s.run(5, works, works)
		resolve := in.newest("outage", store.Resolve)
		wantContains(s, "the resolve", resolve, "Alerts for in stay off until 00:30")
		wantLacks(s, "the resolve", resolve, "until 00:20", "until 00:40", "until 00:50")
	})
}

// The end of a short window is sent late, so that it does not overtake the announcement.
func TestTheEndOfAWindowIsTrueWhenItIsSent(t *testing.T) {
	playTeams(t, []terms.Window{window(3, 4, "in")}, func(s *stage, in, _, _ *team) {
		s.run(3, vote.Refused, works)
		s.c.notifier.repeatTriggers(s.Context())
		s.run(1, vote.Refused, works)
		s.c.notifier.repeatTriggers(s.Context())
		s.run(1, works, works)

		end := in.newest(notify.Silence, store.Resolve)
		wantContains(s, "the end of the window", end, "are on again")
		wantLacks(s, "the end of the window", end, "still failing")
	})
}
