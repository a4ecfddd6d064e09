package typed

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/duration"
)

// check compares a result with a value, or its error with a part of a text that begins with "!".
func check(t *testing.T, input string, got any, err error, want string) {
	t.Helper()
	if cause, isRefused := strings.CutPrefix(want, "!"); isRefused {
		if err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q gives %v (%v), want an error with %q", input, got, err, cause)
		}
	} else if err != nil || fmt.Sprint(got) != want {
		t.Errorf("%q gives %v (%v), want %s", input, got, err, want)
	}
}

func TestDuration(t *testing.T) {
	for input, want := range map[string]string{
		"90s": "1m30s", "0": "0s", "1h30m": "1h30m0s", "-5m": "-5m0s", "250ms": "250ms", "12 ms": "12ms",
		"2d": "48h0m0s", "1d12h": "36h0m0s", "1w": "168h0m0s", "1 year": "8760h0m0s",
		"1 hour": "1h0m0s", "1H": "1h0m0s", "30min": "30m0s", "30 Mins": "30m0s", "5 min.": "5m0s", " 2 hrs ": "2h0m0s",
		"1h 30m": "1h30m0s", "1 hour, 30 minutes": "1h30m0s", "1 hour and 30 minutes": "1h30m0s",
		"1.5 days": "36h0m0s", "1,5h": "1h30m0s", "2\u00a0h": "2h0m0s",

		"": "!expected", "soon": "!expected", "5 parsecs": "!expected", "h": "!expected", "1h 30": "!expected", "5ss": "!expected",
		"1,500s": "!expected", "30": "!no unit", "1:30": "!colon", "1M": "!minutes or months", "3 months": "!differ in length",
		"300y": "!too long", strings.Repeat("9", 400) + "d": "!too long",
	} {
		got, err := Duration(input)
		check(t, input, got, err, want)
	}
}

func TestEachPrintedDurationCanBePastedBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := time.Duration(rapid.Int64Range(0, int64(400*day)).Draw(t, "duration"))
		if got, err := Duration(duration.FormatSetting(d)); got != d {
			t.Errorf("the setting %s is read as %v (%v)", duration.FormatSetting(d), got, err)
		}
		for _, style := range []duration.Style{duration.Words, duration.Short, duration.Precise, duration.Compact} {
			text := duration.Format(d, style)
			if got, err := Duration(text); err != nil || (got-d).Abs() > max(time.Second, d/2) {
				t.Errorf("%v is printed as %q, and that is read as %v (%v)", d, text, got, err)
			}
		}
	})
}

func TestTime(t *testing.T) {
	berlin, _ := Zone("Europe/Berlin")
	now := time.Date(2027, 3, 3, 12, 0, 0, 0, berlin) // a Wednesday
	for input, want := range map[string]string{
		"22:00": "2027-03-03 21:00", "9:05": "2027-03-04 08:05", "12:00": "2027-03-03 11:00", "22:00:00": "2027-03-03 21:00",
		"10pm": "2027-03-03 21:00", "10:30 P.M.": "2027-03-03 21:30", "12am": "2027-03-03 23:00", "12 pm": "2027-03-03 11:00",
		"Sat 22:00": "2027-03-06 21:00", "wednesday 11:00": "2027-03-10 10:00", "Sat 22:00 europe/london": "2027-03-06 22:00",
		"tomorrow 22:00": "2027-03-04 21:00", "Today at 8am": "2027-03-03 07:00", "yesterday 22:00": "2027-03-02 21:00",
		"22:00 UTC": "2027-03-03 22:00", "22:00 +05:30": "2027-03-03 16:30", "22:00 UTC-5": "2027-03-04 03:00",
		"10pm -0330": "2027-03-04 01:30", "22:00 CET": "2027-03-03 21:00",

		"2027-07-01 22:00": "2027-07-01 20:00", "2027-07-01T22:00": "2027-07-01 20:00",
		"2027-07-01T22:00:00.5Z": "2027-07-01 22:00", "2027-07-01T22:00:00+01:00": "2027-07-01 21:00",
		"31.12.2036 22:00": "2036-12-31 21:00", "31/12/2036 22:00": "2036-12-31 21:00", "12/31/2036 10:00 PM": "2036-12-31 21:00",
		"4/4/2027 22:00": "2027-04-04 20:00", "March 6, 2027 22:00": "2027-03-06 21:00", "6 Mar 2027, 22:00:05": "2027-03-06 21:00",
		"Sat 2027-03-06 22:00 CET": "2027-03-06 21:00", "Wed 2027-03-03 22:00 CET (today)": "2027-03-03 21:00",
		"2 Jan, 15:04 CET": "2027-01-02 14:04", "30 Dec 15:04": "2026-12-30 14:04",
		"2027-10-31 02:30 CEST": "2027-10-31 00:30", "2027-10-31 02:30 CET": "2027-10-31 01:30",

		"03/04/2027 22:00": "!the day or the month", "03.04.27 22:00": "!the year", "2027-03-06": "!no time of day",
		"Fri 2027-03-06 22:00": "!is a Saturday", "22:00 EST": "!several time zones", "2027-07-01 22:00 CET": "!show CEST",
		"22:00 Mars/Olympus": "!unknown time zone", "2027-02-30 22:00": "!expected", "25:00": "!expected", "13pm": "!expected",
		"22": "!expected", "": "!expected", "soon 22:00": "!expected", "Sat Sun 22:00": "!expected", "22:00 +25:00": "!offset",
	} {
		read, err := ReadTime(input)
		var at time.Time
		if err == nil {
			at, err = read.Next(now, now)
		}
		check(t, input, at.Format("2006-01-02 15:04"), err, want)
	}
}

func TestEachPrintedTimeCanBePastedBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		zone, _ := Zone(rapid.SampledFrom([]string{"UTC", "Europe/London", "America/Sao_Paulo", "Asia/Kathmandu"}).Draw(t, "zone"))
		at := time.Unix(60*rapid.Int64Range(29e6, 31e6).Draw(t, "minute"), 0).In(zone)
		for _, layout := range []string{
			time.RFC3339, "Mon 2006-01-02 15:04 MST", "2006-01-02 15:04:05 MST", "2 Jan 15:04 MST", "2 January 2006, 15:04 MST",
			"Mon 2 Jan, 15:04:05 MST", "15:04 MST",
		} {
			read, err := ReadTime(at.Format(layout))
			if got, _ := read.Last(at.Add(2*time.Hour), at); err != nil || !got.Equal(at) {
				t.Errorf("%q is read as %v (%v)", at.Format(layout), got, err)
			}
		}
	})
}

func TestZone(t *testing.T) {
	for input, want := range map[string]string{
		"": "UTC", "utc": "UTC", "europe/berlin": "Europe/Berlin", "AMERICA/NEW YORK": "America/New_York", "cet": "CET",
		"us/eastern": "US/Eastern", "america/port-au-prince": "America/Port-au-Prince", "Antarctica/McMurdo": "Antarctica/McMurdo",
		"Local": "!", "local": "!", "PST": "!several time zones", "UTC+1": "!clocks change", "Berlin": "!unknown",
	} {
		got, err := Zone(input)
		check(t, input, got, err, want)
	}
}

func TestMonths(t *testing.T) {
	for input, want := range map[string]string{
		"2026-11": "2026-11 1", "11/2026": "2026-11 1", "1.2026": "2026-01 1", "november 2026": "2026-11 1",
		"2026-Q4": "2026-10 3", "q1 2026": "2026-01 3", "2026": "2026-01 12",
		"2026-13": "!expected", "11/26": "!expected", "2026-Q5": "!expected", "": "!expected",
	} {
		begin, n, err := Months(input)
		check(t, input, fmt.Sprint(begin.Format("2006-01"), " ", n), err, want)
	}
}

func TestPercent(t *testing.T) {
	for input, want := range map[string]string{
		"99.9": "99.9", "99.9%": "99.9", "99,95 %": "99.95", "100": "100", "0": "0",
		"101": "!expected", "-1": "!expected", "%": "!expected", "NaN": "!expected",
	} {
		got, err := Percent(input)
		check(t, input, got, err, want)
	}
}

func TestNames(t *testing.T) {
	for input, want := range map[string]string{
		"Example.COM.": "example.com", " Müller.test": "xn--mller-kva.test", "example.com-Inbound": "example.com-inbound",
	} {
		check(t, input, Name(input), nil, want)
	}
	for input, want := range map[string]string{
		"Ann@Example.COM": "Ann@Example.COM", "Ann@müller.test": "Ann@xn--mller-kva.test",
		"mail.müller.test:587": "mail.xn--mller-kva.test:587", "[::1]:25": "[::1]:25",
	} {
		check(t, input, Host(input), nil, want)
	}
}

func TestText(t *testing.T) {
	for input, want := range map[string]string{
		"aü": "aü", "\ufeffaü": "aü", "\xff\xfea\x00\xfc\x00": "aü", "\xfe\xff\x00a\x00\xfc": "aü", "a\xfc": "a\xfc", "": "",
	} {
		check(t, input, string(Text([]byte(input))), nil, want)
	}
}

func TestDates(t *testing.T) {
	for text, want := range map[string]string{
		"2028-03-31": "2028-03-31T00:00:00Z", "31.3.2028": "2028-03-31T00:00:00Z", "3/31/2028": "2028-03-31T00:00:00Z",
		"Fri, 31 March 2028": "2028-03-31T00:00:00Z", "Mon 2028-03-31": "is a Friday", "03/04/2028": "the day or the month",
		"31 March": "expected a day", "tomorrow": "expected a day", "2028-02-30": "expected a day", "": "expected a day",
	} {
		day, err := Date(text)
		got := day.Format(time.RFC3339)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q reads as %s, want %s", text, got, want)
		}
	}
}
