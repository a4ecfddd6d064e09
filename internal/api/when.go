package api

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // a zone that passes on one host must pass on all, also in the image
)

// This file reads times as people type them, for the commands and for the forms. A time without an
// offset is in the location of now. Each error wraps ErrInvalid.

const clockLayout = "15:04"

// LoadZone returns the time zone that a coordinator has named. It returns UTC for an unknown name.
func LoadZone(name string) *time.Location {
	zone, _ := time.LoadLocation(name)
	return cmp.Or(zone, time.UTC)
}

// ParseDate reads "2006-01-02 15:04" in a zone, or RFC 3339. The result is in UTC.
func ParseDate(s string, zone *time.Location) (time.Time, bool) {
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04", "2006-01-02T15:04"} {
		if t, err := time.ParseInLocation(layout, s, zone); err == nil {
			return t.UTC(), true
		}
	}
	return time.Time{}, false
}

// ParsePast reads when something happened. A bare time means the last one, and "" or "now" gives the zero time.
func ParsePast(s string, now time.Time) (time.Time, error) {
	if strings.EqualFold(strings.TrimSpace(s), "now") {
		s = ""
	}
	t, isBare, err := parseTime(s, now)
	if isBare && t.After(now) {
		t, _, err = parseTime(s, now.AddDate(0, 0, -1))
	}
	return t, err
}

// ParseSpan reads the start of a silence or maintenance, and either its end or its length. Without a
// start, or with "now", it begins now. A start such as "22:00" or "Sat 22:00" means the next one, and such an end
// the first after the start.
func ParseSpan(from, until, length string, now time.Time) (start, end time.Time, err error) {
	if (until == "") == (length == "") {
		return start, end, fmt.Errorf("%w: expected either an end or a length", ErrInvalid)
	}

	if strings.EqualFold(strings.TrimSpace(from), "now") {
		from = ""
	}
	start, err = parseNext(from, now.Truncate(time.Minute))
	if err != nil {
		return start, end, err
	}
	start = cmp.Or(start, now.Truncate(time.Second).UTC())

	if until != "" {
		end, err = parseNext(until, start.Add(time.Second).In(now.Location()))
		return start, end, err
	}
	d, err := parseLength(length)
	return start, start.Add(d), err
}

// parseNext reads a time. A bare one, or one such as "Sat 22:00", means the first that is not before earliest.
func parseNext(s string, earliest time.Time) (time.Time, error) {
	days := 1 // until the same time comes again
	if words := strings.Fields(s); len(words) == 2 {
		if day, ok := parseWeekday(words); ok {
			s, days = words[1], 7
			if ahead := int(day-earliest.Weekday()+7) % 7; ahead > 0 {
				t, _, err := parseTime(s, earliest.AddDate(0, 0, ahead))
				return t, err
			}
		}
	}

	t, isBare, err := parseTime(s, earliest)
	if isBare && t.Before(earliest) {
		t, _, err = parseTime(s, earliest.AddDate(0, 0, days))
	}
	return t, err
}

// parseTime reads a date with a time, or a bare time of the given day. "" gives the zero time.
func parseTime(s string, day time.Time) (t time.Time, isBare bool, err error) {
	s = strings.TrimSpace(s)
	if t, ok := ParseDate(s, day.Location()); ok || s == "" {
		return t, false, nil
	}

	clock, err := time.Parse(clockLayout, s)
	if err != nil {
		return t, false, fmt.Errorf(`%w: %q: expected a time such as 12:15, "2026-11-20 12:15" or 2026-11-20T12:15:00+01:00`,
			ErrInvalid, s)
	}
	t = time.Date(day.Year(), day.Month(), day.Day(), clock.Hour(), clock.Minute(), 0, 0, day.Location())
	return t.UTC(), true, nil
}

var leadingDays = regexp.MustCompile(`^(\d{1,4})d(.*)$`)

// parseLength reads a duration of Go, which may begin with days of 24 hours: 2d, 1d12h.
func parseLength(s string) (time.Duration, error) {
	text := strings.TrimSpace(s)
	if m := leadingDays.FindStringSubmatch(text); m != nil {
		days, _ := strconv.Atoi(m[1]) // four digits
		text = fmt.Sprintf("%dh%s", 24*days, m[2])
	}

	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("%w: %q: expected a length such as 90m, 4h or 2d", ErrInvalid, s)
	}
	return d, nil
}
