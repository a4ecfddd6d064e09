package web

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
)

// atMinute returns a time after 08:00 on the day of outage, whose present is minute 120.
func atMinute(n int) time.Time { return time.Date(2026, 11, 22, 8, n, 0, 0, time.UTC) }

func between(from, to int) api.Range { return api.Range{From: atMinute(from), To: atMinute(to)} }

func spanOf(service string, state api.State, from, to int) api.Span {
	s := api.Span{Service: service, State: state, From: atMinute(from), To: atMinute(to), Minutes: to - from}
	if state == api.Down {
		s.Down = s.Minutes
	}
	return s
}

// closedOutage returns an incident that is numbered by its first minute, and has alerted six minutes later.
func closedOutage(from, to int, services ...string) api.Incident {
	in := api.Incident{ID: fmt.Sprint("delivery/acme/", from), Subject: "delivery/acme", Services: services}
	in.State, in.Level = api.IncidentClosed, api.LevelOutage
	in.Onset, in.Alerted, in.Closed = atMinute(from), atMinute(from+6), atMinute(to)
	for _, service := range services {
		in.Spans = append(in.Spans, spanOf(service, api.Down, from, to))
	}
	return in
}

// wantPrinted checks a value as fmt.Sprint prints it.
func wantPrinted(t *testing.T, what string, got any, want string) {
	t.Helper()
	wantEqual(t, what, fmt.Sprint(got), want)
}

// each returns one fact of each element.
func each[T any](all []T, fact func(T) any) (facts []any) {
	for _, x := range all {
		facts = append(facts, fact(x))
	}
	return facts
}

func describeDomainOf(f fixed, name string) *domainPart {
	st := f.DomainOverview(name)
	return (&server{source: f}).describeDomain(frame{Now: st.Now}, st, st.Domains()[0], viewedTime{Now: st.Now})
}

func TestADomainsPageHasOnlyItsOwnIncidentsOfThatTime(t *testing.T) {
	f := domainOutage(2)
	inferred := closedOutage(84, 95, "d1.test-inbound")
	inferred.Suspicions = []api.Suspicion{{Service: "d1.test-inbound"}}
	inferred.Inferred = map[string]api.Inference{"d0.test-inbound": {From: "d1.test-inbound"}}
	f.status.Incidents = append(f.status.Incidents, inferred,
		closedOutage(54, 70, "d0.test-outbound", "d1.test-outbound"),
		closedOutage(24, 40, "d1.test-inbound"),
		closedOutage(-20, 10, "d0.test-inbound"),
		closedOutage(-60, -40, "d0.test-inbound"))
	for i := range f.status.Services {
		f.status.Services[i].Regions = []api.Region{{Name: "eu"}}
	}

	p := describeDomainOf(f, "d0.test")
	wantPrinted(t, "incidents", each(p.Events, func(e event) any { return e.Link }),
		"[incidents/delivery/acme/-20 incidents/delivery/acme/54 incidents/delivery/acme/84]")
	wantTexts(t, "their texts", fmt.Sprint(p.Events), nil, "d1.test")
	wantPrinted(t, "alerts in the inbound, outbound and internal lane",
		each(p.Directions, func(d direction) any { return d.Chart.Lanes[0].Alerts }), "[[75] [50] []]")
	wantPrinted(t, "legend", p.Legend.Has, "map[alert:true]")
}

func TestADomainsChartHasTheFiguresOfEachDirection(t *testing.T) {
	f := domainOutage(1)
	f.status.Starting = true
	f.status.Services[2].Regions = outage().status.Services[0].Regions
	f.peers = map[string]api.GroupTraffic{"d0.test-outbound": {Domains: 1}}
	f.traffic = map[string]api.DirectionTraffic{"d0.test-inbound": {
		Slot:    time.Minute,
		Median:  2 * time.Second,
		P95:     9 * time.Second,
		Samples: []api.Sample{{At: atMinute(6), Latency: 2 * time.Second}},
		Spans:   []api.IncidentSpan{{Span: spanOf("", api.Down, 30, 42)}, {Span: spanOf("", api.Degraded, 42, 50)}},
	}}

	p := describeDomainOf(f, "d0.test")
	wantPrinted(t, "lines", each(p.Chart.Lines, func(l line) any { return []any{l.Name, l.Median, l.P95} }),
		"[[Inbound mail 2s 9s] [Outbound mail 0s 0s] [Internal mail 0s 0s]]")
	wantPrinted(t, "outages", p.Chart.Outages, "[{25 10}]")
	wantPrinted(t, "legend", p.Legend, "{map[alert:false band-down:true band-slow:true peers:true] 1m0s}")
	wantPrinted(t, "peers", each(p.Directions, func(d direction) any { return d.Peers != nil }), "[false true false]")

	details := func(l lane) any { return l.Sight.HasDetails() }
	wantPrinted(t, "details of a region that is heard and one that is not, at the start",
		each(p.Directions[0].Chart.Lanes, details), "[true false]")
	f.status.Starting = false
	wantPrinted(t, "the same later",
		each(describeDomainOf(f, "d0.test").Directions[0].Chart.Lanes, details), "[true true]")
}

func TestTheFiguresOfADirection(t *testing.T) {
	type traffic = api.DirectionTraffic
	present := api.Service{Flow: api.Flow{Usual: 7 * time.Second, LastArrival: atMinute(110)}}
	unreadable := api.Service{Condition: verdict.Unreadable}
	for want, c := range map[string]struct {
		traffic traffic
		service api.Service
		at      time.Time
	}{
		"":                            {traffic: traffic{Mail: api.Mail{Sent: 1, Unknown: 1}}},
		"uptime 100 %":                {traffic: traffic{Uptime: api.Uptime{Watched: time.Hour}}},
		"uptime 90 % 6 min down down": {traffic: traffic{Uptime: api.Uptime{Watched: time.Hour, Down: 6 * time.Minute}}},
		"not arrived 0 of 9":          {traffic: traffic{Mail: api.Mail{Sent: 9, Delayed: 9}}, service: unreadable},
		"not arrived 2 of 9 down":     {traffic: traffic{Mail: api.Mail{Sent: 9, Missing: 2}}},
		"no result yet 1 more":        {traffic: traffic{NoResult: 1}},

		"lost 1 of 9 down; not arrived 2 of 9 or arrived unseen down; refused 3 of 9 down": {
			traffic: traffic{Mail: api.Mail{Sent: 9, Lost: 1, Missing: 2, Failed: 3}}, service: unreadable,
		},
		"usually takes 2 s; last arrival 5 min ago": {
			traffic: traffic{Usual: 2 * time.Second, Median: 3 * time.Second, LastArrival: atMinute(115)}, service: present,
		},
		"usually takes 7 s; last arrival 10 min ago": {
			traffic: traffic{Median: 3 * time.Second, LastArrival: atMinute(30)}, service: present,
		},
		"median time 3 s; last arrival 08:30": {
			traffic{Median: 3 * time.Second, LastArrival: atMinute(30)}, present, atMinute(0),
		},
	} {
		p := domainPart{lanesCard: lanesCard{View: viewedTime{At: c.at, Now: atMinute(120)}}}
		var got []string
		for _, f := range p.listFigures(c.service, c.traffic) {
			got = append(got, strings.Join(strings.Fields(fmt.Sprintln(f.Label, f.Value, f.Note, f.Tone)), " "))
		}
		wantEqual(t, "label, value, note and tone of the figures", strings.Join(got, "; "), want)
	}
}

func TestTheAgreementIsShownOnlyInTrouble(t *testing.T) {
	for _, c := range []struct {
		state           api.State
		seeing, regions int
		want            string
	}{
		{api.Up, 0, 5, ""},
		{api.Down, 1, 1, ""},
		{api.Regional, 1, 2, "1 of 2 regions sees it now, and 2 must agree."},
		{api.Down, 0, 5, "0 of 5 regions see it now, and 3 must agree."},
		{api.Down, 4, 5, "4 of 5 regions see it now, and 3 must agree."},
	} {
		s := api.Service{State: c.state, N: c.regions, Quorum: c.regions/2 + 1}
		for range c.seeing {
			s.Regions = append(s.Regions, api.Region{Fresh: true, Vote: vote.Vote{Opinion: vote.Down}})
		}
		wantEqual(t, "agreement", describeAgreement(s), c.want)
	}
}

func TestTheEventsAreTheIncidentsAndTheNewestGaps(t *testing.T) {
	var gaps []joinedGap
	for minute := 10; minute < 19; minute++ {
		gaps = append(gaps, joinedGap{Gap: api.Gap{Range: between(minute, minute)}})
	}

	p := lanesCard{View: viewedTime{Now: atMinute(120)}}
	p.addEvents([]api.Incident{closedOutage(30, 40, "in"), closedOutage(1, 9, "in")}, gaps)
	wantPrinted(t, "minutes", each(p.Events, func(e event) any { return e.From.Minute() }), "[1 13 14 15 16 17 18 30]")
	wantEqual(t, "events that are left out", p.MoreEvents, 3)
}

func TestAGapMayReachBeyondTheTimeThatIsShown(t *testing.T) {
	for want, gap := range map[string]api.Gap{
		"own throughout":            {Range: between(0, 100), Excuse: excuse.Off},
		"own until 08:20":           {Range: between(0, 20), Excuse: excuse.Off},
		"own since 08:20":           {Range: between(20, 100), Excuse: excuse.Off},
		"unreadable 08:01 to 09:39": {Range: between(1, 99)},
	} {
		e := describeJoinedGap(joinedGap{Gap: gap}, between(0, 100), atMinute(120))
		wantEqual(t, "class and time of a gap", e.Class+" "+e.When, want)
	}
}

func TestAnIncidentIsListedAsTheLanesDrawIt(t *testing.T) {
	for _, c := range []struct {
		change func(*api.Incident)
		want   string
	}{
		{func(*api.Incident) {}, "down 08:10 to 08:40 Seen from eu."},
		{func(in *api.Incident) { in.Recovering, in.DownRegions = atMinute(30), nil }, "down 08:10 to 08:30"},
		{func(in *api.Incident) { in.State = api.IncidentOpen }, "down since 08:10 Seen from eu."},
		{func(in *api.Incident) { in.Spans[0].State = api.Degraded }, "slow 08:10 to 08:40 Seen from eu."},
		{func(in *api.Incident) { in.Spans, in.Suspicions = nil, []api.Suspicion{{}} }, "down 08:10 to 08:40 Seen from eu."},
		{func(in *api.Incident) { in.Spans, in.Level = nil, api.LevelDegraded }, "slow 08:10 to 08:40 Seen from eu."},
		{func(in *api.Incident) { in.FalseAlarm = &api.Remark{} }, "unknown 08:10 to 08:40"},
		{func(in *api.Incident) { in.Subject, in.Level = "blind/acme", api.LevelBlind }, "unknown 08:10 to 08:40"},
	} {
		in := closedOutage(10, 40, "in")
		in.DownRegions = []string{"eu"}
		c.change(&in)
		e := describeIncidentEvent(in, atMinute(120))
		wantEqual(t, "class, time and text", e.Class+" "+e.When+" "+e.Text, c.want+" Alert sent at 08:16:00.")
	}
}

func TestEmptyLanesKeepTheViewedTime(t *testing.T) {
	for at, want := range map[time.Time]api.Range{{}: between(0, 120), atMinute(10): between(-50, 70)} {
		p := lanesCard{View: viewedTime{period: periods[0], At: at, Now: atMinute(120)}}
		p.setTraffic(api.Traffic{}, false)
		wantEqual(t, "range before the history has answered", p.Traffic.Range, want)
	}
}
