package config

import (
	"fmt"
	"strings"
	"testing"
	"time"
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

func TestTheIntervalOfADomain(t *testing.T) {
	ownFirst := func(i int) string {
		if i == 0 {
			return "gateway: acme, interval: 2m"
		}
		return behindAcme(i)
	}
	for _, c := range []struct {
		name        string
		domains     int
		fields      func(int) string
		first, last time.Duration
	}{
		{"ten take no turns", 10, behindAcme, time.Minute, time.Minute},
		{"a hundred", 100, behindAcme, 10 * time.Minute, 10 * time.Minute},
		{"one has its own", 31, ownFirst, 2 * time.Minute, 3 * time.Minute},
		{"only the mailbox provider is shared", 30, func(i int) string { return fmt.Sprint("gateway: g", i) }, 3 * time.Minute, 3 * time.Minute},
	} {
		f, err := Parse(FileName, manyDomains(3, c.domains, c.fields))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}

		first := f.IntervalOf(f.Services[0].Routes[0])
		last := f.IntervalOf(f.Services[len(f.Services)-1].Routes[0])
		if first != c.first || last != c.last {
			t.Errorf("%s: intervals of %v and %v, want %v and %v", c.name, first, last, c.first, c.last)
		}
	}
}

func TestTheLimitOfDomains(t *testing.T) {
	for regions, limit := range map[int]int{5: 100, 9: 50, 10: 16} {
		if _, err := Parse(FileName, manyDomains(regions, limit, behindAcme)); err != nil {
			t.Errorf("%d regions, %d domains: %v", regions, limit, err)
		}

		_, err := Parse(FileName, manyDomains(regions, limit+1, behindAcme))
		if want := fmt.Sprintf("or %d domains with outside accounts", limit); err == nil || !strings.Contains(err.Error(), want) {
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
		"provider acme: 100 domains take turns; an outage of all is known within about 32s if mail is refused",
		"an outage of this domain alone is known within about 3m50s if mail is refused, or 4m50s if it is held",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("it does not say %q", want)
		}
	}
	if len(facts) > 10 {
		t.Errorf("%d lines", len(facts))
	}
}
