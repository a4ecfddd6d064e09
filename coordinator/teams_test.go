package coordinator

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/records/terms"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
)

// team is a destination that records its events.
type team struct {
	name string

	mu     sync.Mutex
	events []notify.Event
}

func (d *team) Name() string { return d.name }

func (d *team) Send(_ context.Context, e notify.Event) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.events = append(d.events, e)
	return nil
}

// want checks the class of each alert that was opened, and "resolve" for each that was resolved. It skips updates.
func (d *team) want(s *stage, want ...string) {
	s.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()

	var got []string
	known := map[api.AlertID]bool{}
	for _, e := range d.events {
		switch {
		case e.Action == store.Resolve:
			got = append(got, "resolve")
		case !known[e.Alert]:
			got = append(got, e.Class)
		}
		known[e.Alert] = true
	}
	if !slices.Equal(got, want) {
		s.Errorf("team %s got %q, want %q", d.name, got, want)
	}
}

// playTeams gives each of the two services its own team, and a third team both.
func playTeams(t *testing.T, windows []terms.Window, script func(s *stage, in, out, both *team)) {
	in := &team{name: "in"}
	out := &team{name: "out"}
	both := &team{name: "both"}
	route := func(to *team, services ...string) notify.Route {
		return notify.Route{To: to, Only: &notify.Selection{Alerts: services, Tickets: services}}
	}

	playWith(t, func(cfg *Config) {
		cfg.Routes = []notify.Route{route(in, "in"), route(out, "out"), route(both, "in", "out")}
		cfg.Maintenance = windows
	}, func(s *stage) { script(s, in, out, both) })
}

func TestOneIncidentReachesEachTeamOnce(t *testing.T) {
	for _, apart := range []int{0, 2} {
		playTeams(t, nil, func(s *stage, in, out, both *team) {
			s.run(apart, vote.Refused, works)
			out.want(s)

			s.run(2, vote.Refused, vote.Refused)
			s.run(5, works, works)
			for _, d := range []*team{in, out, both} {
				d.want(s, "outage", "resolve")
			}
		})
	}
}

// An outage that joins much later has an alert of its own. Updates of the first alert once went to its team too.
func TestATeamThatIsAlertedLaterGetsNoSecondAlert(t *testing.T) {
	playTeams(t, nil, func(s *stage, in, out, _ *team) {
		s.run(11, vote.Refused, works)
		s.run(2, vote.Refused, vote.Refused)
		s.run(slowShows, vote.Slow, vote.Slow) // lowered, and raised again
		s.run(2, vote.Refused, vote.Refused)
		s.run(20, works, works)

		in.want(s, "outage", "resolve")
		out.want(s, "outage", "resolve")
	})
}

// worst returns the highest severity that the team has got.
func (d *team) worst() notify.Severity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return notify.Event{Severity: notify.Info, Earlier: d.events}.Peak().Severity
}

func TestADegradedServiceIsATicketDuringAnothersOutage(t *testing.T) {
	for _, apart := range []int{0, 2} {
		playTeams(t, nil, func(s *stage, in, out, both *team) {
			s.run(apart, vote.Refused, works)
			s.run(slowShows, vote.Refused, vote.Slow)
			if in.worst() != notify.Critical || both.worst() != notify.Critical || out.worst() != notify.Warning {
				s.Errorf("in: %s, both: %s, out: %s", in.worst(), both.worst(), out.worst())
			}

			s.run(8, vote.Refused, vote.Refused)
			if out.worst() != notify.Critical {
				s.Errorf("its own outage is only a %s", out.worst())
			}
		})
	}
}

func TestADestinationAddedLaterGetsEachAlert(t *testing.T) {
	in := &team{name: "in"}
	out := &team{name: "out"}
	first := notify.Route{To: in, Only: &notify.Selection{Alerts: []string{"in"}}}

	playWith(t, func(cfg *Config) { cfg.Routes = []notify.Route{first} }, func(s *stage) {
		s.run(11, vote.Refused, works)
		s.run(2, vote.Refused, vote.Refused)

		cfg := s.c.cfg
		cfg.Routes = []notify.Route{{To: out, Only: &notify.Selection{Alerts: []string{"in", "out"}}}}
		reloaded, err := newNotifier(&Coordinator{cfg: cfg, decider: s.c.decider, records: s.c.records})
		if err != nil {
			s.Fatal(err)
		}
		reloaded.notifyNewDestinations()
		go reloaded.pipeline.Run(s.Context())

		s.run(1, vote.Refused, vote.Refused)
		out.want(s, "outage", "outage")
	})
}

// deaf is a destination that accepts nothing.
type deaf struct{}

func (deaf) Name() string                             { return "deaf" }
func (deaf) Send(context.Context, notify.Event) error { return errors.New("no answer") }

func TestAStandInGetsOnlyAlerts(t *testing.T) {
	pager := &team{name: "pager"}
	route := notify.Route{To: deaf{}, StandIn: pager, Only: &notify.Selection{Alerts: []string{"in"}, Tickets: []string{"in"}}}

	playWith(t, func(cfg *Config) { cfg.Routes = []notify.Route{route} }, func(s *stage) {
		s.run(15, vote.Slow, works)
		pager.want(s)

		s.run(6, vote.Refused, works)
		pager.want(s, "outage")
	})
}

func TestABlindMonitorAlertsTheTeamsOfItsServices(t *testing.T) {
	playTeams(t, nil, func(s *stage, in, out, both *team) {
		s.run(12, vote.NoData, works)
		in.want(s, "blind")
		out.want(s)

		s.run(12, vote.NoData, vote.NoData)
		for _, d := range []*team{in, out, both} {
			d.want(s, "blind")
		}
	})
}

// window begins and ends so many minutes after the start of a play.
func window(from, until time.Duration, services ...string) terms.Window {
	start := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	return terms.Window{Services: services, From: start.Add(from * time.Minute), Until: start.Add(until * time.Minute), Text: "new disks"}
}

func TestAWindowHoldsBackOnlyItsOwnTeamsAlert(t *testing.T) {
	playTeams(t, []terms.Window{window(0, 10, "in")}, func(s *stage, in, out, both *team) {
		s.c.notifier.sendReminders(s.Context())
		s.run(1, works, works)
		s.run(2, vote.Refused, vote.Refused)
		in.want(s, notify.Silence)
		out.want(s, "outage")
		both.want(s, notify.Silence, "outage")

		s.run(8, vote.Refused, vote.Refused)
		in.want(s, notify.Silence, "outage")
	})
}

func TestAWindowIsAnnouncedOnceWhenItBegins(t *testing.T) {
	playTeams(t, []terms.Window{window(5, 10, "in", "out")}, func(s *stage, in, out, both *team) {
		wait := func(minutes int, want ...string) {
			s.Helper()
			for range minutes {
				s.c.notifier.sendReminders(s.Context())
				time.Sleep(time.Minute)
			}
			for _, d := range []*team{in, out, both} {
				d.want(s, want...)
			}
		}

		wait(5)
		wait(5, notify.Silence)
		wait(5, notify.Silence, "resolve")
		if summary := both.events[0].Summary; !strings.Contains(summary, "Alerts for in and out are off until") || strings.Contains(summary, "resume") {
			s.Error(summary)
		}
	})
}

func TestOnlyAnEditEndsAWindow(t *testing.T) {
	playTeams(t, []terms.Window{window(0, 60, "in")}, func(s *stage, in, _, _ *team) {
		s.c.notifier.sendReminders(s.Context())
		id := s.c.Status().Silences[0].ID
		_, err := s.c.AddRemark(api.Remark{Kind: api.End, Of: id, Author: "ann"})
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "edit the file") {
			s.Errorf("resume: %v", err)
		}

		s.c.notifier.resolveRemovedWindows(time.Now())
		time.Sleep(5 * time.Minute)
		in.want(s, notify.Silence)

		s.c.cfg.Maintenance = nil
		s.c.notifier.resolveRemovedWindows(time.Now())
		time.Sleep(5 * time.Minute)
		in.want(s, notify.Silence, "resolve")
	})
}

func TestARemarkCannotPassForAWindow(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	genuine := windowRemark(window(0, 60, "mail"))

	withID := genuine
	withID.Services = nil
	for _, r := range []api.Remark{withID, genuine} {
		if _, err := c.remarks.encodeRemark(r); err == nil {
			t.Errorf("accepted %+v", r)
		}
	}

	withServices := genuine
	withServices.ID = "valid"
	announcement := c.notifier.silenceEvent(time.Now(), store.Remark{Remark: withServices, Signer: "thief"})
	if withServices.IsFromFile() || !strings.Contains(announcement.Summary, "through thief") {
		t.Errorf("a remark with services passes for a window: %s", announcement.Summary)
	}
}

func TestAWindowCountsInTheSLAOfItsServices(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	w := window(0, 60, "in", "out")
	c.records.Maintenance = []terms.Window{w}

	if spans := c.records.Terms().Maintenance("out", "acme", w.Until); len(spans) != 1 || !spans[0].From.Equal(w.From) || !spans[0].To.Equal(w.Until) {
		t.Errorf("out: %v", spans)
	}
	if spans := c.records.Terms().Maintenance("other", "acme", w.Until); spans != nil {
		t.Errorf("other: %v", spans)
	}
}

func TestTicketsReachOnlyTheTeamOfTheirService(t *testing.T) {
	for _, kind := range []api.SubjectKind{api.SubjectRegional, api.SubjectAccount} {
		playTeams(t, nil, func(s *stage, in, out, both *team) {
			fate := map[api.SubjectKind]vote.Reason{api.SubjectRegional: vote.Refused, api.SubjectAccount: vote.OwnAccount}[kind]
			for range 6 * 7 {
				time.Sleep(10 * time.Second)
				now := time.Now()
				for region, out := range []vote.Reason{fate, works, works} {
					s.world.observe(now, region, 0, works)
					s.world.observe(now, region, 1, out)
				}
				decide(s.c, now, s.world.result(now))
			}

			in.want(s)
			out.want(s, string(kind))
			both.want(s, string(kind))
		})
	}
}

func TestAWeeklyWindowHoldsAlertsBackEachWeek(t *testing.T) {
	weekly, err := api.ParseWeekly("Sat 09:00 Asia/Tokyo", "09:10", time.UTC) // the bubble begins then
	if err != nil {
		t.Fatal(err)
	}

	playTeams(t, []terms.Window{{Services: []string{"in"}, Weekly: weekly}}, func(s *stage, in, _, _ *team) {
		s.run(5, vote.Refused, works)
		in.want(s, notify.Silence)
		s.run(8, vote.Refused, works)
		in.want(s, notify.Silence, "outage")

		next := time.Date(2000, 1, 8, 0, 0, 0, 0, time.UTC)
		if quiet := s.c.Status().Silences; len(quiet) != 1 || !quiet[0].From.Equal(next) || !s.c.cfg.areSilenced(next, []string{"in"}) {
			s.Errorf("want only next week's window: %+v", quiet)
		}
	})
}
