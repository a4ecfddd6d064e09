package report

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/records/sla"
	"mailquorum/internal/api"
	"mailquorum/internal/testing/golden"
	"mailquorum/internal/wording"
)

func TestADomainsMonth(t *testing.T) {
	d := NewSLAReport(may, troubledMonth("example.com"))
	golden.Check(t, "sla-domain.md", markdownOf(d))

	d.OfferPeriods(may, "example.com", at(0, 0, 0).AddDate(0, 1, 0))
	golden.Check(t, "sla-domain.html", htmlOf(t, d, "../"))
	alone := htmlOf(t, d, "")
	wantNoTexts(t, "an HTML file that stands alone", alone, "href=", "<form")
	wantTexts(t, "an HTML file that stands alone", alone, "<svg")
}

func monthOfCustomers() (all []api.SLA) {
	for i, domain := range customers(13) {
		switch i {
		case 3:
			all = append(all, newMonth(domain, downOn(4, 50, false, gateway, tenant))...)
		case 7:
			all = append(all, troubledMonth(domain)...)
		default:
			all = append(all, newMonth(domain)...)
		}
	}
	return all
}

func TestEachDomainHasOneRow(t *testing.T) {
	d := NewSLAReport(may, monthOfCustomers())
	golden.Check(t, "sla-domains.md", markdownOf(d))
	page := htmlOf(t, d, "../")
	if got := strings.Count(page, "<tr>"); got != 1+13 {
		t.Errorf("rows in the page of 13 domains = %d, want 14, with the head:\n%s", got, page)
	}
	wantTexts(t, "the page of 13 domains", page, `href="../sla/2026-05?domain=customer-13.example"`)
}

func TestThePublicMonthNamesNoProvider(t *testing.T) {
	d := NewPublicSLAReport(may, troubledMonth("example.com"),
		map[string]string{"example.com-inbound": "Mail from outside"})
	golden.Check(t, "sla-public.md", markdownOf(d))
	wantNoTexts(t, "the public page", strings.ToLower(htmlOf(t, d, "../")), "mimecast", "microsoft", "example.com")
}

func TestOneDirectionsUptimeHidesNoOthersUnknownTime(t *testing.T) {
	all := []api.SLA{
		{Domain: "new.test", Service: "in", Direction: "inbound", Minutes: 1000, Unknown: 1000},
		{Domain: "new.test", Service: "out", Direction: "outbound", Minutes: 1000, Up: 700, Unknown: 300},
		{Domain: "new.test", Service: "own", Direction: "internal", Minutes: 1000, Up: 1000},
		{Service: "other", Minutes: 1000, Up: 1000},
	}
	for name, accounts := range map[string][]api.SLA{"one domain": all[:3], "with a single route": all} {
		t.Run(name, func(t *testing.T) {
			wantTexts(t, "the month's report", markdownOf(NewSLAReport(may, accounts)),
				"5 h not monitored", "inbound mail was not measured at all")
		})
	}

	titles := map[string]string{"in": "Incoming email", "own": "Internal email"}
	wantTexts(t, "the public report", markdownOf(NewPublicSLAReport(may, all, titles)),
		"incoming email was not measured at all")
}

func TestSLAOfSingleRoutes(t *testing.T) {
	all := []api.SLA{
		{
			Service:  "uk",
			Provider: "acme",
			Minutes:  43200,
			Up:       43156,
			Down:     44,
			Promise:  99.9,
			Verdict:  "broken",
			Due:      "25 % of the month's fee",
		},
		{
			Service:  "new",
			Provider: "acme",
			Minutes:  1000,
			Up:       99,
			Down:     1,
			Unknown:  900,
			Promise:  99.9,
			Verdict:  "undetermined",
		},
		{Service: "unseen", Minutes: 1000, Unknown: 1000, High: 100},
		{Service: "de", Provider: "other", Minutes: 43200, Up: 43200, Verdict: "not given",
			Count: api.Mail{Sent: 100, OnTime: 90, Delayed: 4, Failed: 3, Lost: 1, Awaited: 1, Unknown: 1}},
	}
	wantTexts(t, "the report of four routes", markdownOf(NewSLAReport(may, all)),
		"| uk | 99.89 % | 44 min | none counted | Acme 99.9 % | No, missed by Acme | Acme: 25 % of the month's fee |",
		"| new | 99 % (15 h not monitored) | 1 min | none counted | Acme 99.9 % | Unclear | Acme: unclear |",
		"| unseen | not measured |",
		"| de | 100 % | none | 95.91 % | not set | - | - |")

	wantTexts(t, "the report of a route that missed its target", markdownOf(NewSLAReport(may, all[:1])),
		"| uk | Acme | 43200 | 43156 | 0 | 44 | 0 | 0 | 0 | 0 |")
	wantTexts(t, "the report of a new route", markdownOf(NewSLAReport(may, all[1:2])),
		"15 h not monitored", "The SLA target is for the whole month")
	wantTexts(t, "the report of a route without results", markdownOf(NewSLAReport(may, all[2:3])), "Nothing was measured")
	wantTexts(t, "the report of a route with counted mail", markdownOf(NewSLAReport(may, all[3:])),
		"94 of 98 without follow-ups, 4 of them late", "| de | 90 | 4 | 0 | 3 | 1 | 1 |")

	for percent, want := range map[float64]string{
		99.89999: "99.89 %",
		99.99999: "99.999 %",
		99.9:     "99.9 %",
		100:      "100 %",
	} {
		t.Run(fmt.Sprint(percent, " percent"), func(t *testing.T) {
			if got := wording.Percentage(percent); got != want {
				t.Errorf("Percentage(%v) = %q, want %q", percent, got, want)
			}
		})
	}
}

func TestAMonthThatIsNotOverSaysSo(t *testing.T) {
	a := api.SLA{
		Service:  "uk",
		Provider: "acme",
		From:     may.Begin,
		To:       at(0, 0, 0),
		Minutes:  21600,
		Promise:  99.9,
		Verdict:  "kept",
	}
	d := NewSLAReport(may, []api.SLA{a})
	wantTexts(t, "the report of May up to the 16th", markdownOf(d),
		"up to 16 May 2026, 00:00 UTC", "| Yes, so far |", "may still change")
	days := d.Summary[1].Chart.Columns
	if len(days) != 31 {
		t.Fatalf("columns in the chart of May up to the 16th = %d, want all 31", len(days))
	}
	if got, want := [2]string{days[14].Strip, days[15].Strip}, [2]string{"ok", "none"}; got != want {
		t.Errorf("strips of the last measured day and of the next = %q, want %q", got, want)
	}
}

func TestAChangeOfProviderCountsNoTestMessageTwice(t *testing.T) {
	before := api.SLA{
		Service:  "uk",
		Provider: "old",
		From:     may.Begin,
		Minutes:  1000,
		Unknown:  600,
		Down:     10,
		Count:    api.Mail{Sent: 50, OnTime: 50},
	}
	after := before
	after.Provider, after.Unknown, after.Down = "new", 400, 0

	text := markdownOf(NewSLAReport(may, []api.SLA{before, after}))
	wantTexts(t, "the report of a month with two providers", text, "**99 %** (10 min of downtime)",
		"(50 of 50 without follow-ups)")
	const row = "| uk | 50 | 0 |"
	if got := strings.Count(text, row); got != 1 {
		t.Errorf("the report of a month with two providers has the row %q %d times, want once:\n%s", row, got, text)
	}
}

func TestAQuarterAddsUpItsMonths(t *testing.T) {
	month := func(m time.Month, unknown, down int, verdict string) api.SLA {
		from := time.Date(2026, m, 1, 0, 0, 0, 0, time.UTC)
		return api.SLA{
			Service:    "uk",
			Provider:   "acme",
			From:       from,
			Minutes:    1000,
			Unknown:    unknown,
			Down:       down,
			Promise:    99.9,
			Verdict:    verdict,
			Interval:   10 * time.Minute,
			Incomplete: true,
		}
	}
	all := []api.SLA{
		month(time.October, 1000, 0, "undetermined"),
		month(time.November, 0, 20, "broken"),
		month(time.December, 0, 0, "kept"),
	}
	all[1].Due = "3 days of service"
	all[1].Runs = []api.Run{{From: all[1].From, To: all[1].From.Add(20 * time.Minute), State: "down", Inferred: true}}

	text := markdownOf(NewSLAReport(api.Period{Begin: all[0].From, Months: 3}, all))
	wantTexts(t, "the quarter's report", text,
		"| Acme | 99 % | 20 min | 99.9 % | No, missed in 1 of 2 months | for November, 3 days of service |",
		"| uk in November | Acme |", "| 20 | down, inferred |", "| 10 min |", "has not been copied yet")
	wantNoTexts(t, "the report of a quarter whose October was not measured", text, "in October")
}

// monthInBothDirections has three outages, which outbound mail meets a minute later, and ten days without a monitor.
func monthInBothDirections() []api.SLA {
	runs := []api.Run{downOn(14, 12, false, gateway, tenant), downOn(16, 58, false, gateway), downOn(25, 30, true, gateway)}
	all := newMonth("example.com", runs...)
	for i := range runs {
		runs[i].From = runs[i].From.Add(time.Minute)
	}
	outbound := newMonth("example.com", runs...)[0]
	outbound.Service, outbound.Direction = "example.com-outbound", "outbound"
	all = append(all, outbound)

	changeAccounts(all, func(a *api.SLA) {
		a.Unknown = 10 * 24 * 60
		a.Runs = append(a.Runs, api.Run{From: a.From, To: a.From.AddDate(0, 0, 10), State: "unknown"})
	})
	return all
}

func changeAccounts(all []api.SLA, change func(*api.SLA)) {
	for i := range all {
		change(&all[i])
		changeAccounts(all[i].Charges, change)
	}
}

func TestEachPeriodHasOneRow(t *testing.T) {
	text := markdownOf(NewSLAReport(may, monthInBothDirections()))
	if got := strings.Count(text, " mail | 2026-05-"); got != 4 {
		t.Errorf("rows for three outages and one unknown time = %d, want 4:\n%s", got, text)
	}
	wantTexts(t, "the report", text, "| Inbound and outbound mail | 2026-05-14 11:00 UTC | 2026-05-14 11:12 UTC | "+
		"11 to 12 | down | Mimecast and Microsoft: undecided |")
	wantNoTexts(t, "the report, whose top has the unknown time", text, "not monitored) |")
}

func TestAProvidersOwnPeriodsAreKept(t *testing.T) {
	all := newMonth("example.com", downOn(16, 58, false, gateway))
	charge := &all[0].Charges[0]
	charge.Runs[0].From = at(11, 10, 0)
	charge.Runs = append(charge.Runs, api.Run{From: at(20, 0, 0), To: at(21, 0, 0), State: "maintenance"})
	wantTexts(t, "the report", markdownOf(NewSLAReport(may, all)),
		"| 58 | down | Mimecast for 48 min from 11:10 |", "| 60 | maintenance | Mimecast |")
}

func TestWithoutATargetNothingIsSaidOfOne(t *testing.T) {
	for name, all := range map[string][]api.SLA{"one domain": monthInBothDirections(), "many": monthOfCustomers()} {
		changeAccounts(all, func(a *api.SLA) { a.Promise, a.Verdict, a.Due, a.Rule = 0, "not given", "", nil })
		wantNoTexts(t, name, strings.ToLower(markdownOf(NewSLAReport(may, all))), "credit", "sla met", "target")
	}
}

func TestAClaimSaysHowManyMinutesAreInferred(t *testing.T) {
	for name, c := range map[string]struct {
		verdict, due string
		inferred     int
		want         string // "": nothing is called inferred
	}{
		"a credit":        {"broken", "a week", 30, "a week (30 of 50 minutes inferred from other domains)"},
		"no known credit": {"broken", "", 30, "see the contract (30 of 50 minutes inferred from other domains)"},
		"all measured":    {"broken", "a week", 0, ""},
		"no claim":        {"kept", "", 30, ""},
	} {
		all := []api.SLA{{
			Service: "own", Provider: "acme", Minutes: 1000, Up: 950, Down: 50, Inferred: c.inferred,
			Promise: 99, Verdict: c.verdict, Due: c.due,
		}, {Service: "other", Minutes: 1000, Up: 1000}}

		// One domain's report has the claim at the top, by provider and by direction. That of several has one row.
		for claims, d := range map[int]Document{3: NewSLAReport(may, all[:1]), 1: NewSLAReport(may, all)} {
			if c.want == "" {
				claims = 0
			}
			for _, text := range []string{markdownOf(d), htmlOf(t, d, "")} {
				if !strings.Contains(text, c.want) || strings.Count(text, "inferred") != claims {
					t.Errorf("%s: want %q, and the note %d times:\n%s", name, c.want, claims, text)
				}
			}
		}
	}
}

func TestARunningMonthShowsItsErrorBudget(t *testing.T) {
	for want, change := range map[string]func(*api.SLA){
		"| Yes, so far | none | 7 of the month's 44 minutes used |":      func(*api.SLA) {},
		"| Unclear | unclear | 7 to 57 of the month's 44 minutes used |": func(a *api.SLA) { a.Shared, a.Verdict = 50, "undetermined" },
		"| No | a week | used up: 45 minutes, where the month allows 44 |": func(a *api.SLA) {
			a.Down, a.Verdict, a.Due = 45, "broken", "a week"
		},
		"| 100 % | No | a week | no downtime is allowed |": func(a *api.SLA) {
			a.Promise, a.Budget, a.Verdict, a.Due = 100, 0, "broken", "a week"
		},
	} {
		a := api.SLA{
			Service: "uk", Provider: "acme", From: may.Begin, To: at(0, 0, 0), Minutes: 21600, Down: 7,
			Promise: 99.9, Budget: 44, Verdict: "kept",
		}
		change(&a)
		wantTexts(t, "the report of a running month", markdownOf(NewSLAReport(may, []api.SLA{a})), want, "| Uptime so far |")

		other := a
		other.Service = "de"
		budget := want[strings.LastIndex(want[:len(want)-2], "| ")+2:]
		wantTexts(t, "that of two domains", markdownOf(NewSLAReport(may, []api.SLA{a, other})), "| Acme: "+budget, "| Uptime so far |")

		a.WasRemoved = true
		text := markdownOf(NewSLAReport(may, []api.SLA{a}))
		wantNoTexts(t, "that of a removed domain", text, "Uptime so far", "Error budget", "may still change")
		wantTexts(t, "that of a removed domain", text, "up to 16 May 2026", "removed from the monitor")

		other.To = may.Begin.AddDate(0, 1, 0)
		wantNoTexts(t, "that of a whole month beside it", markdownOf(NewSLAReport(may, []api.SLA{a, other})), "up to 16 May")
	}
}

func TestNoTermIsPrintedTwice(t *testing.T) {
	all := troubledMonth("example.com")
	for _, a := range all {
		for i := range a.Charges {
			a.Charges[i].Rule = append(a.Charges[i].Rule, sla.ChargeRule...)
		}
	}

	text := markdownOf(NewSLAReport(may, all))
	for _, sentence := range sla.ChargeRule {
		if n := strings.Count(text, sentence); n != 1 {
			t.Errorf("the report has %q %d times, want once", sentence, n)
		}
	}
}

func TestACreditThatIsNotSetIsNotUnclear(t *testing.T) {
	a := api.SLA{
		Domain: "example.com", Service: "in", Direction: "inbound", Provider: "acme",
		Minutes: 1000, Up: 100, Unknown: 900, Promise: 99.9, Verdict: "undetermined", NoCredits: true,
	}
	other := a
	other.Domain, other.Service, other.NoCredits = "example.org", "other", false

	alone := markdownOf(NewSLAReport(may, []api.SLA{a}))
	wantTexts(t, "the report of one domain", alone, "Not set", "| Unclear | not set |")
	wantNoTexts(t, "the report of one domain", alone, "| unclear |")
	wantTexts(t, "the report of two domains", markdownOf(NewSLAReport(may, []api.SLA{a, other})),
		"| Unclear | Acme: not set |", "| Unclear | Acme: unclear |")
}

func TestTheTileAndTheTableAgreeOnTheCredit(t *testing.T) {
	months := []wording.SLAMonth{{IsMet: true}, {}, {NoCredits: true}, {IsMissed: true}, {IsMissed: true, Credit: "3 days"}}
	for _, first := range months {
		for _, second := range months {
			all := wording.SLAStandings{
				{Provider: "Acme", Months: []wording.SLAMonth{first}}, {Provider: "Beta", Months: []wording.SLAMonth{second}},
			}
			answer, note := all.CreditFigure()
			tile := strings.ToLower(answer + " " + note)
			for _, s := range all {
				cell := s.Credit()
				isNamed := strings.Contains(tile, strings.ToLower(s.Provider))
				if isNamed != (cell != "none") || isNamed && !strings.Contains(tile, cell) {
					t.Errorf("the tile says %q, and the row of %s says %q", tile, s.Provider, cell)
				}
			}
		}
	}
}
