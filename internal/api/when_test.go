package api

import (
	"errors"
	"testing"
	"time"
)

// noonInLondon is the day before the clocks go back.
func noonInLondon(t *testing.T) time.Time {
	london, err := time.LoadLocation("Europe/London")
	if err != nil {
		t.Fatal(err)
	}
	return time.Date(2026, 10, 24, 12, 0, 30, 0, london)
}

func TestParseSpan(t *testing.T) {
	now := noonInLondon(t)
	for _, c := range []struct{ from, until, length, want string }{
		{"Now", "", "90m", "24 12:00 BST, 24 13:30 BST"},
		{"", "", "90m", "24 12:00 BST, 24 13:30 BST"},
		{"", "", "2d", "24 12:00 BST, 26 11:00 GMT"},
		{"", "", "1d2h", "24 12:00 BST, 25 13:00 GMT"},
		{"03:00", "", "1h", "25 03:00 GMT, 25 04:00 GMT"},
		{"12:00", "", "1h", "24 12:00 BST, 24 13:00 BST"}, // this minute is not past
		{"11:45", "", "1h", "24 11:45 BST, 24 12:45 BST"}, // it has only just passed
		{"11:44", "", "1h", "25 11:44 GMT, 25 12:44 GMT"},
		{"Sat 11:50", "", "1 hour", "24 11:50 BST, 24 12:50 BST"},
		{"tomorrow 10pm", "tomorrow 11pm", "", "25 22:00 GMT, 25 23:00 GMT"},
		{"22:00", "06:00", "", "24 22:00 BST, 25 06:00 GMT"},
		{"09:00", "13:00", "", "25 09:00 GMT, 25 13:00 GMT"},
		{"", "09:00", "", "24 12:00 BST, 25 09:00 GMT"},
		{"2026-10-20 22:00", "02:00", "", "20 22:00 BST, 21 02:00 BST"},
		{"2026-10-27T22:00:00+01:00", "2026-10-28T02:00", "", "27 21:00 GMT, 28 02:00 GMT"},
		{"Sat 22:00", "", "1h", "24 22:00 BST, 24 23:00 BST"}, // today is a Saturday
		{"Sat 11:00", "", "1h", "31 11:00 GMT, 31 12:00 GMT"},
		{"friday 22:00", "Sun 02:00", "", "30 22:00 GMT, 1 02:00 GMT"},
		{"Sun 03:00", "02:00", "", "25 03:00 GMT, 26 02:00 GMT"},
		{"Sat", "", "1h", ""},
		{"Sat 25:00", "", "1h", ""},
		{"", "", "", ""},
		{"", "13:00", "1h", ""},
		{"noon", "", "1h", ""},
		{"", "25:00", "", ""},
		{"", "", "0d", ""},
		{"", "", "1d-1h", ""},
	} {
		start, end, err := ParseSpan(c.from, c.until, c.length, now)
		got := start.In(now.Location()).Format("2 15:04 MST, ") + end.In(now.Location()).Format("2 15:04 MST")
		if errors.Is(err, ErrInvalid) {
			got = ""
		}
		if got != c.want {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}

func TestParsePast(t *testing.T) {
	now := noonInLondon(t)
	for text, want := range map[string]string{
		"11:45": "24 10:45", "23:50": "23 22:50", "2026-10-30 09:00": "30 09:00", "": "1 00:00",
		"12:01": "24 11:00", "12:15": "24 11:00", "12:16": "23 11:16", "2026-10-24 12:10": "24 11:00", // just ahead means now
	} {
		if got, err := ParsePast(text, now); err != nil || got.Format("2 15:04") != want {
			t.Errorf("%q: %v, %v; want %s UTC", text, got, err, want)
		}
	}
}
