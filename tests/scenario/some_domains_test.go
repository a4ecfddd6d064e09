//go:build !race

package scenario

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// A gateway fails for some of its customers. Each must get the downtime that its own test messages show.
func TestAnOutageOfSomeDomainsIsChargedToThose(t *testing.T) {
	skipIfShort(t)
	for name, x := range map[string]struct {
		domains int
		story   string
	}{
		"four in five are refused": {15, "age 40m\n+0m-+50m all:~^d.[1-46-9].*from bounce 554 5.7.1"},
		"half are held":            {50, "age 115m\n+0m-+50m all:~^d.[13579].*from hold"},
	} {
		t.Run(name, func(t *testing.T) {
			const setup = "regions a b c\noutside 2\nlimit 100 500\ncontent off\nworked\nuntil +53m\n"
			s, err := Parse(name, fmt.Sprintf("%sdomains %d\n%s", setup, x.domains, x.story))
			if err != nil {
				t.Fatal(err)
			}
			s.Keep = true
			r := s.Run()
			meter := r.NewMeter()

			for i := range x.domains {
				service := inboundOf(i)
				sent, failed := 0, 0
				for _, c := range r.History(service, s.Begin, s.Begin.Add(15*time.Minute)) {
					sent++
					if c.HasFailed {
						failed++
					}
				}
				spans, _ := meter.Measure(service, s.Begin, s.End)
				down := minutesDown(spans, s.Begin, s.End)
				if sent > 0 && (failed == 0 && down > 15 || failed == sent && down < 25) {
					t.Errorf("%s: %d of its first %d messages failed, and it was down for %v of 50 minutes",
						service, failed, sent, down)
				}
			}
		})
	}
}

// The gateway holds the mail of 30 domains. It then repairs all but two.
func TestAnOutageLastsUntilItsLastDomainWorks(t *testing.T) {
	skipIfShort(t)
	s, err := Parse("tail", `regions a b c
domains 30
limit 100 1000
content off
worked
age 70m
+0m-+15m all:inbound hold
+0m-+2h all:~^d(04|18).*from hold
until +32m
expect 1 alerts
expect no closed outage`)
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(2) {
		if err := s.Vary(seed + 1).Run().Err(); err != nil {
			t.Error(err)
		}
	}
}

// With small limits, the follow-ups do not reach all domains. The resolve says so, and a relapse still alerts in time.
func TestTriesLeaveEnoughForARelapse(t *testing.T) {
	skipIfShort(t)
	s, err := Parse("untried", `regions a b c
domains 60
outside 1
limit 30 350
worked
age 10m
+0m-+30m all:inbound hold
+60m-+90m all:inbound hold
until +72m
expect closed outage from +44m to +47m
expect text could not be tried at closed outage
expect 2 alerts`)
	if err != nil {
		t.Fatal(err)
	}
	if r := s.Vary(*firstSeed).Run(); r.Err() != nil {
		t.Errorf("%v\n%s", r.Err(), r)
	}
}

// skipIfShort leaves a test to make stories, where it runs beside the others.
func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make stories runs it")
	}
	t.Parallel()
}

// The arrivals of the spared domains end the group's blockage again and again. The others fail all the time, so no
// text may say that they work, that their outage comes and goes, or that only their attachments fail.
func TestSparedDomainsSayNothingOfTheOthers(t *testing.T) {
	skipIfShort(t)
	untrue := regexp.MustCompile(`is working again|was interrupted|closes once|links or attachments`)
	for name, fault := range faultsOfDomains {
		s, err := Parse(name, "regions a b c\ndomains 8\noutside 2\nlimit 100 500\nworked\nage 20m\nuntil +70m\n"+
			"+0m-+45m all:~^d0[0-5].*from "+fault)
		if err != nil {
			t.Fatal(err)
		}

		for seed := range uint64(3) {
			r := s.Vary(*firstSeed + seed).Run()
			for _, said := range r.Said {
				isDuring := said.At.Sub(r.Scenario.Begin) < 45*time.Minute || said.Subject.Kind() == api.SubjectContent
				if words := untrue.FindString(said.Text + said.Message.String()); isDuring && words != "" {
					t.Errorf("%s, seed %d: the text of %s says %q", name, *firstSeed+seed, r.clock(said.At), words)
				}
			}
		}
	}
}
