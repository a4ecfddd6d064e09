//go:build !race

package scenario

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"
)

// The flap suppression must hide no trouble that is worse than what was told, or is another domain's. The opposites are
// TestASteadyShareIsToldOnce and TestASteadyShareGetsTwoTicketsAMonth.

// playTellings plays a story, and returns the tickets and alerts that were opened or updated after a time.
func playTellings(t *testing.T, text string, seed uint64, after time.Duration) (s *Scenario, told []Said) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make stories runs it")
	}
	s, err := Parse(t.Name(), "age 24h\n"+text)
	if err != nil {
		t.Fatal(err)
	}
	s.Seed = seed
	for _, n := range s.Run().Said {
		if !n.Early && n.Message.Summary != "" && !strings.HasPrefix(n.Message.Title, "Resolved") && n.At.Sub(s.Begin) > after {
			told = append(told, n)
		}
	}
	return s, told
}

// wantToldWithin plays a story with ten seeds. It fails the test unless eight open a ticket within a time after the onset.
func wantToldWithin(t *testing.T, text string, onset, within time.Duration) {
	var minutes []int
	for seed := range uint64(10) {
		s, told := playTellings(t, text+"\nuntil +"+(onset+within).String(), 1+seed, onset)
		if i := slices.IndexFunc(told, Said.OpensTicket); i >= 0 {
			minutes = append(minutes, int((told[i].At.Sub(s.Begin) - onset).Minutes()))
		}
	}
	if t.Logf("%d of 10 plays tell within %v, after these minutes: %v", len(minutes), within, minutes); len(minutes) < 8 {
		t.Fail()
	}
}

const oneHost = "regions a\noutside 1\n"

// A tenth of the mail was late yesterday, and got its ticket. Today a quarter is late.
func TestAQuarterLateIsToldAfterASlightShare(t *testing.T) {
	t.Parallel()
	wantToldWithin(t, oneHost+"+0s-+10h all:inbound late after 2m upto 4m share 10%\n"+
		"+20h all:inbound late after 2m upto 4m share 25%", 20*time.Hour, 4*time.Hour)
}

// The two domains have the same gateway, and may have different teams.
func TestASlightShareOfOneDomainHidesNoneOfAnother(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"late after 2m upto 4m share 10%", "junk share 10%"} {
		_, told := playTellings(t, oneHost+"domains 2\nuntil +60h\n+0s-+24h all:~d00 "+fault+"\n+36h all:~d01 "+fault, 1, 0)
		for _, domain := range []string{"d00.example.com", "d01.example.com"} {
			if !slices.ContainsFunc(told, func(n Said) bool { return strings.Contains(n.Message.Summary, domain) }) {
				t.Errorf("%s: nobody is told of %s", fault, domain)
			}
		}
	}
}

var months = flag.Uint64("months", 2, "how many seeds TestASteadyShareGetsTwoTicketsAMonth plays")

// For 30 days, 6 % of the mail is late, or a tenth of the mail with attachments lands in junk.
func TestASteadyShareGetsTwoTicketsAMonth(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]string{
		"late":    "all:inbound late after 2m upto 4m share 6%",
		"content": "all:content junk share 10%",
	} {
		t.Run(name, func(t *testing.T) {
			var counts []int
			for seed := range *months {
				_, told := playTellings(t, oneHost+"until +720h\n+0s "+fault, 1+seed, 0)
				counts = append(counts, len(slices.DeleteFunc(told, func(n Said) bool { return !n.OpensTicket() })))
			}
			if t.Logf("tickets in each month: %v", counts); slices.Min(counts) < 1 || slices.Max(counts) > 2 {
				t.Fail()
			}
		})
	}
}

// Some mail has been late for hours when all of it stops at 13:00.
func TestAStopIsDatedFromItsOwnStart(t *testing.T) {
	t.Parallel()
	story := "until 13:20\n09:00 all:inbound late after 2m upto 4m share 20%\n13:00 all:inbound hold"
	_, told := playTellings(t, oneHost+story, 1, 4*time.Hour)
	i := slices.IndexFunc(told, func(n Said) bool { return n.IsAlert })
	if i < 0 {
		t.Fatal("nobody is woken")
	}
	if summary := told[i].Message.Summary; !strings.Contains(summary, " 13:0") && !strings.Contains(summary, " 12:5") {
		t.Errorf("the alert does not say when the mail stopped: %s", told[i].Message)
	}
}
