package typed

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // a zone that passes on one host must pass on all, also in the image
)

var (
	wordOfZone   = regexp.MustCompile(`[a-z]+`)
	abbreviation = regexp.MustCompile(`^[A-Za-z]{2,5}$`)
	utcOffset    = regexp.MustCompile(`^(?i:UTC|GMT)?([+-])(\d\d?):?(\d\d)?$`)
)

// Zone reads the name of a time zone, such as Europe/London, in any letter case. "" is UTC.
func Zone(name string) (*time.Location, error) {
	spelled := wordOfZone.ReplaceAllStringFunc(strings.ToLower(strings.Join(strings.Fields(name), "_")), spellInZone)
	for _, candidate := range []string{name, spelled, strings.ToUpper(name)} {
		if zone, err := time.LoadLocation(candidate); err == nil && candidate != "Local" {
			return zone, nil
		}
	}

	switch {
	case utcOffset.MatchString(name):
		return nil, errors.New("an offset does not say when the clocks change: expected a name such as Europe/London")
	case abbreviation.MatchString(name):
		return nil, errors.New("an abbreviation can stand for several time zones: expected a name such as Europe/London")
	}
	return nil, errors.New("unknown time zone: expected a name such as Europe/London")
}

// spellInZone writes a word as the names of the zones have it.
func spellInZone(word string) string {
	switch word {
	case "of", "es", "au":
		return word
	case "us", "utc", "gmt":
		return strings.ToUpper(word)
	}
	return strings.ToUpper(word[:1]) + word[1:]
}

// offsetOf returns the zone of a word such as Z, UTC, +01:00 or UTC-5, or nil.
func offsetOf(word string) *time.Location {
	if _, isUTC := Keyword(word, "Z", "UTC", "GMT"); isUTC {
		return time.UTC
	}

	m := utcOffset.FindStringSubmatch(word)
	if m == nil {
		return nil
	}
	hours, _ := strconv.Atoi(m[1] + m[2])
	minutes, _ := strconv.Atoi(m[1] + "0" + m[3])
	if hours < -12 || hours > 14 || max(minutes, -minutes) > 59 {
		return nil
	}
	return time.FixedZone(word, 3600*hours+60*minutes)
}
