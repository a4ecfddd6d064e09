//go:build !race && linux

package cluster

import (
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
	"mailquorum/tests/fake/mailsim"
)

// Titles of panels.
const (
	timesByRegion = "Delivery time by region"
	lossByRegion  = "Loss by region (lags by 5 minutes or more): not arrived in time or refused, share of 30 minutes"
	regionViews   = "The verdict, and what each region sees"
	undelivered   = "Refused or not arrived, 24 h"
	overallTimes  = "Delivery time"
	quorumFigure  = "Regions that see mail fail now"
	quorumGraph   = "Regions that see mail fail, and how many must agree"
	overallLoss   = "Loss (lags by 5 minutes or more): not arrived in time or refused, share of 30 minutes"
)

// timed returns when a part of a story has begun and ended.
func timed(part func()) api.Range {
	began := time.Now()
	part()
	return api.Range{From: began, To: time.Now()}
}

// waitUnevenly lets mail take between four and ten seconds meanwhile. It spends that time in each, unless that is nil.
func (b *bubble) waitUnevenly(d time.Duration, random *rand.Rand, each func()) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		b.Tenant.Set(mailsim.Delay(time.Second + time.Duration(random.Int64N(2e9))))
		if each == nil {
			time.Sleep(time.Minute)
		} else {
			each()
		}
	}
}

// pageFigures is what the status page has said of inbound mail at some time, by the title of the table's column.
type pageFigures struct {
	at      time.Time
	columns map[string]float64
}

// readPageFigures asks for what the page draws. TestProgramsReadWhatPeopleRead shows that it prints these numbers.
func (b *bubble) readPageFigures() pageFigures {
	now := time.Now()
	read := func(length time.Duration) api.DirectionTraffic {
		t, _ := b.coordinator(measured).Traffic([]string{Inbound}, length, now)
		return t.Directions[Inbound]
	}

	today := read(day)
	uptime, _ := read(30 * day).Uptime.Percent()
	return pageFigures{now, map[string]float64{
		"Uptime, 30 days": math.Floor(100*uptime+1e-6) / 1e4,
		undelivered:       float64(today.Mail.NotArrived()) / float64(today.Mail.Counted()),
		"Median":          today.Median.Seconds(),
		"95th percentile": today.P95.Seconds(),
	}}
}

// wantTableOfPage fails the test unless each figure of inbound mail is one that the page had in the 15 minutes before.
// It returns that row of the table.
func (p *prometheus) wantTableOfPage(at time.Time, pages []pageFigures) map[string]float64 {
	p.Helper()
	row := p.readTable(at)[Inbound]
	for column := range pages[0].columns {
		var recent []float64
		for _, page := range pages {
			if age := at.Sub(page.at); age >= 0 && age <= 15*time.Minute {
				recent = append(recent, page.columns[column])
			}
		}

		got, exists := row[column]
		isSame := func(v float64) bool { return math.Abs(v-got) < 1e-9 }
		if column == undelivered { // the first losses of a share come before a quorum sees it
			isSame = func(v float64) bool { return got <= v+1e-9 && got >= 0.9*v }
		}
		if !exists || !slices.ContainsFunc(recent, isSame) {
			p.Errorf("at %s, %q = %v (%v), but the page has had %v", at.UTC().Format(time.Stamp), column, got, exists, slices.Compact(recent))
		}
	}
	return row
}

// TestGrafanaEveryTwoMinutes has the reference file with its default settings.
func TestGrafanaEveryTwoMinutes(t *testing.T) {
	var all, calm, cutOff, reboot, refusal, hold, drained, loss, delay api.Range
	var pages []pageFigures
	p := recordMetrics(t, ReferenceFile, 15*time.Second, func(b *bubble) { pages = append(pages, b.readPageFigures()) }, func(b *bubble) {
		random := rand.New(rand.NewPCG(1, 2))
		wait := func(d time.Duration) { b.waitUnevenly(d, random, nil) }
		ap := b.Hosts["ap-south"]
		wait(20 * time.Minute)

		all = timed(func() {
			calm = timed(func() { wait(time.Hour) })
			reboot = timed(func() { b.reboot("us-east", 4*time.Minute); wait(16 * time.Minute) })
			cutOff = timed(func() { ap.SetDown(true); wait(25 * time.Minute); ap.SetDown(false); wait(35 * time.Minute) })

			refusal = timed(func() {
				b.Tenant.Set(mailsim.RcptReply("554 5.3.0 system failure"), b.Network.IP(ap.Name).String())
				wait(45 * time.Minute)
			})
			b.must(b.Heal())
			wait(45 * time.Minute)

			hold = timed(func() { b.Gateway.Set(mailsim.Hold); wait(45 * time.Minute) })
			drained = timed(func() { b.Gateway.Release(); wait(time.Hour) })
			loss = timed(func() { b.waitUnevenly(2*time.Hour, random, func() { b.hitShare(random, mailsim.Drop, 1.0/3) }) })

			wait(30 * time.Minute)
			delay = timed(func() { b.Gateway.Set(mailsim.LateDelivery(100 * time.Second)); wait(40 * time.Minute) })
		})
	})
	t.Logf("the story lasts from %d to %d, and the hold ends at %d", all.From.Unix(), all.To.Unix(), hold.To.Unix())
	lastHour := func(service string, r api.Range) view { return view{service, r.To.Add(-time.Hour), r.To} }

	t.Run("the table has the page's figures", func(t *testing.T) {
		p := p.in(t)
		for _, r := range []api.Range{calm, cutOff, refusal} {
			if row := p.wantTableOfPage(r.To, pages); row["Uptime, 30 days"] != 1 || row[undelivered] != 0 {
				t.Errorf("before any outage, the table has %v", row)
			}
		}
		if row := p.wantTableOfPage(hold.To, pages); row[undelivered] == 0 || row["Regions that see it fail"] != 3 ||
			wording.SeverityLabels[wording.Severity(row["State"])] != "stuck" || row["Last arrival"] < 45*60 {
			t.Errorf("while mail is held, the table has %v", row)
		}
		if row := p.wantTableOfPage(drained.To, pages); row[undelivered] != 0 || row["Uptime, 30 days"] == 1 {
			t.Errorf("after the backlog has drained, the table has %v", row)
		}
		if row := p.wantTableOfPage(loss.To, pages); row[undelivered] == 0 {
			t.Errorf("while a third is lost, the table has %v", row)
		}
		if rows := p.readTable(hold.To); rows[Inbound]["Urgency"] <= rows[Internal]["Urgency"] || len(rows) != 3 {
			t.Errorf("the table has %v, want three rows, and the stuck mail first", rows)
		}
	})

	t.Run("lines are connected, also across a reboot", func(t *testing.T) {
		for _, v := range []view{lastHour(Inbound, reboot), lastHour(Outbound, reboot), {Inbound, all.To.Add(-30 * day), all.To}} {
			times, shares := p.in(t).draw(timesByRegion, v), p.in(t).draw(lossByRegion, v)
			for _, region := range allRegions {
				times.wantConnected(region, calm.From.Add(20*time.Minute), reboot.To, 1, 12)
				shares.wantConnected(region, calm.From.Add(20*time.Minute), reboot.To, 0, 0)
			}
		}
		p.in(t).draw(overallTimes, lastHour("", reboot)).wantConnected("internal", reboot.From, reboot.To, 1, 12)
	})

	t.Run("trouble that a region has set aside is no loss", func(t *testing.T) {
		v := lastHour(Inbound, cutOff)
		shares := p.in(t).draw(overallLoss, v)
		for line := range shares.lines {
			shares.wantPeak(line, v.from, v.to, 0, 0)
		}
		if setAside := p.query(`sum(mailquorum_canary_outcomes_total{outcome="not_counted"}) > 0`, v.to, v.to, time.Second); setAside == nil {
			t.Error("no message was set aside")
		}

		views := p.in(t).draw(regionViews, v)
		views.wantConnected("ap-south", v.from.Add(5*time.Minute), v.from.Add(24*time.Minute), -6, -5)
		views.wantConnected("verdict", v.from, v.to, 0, 0)
	})

	t.Run("other trouble of one region shows only under its name", func(t *testing.T) {
		v := lastHour(Outbound, refusal)
		shares, overall := p.in(t).draw(lossByRegion, v), p.in(t).draw(overallLoss, v)
		shares.wantPeak("ap-south", refusal.From, refusal.To, 1, 1)
		shares.wantPeak("eu-west", refusal.From, refusal.To, 0, 0)
		shares.wantPeak("us-east", refusal.From, refusal.To, 0, 0)
		overall.wantConnected("outbound", refusal.From, refusal.To, 0, 0)
		overall.wantConnected("inbound", refusal.From, refusal.To, 0, 0)

		times := p.in(t).draw(timesByRegion, v)
		times.wantBroken("ap-south", refusal.From.Add(15*time.Minute), refusal.To)
		times.wantConnected("eu-west", refusal.From, refusal.To, 1, 12)
		p.in(t).draw(overallTimes, v).wantConnected("outbound", refusal.From, refusal.To, 1, 12)
	})

	t.Run("a hold shows when it happens", func(t *testing.T) {
		v := view{Inbound, hold.From.Add(-time.Hour), drained.To}
		times, shares, views := p.in(t).draw(timesByRegion, v), p.in(t).draw(lossByRegion, v), p.in(t).draw(regionViews, v)
		for _, region := range allRegions {
			shares.wantPeak(region, hold.From, hold.From.Add(15*time.Minute), 0.1, 1)
			shares.wantConnected(region, hold.To.Add(-time.Minute), hold.To, 1, 1)
			shares.wantConnected(region, hold.To.Add(35*time.Minute), drained.To, 0, 0)
			times.wantBroken(region, hold.From.Add(15*time.Minute), hold.To)
			times.wantConnected(region, hold.To.Add(10*time.Minute), drained.To, 1, 12)
			views.wantConnected(region, hold.From.Add(10*time.Minute), hold.To, 10, 10)
		}
		p.in(t).draw("Suspects", v).wantConnected("mimecast (gateway)", hold.From.Add(10*time.Minute), hold.To, 1, 1)

		// In a month, the hold is shorter than a step.
		v = view{Inbound, all.To.Add(-30 * day), all.To}
		until := hold.To.Add(p.step(v))
		p.in(t).draw(lossByRegion, v).wantPeak("eu-west", hold.From, until, 0.3, 1)
		p.in(t).draw(timesByRegion, v).wantBroken("eu-west", hold.From.Add(10*time.Minute), until)
		p.in(t).draw(regionViews, v).wantPeak("verdict", hold.From, until, 10, 10)
		p.in(t).draw("States", v).wantPeak(Inbound, hold.From, until, 10, 10)
		p.in(t).draw("Incidents", v).wantPeak(Inbound, hold.From, until, 1, 1)
	})

	t.Run("loss lags as far as the titles and the manual say", func(t *testing.T) {
		v := lastHour(Inbound, hold)
		overall, shares := p.in(t).draw(overallLoss, v), p.in(t).draw(lossByRegion, v)
		overall.wantConnected("inbound", v.from, hold.From.Add(5*time.Minute), 0, 0)
		overall.wantConnected("inbound", hold.From.Add(11*time.Minute), hold.To, 0.01, 1) // it needs a second region
		overall.wantConnected("inbound", hold.From.Add(39*time.Minute), hold.To, 1, 1)
		for _, region := range allRegions {
			shares.wantConnected(region, hold.From.Add(14*time.Minute), hold.To, 0.01, 1)
		}
	})

	t.Run("a loss of a third shows as about that", func(t *testing.T) {
		for _, from := range []time.Time{loss.From, all.To.Add(-30 * day)} {
			shares := p.in(t).draw(lossByRegion, view{Inbound, from, loss.To})
			var sum, n float64
			for _, region := range allRegions {
				values, gaps := shares.read(region, loss.From.Add(35*time.Minute), loss.To)
				for _, v := range values {
					sum, n = sum+v, n+1
				}
				if gaps > 0 {
					t.Errorf("the loss in %s has %d gaps", region, gaps)
				}
			}
			if mean := sum / n; !(mean > 0.1 && mean < 0.6) { // it rests on some 40 messages
				t.Errorf("mean loss since %v = %.2f, want about a third", from, mean)
			}
		}
	})

	t.Run("a delay shows as delivery time, and not as loss", func(t *testing.T) {
		v := lastHour(Inbound, delay)
		times, shares := p.in(t).draw(timesByRegion, v), p.in(t).draw(lossByRegion, v)
		for _, region := range allRegions {
			times.wantConnected(region, delay.From.Add(15*time.Minute), delay.To, 100, 112)
			shares.wantConnected(region, delay.From.Add(10*time.Minute), delay.To, 0, 0)
		}
	})

	t.Run("the manual's queries", func(t *testing.T) { p.in(t).checkManual(hold.To) })
}

// checkManual runs the queries of docs/metrics.md while inbound mail is stuck, and compares them with the table.
func (p *prometheus) checkManual(at time.Time) {
	manual, err := os.ReadFile("../../docs/metrics.md")
	queries := regexp.MustCompile(`(?m)^# .*\n((?:[a-z (/].*\n){1,2})(?:\n|`+"```)").FindAllSubmatch(manual, -1)
	columns := []string{"State", "Uptime, 30 days", undelivered, "95th percentile", "Regions that see it fail"}
	if err != nil || len(queries) != len(columns) {
		p.Fatalf("the manual has %d queries of one or two lines (%v), want %d", len(queries), err, len(columns))
	}

	row := p.readTable(at)[Inbound]
	for i, column := range columns {
		results := p.query(string(queries[i][1]), at, at, time.Second)
		k := slices.IndexFunc(results, func(s series) bool { return s.labels["domain"] == Domain && s.labels["direction"] == "inbound" })
		switch {
		case k < 0 || len(results) != 3:
			p.Errorf("%s returns %v, want one value for each direction", queries[i][1], results)
		case math.Abs(results[k].values[at.Unix()]-row[column]) > 1e-4:
			p.Errorf("%s returns %v, but the table has %v", queries[i][1], results[k], row[column])
		}
	}
}

// TestGrafanaEveryFourHours has the pace of a domain among a hundred. Each region then sends twice a day.
func TestGrafanaEveryFourHours(t *testing.T) {
	var calm, reboot, hold, after api.Range
	p := recordMetrics(t, "interval: 4h\n"+ReferenceFile, time.Minute, nil, func(b *bubble) {
		time.Sleep(time.Hour)
		calm = timed(func() { time.Sleep(11 * time.Hour) })
		reboot = timed(func() { b.reboot("us-east", 4*time.Minute); time.Sleep(time.Hour) })
		hold = timed(func() { b.Gateway.Set(mailsim.Hold); time.Sleep(6 * time.Hour) })
		after = timed(func() { b.Gateway.Release(); time.Sleep(3 * time.Hour) })
	})
	t.Logf("the story lasts from %d to %d, and the hold ends at %d", calm.From.Unix(), after.To.Unix(), hold.To.Unix())

	month := view{Inbound, after.To.Add(-30 * day), after.To}
	views := []view{month}
	for end := reboot.To; end.After(calm.From.Add(time.Hour)); end = end.Add(-time.Hour) {
		views = append(views, view{Inbound, end.Add(-time.Hour), end})
	}
	for _, v := range views {
		times, shares := p.draw(timesByRegion, v), p.draw(lossByRegion, v)
		for _, region := range allRegions {
			times.wantConnected(region, calm.From, reboot.To, 1, 12)
			shares.wantConnected(region, calm.From, reboot.To, 0, 0)
		}
	}

	for _, v := range []view{month, {Inbound, hold.From, after.To}} {
		times, shares := p.draw(timesByRegion, v), p.draw(lossByRegion, v)
		var peak float64
		for _, region := range allRegions {
			values, _ := shares.read(region, hold.From, hold.To.Add(p.step(v)))
			peak = slices.Max(append(values, peak))
			times.wantBroken(region, hold.To.Add(-90*time.Minute), hold.To)
			shares.wantConnected(region, hold.To.Add(2*time.Hour-2*time.Minute), after.To, 0, 0)
		}
		if peak != 1 {
			t.Errorf("over %v, the highest loss during the hold = %v, want 1", v.to.Sub(v.from), peak)
		}
		p.draw(regionViews, v).wantPeak("verdict", hold.From, hold.To, 10, 10)
	}
}

// TestGrafanaWithManyDomains lets one customer's mail stop, and then that of all. With -cost it has more domains.
func TestGrafanaWithManyDomains(t *testing.T) {
	domains := max(*costDomains, 5)
	var calm, one, hold api.Range
	p := recordMetrics(t, CustomersFile(domains), time.Minute, nil, func(b *bubble) {
		calm = timed(func() { time.Sleep(30*time.Minute + b.roster().IntervalOf(CustomerDomain(1)+"-inbound")) })
		one = timed(func() { b.Tenant.Set(mailsim.Hold, "@"+CustomerDomain(3)); time.Sleep(40 * time.Minute) })
		hold = timed(func() { b.Gateway.Set(mailsim.Hold); time.Sleep(25 * time.Minute) })
	})
	t.Logf("the story lasts from %d to %d, and all is calm until %d", calm.From.Unix(), hold.To.Unix(), calm.To.Unix())

	if rows := p.readTable(calm.To); len(rows) != 3*domains {
		t.Errorf("the table has %d rows, want %d", len(rows), 3*domains)
	}
	states := p.draw("States", view{"", calm.From, one.To})
	if *costDomains == 0 { // with more domains, the turn of some has not come yet
		states.wantConnected("all domains, outbound", calm.To.Add(-time.Minute), calm.To, 0, 0)
		states.wantPeak(CustomerDomain(3)+"-inbound", one.From, one.To, 10, 10)
		states.wantBroken(CustomerDomain(2)+"-inbound", calm.From, one.To)
	}

	states = p.draw("States", view{"", calm.From, hold.To})
	states.wantConnected("all domains, inbound", hold.To.Add(-time.Minute), hold.To, 10, 10)
	p.draw(overallTimes, view{"", calm.From, hold.To}).wantBroken("inbound", hold.To.Add(-10*time.Minute), hold.To)
	if len(states.lines) > 9 {
		t.Errorf("the timeline has %d rows, and room for 9: %v", len(states.lines), slices.Sorted(maps.Keys(states.lines)))
	}
}

// TestGrafanaTellsAFlakyRegionFromAnOutage opens the overview while one region is refused, and again two minutes after
// the alert about a gateway that holds all mail.
func TestGrafanaTellsAFlakyRegionFromAnOutage(t *testing.T) {
	for _, c := range []struct {
		name   string
		file   string
		scrape time.Duration
	}{
		{"one domain", ReferenceFile, 15 * time.Second},
		{"100 domains", CustomersFile(100), time.Minute},
		{"a route with a quorum of one", ReferenceFile + "routes: {local: {from: inside, to: inside, regions: [eu-west]}}\n", time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			var calm, flaky, hold api.Range
			var alert time.Time
			p := recordMetrics(t, c.file, c.scrape, nil, func(b *bubble) {
				time.Sleep(5 * time.Minute)
				calm = timed(func() { time.Sleep(10 * time.Minute) })
				flaky = timed(func() {
					b.Tenant.Set(mailsim.RcptReply("554 5.3.0 system failure"), b.Network.IP(b.Hosts["ap-south"].Name).String())
					time.Sleep(20 * time.Minute)
				})
				b.must(b.Heal())
				time.Sleep(10 * time.Minute)

				b.wantNoAlert()
				hold = timed(func() {
					b.Gateway.Set(mailsim.Hold)
					alert = b.awaitAlert(b.Pager, 1).Opened
					time.Sleep(6 * time.Minute)
				})
			})
			t.Logf("calm from %d, one region is refused from %d to %d, mail is held from %d, and the alert comes at %d",
				calm.From.Unix(), flaky.From.Unix(), flaky.To.Unix(), hold.From.Unix(), alert.Unix())

			// The dashboard opens with six hours.
			open := func(title string, at time.Time) graph {
				return p.draw(title, view{Inbound, at.Add(-6 * time.Hour), at})
			}

			regions := open(quorumGraph, flaky.To)
			regions.wantConnected("no failure seen", calm.From, calm.To, 0, 0)
			regions.wantConnected("too few for a quorum", flaky.To.Add(-5*time.Minute), flaky.To, 1, 1)

			scraped, now := alert.Add(c.scrape), alert.Add(2*time.Minute)
			regions = open(quorumGraph, now)
			regions.wantConnected("number that must agree", calm.From, now, 2, 2)
			regions.wantBroken("enough for a quorum", calm.From, hold.From)
			regions.wantConnected("enough for a quorum", scraped, now, 2, 3)
			regions.wantBroken("too few for a quorum", scraped, now)
			regions.wantBroken("no failure seen", scraped, now)

			p.wantFigure(quorumFigure, calm.To, "no failure seen", 0)
			p.wantFigure(quorumFigure, flaky.To, "too few for a quorum", 1)
			p.wantFigure(quorumFigure, now, "enough for a quorum", 3)

			for _, direction := range []string{"inbound", "outbound", "internal"} {
				if values, _ := open(overallLoss, flaky.To).read(direction, calm.From, flaky.To); slices.Max(append(values, 0)) > 0 {
					t.Errorf("one flaky region gives %s mail the loss %v", direction, slices.Compact(values))
				}
			}
			if row := p.readTable(hold.From)[Internal]; row[undelivered] != 0 {
				t.Errorf("after one region was refused, the table has %v", row)
			}

			if lines := open(overallLoss, now).lines; len(lines) > 4 || lines["inbound"] == nil {
				t.Errorf("the loss has the lines %q, want one for each direction", slices.Sorted(maps.Keys(lines)))
			}
		})
	}
}

func TestGrafanaCountsMailThatAllRegionsSeeRefused(t *testing.T) {
	var refusal api.Range
	p := recordMetrics(t, ReferenceFile, time.Minute, nil, func(b *bubble) {
		time.Sleep(20 * time.Minute)
		refusal = timed(func() {
			b.Tenant.Set(mailsim.RcptReply("554 5.3.0 system failure"))
			time.Sleep(40 * time.Minute)
		})
	})

	if row := p.readTable(refusal.To)[Internal]; row[undelivered] < 0.5 {
		t.Errorf("after all mail was refused for two thirds of the time, the table has %v", row)
	}
	p.draw(overallLoss, view{Internal, refusal.From, refusal.To}).wantPeak("internal", refusal.From, refusal.To, 1, 1)
}
