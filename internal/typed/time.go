package typed

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Time is a time of day, with as much of its date and zone as was typed.
type Time struct {
	Year  int        // 0 if it has none
	Month time.Month // 0 if it has no date
	Day   int

	Weekday    time.Weekday
	HasWeekday bool
	Ahead      int // 1 for tomorrow, and -1 for yesterday
	IsRelative bool

	Clock time.Duration // on the wall clock, since midnight
	Zone  string        // an offset, an abbreviation or a name; "" if it has none
}

// timeOfDay matches what stands before a time of day, its hour, minute, second and half of the day, and its zone.
var timeOfDay = regexp.MustCompile(
	`(?i)^(|.*?[\s,]|.*\dT)(\d\d?)(?::(\d\d)(?::(\d\d(?:\.\d+)?))?(?:\s*([ap])\.?m\b\.?)?|\s*([ap])\.?m\b\.?)\s*\(?([^\s()]*)\)?$`)

// remark matches what the commands print after a time that is near.
var remark = regexp.MustCompile(` \((yesterday|today|tomorrow)\)$`)

var errTime = errors.New(`expected a time such as 12:15, "2026-11-20 12:15" or 2026-11-20T12:15:00+01:00`)

// ReadTime reads a time such as 22:00, 10pm, "Sat 22:00", "tomorrow 22:00", "31.12.2026 22:00", "2 Jan, 22:00 UTC", or
// one of RFC 3339.
func ReadTime(s string) (t Time, err error) {
	s = remark.ReplaceAllString(strings.Join(strings.Fields(s), " "), "")
	m := timeOfDay.FindStringSubmatch(s)
	if m == nil {
		if err := t.readDay(s); err == nil && s != "" {
			return t, errors.New("it has no time of day: add one, such as 00:00")
		}
		return t, errTime
	}

	hour, _ := strconv.Atoi(m[2])
	minute, _ := strconv.Atoi(cmp.Or(m[3], "0"))
	seconds, _ := time.ParseDuration(cmp.Or(m[4], "0") + "s")
	half := strings.ToLower(m[5] + m[6])
	if hour > 23 || minute > 59 || seconds >= time.Minute || half != "" && (hour == 0 || hour > 12) {
		return t, errTime
	}
	if half != "" {
		hour = hour%12 + map[string]int{"p": 12}[half]
	}

	t.Clock, t.Zone = time.Duration(hour)*time.Hour+time.Duration(minute)*time.Minute+seconds, m[7]
	date := m[1]
	if !strings.HasSuffix(date, " ") { // the T of RFC 3339
		date = strings.TrimRight(date, "Tt")
	}
	return t, t.readDay(date)
}

// Date reads a day with its year, such as 2028-03-31 or "31 March 2028". It returns its midnight in UTC.
func Date(s string) (time.Time, error) {
	var t Time
	err := t.readDay(s)
	if errors.Is(err, errTime) || err == nil && t.Year == 0 {
		err = errors.New("expected a day such as 2028-03-31")
	}
	if err != nil {
		return time.Time{}, err
	}
	return t.Next(time.Time{}, time.Time{})
}

// dateLayouts are the ways of writing a date that cannot be misread. Commas have become spaces.
var dateLayouts = []string{
	"2006-1-2", "2006/1/2", "2.1.2006", "2. 1. 2006",
	"2 Jan 2006", "2 January 2006", "2. Jan 2006", "2. January 2006", "2-Jan-2006", "Jan 2 2006", "January 2 2006",
	"2 Jan", "2 January", "Jan 2", "January 2",
}

var (
	dayAndMonth = regexp.MustCompile(`^(\d\d?)[/-](\d\d?)[/-](\d{4})$`)
	shortYear   = regexp.MustCompile(`^\d\d?[./-]\d\d?[./-]\d\d$`)
)

// readDay reads what stands before the time of day.
func (t *Time) readDay(s string) error {
	words := strings.Fields(strings.ReplaceAll(s, ",", " "))
	if n := len(words); n > 0 && strings.EqualFold(words[n-1], "at") {
		words = words[:n-1]
	}
	for len(words) > 0 && t.readWord(words[0]) {
		words = words[1:]
	}

	s = strings.Join(words, " ")
	if m := dayAndMonth.FindStringSubmatch(s); m != nil {
		first, _ := strconv.Atoi(m[1])
		second, _ := strconv.Atoi(m[2])
		if first != second && max(first, second) <= 12 {
			return errors.New("the day or the month may come first in that date: write it as YEAR-MONTH-DAY, such as 2027-04-03")
		}
		s = fmt.Sprintf("%s-%d-%d", m[3], min(first, second), max(first, second))
	}

	for _, layout := range dateLayouts {
		if date, err := time.Parse(layout, s); err == nil {
			t.Year, t.Month, t.Day = date.Date()
			return nil
		}
	}
	switch {
	case s == "":
		return nil
	case shortYear.MatchString(s):
		return errors.New("any of the three numbers may be the year: write the date as YEAR-MONTH-DAY, such as 2027-04-03")
	}
	return errTime
}

// readWord reads a day of the week or a word such as tomorrow, and reports whether it was one. Each may stand once.
func (t *Time) readWord(word string) bool {
	if day, isDay := Weekday(word); isDay && !t.HasWeekday {
		t.Weekday, t.HasWeekday = day, true
		return true
	}

	ahead, isRelative := map[string]int{"yesterday": -1, "today": 0, "tomorrow": 1}[strings.ToLower(word)]
	if !isRelative || t.IsRelative {
		return false
	}
	t.Ahead, t.IsRelative = ahead, true
	return true
}

// Weekday reads a day of the week, which may be cut short after three letters or more.
func Weekday(word string) (time.Weekday, bool) {
	word = strings.ToLower(strings.TrimRight(word, ".,"))
	for day := time.Sunday; day <= time.Saturday && len(word) >= 3; day++ {
		if strings.HasPrefix(strings.ToLower(day.String()), word) {
			return day, true
		}
	}
	return 0, false
}

// Recurs reports whether the time comes again each day or week, because it names no single day.
func (t Time) Recurs() bool { return t.Month == 0 && !t.IsRelative }

// Next returns the first such time that is not before earliest, or else the only one. Words such as tomorrow count from
// now, whose location is the usual zone. The result is in UTC.
func (t Time) Next(earliest, now time.Time) (time.Time, error) { return t.find(earliest, now, 1) }

// Last is the opposite of Next. It returns the last such time that is not after latest.
func (t Time) Last(latest, now time.Time) (time.Time, error) { return t.find(latest, now, -1) }

// find goes through the days from a limit on, in a direction.
func (t Time) find(limit, now time.Time, direction int) (time.Time, error) {
	zone, err := t.findZone(now)
	if err != nil {
		return time.Time{}, err
	}

	fits := func(at time.Time) bool { return !t.HasWeekday || at.Weekday() == t.Weekday }
	if !t.Recurs() {
		at := t.on(t.findDate(now.In(zone)), zone)
		if !fits(at) {
			return time.Time{}, fmt.Errorf("that day is a %s: correct the date or the day of the week", at.Weekday())
		}
		return t.applyAbbreviation(at)
	}

	for date := limit.In(zone); ; date = date.AddDate(0, 0, direction) {
		if at := t.on(date, zone); fits(at) && at.Compare(limit) != -direction {
			return t.applyAbbreviation(at)
		}
	}
}

// findDate returns a time on the only day that t names. A date without a year is the nearest such date.
func (t Time) findDate(now time.Time) time.Time {
	if t.Month == 0 {
		return now.AddDate(0, 0, t.Ahead)
	}

	date := time.Date(cmp.Or(t.Year, now.Year()), t.Month, t.Day, 12, 0, 0, 0, now.Location())
	if distance := date.Sub(now); t.Year == 0 && distance.Abs() > 183*day {
		return date.AddDate(-cmp.Compare(distance, 0), 0, 0)
	}
	return date
}

func (t Time) on(date time.Time, zone *time.Location) time.Time {
	return time.Date(date.Year(), date.Month(), date.Day(), 0, 0, int(t.Clock/time.Second), int(t.Clock%time.Second), zone)
}

// findZone returns the zone of the time. An abbreviation must be one of the usual zone: see applyAbbreviation.
func (t Time) findZone(now time.Time) (*time.Location, error) {
	switch {
	case offsetOf(t.Zone) != nil:
		return offsetOf(t.Zone), nil
	case t.Zone == "", abbreviation.MatchString(t.Zone):
		return now.Location(), nil
	}
	return Zone(t.Zone)
}

// applyAbbreviation checks a time against the abbreviation of its zone, if one was typed. That also chooses between the
// two equal hours of the night in which the clocks go back. The result is in UTC.
func (t Time) applyAbbreviation(at time.Time) (time.Time, error) {
	if !abbreviation.MatchString(t.Zone) || offsetOf(t.Zone) != nil {
		return at.UTC(), nil
	}

	for _, shift := range []time.Duration{0, -time.Hour, time.Hour} {
		other := at.Add(shift)
		if name, _ := other.Zone(); strings.EqualFold(name, t.Zone) && other.Hour() == at.Hour() {
			return other.UTC(), nil
		}
	}
	return time.Time{}, fmt.Errorf("the monitor's clocks show %s at that time, and another abbreviation can stand for several "+
		"time zones: leave it out, or write an offset such as -05:00", at.Format("MST"))
}

var (
	monthLayouts = []string{"2006-1", "2006/1", "1/2006", "1.2006", "1-2006", "Jan 2006", "January 2006", "Jan-2006"}
	quarter      = regexp.MustCompile(`(?i)^(?:(\d{4})[ /-]?Q([1-4])|Q([1-4])[ /-]?(\d{4}))$`)
)

// Months reads a month (2026-11, 11/2026, "November 2026"), a quarter (2026-Q4, "Q4 2026") or a year. It returns its first
// midnight in UTC, and its number of months.
func Months(s string) (begin time.Time, n int, err error) {
	s = strings.Join(strings.Fields(s), " ")
	for _, layout := range monthLayouts {
		if begin, err := time.Parse(layout, s); err == nil {
			return begin, 1, nil
		}
	}
	if begin, err := time.Parse("2006", s); err == nil {
		return begin, 12, nil
	}

	m := quarter.FindStringSubmatch(s)
	if m == nil {
		return begin, 0, errors.New("expected a month, a quarter or a year, such as 2026-11, 2026-Q4 or 2026")
	}
	year, _ := strconv.Atoi(m[1] + m[4])
	number, _ := strconv.Atoi(m[2] + m[3])
	return time.Date(year, time.Month(3*number-2), 1, 0, 0, 0, 0, time.UTC), 3, nil
}
