//go:build !race

package scenario

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
)

var domains = flag.Int("domains", 0, "how many take turns, at least 20; make turns sets it")

// turnsFile returns a file with that many domains, whose outside accounts have a daily limit, or none.
func turnsFile(t *testing.T, domains, limit int) *config.File {
	if domains == 0 {
		t.Skip("make turns runs it")
	}

	text := "regions: {a: {address: a.test}, b: {}, c: {}}\naccounts:\n"
	for _, name := range []string{"outside-1", "outside-2"} {
		text += fmt.Sprintf("  %s: {username: canary@%[1]s.test, smtp: mail.%[1]s.test, imap: mail.%[1]s.test, daily_limit: %d}\n", name, limit)
	}
	for i := range domains {
		text += fmt.Sprintf("  d%02d: {username: canary@d%02[1]d.test, smtp: mail.tenant.test, imap: mail.tenant.test}\n", i)
	}
	text += "domains:\n"
	for i := range domains {
		text += fmt.Sprintf("  d%02d.test: {account: d%02[1]d, outside: [outside-1, outside-2], gateway: acme}\n", i)
	}

	f, err := config.Parse("mailquorum.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// playTurns runs a story on a file's services. Each of its effects on all:gateway hits the routes whose
// names hits accepts, in the order of the effects.
func playTurns(t *testing.T, f *config.File, story string, hits ...func(route string) bool) *Result {
	s := parse(t, "turns", "regions a b c\ndomain example.com acme tenant\n"+story)
	s.Roster.Services = nil
	s.Routes = nil
	for _, service := range f.Services {
		var names []string
		for _, r := range service.Routes {
			names = append(names, r.Name)
		}
		s.Roster.Services = append(s.Roster.Services, f.RosterService(service))
		s.Routes = append(s.Routes, names)
	}

	for i, isHit := range hits {
		s.Effects[i].Who = nil
		for service, names := range s.Routes {
			for place, name := range names {
				if isHit(name) {
					s.Effects[i].Who = append(s.Effects[i].Who, target{-1, service, place})
				}
			}
		}
	}

	result := s.Run()
	if err := result.Err(); err != nil {
		t.Fatalf("%v\n%s", err, result)
	}
	return result
}

func crossesGateway(route string) bool { return !strings.HasSuffix(route, "-internal") }

func routesWith(part string) func(string) bool {
	return func(route string) bool { return strings.Contains(route, part) }
}

// firstNotice returns the first notice of a delivery incident for which is returns true.
func (r *Result) firstNotice(is func(Said) bool) Said {
	return r.Said[slices.IndexFunc(r.Said, func(x Said) bool { return x.Subject.Kind() == api.SubjectDelivery && is(x) })]
}

const onePage = "expect 1 pages\nexpect 1 opened delivery\nexpect 1 closed delivery\nexpect 0 opened blind\nexpect 0 opened regional\n"

// A gateway's outage is known as soon as that of one domain must be, is one page, and ends soon after it.
func TestAnOutageOfAllDomainsThatTakeTurns(t *testing.T) {
	one := turnsFile(t, 1, 0)
	refused, held := one.KnownWithin(one.Services[0])
	for name, c := range map[string]struct {
		fault string
		limit int
		known time.Duration
		also  string
	}{
		"refused":          {fault: "bounce 554 5.0.0", known: refused},
		"held":             {fault: "hold", known: held},
		"with restarts":    {fault: "bounce 554 5.0.0", known: refused, also: "+10m all restart\n+33m all restart\n"},
		"with daily limit": {fault: "bounce 554 5.0.0", known: refused + time.Minute, limit: 10000},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const onset, end = time.Minute, 26 * time.Minute
			story := fmt.Sprintf("until +45m\n+%v-+%v all:gateway %s\n%s%s", onset, end, c.fault, c.also, onePage)
			r := playTurns(t, turnsFile(t, *domains, c.limit), story, crossesGateway)

			begin := r.Scenario.Begin
			known := r.firstNotice(func(x Said) bool { return x.Kind == incident.NoticeOpened }).At.Sub(begin) - onset
			page := r.firstNotice(func(x Said) bool { return x.Page })
			closed := r.firstNotice(func(x Said) bool { return x.Kind == incident.NoticeClosed })
			t.Logf("known after %v, paged after %v, closed %v after its end\n%s\n%s", known, page.At.Sub(begin)-onset, closed.At.Sub(begin)-end, page.Text, closed.Text)

			if known > c.known || closed.At.Sub(begin)-end > 8*time.Minute {
				t.Errorf("want it known within %v, and closed within 8 minutes\n%s", c.known, r)
			}
			if down := api.LongestDowntime(closed.Downtime, closed.At); (down - (end - onset)).Abs() > 2*time.Minute {
				t.Errorf("downtime %v, want about %v", down, end-onset)
			}
			if !strings.Contains(page.Summary, fmt.Sprint(" domains tried, of ", *domains)) || len(closed.Services) > 2*7 {
				t.Errorf("the page says %q, and the incident has the services %v", page.Summary, closed.Services)
			}
		})
	}
}

// An outside provider fails for all domains, and three domains are broken for good. That uses up
// nothing that a further domain needs.
func TestOneDomainFailsAmongOtherTrouble(t *testing.T) {
	t.Parallel()
	f := turnsFile(t, *domains, 0)
	_, held := f.KnownWithin(f.Services[0])
	held += f.Timing.Drought // its routes through that provider are tried only once the others have failed
	const story = "until +40m\n+1m all:gateway hold\n+3m all:gateway bounce 550 5.1.1\n+30m all:gateway hold\n" +
		"expect 2 pages\nexpect 1 opened delivery\nexpect 0 opened blind\n"
	isBroken := func(route string) bool {
		return crossesGateway(route) && slices.Contains([]string{"d01", "d02", "d08"}, route[:3])
	}
	r := playTurns(t, f, story, routesWith("outside-1"), isBroken, routesWith("d12.test-from"))

	const service = "d12.test-inbound"
	known := r.firstNotice(func(x Said) bool { return slices.Contains(x.Services, service) }).At.Sub(r.Scenario.Begin) - 30*time.Minute
	page := r.firstNotice(func(x Said) bool { return slices.Contains(x.Waking, service) })
	t.Logf("known after %v: %s", known, page.Text)
	if known > held || !strings.Contains(page.Summary, "d12.test") {
		t.Errorf("want it known within %v, and named\n%s", held, r)
	}
	if slices.ContainsFunc(r.Said, func(x Said) bool { return x.Inferred != nil }) {
		t.Errorf("an outage of all domains is inferred\n%s", r)
	}
}
