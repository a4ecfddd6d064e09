package web

import (
	"fmt"
	"slices"
	"testing"

	"mailquorum/internal/api"
)

func TestEachDirectionOfAnIncidentHasItsOwnDowntime(t *testing.T) {
	in := closedOutage(10, 60, "a.test-inbound", "b.test-inbound", "b.test-outbound")
	in.Spans[0], in.Spans[2] = spanOf("a.test-inbound", api.Down, 10, 20), spanOf("b.test-outbound", api.Down, 30, 45)
	refused := api.Bar{Canary: api.Canary{Service: "b.test-inbound", Sent: atMinute(11), Fate: api.FateFailed}}
	mail := api.DirectionTraffic{Lanes: map[string]api.Lane{"eu": {Bars: []api.Bar{refused}}}}

	p := incidentPage{frame: frame{Now: atMinute(120)}}
	directions := map[string]api.DirectionTraffic{"inbound": mail, "outbound": mail}
	p.addLanes(in, api.Traffic{Range: between(0, 100), Directions: directions})
	wantPrinted(t, "bands and alerts", each(p.Directions, func(d incidentDirection) any {
		return []any{d.Title, d.Chart.Lanes[0].Bands[0].bar, d.Chart.Lanes[0].Alerts}
	}), "[[Inbound mail {10 50} [16]] [Outbound mail {30 15} []]]")
	wantEqual(t, "title of a bar", p.Directions[0].Chart.Lanes[0].Bars[0].Title, "08:11:00: refused; b.test")
	wantPrinted(t, "legend", p.Legend.Has, "map[alert:true band-down:true failed:true]")
}

func TestAnIncidentListsAHundredMessagesOfEachFate(t *testing.T) {
	r := api.Report{
		Canaries: append(slices.Repeat([]api.Canary{{Fate: api.FateFailed}}, 101), api.Canary{Fate: api.FateDelayed}),
		Missing:  []api.Canary{{Fate: api.FateAwaited}, {Fate: api.FateMissing}, {Fate: api.FateLost}},
	}
	r.Incident.Mail = api.Mail{Failed: 101, Delayed: 7, Awaited: 1, Missing: 1, Lost: 1}

	var p incidentPage
	p.addFates(r)
	wantPrinted(t, "counted and listed",
		each(p.Fates, func(l fateList) any { return []any{l.Fate, l.Count, len(l.Canaries)} }),
		"[[lost 1 1] [missing 2 2] [failed 101 100] [delayed 7 1]]")
}

func TestAnAlertCanBeAcknowledgedUntilSomebodyHas(t *testing.T) {
	f := outage()
	in := &f.status.Incidents[0]
	s := &server{source: f}
	s.Pagers = []string{"on-call"}

	for i, next := range []struct {
		event api.Event
		want  string
	}{
		{api.Event{What: api.Ticketed, Via: "on-call"}, "[false false ]"},
		{api.Event{What: api.Alerted, Via: "room"}, "[true false ]"},
		{api.Event{What: api.Acknowledged, By: "ann", LastAlert: 1}, "[false false ann]"},
		{api.Event{What: api.Alerted, Via: "on-call", AlertNumber: 2}, "[true true ann]"},
		{api.Event{What: api.Acknowledged, By: "bob"}, "[false false bob]"},
	} {
		next.event.At = atMinute(i)
		in.Timeline = slices.Insert(in.Timeline, 0, next.event)
		_, in.Alerted = in.LastAlert()

		a := s.answerIncident(frame{}, f.status, *in)
		wantPrinted(t, "form, warning of the pager, and name",
			[]any{a.CanAcknowledge, a.IsAtPager, a.AcknowledgedBy}, next.want)
	}
}

func TestAnIncidentShowsOnlyItsOwnSilenceAndWaitingAlert(t *testing.T) {
	f := outage()
	f.status.Silences = []api.Remark{
		{Kind: api.Silence, From: atMinute(0), Until: atMinute(140)},
		{Kind: api.Silence, From: atMinute(0), Until: atMinute(130)},
		{Kind: api.Silence, From: atMinute(0), Until: atMinute(150), Services: []string{"other"}},
		{Kind: api.Silence, From: atMinute(160), Until: atMinute(170)},
	}
	f.status.WaitingAlerts = []api.WaitingAlert{
		{Incident: "delivery/acme/3", Destination: "our-room", Since: atMinute(110)},
		{Incident: "delivery/globex/1", Destination: "their-room", Since: atMinute(110)},
	}

	a := (&server{source: f}).answerIncident(frame{}, f.status, f.status.Incidents[0])
	wantEqual(t, "silenced until", a.Silenced, atMinute(140))
	wantTexts(t, "waiting alerts", fmt.Sprint(a.Waiting), []string{"our-room"}, "their-room")
}
