package web

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/excuse"
	"mailquorum/probes"
)

// withLane gives the route of outage one lane, for eu.
func withLane(slot time.Duration, lane api.Lane) fixed {
	f := outage()
	f.traffic = map[string]api.DirectionTraffic{"inbound": {Slot: slot, Lanes: map[string]api.Lane{"eu": lane}}}
	return f
}

func barAt(f fixed, ago time.Duration, count int) api.Bar {
	c := api.Canary{ID: probes.ID{1}, Service: "inbound", Sent: f.status.Now.Add(-ago), Fate: api.FateDelayed, Latency: time.Minute}
	return api.Bar{Canary: c, Count: count}
}

// findFirst returns what the group of a pattern first matches in a page, without its escapes.
func findFirst(t *testing.T, f Source, path, pattern string) string {
	t.Helper()
	_, page, _ := get(t, Handler(f, Options{}), path)
	m := regexp.MustCompile(pattern).FindStringSubmatch(page)
	if m == nil {
		t.Fatalf("GET %s has no %s:\n%s", path, pattern, page)
	}
	return html.UnescapeString(m[1])
}

func TestABarLeadsToItsMessageOrToAShorterPeriod(t *testing.T) {
	const message = "./messages/inbound/2026-11-22T08:10:00.000Z/04000000000000000000000000"
	for _, c := range []struct {
		period string
		slot   time.Duration
		count  int
		want   string
	}{
		{"2h", 0, 1, message},
		{"2h", time.Minute, 5, message},
		{"1d", 15 * time.Minute, 1, message},
		{"1d", 15 * time.Minute, 5, "./?domain=inbound&period=2h&at=2026-11-22T08:07#lanes"},
		{"7d", 2 * time.Hour, 5, "./?domain=inbound&period=2h#lanes"}, // that slot ends now
		{"90d", 24 * time.Hour, 5, "./?domain=inbound&period=1d#lanes"},
	} {
		f := withLane(c.slot, api.Lane{Bars: []api.Bar{barAt(outage(), 110*time.Minute, c.count)}})
		got := findFirst(t, f, "/?period="+c.period, `class="strip"[^>]*><a href="([^"]*)"`)
		wantEqual(t, "link of a bar in the period "+c.period+" with slots of "+c.slot.String(), got, c.want)
	}
}

func TestTheDefaultPeriodHasATurnOfEachRegion(t *testing.T) {
	for _, c := range []struct {
		state api.State
		turn  time.Duration
		want  string
	}{
		{api.Up, 48 * time.Minute, "2 hours"},
		{api.Up, 12 * time.Hour, "Day"},
		{api.Up, 80 * time.Hour, "Week"},
		{api.Down, 80 * time.Hour, "2 hours"},
		{api.Recovering, 80 * time.Hour, "2 hours"},
	} {
		f := domainOutage(1)
		f.status.Services[0].Interval = c.turn
		f.status.Services[2].State = c.state
		got := findFirst(t, f, "/", `aria-current="true">([^<]*)`)
		wantEqual(t, "period of a domain that is "+string(c.state)+", with a turn every "+c.turn.String(), got, c.want)
	}
}

func TestEarlierAndLaterLeaveNoTimeOut(t *testing.T) {
	f := outage()
	f.status.Now = f.status.Now.In(api.LoadZone("Europe/Berlin"))
	earlier := findFirst(t, f, "/?period=1d", `href="./([^"#]*)#lanes" rel="prev"`)
	wantEqual(t, "the day before the last", earlier, "?domain=inbound&period=1d&at=2026-11-20T23:01")
	wantPage(t, f, "/"+earlier, "Fri 20 Nov, 11:01 to Sat 21 Nov, 11:01 CET", "now stuck")
	wantEqual(t, "the day after that", findFirst(t, f, "/"+earlier, `href="./([^"#]*)#lanes" rel="next"`), "?domain=inbound&period=1d")

	// The clocks were put back at 01:00 UTC, so 02:30 came twice.
	for _, at := range []string{"2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"} {
		link := findFirst(t, f, "/?period=2h&at="+at, `href="./([^"#]*)#lanes" aria-current`)
		v, err := parseViewedTime(httptest.NewRequest("GET", "/"+link, nil), f.status.Now)
		if err != nil || v.At.Format(time.RFC3339) != at {
			t.Errorf("the link %s stands for %v (%v), want %s", link, v.At, err, at)
		}
	}
}

func TestAWrongURLSaysWhatToWrite(t *testing.T) {
	const id = "/04000000000000000000000000"
	for path, want := range map[string]struct {
		code int
		text string
	}{
		"/?period=week":         {400, "write 2h, 1d, 7d or 90d"},
		"/?at=yesterday":        {400, "such as 2026-11-21T10:00"},
		"/?at=2027-01-01T00:00": {400, "in the future: write a time before 10:00 UTC"},
		"/?at=0001-01-01T00:00": {400, "such as 2026-11-21T10:00"},
		"/?period=<b>":          {400, "write 2h"},

		"/messages/inbound/noon" + id:                 {400, "as 2026-12-14T14:10:05.123Z"},
		"/messages/inbound/2026-11-22T08:10:00Z" + id: {404, "found"},
		"/messages/inbound/2026-11-22T08:10:00Z/x":    {404, "26 letters and digits"},
	} {
		for _, accept := range []string{"text/html", "*/*"} {
			r := httptest.NewRequest(http.MethodGet, path, nil)
			r.Header.Set("Accept", accept)
			w := httptest.NewRecorder()
			Handler(outage(), Options{}).ServeHTTP(w, r)

			wantEqual(t, "status of "+path, w.Code, want.code)
			wantEqual(t, "a browser gets a page for "+path, w.Header().Get("Content-Type") == htmlType, accept == "text/html")
			wantTexts(t, path, w.Body.String(), []string{want.text}, "=<b>")
		}
	}
}

func TestARegionsOwnTroubleIsInItsLaneAlone(t *testing.T) {
	now := outage().status.Now
	gap := api.Gap{Range: api.Range{From: now.Add(-90 * time.Minute), To: now.Add(-time.Hour)}, Excuse: excuse.Network}
	f := withLane(0, api.Lane{Gaps: []api.Gap{gap}})

	const hatched = `class="band-own" x="25%" width="25%"`
	wantTexts(t, "lane of eu", findFirst(t, f, "/", `(?s)messages of eu"(.*?)\n</svg>`), []string{hatched})
	wantTexts(t, "lane of us", findFirst(t, f, "/", `(?s)messages of us"(.*?)\n</svg>`), nil, "band-own")
	wantPage(t, f, "/", "08:30 to 09:00 In eu, the region&#39;s own network failed", "so no alert was sent", "network: no alert")

	// The monitor may wake somebody because it cannot test.
	f.status.Incidents[0].Onset, f.status.Incidents[0].Alerted = gap.From, now.Add(-70*time.Minute)
	_, page, _ := get(t, Handler(f, Options{}), "/")
	wantTexts(t, "page with an alert during the gap", page, []string{"alert 08:50", `class="alert" x1="41.7%"`}, "no alert")
}

func TestADirectionGivesOnlyTheFiguresThatAreKnown(t *testing.T) {
	f := outage()
	wantEqual(t, "figures in the first minute", findFirst(t, f, "/", `<dl class="figures">(.*?)</dl>`), "")

	f.traffic = map[string]api.DirectionTraffic{"inbound": {
		Uptime:      api.Uptime{Watched: 100 * time.Minute, Down: 15 * time.Minute, Unknown: 20 * time.Minute},
		Mail:        api.Mail{Sent: 50, OnTime: 39, Awaited: 2, Missing: 5, Failed: 3, Unknown: 1},
		Usual:       4700 * time.Millisecond,
		LastArrival: f.status.Now.Add(-19 * time.Minute),
	}}
	wantPage(t, f, "/", "uptime85 %15 min down, 20 min not monitored", "not arrived7 of 49", "refused3 of 49",
		"usually takes4.7 s", "last arrival19 min ago", "The counts leave out follow-ups",
		"1 of 5 regions sees it now, and 3 must agree")
}

func TestTheFailingDirectionComesFirst(t *testing.T) {
	f := domainOutage(1)
	f.status.Services[0].State, f.status.Services[2].State = api.Down, api.Up
	wantEqual(t, "first direction", findFirst(t, f, "/", `id="service-([^"]*)"`), "d0.test-internal")
}

func TestTicksAreRoundWhenSummerTimeEnds(t *testing.T) {
	end := time.Date(2026, 10, 29, 12, 0, 0, 0, api.LoadZone("Europe/Berlin"))
	labels := ""
	for _, tick := range (timeAxis{end.Add(-7 * 24 * time.Hour), end}).Ticks() {
		labels += tick.Label + ", "
	}
	wantEqual(t, "labels of a week", labels, "23 Oct, 24 Oct, 25 Oct, 26 Oct, 27 Oct, 28 Oct, 29 Oct, ")
}

// newPercentDrawer returns a drawer of 100 minutes, so that each position is the number of a minute.
func newPercentDrawer(directions map[string]api.DirectionTraffic, alerts ...time.Time) *laneDrawer {
	return newLaneDrawer(frame{Now: atMinute(120)}, api.Traffic{Range: between(0, 100), Directions: directions}, alerts)
}

func TestTheShapeAndHeightOfABarTellItsFate(t *testing.T) {
	for want, c := range map[string]api.Canary{
		"ok 20 on time, took 0.5 s":        {Fate: api.FateOnTime, Latency: time.Second / 2},
		"late 77 late, took 1 min":         {Fate: api.FateDelayed, Latency: time.Minute},
		"late 100 late, took 1 h":          {Fate: api.FateDelayed, Latency: time.Hour},
		"failed 100 refused (a follow-up)": {Fate: api.FateFailed, IsFollowUp: true},
		"wait 100 not arrived":             {Fate: api.FateAwaited},
		"lost 100 lost":                    {Fate: api.FateLost},
		"open 30 no result yet":            {Fate: api.FateAwaited, IsUnderWay: true},
		"unknown 15 not counted":           {Fate: api.FateSetAside},
	} {
		b := newMessageBar(c, "", atMinute(120))
		wantEqual(t, "shape, height and text", fmt.Sprint(b.Shape, " ", 100-b.Top(), " ", describeFate(c)), want)
	}
}

func TestTroubleIsPaintedLastAndStopsTheTabKey(t *testing.T) {
	var bars []api.Bar
	for i, c := range []api.Canary{
		{Fate: api.FateMissing}, {Fate: api.FateMissing, IsFollowUp: true}, {Fate: api.FateFailed},
		{Fate: api.FateUnknown}, {IsUnderWay: true}, {Fate: api.FateOnTime},
	} {
		c.Sent = atMinute(20 * i)
		bars = append(bars, api.Bar{Canary: c, Count: 1})
	}
	traffic := api.DirectionTraffic{Lanes: map[string]api.Lane{"eu": {Bars: bars}}}
	draw := func() []messageBar { return newPercentDrawer(nil).drawBars(traffic, "eu", atMinute(120)) }

	wantPrinted(t, "positions", each(draw(), func(b messageBar) any { return b.bar }),
		"[{59.35 1.3} {79.35 1.3} {98.7 1.3} {19.78 0.43} {0 1.3} {39.35 1.3}]")
	wantPrinted(t, "stops", each(draw(), func(b messageBar) any { return b.IsTabStop }),
		"[false false true false true true]")

	for scheduled, want := range map[int]float64{65: 1, 149: 0.5} {
		traffic.Lanes["us"] = api.Lane{Bars: append(make([]api.Bar, scheduled), bars[1])}
		wantEqual(t, fmt.Sprint("width beside a lane of ", scheduled), draw()[0].Width, want)
	}
}

func TestASlotEndsWithTheAxis(t *testing.T) {
	worst := api.Bar{Canary: api.Canary{Sent: atMinute(92), Fate: api.FateFailed}, Count: 2}
	b := newPercentDrawer(nil).drawSlot(messageBar{}, worst, 15*time.Minute, atMinute(120))
	wantEqual(t, "position", b.bar, bar{91.25, 7.5})
	wantEqual(t, "title", b.Title, "09:30 to 09:45: the worst of 2 was refused")
}

func TestABandSaysHowItsTimeIsKnown(t *testing.T) {
	for want, s := range map[string]api.Span{
		"down 08:10 to 08:30: outage of 20 min": spanOf("", api.Down, 10, 30),
		"unknown 08:10 to 08:30: not monitored": spanOf("", api.Unknown, 10, 30),
		"slow 09:00 to 10:00: degraded, as the test messages of other domains show": {
			From: atMinute(60), State: api.Degraded, IsInferred: true,
		},
		"down 09:00 to 10:00: outage of 1 h, because the mailbox could not be read": {
			From: atMinute(60), State: api.Down, Minutes: 60, IsUnreadable: true,
		},
	} {
		b := newPercentDrawer(nil).drawSpan(s, atMinute(120))
		wantEqual(t, "class and title", b.Class+" "+b.Title, want)
	}
}

func TestTheGapsOfAHostShowInEachDirection(t *testing.T) {
	for why, want := range map[probes.Excuse]string{
		excuse.Network: "[own] [own] [{50 the monitor's own network: no alert}] []",
		excuse.Clock:   "[own] [own] [{50 the monitor's own trouble: no alert}] []",
		excuse.Off:     "[own] [own] [{50 eu did not run}] []",
		excuse.Setup:   "[own] [] [{50 being set up}] []",
		"":             "[unreadable] [] [{50 mailbox not readable}] []",
	} {
		gaps := []api.Gap{{Range: between(40, 60), Excuse: why}}
		all := map[string]api.DirectionTraffic{"in": {Lanes: map[string]api.Lane{"eu": {Gaps: gaps}}}}
		d := newPercentDrawer(all)
		in, out := d.draw(all["in"], nil, nil, atMinute(120)), d.draw(all["out"], []string{"eu"}, nil, atMinute(120))

		class := func(b band) any { return b.Class }
		wantEqual(t, "bands and labels of its own direction and of another",
			fmt.Sprint(each(in.Lanes[0].Bands, class), each(out.Lanes[0].Bands, class), in.Labels, out.Labels), want)
	}
}

func TestTheGapsOfRegionsAreJoinedWithinTenMinutes(t *testing.T) {
	off := func(from, to int) api.Gap { return api.Gap{Range: between(from, to), Excuse: excuse.Off} }
	d := newPercentDrawer(map[string]api.DirectionTraffic{"in": {Lanes: map[string]api.Lane{
		"us": {Gaps: []api.Gap{off(1, 10), off(19, 20), off(30, 35)}},
		"eu": {Gaps: []api.Gap{off(2, 3), {Range: between(5, 19)}}},
	}}}, atMinute(29))

	describe := func(g joinedGap) any { return []any{g.From.Minute(), g.To.Minute(), g.regions, g.hasAlert} }
	wantPrinted(t, "minutes, regions and alerts", each(d.joinedGaps, describe),
		"[[1 20 [eu us] true] [5 19 [eu] false] [30 35 [us] false]]")
	for _, g := range d.joinedGaps {
		wantEqual(t, "the joined gap of a gap", findJoinedGap(d.joinedGaps, g.Gap).Gap, g.Gap)
	}
}

func TestAnAlertIsLabelledWhereThereIsRoom(t *testing.T) {
	alerts := []time.Time{atMinute(-1), atMinute(1), atMinute(40), atMinute(54), atMinute(55), atMinute(99), atMinute(101)}
	c := newPercentDrawer(nil).draw(api.DirectionTraffic{}, []string{"eu"}, alerts, atMinute(120))
	wantPrinted(t, "lines", c.Lanes[0].Alerts, "[1 40 54 55 99]")
	wantPrinted(t, "labels", c.Labels, "[{7.2 alert 08:01} {40 alert 08:40} {55 alert 08:55} {97.9 alert 09:39}]")
}

func TestALineRisesOnlyAtTheSlowMessage(t *testing.T) {
	var samples []api.Sample
	for i, seconds := range []time.Duration{2, 6, 19, 0, 5, 0, 3, 4} {
		samples = append(samples, api.Sample{At: atMinute(10 * i), Latency: seconds * time.Second})
	}
	line, dots := newPercentDrawer(nil).drawLine(samples, time.Duration.Seconds)
	wantEqual(t, "line", line, "M0 2h.1L10 6H20V19M60 3h.1L70 4")
	wantEqual(t, "dots", dots, "M40 5h.01")
}

func TestAPastViewLeadsToItsNeighbours(t *testing.T) {
	v := viewedTime{period: periods[0], At: atMinute(-120), Now: atMinute(120)}
	wantEqual(t, "earlier", v.Earlier().Link(), "?period=2h&at=2026-11-22T04:00#lanes")
	wantEqual(t, "later", v.Later().Link(), "?period=2h&at=2026-11-22T08:00#lanes")
	wantEqual(t, "live", v.Live().Link(), "?period=2h#lanes")
	wantEqual(t, "its range", formatRange(between(0, 90), v.Now), "Sun 22 Nov, 08:00 to 09:30 UTC")
	wantEqual(t, "next year", formatRange(between(0, 90), v.Now.AddDate(1, 0, 0)), "Sun 22 Nov 2026, 08:00 to 09:30 UTC")
}

// The label reaches 20.35 % of a lane to either side of its middle.
func TestTheLabelOfOurOwnTroubleStandsOverNoOutage(t *testing.T) {
	gaps := []api.Gap{{Range: between(50, 52), Excuse: excuse.Network}}
	for want, outages := range map[string][]api.Range{
		"[{51 the monitor's own network: no alert}]":   {between(80, 90)},
		"[{31.7 the monitor's own network: no alert}]": {between(55, 90)},
		"[{70.4 the monitor's own network: no alert}]": {between(10, 45)},
		"[]": {between(10, 45), between(55, 90)},
	} {
		in := api.DirectionTraffic{Lanes: map[string]api.Lane{"eu": {Gaps: gaps}}}
		for _, r := range outages {
			in.Spans = append(in.Spans, api.IncidentSpan{Span: api.Span{From: r.From, To: r.To, State: api.Down}})
		}
		c := newPercentDrawer(map[string]api.DirectionTraffic{"in": in}).draw(in, nil, nil, atMinute(120))
		wantPrinted(t, "labels", c.Labels, want)
	}
}
