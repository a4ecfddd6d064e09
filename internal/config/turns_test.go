package config

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/roster"
)

// manyDomains returns a file with n domains at one mailbox provider. fields gives those of each.
func manyDomains(regions, n int, fields func(i int) string) []byte {
	text := "regions:\n"
	for i := range regions {
		text += fmt.Sprintf("  r%d: {address: r%[1]d.test}\n", i)
	}
	text += "accounts:\n"
	for _, name := range []string{"one", "two"} {
		text += fmt.Sprintf("  %s: {username: canary@%[1]s.test, smtp: mail.%[1]s.test, imap: mail.%[1]s.test}\n", name)
	}
	for i := range n {
		text += fmt.Sprintf("  d%03d: {username: canary@d%03[1]d.test, smtp: mail.tenant.test, imap: mail.tenant.test}\n", i)
	}
	text += "domains:\n"
	for i := range n {
		text += fmt.Sprintf("  d%03d.test: {account: d%03[1]d, outside: [one, two], %s}\n", i, fields(i))
	}
	return []byte(text)
}

func behindAcme(int) string { return "gateway: acme" }

// Whatever the file says, the schedule and all regions' reserves together stay within each limit.
func TestNoLimitIsOverspent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		regions := rapid.IntRange(1, 9).Draw(t, "regions")
		text := manyDomains(regions, rapid.IntRange(1, 30).Draw(t, "domains"), func(int) string {
			return "gateway: acme, interval: " + rapid.SampledFrom([]string{"5s", "1m", "2m", "1h"}).Draw(t, "interval")
		})
		f, err := Parse(FileName, text)
		if err != nil {
			t.Fatal(err)
		}

		scheduled := map[string]float64{}
		reserves := map[string]int{}
		for _, s := range f.Services {
			for _, r := range s.Routes {
				for _, reserve := range r.Pace.Reserves {
					scheduled[reserve.Name] += float64(roster.Day) / float64(f.intervalOf(s, r))
					reserves[reserve.Name] = reserve.Size
				}
			}
		}

		for name, n := range scheduled {
			limit := 500.0
			if strings.HasPrefix(name, "d") {
				limit = 700
			}
			if most := n + float64(regions*reserves[name]); most > limit {
				t.Fatalf("%s up to %.0f messages a day, want at most %.0f", name, most, limit)
			}
		}
	})
}

func TestTheDefaultPaceOfADomain(t *testing.T) {
	f, err := Parse(FileName, manyDomains(3, 1, behindAcme))
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []time.Duration{140 * time.Second, 4 * time.Minute, 16 * time.Minute} {
		if s := f.Services[i]; s.Interval != want {
			t.Errorf("%s: a test message every %v, want %v", s.Name, s.Interval, want)
		}
	}
}

func TestTheLimitOfDomains(t *testing.T) {
	for regions, limit := range map[int]int{9: 500} {
		if _, err := Parse(FileName, manyDomains(regions, limit, behindAcme)); err != nil {
			t.Errorf("%d regions, %d domains: %v", regions, limit, err)
		}

		_, err := Parse(FileName, manyDomains(regions, limit+1, behindAcme))
		if want := fmt.Sprintf("%d domains", limit); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%d regions, one domain more: %v, want %q", regions, err, want)
		}
	}
}

func TestAHundredDomainsAreDescribedBriefly(t *testing.T) {
	f, err := Parse(FileName, manyDomains(3, 100, behindAcme))
	if err != nil {
		t.Fatal(err)
	}

	facts := f.Describe()
	text := strings.Join(facts, "\n")
	t.Log(text)
	for _, want := range []string{
		"provider acme: an outage of the inbound mail of all 100 domains raises an alert after about 3m",
		"mail.one.test sends 351 messages a day, and at most 489; its daily_limit is 500",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("it does not say %q", want)
		}
	}
	if warnings := fmt.Sprint(f.Warnings); !strings.Contains(warnings, "alone raises an alert after about 1h") || strings.Contains(warnings, "at most 700") {
		t.Errorf("want a warning about the outside accounts alone, with the time that one domain's outage takes: %s", warnings)
	}
	if len(facts) > 16 {
		t.Errorf("%d lines", len(facts))
	}
}

func TestTheSpellingOfALoginDoesNotDoubleItsLimit(t *testing.T) {
	text := strings.NewReplacer("canary@two.test", "Canary@one.test", "mail.two.test", "mail.one.test").Replace(string(manyDomains(3, 1, behindAcme)))
	f, err := Parse(FileName, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	if perDay := roster.Day / f.Services[0].Interval; perDay > 500 {
		t.Errorf("one login sends %d messages a day", perDay)
	}
}

func TestASecondOutsideAccountIsAdvisedForSeveralProviders(t *testing.T) {
	ownGateway := func(i int) string { return fmt.Sprint("gateway: gate", i) }
	for _, tt := range []struct {
		name    string
		gateway func(int) string
		edits   []string
		want    bool
	}{
		{"one mailbox", ownGateway, []string{"[one, two]", "[one]"}, true},
		{"one provider", behindAcme, []string{"[one, two]", "[one]"}, false},
		{"two mailboxes", ownGateway, nil, false},
		{"a relay", ownGateway, []string{"[one, two]", "[one]", ", imap: mail.one.test", ""}, false},
	} {
		text := strings.NewReplacer(tt.edits...).Replace(string(manyDomains(3, 3, tt.gateway)))
		f, err := Parse(FileName, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(f.Warnings.Error(), "one is the only outside account of 3 domains") != tt.want {
			t.Errorf("%s: the warnings are %v, want the advice: %v", tt.name, f.Warnings, tt.want)
		}
	}
}

func TestAMailboxProviderBehindSeveralGatewaysIsWarnedOf(t *testing.T) {
	const teams = "destinations: {red: {type: pagerduty}, blue: {type: pagerduty}}\nalerts: {page: [red]}\n"
	for second, want := range map[string]int{
		"gateway: acme":   0,
		"gateway: zenith": 1,
		"title: Direct":   1,

		"gateway: zenith, alerts: {page: [blue]}": 0,
	} {
		text := manyDomains(3, 2, func(i int) string { return []string{"gateway: acme", second}[i] })
		f, err := Parse(FileName, append(text, teams...))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(f.Warnings.Error(), "gets an alert for each gateway"); got != want {
			t.Errorf("with %s, there are %d such warnings, want %d: %v", second, got, want, f.Warnings)
		}
	}
}
