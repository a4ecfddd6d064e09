package coordinator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/records/terms"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
)

// newest returns the summary and the body of the last event of a class and action that the team has got.
func (d *team) newest(class string, action store.Action) string {
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, e := range slices.Backward(d.events) {
		if e.Class == class && e.Action == action {
			return e.Summary + "\n" + strings.Join(e.Body, "\n")
		}
	}
	return ""
}

func TestAnAlertThatWasHeldBackSaysWhatIsTrueNow(t *testing.T) {
	playTeams(t, []terms.Window{window(0, 10, "in")}, func(s *stage, in, _, _ *team) {
		s.run(3, vote.Refused, works)
		s.run(9, vote.Missing, works)
		got := in.newest("outage", store.Trigger)
		if want := "in: mail is stuck"; !strings.HasPrefix(got, want) {
			s.Errorf("alert after the window = %q, want it to begin with %q", got, want)
		}
		wantLacks(s, "alert after the window", got, "rejected")
	})
}

func TestTheEndOfASilenceDoesNotRepeatItsStart(t *testing.T) {
	playTeams(t, nil, func(s *stage, in, _, _ *team) {
		silence, err := s.c.AddRemark(api.Remark{
			Kind:     api.Silence,
			Services: []string{"in"},
			Until:    time.Now().Add(time.Hour),
			Author:   "ann",
		})
		if err != nil {
			s.Fatal(err)
		}
		s.c.notifier.repeatTriggers(s.Context())
		s.run(2, works, works)

		if _, err := s.c.AddRemark(api.Remark{Kind: api.End, Of: silence.ID, Author: "bob"}); err != nil {
			s.Fatal(err)
		}
		s.c.notifier.repeatTriggers(s.Context())
		s.run(2, works, works)

		const want = "Alerts for in are on again (bob ended the silence).\n"
		if got := in.newest(notify.Silence, store.Resolve); got != want {
			s.Errorf("resolve of the silence = %q, want %q", got, want)
		}
	})
}

func TestTheResolveOfAnOutageSaysWhereTheMailWaited(t *testing.T) {
	playTeams(t, nil, func(s *stage, in, _, _ *team) {
		s.c.notifier.findIncident = func(id string) (api.Incident, bool) {
			found, ok := s.c.Incident(id)
			found.Waits = []api.Wait{{Length: time.Hour, Providers: []roster.Provider{{Kind: roster.Gateway, Name: "mimecast"}}}}
			return found, ok
		}
		s.run(3, vote.Refused, works)
		s.run(5, works, works)

		got := in.newest("outage", store.Resolve)
		if want := "in: mail has recovered"; !strings.HasPrefix(got, want) {
			s.Errorf("resolve of the outage = %q, want it to begin with %q", got, want)
		}
		wantContains(s, "resolve of the outage", got, "two servers of Mimecast")
		wantLacks(s, "resolve of the outage", got, "Call")
	})
}

func TestTheTimelineTellsATicketFromAnAlert(t *testing.T) {
	play(t, func(s *stage) {
		count := func(kind api.EventKind) int {
			in, _ := s.c.Incident(firstIncident)
			return len(slices.DeleteFunc(in.Milestones(), func(e api.Event) bool { return e.What != kind }))
		}

		s.run(slowShows, vote.Slow, works)
		wantEqual(s, "tickets in the timeline while mail is slow", count(api.Ticketed), 1)
		wantEqual(s, "alerts in the timeline while mail is slow", count(api.Alerted), 0)

		s.run(3, vote.Refused, works)
		wantEqual(s, "tickets in the timeline once mail is refused", count(api.Ticketed), 1)
		wantEqual(s, "alerts in the timeline once mail is refused", count(api.Alerted), 1)
		wantEqual(s, "raises in the timeline once mail is refused", count(api.EventRaised), 1)
	})
}
