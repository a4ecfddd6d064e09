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
		if got := in.newest("outage", store.Trigger); !strings.HasPrefix(got, "in: mail is stuck") || strings.Contains(got, "rejected") {
			s.Errorf("the alert says:\n%s", got)
		}
	})
}

func TestTheEndOfASilenceDoesNotRepeatItsStart(t *testing.T) {
	playTeams(t, nil, func(s *stage, in, _, _ *team) {
		silence, err := s.c.AddRemark(api.Remark{Kind: api.Silence, Services: []string{"in"}, Until: time.Now().Add(time.Hour), Author: "ann"})
		if err != nil {
			s.Fatal(err)
		}
		s.c.notifier.sendReminders(s.Context())
		s.run(2, works, works)

		if _, err := s.c.AddRemark(api.Remark{Kind: api.End, Of: silence.ID, Author: "bob"}); err != nil {
			s.Fatal(err)
		}
		s.c.notifier.sendReminders(s.Context())
		s.run(2, works, works)

		if got := in.newest(notify.Silence, store.Resolve); got != "Alerts for in are on again (bob ended the silence).\n" {
			s.Errorf("the end says:\n%s", got)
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
		if !strings.HasPrefix(got, "in: mail has recovered") || !strings.Contains(got, "two servers of Mimecast") || strings.Contains(got, "Call") {
			s.Errorf("the resolve says:\n%s", got)
		}
	})
}

func TestTheTimelineTellsATicketFromAnAlert(t *testing.T) {
	play(t, func(s *stage) {
		count := func(kind api.EventKind) int {
			in, _ := s.c.Incident(firstIncident)
			return len(slices.DeleteFunc(in.Milestones(), func(e api.Event) bool { return e.What != kind }))
		}

		s.run(slowShows, vote.Slow, works)
		if count(api.Ticketed) != 1 || count(api.Alerted) != 0 {
			s.Errorf("degraded mail gives %d tickets and %d alerts", count(api.Ticketed), count(api.Alerted))
		}

		s.run(3, vote.Refused, works)
		if count(api.Ticketed) != 1 || count(api.Alerted) != 1 || count(api.EventRaised) != 1 {
			s.Errorf("the timeline is %+v", s.c.Incidents()[0].Milestones())
		}
	})
}
