package terms

import (
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/wording"
)

// Mail is held until minute 20, the incident closes at minute 30, and nine test messages stay missing.
func TestAServiceThatLeavesAnIncident(t *testing.T) {
	at := func(minute int) time.Time { return monthStart.Add(time.Duration(minute) * time.Minute) }
	atAcme, atZenith := roster.Service{Name: "in", Provider: "acme"}, roster.Service{Name: "in", Provider: "zenith"}
	spans := []downtime.Span{{From: at(0), To: at(20), State: downtime.Down}, {From: at(20), To: at(60), State: downtime.Up}}

	for name, x := range map[string]struct {
		changes                  Log
		hasBacklog, hasRecovered bool
		says                     string
	}{
		"removed":                {Log{termsOf(at(10))}, false, false, "(10 minutes). It had not been seen to work again when it was removed"},
		"moved":                  {Log{termsOf(at(10), atZenith)}, true, false, "(10 minutes). It had not been seen to work again when it was moved"},
		"removed after recovery": {Log{termsOf(at(25))}, false, true, "(20 minutes). 9 missing test messages were no longer looked for"},
		"removed after close":    {Log{termsOf(at(40))}, false, true, "no longer looked for"},
		"moved after close":      {Log{termsOf(at(40), atZenith)}, true, true, "(20 minutes)"},
		"removed and put back":   {Log{termsOf(at(40)), termsOf(at(50), atAcme)}, true, true, "may still be waiting"},
	} {
		t.Run(name, func(t *testing.T) {
			terms := append(Log{termsOf(at(0), atAcme)}, x.changes...)
			in := api.Incident{
				ID: "delivery/acme/1", Subject: "delivery/acme", Provider: "acme", Services: []string{"in"},
				State: api.IncidentClosed, Onset: at(0), Opened: at(1), Recovering: at(20), Closed: at(30),
			}
			in.Mail = api.Mail{Sent: 9, Missing: 9}
			in.MailByService = map[string]api.Mail{"in": in.Mail}
			in.Spans = downtime.SpansOf(in, "in", terms.Assign(spans, "in", []api.Incident{in}), at(60))

			in = terms.Attribute(in)
			if in.HasBacklog() != x.hasBacklog || in.Recovering.IsZero() == x.hasRecovered {
				t.Errorf("backlog = %t and recovery = %v, want %t and %t", in.HasBacklog(), in.Recovering, x.hasBacklog, x.hasRecovered)
			}
			if text := strings.Join(wording.IncidentCourse(in, at(60)), " "); !strings.Contains(text, x.says) {
				t.Errorf("the report lacks %q: %s", x.says, text)
			}
		})
	}
}

func TestAStayLastsFromOneMoveToTheNext(t *testing.T) {
	var terms Log
	for i, provider := range []string{"zenith", "acme", "acme", "zenith", "acme"} {
		terms = append(terms, termsOf(monthStart.AddDate(0, 0, i), roster.Service{Name: "in", Provider: provider}))
	}
	if got, want := terms.findStay("in", terms[2].From), (api.Range{From: terms[1].From, To: terms[3].From}); got != want {
		t.Errorf("stay = %v, want %v", got, want)
	}
}

func TestACanaryIsOrphanedWhenItsRouteOrRegionLeaves(t *testing.T) {
	with := func(days int, route string, regions ...string) Terms {
		ro := wiretest.NewRoster([]string{"in"}, regions...)
		ro.Services[0].Routes = []roster.Route{{Name: route}}
		return new(Pool).Add(Configuration{From: monthStart.AddDate(0, 0, days), Roster: ro})
	}
	for name, x := range map[string]struct {
		changes Log
		want    bool
	}{
		"nothing has changed":          {nil, false},
		"its region has left":          {Log{with(1, "old", "us")}, true},
		"another region has left":      {Log{with(1, "old", "eu")}, false},
		"its route was renamed":        {Log{with(1, "new", "eu", "us")}, true},
		"its service was removed":      {Log{termsOf(monthStart.AddDate(0, 0, 1))}, true},
		"its route is back":            {Log{with(1, "new", "eu", "us"), with(2, "old", "eu", "us")}, false},
		"nobody waited for it by then": {Log{with(8, "new", "eu", "us")}, false},
	} {
		c := downtime.Canary{Region: "eu", Route: "old", Sent: monthStart.Add(time.Hour)}
		if got := append(Log{with(0, "old", "eu", "us")}, x.changes...).IsOrphaned("in", c); got != x.want {
			t.Errorf("%s: IsOrphaned = %t, want %t", name, got, x.want)
		}
	}
}
