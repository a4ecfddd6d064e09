package web

import (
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
