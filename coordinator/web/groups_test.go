package web

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
)

// Each word is a group, and each letter a domain. A capital one is down, and x has no result yet.
func TestTheOverviewPoolsGroupsBeyondFour(t *testing.T) {
	for words, want := range map[string]string{
		"x a bc":         "[] [[b c] [a] [x]]",
		"A B C d":        "[[A] [B] [C]] [[d]]",
		"A BC DE f g":    "[[B C] [A D E]] [[f] [g]]",
		"A bc de fgh ij": "[[A]] [[f g h] [b c] [d e i j]]",
		"ab c d e f":     "[] [[a b] [c d e f]]",
	} {
		var groups [][]api.Domain
		for word := range strings.FieldsSeq(words) {
			var group []api.Domain
			for name := range strings.SplitSeq(word, "") {
				s := api.Service{State: api.Up}
				if name == strings.ToUpper(name) {
					s.State, s.Condition = api.Down, verdict.Stuck
				} else if name == "x" {
					s.State = api.Unknown
				}
				group = append(group, api.Domain{Name: name, Services: []api.Service{s}})
			}
			groups = append(groups, group)
		}

		troubled, others := chooseGroups(groups)
		names := func(g []api.Domain) any { return sortedNames(g) }
		wantEqual(t, "groups of "+words, fmt.Sprint(each(troubled, names), each(others, names)), want)
	}
}

func TestAGroupsLanesDoNotChangeWithItsStates(t *testing.T) {
	lanes := listLanes(groupDomains(domainOutage(2).status.Domains()))
	wantEqual(t, "lanes", len(lanes), 3)
	wantPrinted(t, "the inbound lane", lanes["d0.test-inbound"], "[d0.test-inbound d1.test-inbound]")
}

func TestAGroupsLaneMarksItsLongestDowntime(t *testing.T) {
	in := closedOutage(0, 60, "short", "long", "other")
	in.Spans = []api.Span{
		spanOf("short", api.Down, 0, 5), spanOf("other", api.Down, 0, 60),
		spanOf("long", api.Down, 10, 20), spanOf("long", api.Down, 20, 30), spanOf("long", api.Unknown, 30, 40),
	}
	in.Spans[2].IsInferred = true
	in.Timeline = []api.Event{{What: api.Alerted, At: atMinute(2)}, {What: api.Alerted, At: atMinute(12), AlertNumber: 2}}
	falseAlarm := closedOutage(40, 50, "short")
	falseAlarm.FalseAlarm = &api.Remark{}

	spans, alerts := findTrouble([]api.Incident{in, falseAlarm, closedOutage(70, 80, "other")}, []string{"short", "long"})
	wantPrinted(t, "spans", spans, fmt.Sprint([]api.IncidentSpan{{Span: spanOf("long", api.Down, 10, 30)}}))
	wantPrinted(t, "minutes of the alerts", each(alerts, func(at time.Time) any { return at.Minute() }), "[12 46]")
}

func TestAGroupsLaneIsSummedUpOnlyFromAllItsMessages(t *testing.T) {
	for _, c := range []struct {
		card lanesCard
		want string
	}{
		{lanesCard{}, ""},
		{lanesCard{IsRead: true, Traffic: api.Traffic{IsPruned: true}}, ""},
		{lanesCard{IsRead: true}, "1 of 4 late; arrivals cannot be seen now"},
		{lanesCard{IsRead: true, View: viewedTime{At: atMinute(50)}}, "1 of 4 late"},
	} {
		c.card.Traffic.Range = between(0, 100)
		mail := api.GroupTraffic{Mail: api.Mail{Sent: 4, Delayed: 1}, Usual: time.Second}
		spans := []api.IncidentSpan{{Span: spanOf("", api.Down, -9, -5)}, {Span: spanOf("", api.Down, 5, 9)}}
		unreadable := api.Service{Condition: verdict.Unreadable}

		got := c.card.drawGroupLane(*newPercentDrawer(nil), "in", unreadable, mail, spans, nil)
		wantEqual(t, "summary", got.Summary, c.want)
		wantEqual(t, "usual time", got.Usual, time.Second)
		wantEqual(t, "bands", len(got.Lane.Bands), 1)
	}
}

func TestALongPeriodDrawsTheStateOfEachSlot(t *testing.T) {
	p := lanesCard{View: viewedTime{Now: atMinute(900)}, Traffic: api.Traffic{Range: between(0, 400)}}
	slots := api.GroupTraffic{Domains: 5, States: []api.SlotState{
		{Range: between(0, 80), State: api.Up, Domains: 4},
		{Range: between(80, 160), State: api.Degraded, Domains: 5},
		{Range: between(160, 240), State: api.Down, Domains: 2},
	}}
	spans := []api.IncidentSpan{{Span: spanOf("", api.Down, 170, 180)}}

	got := p.drawGroupLane(*p.newDrawer(frame{}, nil), "in", api.Service{}, slots, spans, nil)
	for i, want := range []string{
		"[{2.5 15} ok 50 08:00 to 09:20: no incident ?period=2h&at=2026-11-22T08:40#lanes]",
		"[{22.5 15} late 75 09:20 to 10:40: degraded ?period=2h&at=2026-11-22T10:00#lanes]",
		"[{42.5 15} wait 100 10:40 to 12:00: outage for 2 of 5 ?period=2h&at=2026-11-22T11:20#lanes]",
	} {
		b := got.Lane.Bars[i]
		wantPrinted(t, "bar", []any{b.bar, b.Shape, b.Height, b.Title, b.Link}, want)
	}
	wantEqual(t, "summary", got.Summary, "at worst an outage for 2 of 5")
	wantPrinted(t, "legend", p.Legend.Has, "map[alert:false states:true]")
}
