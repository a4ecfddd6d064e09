package downtime

// The commands "assign" and "report" take the measured minutes of the inbound mail of our.test, drawn like the answer
// of "measure". With the argument single-route, that service has no path. Each further line is an incident with its
// number:
//
//	mail     |..####....
//	1        |---GGT..    had-share
//
// An incident lasts from its first mark other than - to the end of its marks. If those end with >, it is still open.
//
//	G  It suspects the gateway.     T  It suspects the mailbox provider.   D  It suspects the domain's DNS.
//	R  It suspects our relay.       X  It suspects a provider that our.test does not use.
//	=  It has no suspects.          .  Mail has recovered, and it waits to close.
//
// A small letter is a suspect whom a person has named. applyProperty has the words that may follow the marks.
//
// "assign" answers with each minute's incident. It adds the states if they have changed, and the suspects if there are
// any. "report" lists the times of the first incident.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/cockroachdb/datadriven"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

const ourService = "our.test-inbound"

var providers = map[rune]roster.Provider{
	'R': {Kind: roster.Outside, Name: "relay"},
	'D': {Kind: roster.DNS, Name: "our.test"},
	'G': {Kind: roster.Gateway, Name: "acme"},
	'T': {Kind: roster.Mailbox, Name: "tenant"},
	'X': {Kind: roster.Mailbox, Name: "stranger"},
}

func runAssign(t *testing.T, d *datadriven.TestData) (answer string) {
	measured, service, incidents := readIncidents(t, d)
	spans := Assign(measured, service, incidents)

	var ids, suspects string
	for _, s := range spans {
		ids += strings.Repeat(cmp.Or(s.Incident, "-"), s.Minutes())
		suspects += strings.Repeat(drawSuspect(t, s), s.Minutes())
	}

	if draw(spans) != draw(measured) {
		answer += "mail     |" + draw(spans) + "\n"
	}
	answer += "incident |" + ids + "\n"
	if strings.Trim(suspects, "-") != "" {
		answer += "suspects |" + suspects + "\n"
	}
	return answer
}

func drawSuspect(t *testing.T, s Span) string {
	for mark, p := range providers {
		if slices.Equal(s.Suspects, []roster.Provider{p}) {
			return string(mark)
		}
	}
	if len(s.Suspects) > 0 {
		t.Fatalf("suspects = %v, want one of the legend", s.Suspects)
	}
	return "-"
}

func runReport(t *testing.T, d *datadriven.TestData) (answer string) {
	measured, service, incidents := readIncidents(t, d)
	now := measured[len(measured)-1].To.Add(time.Microsecond) // the clock is finer than the history

	for _, s := range SpansOf(incidents[0], service.Name, Assign(measured, service, incidents), now) {
		answer += fmt.Sprint(s.State, " from ", s.From.Format("15:04"))
		if !s.To.IsZero() {
			answer += " to " + s.To.Format("15:04")
		}
		answer += fmt.Sprintf(": %d of %d minutes count", s.Down, s.Minutes)
		if s.IsUnreadable {
			answer += ", unreadable"
		}
		if s.IsInferred {
			answer += ", inferred"
		}
		answer += "\n"
	}
	return cmp.Or(answer, "nothing")
}

func readIncidents(t *testing.T, d *datadriven.TestData) (spans []Span, s roster.Service, incidents []api.Incident) {
	s = roster.Service{Name: ourService, Provider: "acme", Path: &roster.Path{
		Domain:    "our.test",
		Direction: roster.Inbound,
		Providers: []roster.Provider{providers['R'], providers['D'], providers['G'], providers['T']},
	}}
	for _, arg := range d.CmdArgs {
		if arg.String() != "single-route" {
			d.Fatalf(t, "unknown argument %q", arg)
		}
		s.Path = nil
	}

	for line := range strings.Lines(d.Input) {
		fields := strings.Fields(strings.Replace(line, "|", " ", 1))
		if fields[0] == "mail" {
			spans = readSpans(t, strings.Join(fields[1:], " "))
		} else {
			incidents = append(incidents, readIncident(t, fields[0], fields[1], fields[2:]...))
		}
	}
	return spans, s, incidents
}

func readIncident(t *testing.T, id, marks string, properties ...string) api.Incident {
	in := api.Incident{ID: id, Subject: "delivery/acme", Provider: "acme", Services: []string{ourService}}
	in.Onset, in.Closed = minute(strings.Count(marks, "-")), minute(len(marks))
	in.Opened = in.Onset
	for _, property := range properties {
		applyProperty(t, &in, property)
	}

	for i, mark := range marks {
		switch suspect, isSuspect := providers[unicode.ToUpper(mark)]; {
		case mark == '-', mark == '=', i > 0 && marks[i-1] == marks[i]:
		case mark == '.':
			in.Recovering = minute(i)
		case mark == '>':
			in.State, in.Closed = api.IncidentOpen, time.Time{}
		case isSuspect:
			if suspect.Kind == roster.DNS {
				suspect.Name, _ = in.DomainOfService(in.Services[0])
			}
			in.Suspicions = append(in.Suspicions, api.Suspicion{
				Service:   in.Services[0],
				From:      minute(i),
				Suspects:  []roster.Provider{suspect},
				IsDecided: unicode.IsLower(mark),
			})
		default:
			t.Fatalf("unknown mark %q in %q", mark, marks)
		}
	}
	return in
}

func applyProperty(t *testing.T, in *api.Incident, property string) {
	switch key, value, _ := strings.Cut(property, "="); key {
	case "service":
		in.Services = []string{value}
	case "provider":
		in.Provider = value
	case "subject":
		in.Subject = api.Subject(value)
	case "suspect": // of the whole incident
		in.Suspects = []roster.Provider{providers[rune(value[0])]}
	case "all-domains":
		in.DomainCount = 100
	case "opened-last":
		in.Opened = in.Opened.Add(time.Hour)
	case "had-share":
		in.HadShare = true
	case "superseded":
		in.WasSuperseded = true
	case "false-alarm":
		in.FalseAlarm = &api.Remark{}
	case "still-unreadable":
		in.Impacts = []api.Impact{{Service: ourService, Unreadable: true}}
	default:
		t.Fatalf("unknown property %q of an incident", property)
	}
}

func TestAssignWithoutSpans(t *testing.T) {
	incidents := []api.Incident{readIncident(t, "1", "==")}
	if got := Assign(nil, roster.Service{Name: ourService}, incidents); len(got) > 0 {
		t.Errorf("spans when nothing was measured = %v, want none", got)
	}
}

// A day's bar has the colour of its worst state, and leads to the incident of that state.
func TestTheBarOfADay(t *testing.T) {
	for name, c := range map[string]struct {
		minutes, incidents     string
		state                  api.State
		incident               string
		watched, unknown, down time.Duration // in minutes
	}{
		"all is well":                                 {"....", "----", api.Up, "", 4, 0, 0},
		"unknown time is counted apart":               {".??.", "----", api.Up, "", 2, 2, 0},
		"time before the first measurement is not":    {"??..", "----", api.Up, "", 2, 0, 0},
		"nothing was measured":                        {"????", "----", api.Unknown, "", 0, 0, 0},
		"late mail is no downtime":                    {".~~.", "----", api.Degraded, "", 4, 0, 0},
		"a lost share is downtime":                    {".~%.", "-11-", api.Degraded, "1", 4, 0, 1},
		"an incident without downtime shows":          {"....", "-1--", api.Degraded, "1", 4, 0, 0},
		"downtime without an incident counts":         {".##.", "----", api.Down, "", 4, 0, 2},
		"an outage outweighs an earlier delay":        {"~.#.", "1-2-", api.Down, "2", 4, 0, 1},
		"an outage outweighs a later delay":           {"#.~.", "1-2-", api.Down, "1", 4, 0, 1},
		"downtime without an incident keeps the link": {"#.#.", "1---", api.Down, "1", 4, 0, 2},
		"a delay without an incident keeps the link":  {"~.~.", "1---", api.Degraded, "1", 4, 0, 0},
	} {
		var spans []Span
		for i, id := range c.incidents {
			s := Clip(readSpans(t, c.minutes), minute(i), minute(i+1))[0]
			s.Incident = strings.Trim(string(id), "-")
			spans = Append(spans, s)
		}

		want := []api.Day{{
			Start: noon.Add(-12 * time.Hour), State: c.state, Incident: c.incident,
			Watched: c.watched * time.Minute, Unknown: c.unknown * time.Minute, Down: c.down * time.Minute,
		}}
		if got := Days(spans, time.UTC); !slices.Equal(got, want) {
			t.Errorf("%s: the days are %+v, want %+v", name, got, want)
		}
	}
}
