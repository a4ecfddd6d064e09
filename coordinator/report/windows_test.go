package report

import (
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
)

func TestAWindowAcrossAMonthsEndIsListedOnce(t *testing.T) {
	june := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	var all []api.SLA
	for _, domain := range []string{"a.test", "b.test"} {
		for i, from := range []time.Time{june.AddDate(0, -1, 0), june} {
			w := api.Window{ID: "k3", From: june.Add(-10 * time.Minute), Until: june.Add(20 * time.Minute), Minutes: 10 + 10*i, Down: 3}
			all = append(all, api.SLA{
				Domain: domain, Service: domain, From: from, To: from.AddDate(0, 1, 0),
				Minutes: 1000, Up: 1000 - w.Minutes, Maintenance: w.Minutes, Excused: w.Down, Windows: []api.Window{w},
			})
		}
	}

	var text, table strings.Builder
	if err := NewSLAReport(api.Period{Begin: june.AddDate(0, -2, 0), Months: 3}, all).Markdown(&text); err != nil {
		t.Fatal(err)
	}
	const row = "| a.test and b.test | 2026-05-31 23:50 UTC | 2026-06-01 00:20 UTC | 30 min | 6 min |"
	if strings.Count(text.String(), row) != 1 {
		t.Errorf("want %q once in:\n%s", row, &text)
	}

	if err := WriteSLAAsCSV(&table, all); err != nil || strings.Count(table.String(), ",3,k3\n") != len(all) {
		t.Errorf("want the window in each row (error %v):\n%s", err, &table)
	}
}
