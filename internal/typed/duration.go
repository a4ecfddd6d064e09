package typed

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// units has the length of each unit. A day has 24 hours, also when the clocks change.
var units = map[string]time.Duration{
	"ms": time.Millisecond,
	"s":  time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
	"d": day, "day": day,
	"w": 7 * day, "wk": 7 * day, "week": 7 * day,
	"y": 365 * day, "yr": 365 * day, "year": 365 * day,
}

var (
	// amount matches a number and its unit, and what separates them from the next. A comma before three digits may
	// separate thousands, so it is not taken for a decimal point.
	amount = regexp.MustCompile(`^(\d+(?:\.\d+|,\d\d?)?)[\s\pZ]*(\pL+)\.?(?:[\s\pZ,]+(?i:and[\s\pZ]+)?)?`)

	bareNumber = regexp.MustCompile(`^\d+([.,]\d+)?$`)
	likeAClock = regexp.MustCompile(`^\d+:\d\d`)
)

var errDuration = errors.New("expected a duration such as 90s, 30min, 1h30m or 2d")

// Duration reads a length of time, such as 90s, 30min, "1 hour 30 minutes", 1.5h or 2d. It takes all that
// time.ParseDuration does, so the result may be negative.
func Duration(s string) (time.Duration, error) {
	s = strings.TrimSpace(s)
	if d, err := time.ParseDuration(s); err == nil {
		return d, nil
	}
	switch {
	case s == "":
		return 0, errDuration
	case bareNumber.MatchString(s):
		return 0, errors.New("the duration has no unit: add s, min, h or d")
	case likeAClock.MatchString(s):
		return 0, errors.New("a colon can divide hours or minutes: write the duration with units, such as 1h30m")
	}

	var sum float64
	for s != "" {
		m := amount.FindStringSubmatch(s)
		if m == nil {
			return 0, errDuration
		}
		unit, err := findUnit(m[2])
		if err != nil {
			return 0, err
		}
		n, _ := strconv.ParseFloat(strings.Replace(m[1], ",", ".", 1), 64) // too large a number becomes infinite
		sum, s = sum+n*float64(unit), s[len(m[0]):]
	}
	if sum >= math.MaxInt64 {
		return 0, errors.New("the duration is too long: expected less than 290 years")
	}
	return time.Duration(math.Round(sum)), nil
}

func findUnit(word string) (time.Duration, error) {
	lower := strings.ToLower(word)
	switch {
	case word == "M":
		return 0, errors.New("a capital M can mean minutes or months: write min, or the number of days")
	case strings.HasPrefix(lower, "mo"):
		return 0, errors.New("months differ in length: write the number of days, such as 30d")
	case units[lower] > 0:
		return units[lower], nil
	case len(lower) > 2 && units[strings.TrimSuffix(lower, "s")] > 0:
		return units[strings.TrimSuffix(lower, "s")], nil
	}
	return 0, errDuration
}
