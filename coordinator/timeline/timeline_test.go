package timeline

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

var start = time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }

var letters = map[rune]probes.Outcome{'.': probes.Delivered, 'l': probes.Late, 'x': probes.Failed, '?': probes.Unknown}

// draw returns an input in which each region sends a canary a minute. Its row has their letters, or a space for none.
func draw(rows ...string) Input {
	in := Input{Service: "mail", From: start, To: minute(len(rows[0])), Eras: []Era{{Interval: time.Minute}}}
	var all []Canary
	for i, row := range rows {
		region := fmt.Sprint("r", i)
		in.Eras[0].Voters = append(in.Eras[0].Voters, region)
		for n, letter := range row {
			if letter != ' ' {
				all = append(all, Canary{Region: region, Route: "in", Sent: minute(n), Outcome: letters[letter], Latency: time.Second})
			}
		}
	}
	in.Lanes = Summarize(all, 10*time.Second)
	return in
}

// show returns a letter for each minute: unknown, up, degraded, down, or inferred.
func show(in Input) (text string) {
	for _, s := range Build(in).Spans {
		for range s.To.Sub(s.From) / time.Minute {
			if s.Inferred {
				text += "i"
			} else {
				text += string("?.lx"[s.State])
			}
		}
	}
	return text
}

func TestCanariesAlone(t *testing.T) {
	in := draw(
		".xxl?.    ..",
		"..xl?.    ..",
		"......     x")
	if got, want := show(in), "..ll?..???.."; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestAnIncidentDecidesItsTime(t *testing.T) {
	in := draw("..xxxx..xx..")
	in.Incidents = []api.Incident{
		{ID: "delivery/acme/1", Subject: "delivery/acme", Services: []string{"mail"}, Onset: minute(1), Closed: minute(7),
			Downtime: []api.Downtime{{Service: "mail", From: minute(1), To: minute(5)}, {Service: "other", From: minute(0), To: minute(7)}}},
		{Subject: "blind/acme", Services: []string{"mail"}, Onset: minute(9), Closed: minute(11)},
	}
	if got, want := show(in), ".xxxxl..x?.."; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}

	// Its coordinators have missed the end.
	missed := in
	missed.Lanes = draw("..xxxxx.xx..").Lanes
	if got, want := show(missed), ".xxxxxl.x?.."; got != want {
		t.Errorf("with later failures:\ngot  %s\nwant %s", got, want)
	}

	want := []api.Day{{Start: start, State: api.Down, Watched: 11 * time.Minute, Down: 5 * time.Minute, Incident: "delivery/acme/1"}}
	if diff := cmp.Diff(want, Build(in).Days()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestDowntimeIsInferredForADomainThatWasNotTried(t *testing.T) {
	gateway := []roster.Party{{Kind: roster.Gateway, Name: "acme"}}
	down := func(service string, from, to int, suspects []roster.Party) api.Downtime {
		return api.Downtime{Service: service, From: minute(from), To: minute(to), Suspects: suspects}
	}
	both := []api.Downtime{down("a", 2, 7, gateway), down("b", 3, 8, gateway)}

	for name, x := range map[string]struct {
		canaries  string
		downtimes []api.Downtime
		want      string
	}{
		"two others":          {".        .", both, "...iiii..."},
		"only one":            {".        .", both[:1], ".........."},
		"at another party":    {".        .", []api.Downtime{both[0], down("b", 3, 8, []roster.Party{{Kind: roster.Mailbox, Name: "its own"}})}, ".........."},
		"its own has arrived": {".   .    .", both, ".........."},
	} {
		in := draw(x.canaries)
		in.Eras[0].Interval = 10 * time.Minute
		in.Eras[0].Peers = []string{"a", "b"}
		in.Eras[0].Service.Path = &roster.Path{Parties: gateway}
		in.Incidents = []api.Incident{{Subject: "delivery/acme", Services: []string{"a", "b"}, Onset: minute(2), Closed: minute(9), Downtime: x.downtimes}}
		in.Incidents[0].Mail.DelayedAfter = 10 * time.Second

		if got := show(in); got != x.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, x.want)
		}
	}
}

// With a long interval, one failure would otherwise be minutes of downtime.
func TestAConfirmationEndsAFailureButIsNotCounted(t *testing.T) {
	in := draw("x         ")
	in.Eras[0].Interval = 10 * time.Minute
	in.Lanes = Summarize([]Canary{{Region: "r0", Sent: start, Outcome: probes.Failed}, {Region: "r0", Sent: minute(1), Outcome: probes.Delivered, Confirm: true}}, time.Second)

	if got, count := show(in), Build(in).Count; got != "l........." || count != (wire.Count{Sent: 1, Failed: 1}) {
		t.Errorf("%s, %+v", got, count)
	}
}

func TestAHealthyDayIsOneRun(t *testing.T) {
	var all []Canary
	for i := range 1440 {
		jitter := time.Duration(i%7) * 100 * time.Millisecond
		all = append(all, Canary{Sent: minute(i).Add(jitter), Outcome: probes.Delivered, Latency: time.Second + 9*jitter})
	}
	if runs := Summarize(all, 10*time.Second)[0].Runs; len(runs) != 1 || runs[0].N != 1440 {
		t.Errorf("%+v", runs)
	}
}

// Runs give the same timeline as single canaries. Its spans leave no gap, and the parts add up to the whole.
func TestRunsLoseNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		row := rapid.StringOfN(rapid.SampledFrom([]rune("....lx?   ")), 40, 40, 40)
		rows := []string{row.Draw(t, "a"), row.Draw(t, "b"), row.Draw(t, "c")}
		in := draw(rows...)

		single := in
		single.Lanes = nil
		for n := range 40 {
			var column []string
			for _, r := range rows {
				column = append(column, fmt.Sprintf("%*s", n+1, r[n:n+1]))
			}
			single.Lanes = Join(single.Lanes, draw(column...).Lanes)
		}

		whole := Build(in)
		if diff := cmp.Diff(Build(single), whole); diff != "" {
			t.Fatalf("-canaries +runs:\n%s", diff)
		}

		early, late := in, in
		early.To = minute(rapid.IntRange(1, 39).Draw(t, "cut"))
		late.From = early.To
		if show(early)+show(late) != show(in) || len(show(in)) != 40 || Build(early).Count.Add(Build(late).Count) != whole.Count {
			t.Fatalf("%s + %s is not %s", show(early), show(late), show(in))
		}
		if slices.ContainsFunc(whole.Routes, func(r api.RouteMinutes) bool { return r.Up+r.Degraded+r.Down+r.Unknown != 40 || r.Unknown < 0 }) {
			t.Fatalf("%+v", whole.Routes)
		}
	})
}
