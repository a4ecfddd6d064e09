package api

import (
	"fmt"
	"time"

	"mailquorum/internal/typed"
)

// Period is some whole months of the calendar.
type Period struct {
	Begin  time.Time // the first midnight, UTC
	Months int
}

// ParsePeriod reads a month (2026-11), a quarter (2026-Q4) or a year (2026). The error wraps ErrInvalid.
func ParsePeriod(s string) (Period, error) {
	begin, months, err := typed.Months(s)
	if err != nil {
		return Period{}, fmt.Errorf("%w: %q: %v", ErrInvalid, s, err)
	}
	return Period{begin, months}, nil
}

// MonthOf returns the month in which a time lies, by its own time zone.
func MonthOf(t time.Time) Period {
	return Period{time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.UTC), 1}
}

// BeginIn returns the period's first midnight in a time zone.
func (p Period) BeginIn(zone *time.Location) time.Time {
	return time.Date(p.Begin.Year(), p.Begin.Month(), 1, 0, 0, 0, 0, zone)
}

// String returns the form that ParsePeriod reads.
func (p Period) String() string {
	switch p.Months {
	case 12:
		return p.Begin.Format("2006")
	case 3:
		return fmt.Sprintf("%d-Q%d", p.Begin.Year(), (p.Begin.Month()+2)/3)
	}
	return p.Begin.Format("2006-01")
}

// Months returns the months in which an incident has had trouble. Its String is only right if they are one.
func (in Incident) Months(now time.Time, zone *time.Location) Period {
	end := in.Onset
	if in.Closed.IsZero() {
		end = now
	}
	for _, s := range in.Spans {
		if s.State != Unknown && s.To.After(end) {
			end = s.To.Add(-time.Nanosecond)
		}
	}

	p := MonthOf(in.Onset.In(zone))
	for last := MonthOf(end.In(zone)); p.Begin.AddDate(0, p.Months-1, 0).Before(last.Begin); {
		p.Months++
	}
	return p
}
