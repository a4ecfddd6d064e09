package downtime

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// withDomains adds n domains, whose mail fares alike in three regions.
func (d drawing) withDomains(n int, marks string) drawing {
	for i := range 3 * n {
		d = append(d, fmt.Sprintf("%c@other%d|%s", "abc"[i%3], i/3, marks))
	}
	return d
}

func TestADomainWithoutATurnBetweenTwoOutagesCountsInBoth(t *testing.T) {
	mail := drawing{"a@rare|.  x      x"}.withDomains(4, "..xxx....xxx..")
	in := mail.input()
	in.Roster.Services[0].Interval = time.Hour
	wantMinutes(t, mail, draw(Measure(in)["rare"]), "..iii....iii..")
}

func TestTheOutagesOfAGroupAreNoFailingShareOfItsDomains(t *testing.T) {
	mail := drawing{"a@rare|.x..x..x..", "b@rare|.x..x..x.."}.withDomains(5, ".x..x..x..")
	if got := draw(Measure(mail.input())["rare"]); strings.ContainsAny(got, "~%") {
		t.Errorf("minutes = %s, want none degraded (%s)", got, legend)
	}
}

func TestAMovedDomainIsEvidenceOnlyForTheGroupOfThatTime(t *testing.T) {
	mail := drawing{"a@rare|.", "a@moved|.....x....", "b@moved|.....x...."}.withDomains(5, "..xxxxxx..")
	in := mail.input()
	in.Roster.Services[0].Interval = time.Hour
	in.Stays = map[string]api.Range{"moved": {From: minute(5), To: minute(6)}}
	wantMinutes(t, mail, draw(Measure(in)["rare"]), "..iiiiii..")
}
