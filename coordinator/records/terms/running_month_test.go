package terms

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/sla"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// An SLA is for the whole calendar month, but the report on an incident is written soon after it. It must not call the
// target missed, or name a credit, that vanishes if nothing else happens. Downtime beyond the month's allowance is a miss
// at once. This February has 40,320 minutes, of which 99.9 % allows 40.
func TestARunningMonthClaimsOnlyWhatTheWholeMonthWill(t *testing.T) {
	const day = 24 * 60
	for name, c := range map[string]struct {
		preset    string
		down, now int // minutes; the outage begins at 09:00 on the 2nd
		verdict   sla.Verdict
		due       string
	}{
		"30 minutes, read that day":          {"microsoft", 30, day + 12*60, sla.Kept, ""},
		"30 minutes, read on the 15th":       {"microsoft", 30, 14 * day, sla.Kept, ""},
		"30 minutes, read after the month":   {"microsoft", 30, 29 * day, sla.Kept, ""},
		"two hours, read that day":           {"microsoft", 120, day + 12*60, sla.Broken, "25 % of the month's fee"},
		"two hours, read after the month":    {"microsoft", 120, 29 * day, sla.Broken, "25 % of the month's fee"},
		"100 % is missed by five minutes":    {"mimecast", 5, day + 12*60, sla.Broken, "10 % of the month's fee"},
		"100 % and two hours, read that day": {"mimecast", 120, day + 12*60, sla.Broken, "10 % of the month's fee"},
	} {
		t.Run(name, func(t *testing.T) {
			rule, _ := sla.FindPreset(c.preset)
			log := Log{termsUnder(0, acme.Name, rule)}

			var canaries []downtime.Canary
			for minute := range c.now {
				result := delivered
				if since := minute - day - 9*60; since >= 0 && since < c.down {
					result = lost
				}
				canaries = append(canaries, downtime.Canary{Region: "eu", Route: "a", Sent: atMinute(minute), Result: result})
			}

			accounts, err := monthOf(log, atMinute(c.now), canaries).Evaluate(log.Services()[0])
			if err != nil {
				t.Fatal(err)
			}
			if a := accounts[0]; a.Verdict != string(c.verdict) || a.Due != c.due {
				t.Errorf("%d minutes down: %s, credit %q; want %s, credit %q", a.Down, a.Verdict, a.Due, c.verdict, c.due)
			}
		})
	}
}

func atMinute(minute int) time.Time { return monthStart.Add(time.Duration(minute) * time.Minute) }

// termsUnder returns terms in which the service "in" has a provider with that rule, from some minute on.
func termsUnder(minute int, provider string, rule sla.Rule) Terms {
	service := roster.Service{Name: "in", Provider: provider, Interval: time.Minute}
	return new(Pool).Add(Configuration{
		From:   atMinute(minute),
		Roster: &roster.Roster{Regions: []roster.Region{{Name: "eu"}}, Services: []roster.Service{service}},
		Rules:  map[string]sla.Rule{provider: rule},
	})
}

// evaluateSpans returns the first provider's account at some minute. Mail works after the given spans.
func evaluateSpans(t rapid.TB, terms Log, spans []downtime.Span, now int, windows ...api.Remark) api.SLA {
	m := monthOf(terms, atMinute(now), nil)
	m.Maintenance = windows
	m.Measure = func(_ string, from, to time.Time) ([]downtime.Span, error) {
		healthy := downtime.Span{From: spans[len(spans)-1].To, To: to, State: downtime.Up}
		return downtime.Clip(append(slices.Clone(spans), healthy), from, atMinute(now)), nil
	}

	accounts, err := m.Evaluate(m.Services()[0])
	if err != nil {
		t.Fatal(err)
	}
	return accounts[0]
}

func TestTimeThatWasNotWatchedIsNoExcuse(t *testing.T) {
	const day, quarter = 24 * 60, "25 % of the month's fee"
	const upToAll = quarter + ", or up to 100 % of the month's fee depending on the minutes that were not monitored"
	rule, _ := sla.FindPreset("microsoft")
	always, added := termsUnder(0, "acme", rule), termsUnder(9*day, "acme", rule)
	removed, removedLater := termsOf(atMinute(11*day)), termsOf(atMinute(28*day+60))
	removed.Rules, removedLater.Rules = nil, nil
	moved := termsUnder(11*day, "zenith", rule)

	for name, c := range map[string]struct {
		terms     Log
		down, now int // minutes; the outage begins on the 11th
		verdict   sla.Verdict
		due       string
	}{
		"all of the budget":          {Log{always}, 40, 11 * day, sla.Kept, ""},
		"a minute more":              {Log{always}, 41, 11 * day, sla.Broken, quarter},
		"added":                      {Log{added}, 30, 11 * day, sla.Undetermined, ""},
		"added, and long down":       {Log{added}, 120, 11 * day, sla.Broken, upToAll},
		"removed a minute ago":       {Log{always, removed}, 30, 11*day + 1, sla.Undetermined, ""},
		"removed last month":         {Log{always, removed}, 30, 29 * day, sla.Undetermined, ""},
		"removed, and long down":     {Log{always, removed}, 300, 29 * day, sla.Broken, upToAll},
		"moved a minute ago":         {Log{always, moved}, 30, 11*day + 1, sla.Undetermined, ""},
		"removed in the month after": {Log{always, removedLater}, 30, 29 * day, sla.Kept, ""},
	} {
		t.Run(name, func(t *testing.T) {
			spans := []downtime.Span{
				{From: atMinute(-day), To: c.terms[0].From, State: downtime.Unknown},
				{From: c.terms[0].From, To: atMinute(10 * day), State: downtime.Up},
				{From: atMinute(10 * day), To: atMinute(10*day + c.down), State: downtime.Down},
			}
			a := evaluateSpans(t, c.terms, spans, c.now)
			if a.Verdict != string(c.verdict) || a.Due != c.due || a.Budget != 40 {
				t.Errorf("%s, with the credit %q and a budget of %d; want %s, %q and 40", a.Verdict, a.Due, a.Budget, c.verdict, c.due)
			}
			if a.WasRemoved != (strings.HasPrefix(name, "removed") && c.verdict != sla.Kept) {
				t.Errorf("WasRemoved = %t", a.WasRemoved)
			}
		})
	}
}

func TestACertainCreditNeverShrinksWhileMailWorks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		minutes := func(label string, most int) int { return rapid.IntRange(0, most).Draw(t, label) }
		rule, _ := sla.FindPreset(rapid.SampledFrom([]string{"microsoft", "google", "mimecast"}).Draw(t, "preset"))
		rule.Granularity = time.Duration(minutes("granularity", 30)) * time.Minute
		rule.Shortest = time.Duration(minutes("shortest", 10)) * time.Minute
		terms := Log{termsUnder(0, "acme", rule)}

		var spans []downtime.Span
		now := 0
		for range 1 + minutes("spans", 5) {
			state := rapid.SampledFrom([]downtime.State{downtime.Unknown, downtime.Up, downtime.Losing, downtime.Down}).Draw(t, "state")
			length := 1 + minutes("length", 2500)
			spans = append(spans, downtime.Span{From: atMinute(now), To: atMinute(now + length), State: state})
			now += length
		}
		from := minutes("window", 30000)
		window := api.Remark{Kind: api.Maintenance, From: atMinute(from), Until: atMinute(from + minutes("its length", 5000))}

		// The rank is 0 without a credit, and grows with it.
		rank := func(a api.SLA) int {
			certain, _, _ := strings.Cut(a.Due, ", or up to")
			if i := slices.IndexFunc(rule.Credits, func(c sla.Credit) bool { return c.Due == certain }); i >= 0 {
				return len(rule.Credits) - i
			}
			return 0
		}
		first := evaluateSpans(t, terms, spans, now, window)
		for _, later := range []int{now + minutes("soon", 40), 29 * 24 * 60} {
			a := evaluateSpans(t, terms, spans, later, window)
			if rank(a) < rank(first) || first.Verdict == string(sla.Broken) && a.Verdict != first.Verdict {
				t.Fatalf("%s with the credit %q becomes %s with %q at minute %d", first.Verdict, first.Due, a.Verdict, a.Due, later)
			}
		}
	})
}

func TestAnAccountSaysThatItsPromiseHasNoCredits(t *testing.T) {
	preset, _ := sla.FindPreset("microsoft")
	bare := sla.PlainRule()
	bare.Promise = 99.9

	spans := []downtime.Span{{From: atMinute(0), To: atMinute(60), State: downtime.Unknown}}
	for name, rule := range map[string]sla.Rule{"preset": preset, "bare": bare, "no promise": sla.PlainRule()} {
		if a := evaluateSpans(t, Log{termsUnder(0, "acme", rule)}, spans, 120); a.NoCredits != (name == "bare") {
			t.Errorf("%s: NoCredits = %t", name, a.NoCredits)
		}
	}
}
