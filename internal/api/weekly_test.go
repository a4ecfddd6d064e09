package api

import (
	"strings"
	"testing"
	"time"
)

// London's clocks go back on Sunday, 25 October 2026.
func TestWeeklyFollowsTheWallClock(t *testing.T) {
	from := time.Date(2026, 10, 18, 0, 30, 0, 0, time.UTC)
	to := time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct{ from, until, want string }{
		{"Sat 22:00", "Sun 03:00", "17 21:00-18 02:00, 24 21:00-25 03:00, 31 22:00-1 03:00"},
		{"saturday 22:00", "03:00", "17 21:00-18 02:00, 24 21:00-25 03:00, 31 22:00-1 03:00"},
		{"Wed 02:00", "04:00", "21 01:00-21 03:00, 28 02:00-28 04:00"},
		{"Wed 02:00 Asia/Tokyo", "04:00", "20 17:00-20 19:00, 27 17:00-27 19:00"},
		{"Fri 18:00 UTC", "Mon 06:00", "16 18:00-19 06:00, 23 18:00-26 06:00, 30 18:00-2 06:00"},
		{"Wed 02:00", "02:00", "refused"},
		{"Wed", "02:00", "refused"},
		{"Wed 02:00", "", "refused"},
		{"Wed 02:00 Mars", "04:00", "refused"},
		{"Wed 02:00", "2026-10-21 04:00", "refused"},
	} {
		got := []string{"refused"}
		if w, err := ParseWeekly(c.from, c.until, LoadZone("Europe/London")); err == nil {
			got = nil
			for start, end := range w.Occurrences(from, to) {
				got = append(got, start.Format("2 15:04-")+end.Format("2 15:04"))
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
