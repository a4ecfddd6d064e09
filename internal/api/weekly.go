package api

import (
	"fmt"
	"iter"
	"strings"
	"time"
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

// IsWeekly reports whether a text begins with a day of the week.
func IsWeekly(s string) bool {
	_, ok := parseWeekday(strings.Fields(s))
	return ok
}

// ParseWeekly reads a start such as "Sat 22:00" or "Saturday 22:00 Europe/London", and an end such as
// "Sun 02:00". An end without a day means the first such time after the start. zone is the default.
func ParseWeekly(from, until string, zone *time.Location) (w Weekly, err error) {
	w.Zone = zone.String()
	start := strings.Fields(from)
	if len(start) == 3 {
		w.Zone = start[2]
		start = start[:2]
	}
	if _, err := time.LoadLocation(w.Zone); err != nil || w.Zone == "Local" {
		return Weekly{}, fmt.Errorf("unknown time zone %q: expected a name such as Europe/London", w.Zone)
	}

	end := strings.Fields(until)
	period := oneWeek
	if len(end) == 1 && len(start) > 0 {
		end = []string{start[0], end[0]}
		period = oneDay
	}

	var isStart, isEnd bool
	w.Start, isStart = parseTimeOfWeek(start)
	w.End, isEnd = parseTimeOfWeek(end)
	if !isStart || !isEnd || w.Start == w.End {
		return Weekly{}, fmt.Errorf(`from %q until %q: expected two times of the week, such as "Sat 22:00" and "Sun 02:00"`,
			from, until)
	}
	if w.End < w.Start {
		w.End += period
	}
	return w, nil
}

// parseTimeOfWeek reads a day and a time, and returns the time since Sunday 00:00.
func parseTimeOfWeek(words []string) (time.Duration, bool) {
	day, ok := parseWeekday(words)
	if !ok || len(words) != 2 {
		return 0, false
	}

	clock, err := time.Parse(clockLayout, words[1])
	sinceMidnight := time.Duration(clock.Hour())*time.Hour + time.Duration(clock.Minute())*time.Minute
	return time.Duration(day)*oneDay + sinceMidnight, err == nil
}

// parseWeekday reads the first word.
func parseWeekday(words []string) (time.Weekday, bool) {
	for day := time.Sunday; day <= time.Saturday && len(words) > 0; day++ {
		if strings.EqualFold(words[0], day.String()) || strings.EqualFold(words[0], day.String()[:3]) {
			return day, true
		}
	}
	return 0, false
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
