//go:build !race

package scenario

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
)

var moments = flag.Int("moments", 1, "outages for each cell of the times in docs/design/budget.md")

// limitedFile takes the daily limits of the domain's account and of two outside accounts.
const limitedFile = `accounts:
  inside:    {username: canary@example.com, smtp: mail.tenant.test, imap: mail.tenant.test, daily_limit: %d}
  outside-1: {username: canary@outside-1.test, smtp: mail.outside-1.test, imap: mail.outside-1.test, daily_limit: %d}
  outside-2: {username: canary@outside-2.test, smtp: mail.outside-2.test, imap: mail.outside-2.test, daily_limit: %d}
domains:
  example.com: {account: inside, outside: [outside-1, outside-2], gateway: acme}
regions: {a: {address: a.test}, b: {}, c: {}}
`

// An outage of a domain's gateway is known as soon as `config check` says, and pages once. With
// -v -moments 12 this prints the times of docs/design/budget.md.
func TestOutagesUnderDailyLimits(t *testing.T) {
	const workspace, microsoft, gmail = 2000, 10000, 500
	for name, limits := range map[string][]any{
		"no limits":               {0, 0, 0},
		"Microsoft":               {microsoft, 0, 0},
		"Workspace":               {workspace, 0, 0},
		"Microsoft, Gmail beside": {microsoft, gmail, 0},
		"Microsoft, only Gmail":   {microsoft, gmail, gmail},
		"Workspace, only Gmail":   {workspace, gmail, gmail},
	} {
		f, err := config.Parse("mailquorum.yaml", fmt.Appendf(nil, limitedFile, limits...))
		if err != nil {
			t.Fatal(err)
		}

		for _, service := range f.Services[:2] {
			refused, held := f.KnownWithin(service)
			for fault, limit := range map[string]time.Duration{"bounce 554 5.0.0": refused, "hold": held} {
				t.Run(fmt.Sprint(name, "/", service.Name, "/", fault), func(t *testing.T) {
					t.Parallel()
					var known, paged, closed, worst time.Duration
					for i := range *moments {
						k, p, c := playOutage(t, f, service, fault, i)
						known += k
						paged += p
						closed += c
						worst = max(worst, k)
					}

					mean := func(sum time.Duration) time.Duration { return (sum / time.Duration(*moments)).Round(time.Second) }
					t.Logf("every %s: known %v (at worst %v), paged %v, closed %v",
						f.Intervals(service), mean(known), worst.Round(time.Second), mean(paged), mean(closed))
					if worst > limit {
						t.Errorf("known after %v, but config check says %v", worst, limit)
					}
				})
			}
		}
	}
}

// playOutage fails one direction for 15 minutes. It returns when that was known and paged, and how long
// after its end it was closed.
func playOutage(t *testing.T, f *config.File, service *config.Service, fault string, moment int) (known, paged, closed time.Duration) {
	onset := time.Minute + 12*time.Minute*time.Duration(moment)/time.Duration(*moments) + 7*time.Second*time.Duration(moment)
	text := fmt.Sprintf("regions a b c\ndomain example.com acme tenant\nseed %d\nuntil +65m\n+%v-+%v all:%s %s\nexpect 1 pages\nexpect 1 opened delivery\nexpect 1 closed delivery\n",
		moment, onset, onset+15*time.Minute, service.Name, fault)
	s := parse(t, "limits", text)
	for i, configured := range f.Services {
		s.Roster.Services[i] = f.RosterService(configured)
		s.Routes[i] = nil
		for _, r := range configured.Routes {
			s.Routes[i] = append(s.Routes[i], r.Name)
		}
	}

	result := s.Run()
	if err := result.Err(); err != nil {
		t.Fatalf("%v\n%s", err, result)
	}
	first := func(is func(Said) bool) time.Duration {
		i := slices.IndexFunc(result.Said, func(x Said) bool { return x.Subject.Kind() == api.SubjectDelivery && is(x) })
		return result.Said[i].At.Sub(s.Begin) - onset
	}
	known = first(func(x Said) bool { return x.Kind == incident.NoticeOpened })
	paged = first(func(x Said) bool { return x.Page })
	closed = first(func(x Said) bool { return x.Kind == incident.NoticeClosed }) - 15*time.Minute
	return known, paged, closed
}
