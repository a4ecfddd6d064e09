package report

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wire"
)

func TestSLA(t *testing.T) {
	rule := []string{"Every minute counts."}
	all := []api.SLA{
		{Service: "uk", Provider: "acme", Minutes: 43200, Up: 43156, Down: 44, Low: 99.89814, High: 99.89814, Promise: 99.9, Verdict: "broken", Due: "25 % of the month's fee", Rule: rule,
			Routes: []api.RouteMinutes{{Route: "in", Region: "eu", Up: 43000, Degraded: 20, Down: 80, Unknown: 100}}},
		{Service: "new", Minutes: 1000, Up: 99, Down: 1, Unknown: 900, Low: 9.9, High: 99.9, From: at(0, 0, 0), Runs: []api.Run{{From: at(0, 0, 0), To: at(15, 0, 0), State: "unknown"}}},
		{Service: "unseen", Minutes: 1000, Unknown: 1000, High: 100},
		{Service: "us", Provider: "acme", Minutes: 43200, Up: 43100, Unknown: 100, Low: 99.76852, High: 100, Promise: 99.9, Verdict: "undetermined", Rule: rule},
		{Service: "de", Provider: "other", Minutes: 43200, Up: 43200, Low: 100, High: 100, Verdict: "not given", Rule: []string{"Another."},
			Count: wire.Count{Sent: 100, Delivered: 90, Late: 4, Failed: 3, Lost: 1, Pending: 1, Unknown: 1}},
	}
	var b bytes.Buffer
	if err := NewSLAReport("2026-11", all).Markdown(&b); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| uk | acme | 99.8981 % | 2.9 | 99.9 % | broken | 25 % of the month's fee |",
		"| us | acme | 99.7685 % to 100 % | 2.6 | 99.9 % | undetermined | - |",
		"| new | - | 99 % | 2.0 |", "new was measured from 2026-05-16 15:00 UTC on.", "| unseen | - | not measured |",
		"| de | other | 100 % | no downtime | - | not given | - |",
		"| uk | in | eu | 43000 | 20 | 80 | 100 |",
		"| uk | acme | 43200 | 43156 | 0 | 44 | 0 | 0 | 0 | 0 |",
		"| de | 100 | 90 | 4 | 3 | 1 | 2 |",
		"## The rule for uk, us\n", "## The rule for de\n",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("lacks %q:\n%s", want, b.String())
		}
	}
	if got := formatPercent(99.89999); got != "99.8999 %" {
		t.Errorf("a broken promise is rounded to %s", got)
	}
}

func TestAQuarterAddsUpItsMonths(t *testing.T) {
	month := func(m time.Month, unknown, down int, verdict string) api.SLA {
		from := time.Date(2026, m, 1, 0, 0, 0, 0, time.UTC)
		return api.SLA{Service: "uk", Provider: "acme", From: from, Minutes: 1000, Unknown: unknown, Down: down, Verdict: verdict, Interval: 10 * time.Minute, Incomplete: true}
	}
	all := []api.SLA{month(time.October, 1000, 0, "undetermined"), month(time.November, 0, 20, "broken"), month(time.December, 0, 0, "kept")}
	all[1].Runs = []api.Run{{From: all[1].From, To: all[1].From.Add(20 * time.Minute), State: "down", Inferred: true}}

	var text strings.Builder
	if err := NewSLAReport("2026-Q4", all).Markdown(&text); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"| uk | acme | 99 % | 2000 | 20 | 0 | 0 | 0 | 1 |", "| uk in November | acme |", "| 20 | down, inferred |", "| 10 min |", api.CatchingUp} {
		if !strings.Contains(text.String(), want) || strings.Contains(text.String(), "October") {
			t.Errorf("lacks %q, or has a month that was not measured:\n%s", want, &text)
		}
	}
}
