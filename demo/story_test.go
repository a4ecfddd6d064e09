//go:build !race

package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/tests/cluster"
	"mailquorum/tests/fake/testnet"
)

// bubble is the demo's world in a test.
type bubble struct {
	*testing.T
	*cluster.World
}

func (b *bubble) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// TestStory plays the demo, and checks what it prints and what people were told.
func TestStory(t *testing.T) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make cluster runs it")
	}
	testnet.ReadyDNS()
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		s, err := newStory(&out, dir, 1)
		b := &bubble{T: t, World: s.w}
		b.must(err)
		defer func() {
			b.must(b.Close())
			time.Sleep(2 * time.Minute) // the last timers run out
		}()

		err = s.play(t.Context())
		printed := out.String()
		b.Log(printed)
		b.must(err)

		if alerts := b.Pager.Incidents(); len(alerts) != 1 || alerts[0].Resolved.IsZero() {
			b.Errorf("the pager has %+v, want one alert that is resolved", alerts)
		}
		b.checkLength(printed)
		b.checkQuote(referencePage, printed)

		time.Sleep(time.Hour) // until most of the recent mail is healthy again
		for _, ticket := range b.Outside1.Deliveries() {
			if !strings.Contains(ticket.Subject, "backlog") && !strings.Contains(ticket.Subject, "not arrived") {
				b.Errorf("a ticket is not about the backlog: %s", ticket.Subject)
			}
		}
		b.checkLegs()
	})
}

func TestStoryOfManyDomains(t *testing.T) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make cluster runs it")
	}
	testnet.ReadyDNS()
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		s, err := newStory(&out, dir, 12)
		b := &bubble{T: t, World: s.w}
		b.must(err)

		if err := s.play(t.Context()); err != nil || !strings.Contains(out.String(), "all 12 domains behind Mimecast") {
			t.Errorf("the story has the error %v, and want an alert about all domains in it:\n%s", err, &out)
		}
		b.must(b.Close())
		time.Sleep(2 * time.Minute) // the last timers run out
	})
}

// checkLength checks that the story, which has just ended, is quick to watch and fits two screens.
func (b *bubble) checkLength(printed string) {
	untilAlert := b.Pager.Incidents()[0].Opened.Sub(storyStart) / speed
	untilEnd := time.Since(storyStart) / speed
	if untilAlert > 30*time.Second || untilEnd > 45*time.Second {
		b.Errorf("at the demo's speed, the alert comes after %v and the end after %v", untilAlert, untilEnd)
	}

	once := options{once: true}
	lines := strings.Split(once.introduction("")+printed+once.nextSteps(""), "\n")
	isTooWide := func(line string) bool { return len([]rune(line)) > 100 }
	if len(lines) > 80 || slices.ContainsFunc(lines, isTooWide) {
		b.Errorf("the story has %d lines, want at most 80 of at most 100 columns", len(lines))
	}
}

func TestTheDemoUsesTheReferenceFile(t *testing.T) {
	simulated := strings.NewReplacer(
		"canary-k3f9@example.com", "canary@example.test",
		"mail.example.com", "mail.tenant.test",
		"example.com", "example.test",
		"AKIAEXAMPLE", "canary@relay.test",
		"canary@example.net", "canary@relay.test",
		"email-smtp.eu-west-1.amazonaws.com", "mail.relay.test",
		"ops@example.net", "spare@outside-1.test",
		"mon1.example.net", "eu-west.monitor.test",
		"mon2.example.net", "us-east.monitor.test",
		"mon3.example.net", "ap-south.monitor.test",

		// The simulated network has only private addresses, and no UDP.
		"type: slack", "type: slack, allow: [10.0.0.0/8]",
		"dns://1.1.1.1", "tls://control-1.test",
		"dns://9.9.9.9", "tls://control-2.test",
		"dns://208.67.222.222", "tls://control-3.test",
	)
	file := regexp.MustCompile(" *#.*").ReplaceAllString(readBlock(t, referencePage, "yaml"), "")

	if want := simulated.Replace(file); !slices.Equal(strings.Fields(cluster.ReferenceFile), strings.Fields(want)) {
		t.Errorf("the demo's file is\n%s\nbut the manual's, with the simulated names, is\n%s", cluster.ReferenceFile, want)
	}
}

const referencePage = "docs/reference-file.md"

// readBlock returns the first block of code in a language from a page of the repository.
func readBlock(t *testing.T, page, language string) string {
	text, err := os.ReadFile("../" + page)
	if err != nil {
		t.Fatal(err)
	}

	block := regexp.MustCompile("(?s)```" + language + "\n(.+?)\n```").FindSubmatch(text)
	if block == nil {
		t.Fatalf("%s has no block of %s", page, language)
	}
	return string(block[1])
}

// checkLegs checks that held mail has not changed the usual time at each provider.
func (b *bubble) checkLegs() {
	services := b.Coordinators()[pageRegion].Overview().Services
	for _, s := range slices.DeleteFunc(services, func(s api.Service) bool { return s.Name == cluster.Internal }) {
		kinds := []roster.ProviderKind{roster.Gateway, roster.Mailbox}
		if s.Name == cluster.Inbound { // outbound mail ends at the regions, and passes no outside provider
			kinds = append(kinds, roster.Outside)
		}

		for _, kind := range kinds {
			// A provider keeps a message for a second. The login and the round trips take about two more.
			if leg := s.Legs[kind].Round(time.Second); leg < time.Second || leg > 4*time.Second {
				b.Errorf("mail of %s spends %v at the providers, want 1 to 4 s at each", s.Name, s.Legs)
			}
		}
	}
}

// checkQuote checks that the demo prints the lines that a page quotes. An ellipsis stands for any text, a time for any
// time, and a duration for any duration.
func (b *bubble) checkQuote(page, printed string) {
	for line := range strings.SplitSeq(readBlock(b.T, page, "text"), "\n") {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(line), "…", ".*")
		pattern = regexp.MustCompile(`\d\d:\d\d`).ReplaceAllLiteralString(pattern, `\d\d:\d\d`)
		pattern = regexp.MustCompile(`(for|took) [\d\\.]+ ?[ms]`).ReplaceAllString(pattern, `$1 [\d.]+ ?[ms]`)
		pattern = regexp.MustCompile(`  +`).ReplaceAllLiteralString(pattern, ` +`)
		at := regexp.MustCompile(pattern + "\n").FindStringIndex(printed)
		if at == nil {
			b.Fatalf("%s quotes %q, which the demo does not print at that place", page, line)
		}
		printed = printed[at[1]:]
	}
}
