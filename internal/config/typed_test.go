package config

import (
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

const plainFile = `accounts:
  inside: {username: canary@xn--mller-kva.test, smtp: mail.xn--mller-kva.test:587, imap: mail.test, smtp_tls: starttls, reuse: true}
  out: {username: canary@outside.test, provider: fastmail}
domains:
  xn--mller-kva.test: {account: inside, outside: [out], gateway: mimecast, interval: 1h30m}
providers:
  mimecast:
    sla: {promise: 99.9, since: 2026-10}
    maintenance: [{from: "2036-12-31 22:00", until: "02:00"}]
destinations:
  room: {type: slack}
alerts: {page: [room], ticket: [room], for: 0s}
history: {keep: 2160h}
zone: Europe/Berlin
`

// meaningOf returns all of a file that decides what the monitor does.
func meaningOf(t *testing.T, text string) []any {
	t.Helper()
	f, err := Parse(FileName, []byte(text))
	if err != nil {
		t.Fatal(err)
	}

	meaning := []any{f.Providers["mimecast"].SLA, f.Destinations, f.Alerts, f.History, f.Zone, f.Location.String(), f.Domains}
	for _, name := range sortedNames(f.Accounts) {
		a := *f.Accounts[name]
		a.Username = "" // a login is sent as it is typed
		meaning = append(meaning, a)
	}
	for _, s := range f.Services {
		meaning = append(meaning, s.Name, s.Provider, s.Path)
		for _, w := range s.Maintenance {
			meaning = append(meaning, w.Start, w.End, f.Providers[w.Provider].SLA)
		}
	}
	return meaning
}

func TestAValueAsPeopleTypeItMeansTheSame(t *testing.T) {
	for _, c := range [][2]string{
		{"xn--mller-kva", "müller"},
		{"  xn--mller-kva.test:", "  Müller.TEST.:"},
		{"starttls", "STARTTLS"},
		{"reuse: true", "reuse: yes"},
		{"fastmail", "Fastmail"},
		{"mimecast", "Mimecast"},
		{"[out]", "out"},
		{"[room]", "room"},
		{"1h30m", "1 hour 30 min"},
		{"99.9", "99.9%"},
		{"99.9", `"99,9 %"`},
		{"2036-12-31 22:00", "31.12.2036 22:00"},
		{"2036-12-31 22:00", "Wed 2036-12-31 21:00 UTC"},
		{`"02:00"}]`, "2am}]"},
		{`[{from: "2036-12-31 22:00", until: "02:00"}]`, `{from: "2036-12-31 22:00", until: "02:00"}`},
		{"2026-10", "10/2026"},
		{"2026-10", "10.2026"},
		{"2026-10", "October 2026"},
		{"slack", "Slack"},
		{"for: 0s", "for: 0"},
		{"2160h", "90d"},
		{"Europe/Berlin", "europe/berlin"},
		{"\n", "\r\n"},
		{"\n", "  \n\n"},
		{"accounts:", "\ufeff---\naccounts:"},
	} {
		typed := strings.ReplaceAll(plainFile, c[0], c[1])
		if typed == plainFile || !reflect.DeepEqual(meaningOf(t, typed), meaningOf(t, plainFile)) {
			t.Errorf("%q does not mean the same as %q", c[1], c[0])
		}
	}
}

func TestAFileFromPowerShellMeansTheSame(t *testing.T) {
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(strings.ReplaceAll(plainFile, "\n", "\r\n"))) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	if !reflect.DeepEqual(meaningOf(t, string(wide)), meaningOf(t, plainFile)) {
		t.Error("the file in UTF-16 has another meaning")
	}
}

func TestAFileThatWasSavedWronglyIsToldTheCause(t *testing.T) {
	for cause, text := range map[string]string{
		"invalid UTF-8":              "# M\xfcller\n" + plainFile,
		"UTF-16 without":             strings.Join(strings.Split(strings.ReplaceAll(plainFile, "\n", "\r\n"), ""), "\x00"),
		"carriage return alone":      strings.ReplaceAll(plainFile, "\n", "\r"),
		"spaces, not tabs":           strings.ReplaceAll(plainFile, "\n  ", "\n\t"),
		"invisible character U+00A0": strings.ReplaceAll(plainFile, "zone: ", "zone:\u00a0"),
	} {
		if _, err := Parse(FileName, []byte(text)); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("got %.200v, want %q", err, cause)
		}
	}
}

func TestNoneMeansNoGateway(t *testing.T) {
	without := meaningOf(t, strings.Replace(plainFile, " gateway: mimecast,", "", 1))
	for _, typed := range []string{"none", "None", "false", "none, bypass: canary@other.test"} {
		if !reflect.DeepEqual(meaningOf(t, strings.Replace(plainFile, "gateway: mimecast", "gateway: "+typed, 1)), without) {
			t.Errorf("gateway: %s does not mean the same as no gateway", typed)
		}
	}
}

func TestNothingIsMisreadSilently(t *testing.T) {
	for _, c := range []struct {
		old, new, cause string
		isRefused       bool
	}{
		{"imap: mail.test", "imap: none", "leave imap out", false},
		{"imap: mail.test", `imap: "993"`, "looks like a port", false},
		{"imap: mail.test", "imap: 993", "looks like a port", true},
		{"gateway: mimecast", "gateway: no", "the name of a company", false},
		{"gateway: mimecast", "gateway: true", "the name of the company", true},
		{"2160h", "0s", "kept for 100 days", false},
		{"2160h", "3 months", "months differ in length", true},
		{"99.9", "99,9%", "a comma ends a value", true},
		{"2026-10", "2026", "expected a month", true},
		{"1h30m", "90", "no unit", true},
		{"Europe/Berlin", "EST", "no summer time", false},
		{"Europe/Berlin", "Etc/GMT+1", "is UTC-01", false},
		{"Europe/Berlin", "PST", "several time zones", true},
		{"2036-12-31", "03/04/2037", "the day or the month", true},
		{"2036-12-31", "tomorrow", "whole date", true},
		{"domains:\n", "domains:\n  MÜLLER.test: {account: inside}\n", "listed twice", true},
	} {
		f, err := Parse(FileName, []byte(strings.Replace(plainFile, c.old, c.new, 1)))
		said := err
		if err == nil {
			said = f.Warnings
		}
		if (err != nil) != c.isRefused || !strings.Contains(said.Error(), c.cause) || strings.Contains(said.Error(), "in quotes") {
			t.Errorf("%q is refused = %t, want %t and %q in:\n%v", c.new, err != nil, c.isRefused, c.cause, said)
		}
	}
}

// The parser's time and memory grow faster than its input, so these must be refused before it runs.
func TestTooMuchIsRefusedBeforeItIsParsed(t *testing.T) {
	for cause, text := range map[string]string{
		"nested too deeply":  strings.Repeat(strings.Repeat("- ", 2000)+"x\n", 250),
		"fields and entries": "{" + strings.Repeat(strings.Repeat("a: b,", 800)+"\n", 200) + "}",
	} {
		if _, err := Parse(FileName, []byte(text)); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("got %.200v, want %q", err, cause)
		}
	}
}
