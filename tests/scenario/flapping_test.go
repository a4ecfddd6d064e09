//go:build !race

package scenario

import (
	"testing"
	"time"

	"mailquorum/coordinator/incident"
)

// listTellings plays a story on the README's setup with one host, and returns when a ticket or an alert was opened.
func listTellings(t *testing.T, text string) (times []time.Duration) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make stories runs it")
	}
	s, err := Parse(t.Name(), "regions a\noutside 1\nage 24h\n"+text)
	if err != nil {
		t.Fatal(err)
	}
	r := s.Run()
	if err := r.Err(); err != nil {
		t.Error(err)
	}
	for _, n := range r.Said {
		if n.OpensTicket() || n.IsAlert && n.Kind != incident.TransitionClosed {
			times = append(times, n.At.Sub(s.Begin).Round(time.Minute))
		}
	}
	return times
}

// A small share of the mail is late or in junk for ten days.
func TestASteadyShareIsToldOnce(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{
		"late after 2m upto 4m share 3%", "all:inbound late after 2m upto 4m share 6%",
		"all:inbound late after 2m upto 4m share 10%", "junk share 5%",
	} {
		times := listTellings(t, "until +240h\n+0s "+fault)
		if t.Logf("%s: told at %v", fault, times); len(times) < 1 || len(times) > 2 {
			t.Fail()
		}
	}
}

// Worse trouble is still told, and so is the same trouble after a quiet week.
func TestWhatIsToldOnceHidesNothingWorse(t *testing.T) {
	t.Parallel()
	const before = "+0s-+12h all:inbound late after 2m upto 4m share 10%\n+0s-+24h all:outbound junk share 8%\n"
	for _, c := range []struct {
		fault      string
		at, within time.Duration
	}{
		{"all:inbound hold", 36 * time.Hour, 10 * time.Minute},
		{"all:inbound late after 2m share 50%", 36 * time.Hour, 90 * time.Minute},
		{"all:inbound late after 30m share 10%", 36 * time.Hour, 12 * time.Hour},
		{"all:inbound drop share 10%", 36 * time.Hour, 6 * time.Hour},
		{"all:outbound junk", 36 * time.Hour, 20 * time.Minute},
		{"all:inbound late after 2m share 10%", 204 * time.Hour, 12 * time.Hour},
	} {
		var after time.Duration
		for _, at := range listTellings(t, before+"+"+c.at.String()+" "+c.fault+"\nuntil +"+(c.at+c.within).String()) {
			if after == 0 && at > c.at {
				after = at - c.at
			}
		}
		if t.Logf("%s at +%v: told after %v", c.fault, c.at, after); after == 0 {
			t.Fail()
		}
	}
}
