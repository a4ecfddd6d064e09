package records

import (
	"testing"
	"time"

	"mailquorum/internal/api"
)

func TestAGroupHasItsDomainsMailSinceTheyGotItsProviders(t *testing.T) {
	inPast(t, func(p *past) {
		p.moveFrom("globex", 30)
		p.send(aIn, 8*oneDay, 8*oneDay-1, mailTaking(2))
		p.send(aIn, 45, 35, refusedMail)
		p.send(aIn, 35, 0, mailTaking(2))
		p.send(bIn, 5, 0, mailTaking(2))
		outage := p.addOutage(aOut, 20, 10)
		p.send(aOut, 10, 0, mailTaking(2))

		read := func(lane string, from, to int) api.GroupTraffic {
			lanes := map[string][]string{"in": {aIn, bIn}, "out": {aOut}}
			return p.must(p.ReadGroupTraffic(lanes, between(from, to))).Groups[lane]
		}
		p.want("domains", read("in", oneDay, 0).Domains, 2)
		p.want("inbound mail of a day", read("in", oneDay, 0).Mail, api.Mail{Sent: 105, OnTime: 105})
		p.want("outbound mail of a few minutes", read("out", 12, 9).Mail, api.Mail{Sent: 9, OnTime: 3, Failed: 6})
		p.want("mail before the move", read("in", 60, 32).Mail, api.Mail{})

		wantLastSlot := func(lane string, state api.State, domains int) {
			p.t.Helper()
			slots := read(lane, 7*oneDay, 0).States
			want := []api.SlotState{{Range: between(120, 0), State: state, Domains: domains}}
			p.want("the last slot of a week of "+lane, slots[max(0, len(slots)-1):], want)
		}
		wantLastSlot("in", api.Up, 2)
		wantLastSlot("out", api.Down, 1)
		p.markAsFalseAlarm(outage)
		wantLastSlot("out", api.Up, 1)
	})
}

func TestADomainGetsItsPeersIfItsOwnMailSaysTooLittle(t *testing.T) {
	inPast(t, func(p *past) {
		p.send(aOut, 20, 0, mailTaking(2))
		p.send(bIn, 5, 0, mailTaking(2))
		groups := p.must(p.ReadTraffic([]string{aIn, aOut}, between(120, 0))).Groups
		p.want("directions with peers", len(groups), 1)
		p.want("peers", groups[aIn].Domains, 2)
		p.want("their messages", groups[aIn].Mail.Sent, 15)

		inferred := newOutage(200, 150, bIn)
		inferred.Inferred = map[string]api.Inference{aIn: {From: bIn}}
		for name, c := range map[string]struct {
			shown, uncounted int
			interval         time.Duration
			incident         api.Incident
			span             api.Span
			want             bool
		}{
			"frequent messages":        {shown: oneDay, interval: 29 * time.Minute},
			"rare messages":            {shown: oneDay, interval: 30 * time.Minute, want: true},
			"a week of rare messages":  {shown: 7 * oneDay, interval: time.Hour},
			"no message that counts":   {shown: 120, uncounted: 1, want: true},
			"its own outage":           {shown: oneDay, incident: newOutage(200, 150, aIn)},
			"an inferred outage":       {shown: oneDay, incident: inferred, want: true},
			"one before what is shown": {shown: 120, incident: inferred},
			"inferred downtime":        {shown: 120, span: api.Span{IsInferred: true}, want: true},
		} {
			p.Node.Roster.Services[0].Interval = c.interval
			g := groupReader{Records: p.Records, shown: between(c.shown, 0), incidents: []api.Incident{c.incident}}
			own := api.DirectionTraffic{Spans: []api.IncidentSpan{{Span: c.span}}}
			own.Mail = api.Mail{Sent: 1, Unknown: c.uncounted}
			p.want("needs peers with "+name, g.needsPeers(aIn, own), c.want)
		}
	})
}
