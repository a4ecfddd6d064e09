//go:build !race

package scenario

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"
)

// A spare domain's mail stops, and other mail follows soon after that alert. The time of the alert depends on the seed,
// so each story is played twice.
func TestASecondDomainStopsJustAfterTheAlert(t *testing.T) {
	if testing.Short() {
		t.Skip("it is too slow for -short: make stories runs it")
	}

	for name, c := range map[string]struct {
		domains       int
		first, second string        // the routes that are held
		after         time.Duration // the first alert; a minute is mostly before the second domain's next turn
		want          string
	}{
		"inbound mail": {2, "~d00.*from", "~d01.*from", time.Minute, "^d01.example.com: inbound mail is stuck since "},
		"all mail":     {2, "~d00", "~d01", time.Minute, "^d01.example.com: .* is stuck since "},
		"all domains":  {8, "~d00.*from", "inbound", 3 * time.Minute, "^Inbound mail is stuck for .* domains"},
	} {
		for seed := *firstSeed; seed < *firstSeed+*plays; seed++ {
			t.Run(fmt.Sprintf("%s/seed-%d", name, seed), func(t *testing.T) {
				t.Parallel()
				story := threeRegions + fmt.Sprintf("domains %d\nworked\nage 2h\n09:00 all:%s hold\n", c.domains, c.first)
				r := parse(t, name, story+"until 09:30\nexpect 1 alerts").Vary(seed).Run()
				stop := listAlerts(t, r)[0].At.Add(c.after)

				story += fmt.Sprintf("%s all:%s hold\n", r.clock(stop), c.second)
				r = parse(t, name, story+"until 10:15\nexpect 2 alerts").Vary(seed).Run()
				second := listAlerts(t, r)[1]
				if age := second.At.Sub(stop); age < 29*time.Minute || age > 37*time.Minute {
					t.Errorf("somebody is woken when the stop is %v old\n%s", age, r)
				}
				if text := second.Message.Summary; !regexp.MustCompile(c.want).MatchString(text) {
					t.Errorf("the second alert says %q, want %q", text, c.want)
				}
			})
		}
	}
}

func listAlerts(t *testing.T, r *Result) []Said {
	t.Helper()
	if err := r.Err(); err != nil {
		t.Fatalf("%v\n%s", err, r)
	}
	return slices.DeleteFunc(slices.Clone(r.Said), func(s Said) bool { return !s.IsAlert })
}
