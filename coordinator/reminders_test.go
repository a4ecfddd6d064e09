package coordinator

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/records/terms"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
)

// In these tests, the first alert is sent within the first minute. The stage runs one of three coordinators, so only
// every third minute is its turn: a reminder that is due after 9 minutes is sent in minute 12.

// room is a team in a chat room.
type room struct{ team }

func (*room) IsChatRoom() bool { return true }

// wantMinutes checks in which minutes of the play the room got the messages with a word before their title. It returns
// the last of them.
func (r *room) wantMinutes(s *stage, word string, want ...int) (last notify.Event) {
	s.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()

	var got []int
	for _, e := range r.events {
		if strings.HasPrefix(e.Title, word+": ") {
			got, last = append(got, e.At.UTC().Minute()), e
		}
	}
	wantEqual(s, fmt.Sprintf("minutes of %q %s", word, s.situation()), fmt.Sprint(got), fmt.Sprint(want))
	return last
}

// playRoom adds a chat room to the stage, which is reminded of "in" and "out" after so many minutes.
func playRoom(t *testing.T, in, out time.Duration, windows []terms.Window, script func(*stage, *room)) {
	r := &room{team{name: "room"}}
	playWith(t, func(cfg *Config) {
		cfg.Routes = append(cfg.Routes, notify.Route{To: r})
		cfg.Repeat = map[string]time.Duration{"in": in * time.Minute, "out": out * time.Minute}
		cfg.Pagers = []string{"pagerduty", "never-alerted"}
		cfg.Maintenance = windows
		cfg.URL = "https://status.example"
	}, func(s *stage) {
		go s.c.notifier.runReminders(s.Context())
		script(s, r)
	})
}

func (s *stage) acknowledge(incident string) (api.Remark, error) {
	return s.c.AddRemark(api.Remark{Kind: api.Acknowledged, Incident: incident, Author: "ann", Text: "calling them"})
}

func TestARoomIsRemindedAtTheShortestIntervalOfItsFailingMail(t *testing.T) {
	for name, c := range map[string]struct {
		in, out   time.Duration
		fateOfOut vote.Reason
		windows   []terms.Window
		want      []int
	}{
		"the first is shorter":    {9, 15, vote.Refused, nil, []int{12, 21}},
		"the second is shorter":   {15, 9, vote.Refused, nil, []int{12, 21}},
		"the shorter one works":   {15, 9, works, nil, []int{18}},
		"one has no reminders":    {0, 15, vote.Refused, nil, []int{18}},
		"neither has reminders":   {0, 0, vote.Refused, nil, nil},
		"the shorter is silenced": {9, 15, vote.Refused, []terms.Window{window(5, 60, "in")}, []int{18}},
		"silenced when it is due": {9, 9, works, []terms.Window{window(5, 11, "in")}, []int{21}},
		"silenced since then":     {9, 9, works, []terms.Window{window(11, 14, "in")}, []int{21}},
	} {
		t.Run(name, func(t *testing.T) {
			playRoom(t, c.in, c.out, c.windows, func(s *stage, r *room) {
				s.run(22, vote.Refused, c.fateOfOut)
				r.wantMinutes(s, "Reminder", c.want...)
			})
		})
	}
}

func TestAReminderTellsHowTheOutageStands(t *testing.T) {
	playRoom(t, 9, 9, nil, func(s *stage, r *room) {
		s.run(5, vote.Refused, works)
		s.c.cfg.Store.UpdateIncident(firstIncident, func(in api.Incident) api.Incident {
			in.Spans = []api.Span{{Service: "in", From: time.Now().Add(-10 * time.Minute), State: api.Down}}
			return in
		})
		s.run(7, vote.Refused, works)

		e := r.wantMinutes(s, "Reminder", 12)
		wantEqual(s, "its alert", e.Alert.Key(), firstAlert)
		wantEqual(s, "its action", e.Action, store.Trigger)
		wantEqual(s, "its severity", e.Severity, notify.Critical)
		wantEqual(s, "its source", e.Source, "provider")
		wantContains(s, "its links", fmt.Sprint(hrefs(e.Links)), "https://status.example/incidents/"+firstIncident)
		wantContains(s, "its text", fmt.Sprint(e.Body), "began 17 minutes ago", "your pager (pagerduty)")
		wantContains(s, "the metrics", scrape(s.c), `{destination="room",action="reminder",result="sent"} 1`)
	})
}

func TestNoReminderComesUnlessMailIsKnownToFail(t *testing.T) {
	for _, fate := range []vote.Reason{works, vote.NoData} {
		playRoom(t, 9, 9, nil, func(s *stage, r *room) {
			s.run(8, vote.Missing, works)
			s.run(4, fate, fate)
			in, _ := s.c.Incident(firstIncident)
			wantEqual(s, "the alert is open "+s.situation(), in.HasOpenAlert(), true)
			r.wantMinutes(s, "Reminder")
		})
	}
}

func TestARoomIsRemindedWhileTheMonitorIsBlind(t *testing.T) {
	playRoom(t, 9, 6, nil, func(s *stage, r *room) {
		s.run(29, vote.NoData, works)
		s.run(4, works, works)
		wantEqual(s, "class of the reminder", r.wantMinutes(s, "Reminder", 21).Class, "blind")
	})
}

func TestAnAcknowledgementEndsTheRemindersUntilTheNextAlert(t *testing.T) {
	for name, c := range map[string]struct {
		acknowledge func(*stage)
		says, not   string
	}{
		"at the monitor": {func(s *stage) { s.acknowledge(firstIncident) }, "your pager (pagerduty)", "never-alerted"},
		"at the pager": {
			func(s *stage) { s.c.AcknowledgeNotification("on-call", "m1", byKey(firstAlert), "", "ann", time.Now()) },
			"This ends the reminders", "your pager",
		},
	} {
		t.Run(name, func(t *testing.T) {
			playRoom(t, 9, 9, nil, func(s *stage, r *room) {
				s.run(4, vote.Refused, works)
				c.acknowledge(s)
				s.run(11, vote.Refused, works)
				r.wantMinutes(s, "Reminder")

				e := r.wantMinutes(s, "Acknowledged", 6)
				wantEqual(s, "its severity", e.Severity, notify.Info)
				wantEqual(s, "its summary", e.Summary, "ann has acknowledged the alert for "+firstIncident+".")
				wantContains(s, "its text", fmt.Sprint(e.Body), c.says)
				wantLacks(s, "its text", fmt.Sprint(e.Body), c.not)

				s.run(13, vote.Refused, vote.Refused)
				wantEqual(s, "alert of the reminder", r.wantMinutes(s, "Reminder", 27).Alert.Key(), secondAlert)

				s.acknowledge(firstIncident)
				s.run(9, vote.Refused, vote.Refused)
				r.wantMinutes(s, "Reminder", 27)
				r.wantMinutes(s, "Acknowledged", 6, 30)
			})
		})
	}
}

func TestOnlyAnOpenAlertCanBeAcknowledged(t *testing.T) {
	playRoom(t, 0, 0, nil, func(s *stage, _ *room) {
		wantRefusal := func(incident string, want error, text string) {
			s.Helper()
			if _, err := s.acknowledge(incident); !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
				s.Errorf("acknowledging %q %s: got %v, want %v with %q", incident, s.situation(), err, want, text)
			}
		}
		wantRefusal("", api.ErrInvalid, "expected the incident")
		wantRefusal(firstIncident, api.ErrNoIncident, "lists their IDs")
		s.run(slowShows, vote.Slow, works)
		wantRefusal(firstIncident, api.ErrInvalid, "only a ticket")

		s.run(2, vote.Refused, works)
		r, err := s.acknowledge(firstIncident)
		wantEqual(s, "error of an acknowledgement", err, nil)
		wantEqual(s, "its age", time.Since(r.At), 0)
		wantEqual(s, "the last alert that it covers", r.LastAlert, 1)
		wantEqual(s, "the pagers that it does not reach", fmt.Sprint(r.Pagers), "[pagerduty]")

		s.run(20, works, works)
		wantRefusal(firstIncident, api.ErrInvalid, "has closed")
	})
}

func TestAPagersAcknowledgementCountsOnceAndKeepsItsTime(t *testing.T) {
	for _, by := range []string{"", strings.Repeat("x", maxAuthor+1)} {
		play(t, func(s *stage) {
			s.run(2, vote.Refused, works)
			s.c.AcknowledgeNotification("on-call", "m1", byKey("unknown"), "", "joe", time.Now())
			s.c.AcknowledgeNotification("on-call", "m2", byKey(firstAlert), "", by, time.Now().Add(-time.Minute))
			s.c.AcknowledgeNotification("on-call", "m2", byKey(firstAlert), "", by, time.Now().Add(-time.Minute))

			in, _ := s.c.Incident(firstIncident)
			wantEqual(s, "remarks", len(s.c.cfg.Store.ListRemarks()), 1)
			wantEqual(s, "who has acknowledged without a usable name", in.AcknowledgedBy, "somebody")
			wantEqual(s, "age of the acknowledgement", time.Since(in.Acknowledged), time.Minute)
		})
	}
}
