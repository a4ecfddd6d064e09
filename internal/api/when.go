package api

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"mailquorum/internal/typed"
)

// This file says which moment is meant by a time that somebody has typed, for the commands and for the forms. A time
// without a zone is in the location of now. Each error wraps ErrInvalid, except those of ParseDate.

// justNow is how far a typed time may be on the wrong side of the present, and still be meant as today's. People round
// times, and take a while to type.
const justNow = 15 * time.Minute

// LoadZone returns the time zone that a coordinator has named. It returns UTC for an unknown name.
func LoadZone(name string) *time.Location {
	zone, _ := typed.Zone(name)
	return cmp.Or(zone, time.UTC)
}

// ParseDate reads a time with its whole date, such as "2026-11-20 12:15". The result is in UTC.
func ParseDate(s string, zone *time.Location) (time.Time, error) {
	t, err := typed.ReadTime(s)
	if err == nil && t.Year == 0 {
		err = errors.New(`it needs its whole date, as in "2026-11-20 12:15"`)
	}
	if err != nil {
		return time.Time{}, err
	}
	return t.Next(time.Time{}, time.Time{}.In(zone))
}

// ParsePast reads when something happened. A bare time means the last one, and "" or "now" gives the zero time. A time
// that is just ahead means now.
func ParsePast(s string, now time.Time) (time.Time, error) {
	if isNow(s) {
		return time.Time{}, nil
	}

	at, err := parseTime(s, func(t typed.Time) (time.Time, error) { return t.Last(now.Add(justNow), now) })
	if at.After(now) && at.Sub(now) <= justNow {
		at = now.Truncate(time.Second).UTC()
	}
	return at, err
}

// ParseSpan reads the start of a silence or maintenance, and either its end or its length. Without a
// start, or with "now", it begins now. A start such as "22:00" or "Sat 22:00" means the next one, unless one has only just
// passed. Such an end means the first after the start.
func ParseSpan(from, until, length string, now time.Time) (start, end time.Time, err error) {
	if err := CheckSpan(from, until, length); err != nil {
		return start, end, err
	}

	start = now.Truncate(time.Second).UTC()
	if !isNow(from) {
		earliest := now.Truncate(time.Minute).Add(-justNow)
		if start, err = parseTime(from, func(t typed.Time) (time.Time, error) { return t.Next(earliest, now) }); err != nil {
			return start, end, err
		}
	}

	if until == "" {
		d, err := parseLength(length)
		return start, start.Add(d), err
	}
	end, err = parseTime(until, func(t typed.Time) (time.Time, error) { return t.Next(start.Add(time.Second), now) })
	return start, end, err
}

// CheckSpan returns those errors of ParseSpan that depend neither on the present nor on the monitor's zone.
func CheckSpan(from, until, length string) (err error) {
	onlyRead := func(typed.Time) (time.Time, error) { return time.Time{}, nil }
	switch {
	case (until == "") == (length == ""):
		return fmt.Errorf("%w: expected either an end or a length", ErrInvalid)
	case until == "":
		_, err = parseLength(length)
	default:
		_, err = parseTime(until, onlyRead)
	}

	if !isNow(from) {
		_, ofStart := parseTime(from, onlyRead)
		return cmp.Or(ofStart, err)
	}
	return err
}

func isNow(s string) bool {
	_, is := typed.Keyword(s, "", "now")
	return is
}

// parseTime reads a time, and has choose say which moment it means.
func parseTime(s string, choose func(typed.Time) (time.Time, error)) (at time.Time, err error) {
	t, err := typed.ReadTime(s)
	if err == nil {
		at, err = choose(t)
	}
	if err != nil {
		return at, fmt.Errorf("%w: %q: %v", ErrInvalid, strings.TrimSpace(s), err)
	}
	return at, nil
}

// parseLength reads a duration above zero.
func parseLength(s string) (time.Duration, error) {
	d, err := typed.Duration(s)
	if err == nil && d <= 0 {
		err = errors.New("expected a length above 0, such as 90m, 4h or 2d")
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %q: %v", ErrInvalid, s, err)
	}
	return d, nil
}
