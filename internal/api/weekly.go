package api

import (
	"cmp"
	"fmt"
	"iter"
	"strings"
	"time"

	"mailquorum/internal/typed"
)

const (
	oneDay  = 24 * time.Hour
	oneWeek = 7 * oneDay
)

// Weekly is a time of each week. It follows the wall clock of its zone, so it lasts an hour more or less
// when the clocks change. The zero value means none.
type Weekly struct {
	Zone  string        `json:"Zone"`  // such as Europe/London
	Start time.Duration `json:"Start"` // on the wall clock, since Sunday 00:00; End may be in the next week
	End   time.Duration `json:"End"`
}

// IsWeekly reports whether a text begins with a day of the week, and has no date.
func IsWeekly(s string) bool {
	first, _, _ := strings.Cut(strings.TrimSpace(s), " ")
	_, isDay := typed.Weekday(first)
	t, _ := typed.ReadTime(s)
	return isDay && t.Recurs()
}

// ParseWeekly reads a start such as "Sat 22:00" or "Saturday 22:00 Europe/London", and an end such as
// "Sun 02:00". An end without a day means the first such time after the start. zone is the default.
func ParseWeekly(from, until string, zone *time.Location) (Weekly, error) {
	start, ofStart := typed.ReadTime(from)
	end, ofEnd := typed.ReadTime(until)
	period := oneWeek
	if !end.HasWeekday {
		end.Weekday, period = start.Weekday, oneDay
	}

	sinceSunday := func(t typed.Time) time.Duration {
		return time.Duration(t.Weekday)*oneDay + t.Clock.Truncate(time.Minute)
	}
	w := Weekly{Start: sinceSunday(start), End: sinceSunday(end)}
	isOfWeek := start.HasWeekday && start.Recurs() && end.Recurs() && (end.Zone == "" || end.Zone == start.Zone)
	if ofStart != nil || ofEnd != nil || !isOfWeek || w.Start == w.End {
		return Weekly{}, fmt.Errorf(`from %q until %q: expected two times of the week, such as "Sat 22:00" and "Sun 02:00"`,
			from, until)
	}
	if w.End < w.Start {
		w.End += period
	}

	zone, err := typed.Zone(cmp.Or(start.Zone, zone.String()))
	if err != nil {
		return Weekly{}, fmt.Errorf("%q: %w", start.Zone, err)
	}
	w.Zone = zone.String()
	return w, nil
}

// Occurrences yields the start and end, in UTC, of each occurrence that overlaps [from, to).
func (w Weekly) Occurrences(from, to time.Time) iter.Seq2[time.Time, time.Time] {
	first := from.In(LoadZone(w.Zone))
	at := func(sunday int, offset time.Duration) time.Time {
		return time.Date(first.Year(), first.Month(), sunday, 0, int(offset.Minutes()), 0, 0, first.Location()).UTC()
	}

	return func(yield func(start, end time.Time) bool) {
		for sunday := first.Day() - int(first.Weekday()) - 7; at(sunday, w.Start).Before(to); sunday += 7 {
			start := at(sunday, w.Start)
			end := at(sunday, w.End)
			if end.After(from) && end.After(start) && !yield(start, end) {
				return
			}
		}
	}
}
