package config

import (
	"slices"
	"strings"
	"testing"
)

const fileWithoutSlips = `accounts:
  inside: {username: canary@example.com, smtp: mail.example.com, imap: mail.example.com}
  out: {username: canary@example.org, smtp: mail.example.org, imap: mail.example.org}
domains:
  example.com: {account: inside, outside: [out], gateway: mimecast}
`

// Each of these slips later costs alerts or a claim. It gets a warning and no error, since a file in use may have it.
func TestACostlySlipIsNotTakenInSilence(t *testing.T) {
	provider := func(fields string) string { return fileWithoutSlips + "providers: {mimecast: {" + fields + "}}\n" }
	domain := func(fields string) string { return strings.Replace(fileWithoutSlips, "gateway: mimecast", fields, 1) }
	before := directory{FileName: fileWithoutSlips}.parse(t)

	for text, want := range map[string]int{
		provider("maintenance: [{from: Sat 22:00, until: Sat 02:00}]"):               1,
		provider("maintenance: [{from: Sat 22:00, until: Sun 02:00}]"):               0,
		provider("maintenance: [{from: Sat 22:00, until: '02:00'}]"):                 0,
		provider("maintenance: [{from: Fri 18:00, until: Mon 18:00}]"):               0,
		provider("maintenance: [{from: Fri 18:00, until: Mon 18:01}]"):               1,
		provider("maintenance: [{from: 2027-03-01 22:00, until: 2027-03-07 02:00}]"): 0,
		domain("maintenance: [{from: Sun 02:00, until: Sat 22:00}]"):                 1,

		provider("sla: {promise: 0}"):                                      0,
		provider("sla: {promise: 0.999}"):                                  1,
		provider("sla: {promise: 49.9}"):                                   1,
		provider("sla: {promise: 50}"):                                     0,
		provider("sla: {promise: 99.9, credits: [{below: 0.99, due: x}]}"): 1,
		provider("sla: {promise: 99.9, credits: [{below: 95, due: x}]}"):   0,

		domain("gateway: none"):        0,
		domain("gateway: 'no'"):        1,
		domain("gateway: nospamproxy"): 0,
	} {
		f := directory{FileName: text}.parse(t)
		if got := len(f.Warnings) - len(before.Warnings); got != want {
			t.Errorf("%s has %d further warnings, want %d:\n%v", text, got, want, f.Warnings)
		}
	}
}

func TestDescribeSaysHowLongAlertsAreOff(t *testing.T) {
	f := directory{FileName: fileWithoutSlips + `  example.net:
    account: inside
    address: canary@example.net
    maintenance: [{from: Sat 22:00, until: "02:30"}]
routes:
  own: {from: out, to: out, maintenance: [{from: Mon 08:00 Asia/Tokyo, until: "08:20"}]}
zone: Europe/Berlin
providers:
  mimecast:
    maintenance:
      - {from: Sat 22:00, until: Sat 02:00}
      - {from: "2027-03-27T21:00:00Z", until: "04:00"} # the clocks change
`}.parse(t)

	want := []string{
		"domain example.net: maintenance from Saturday 22:00 until Sunday 02:30 (Europe/Berlin) " +
			"turns alerts off for 4 hours 30 minutes a week",
		"route own: maintenance from Monday 08:00 until Monday 08:20 (Asia/Tokyo) turns alerts off for 20 minutes a week",
		"provider mimecast: maintenance from Saturday 22:00 until Saturday 02:00 (Europe/Berlin) " +
			"turns alerts off for 148 hours a week",
		"provider mimecast: maintenance from 2027-03-27 22:00 until 2027-03-28 04:00 (Europe/Berlin) " +
			"turns alerts off once, for 5 hours",
	}
	got := slices.DeleteFunc(f.Describe(), func(s string) bool { return !strings.Contains(s, "maintenance") })
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// Quotes would only lead to the next error, so the first one lists the values.
func TestABooleanOrNumberIsToldTheAllowedValues(t *testing.T) {
	account := func(fields string) string {
		return strings.Replace(fileWithoutSlips, "inside: {", "inside: {"+fields+", ", 1)
	}
	for text, want := range map[string]string{
		account("smtp_tls: VALUE"):                                                  "implicit, starttls or",
		account("imap_tls: VALUE"):                                                  "implicit, starttls or",
		account("mechanism: VALUE"):                                                 "plain or login",
		account("oauth: {method: VALUE}"):                                           "key, secret or browser",
		fileWithoutSlips + "destinations: {room: {type: VALUE}}":                    "pagerduty",
		fileWithoutSlips + "log: {level: VALUE}":                                    "debug, info, warn or error",
		fileWithoutSlips + "log: {format: VALUE}":                                   "auto, text or json",
		fileWithoutSlips + "providers: {mimecast: {sla: {like: VALUE}}}":            "plain, microsoft, google or mimecast",
		fileWithoutSlips + "regions: {eu: {address: mon.example.net, jobs: VALUE}}": "agent, coordinator or both",
	} {
		for _, value := range []string{"true", "false", "465", "1.2"} {
			text := strings.Replace(text, "VALUE", value, 1)
			_, err := Parse(FileName, []byte(text))
			problems, _ := err.(Problems)
			if len(problems) != 1 || !strings.Contains(problems[0].Text, want) {
				t.Errorf("%s\ngives %v\nwant one error with %q", text, err, want)
			}
		}
	}
}
