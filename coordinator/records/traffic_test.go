package records

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/records/terms"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// The services of a past.
const aIn, aOut, bIn, cIn = "a.test-inbound", "a.test-outbound", "b.test-inbound", "c.test-inbound"

// oneDay is in minutes, like all times of these tests.
const oneDay = 1440

// ago returns a time before the start of the virtual clock, which stands still here.
func ago(minutes int) time.Time { return time.Date(2000, 1, 1, 0, -minutes, 0, 0, time.UTC) }

func between(from, to int) api.Range { return api.Range{From: ago(from), To: ago(to)} }

// past is the records of three domains behind the gateway acme.
type past struct {
	*Records
	t        *testing.T
	revision int64
}

func rosterBehind(gateway string) *roster.Roster {
	r := wiretest.NewRoster([]string{aIn, aOut, bIn, cIn}, "eu", "us", "ap")
	for i := range r.Services {
		s := &r.Services[i]
		s.Provider, s.Interval = gateway, time.Minute
		s.Path = &roster.Path{
			Providers: []roster.Provider{{Kind: roster.Gateway, Name: gateway}, {Kind: roster.Mailbox, Name: "box"}},
			Hosts:     [][]string{{gateway + ".test"}, {"box.test"}},
			Routes:    []roster.PathRoute{{Name: s.Name, Crosses: []int{0, 1}}},
		}
		s.Path.Domain, s.Path.Direction = api.SplitServiceName(s.Name)
	}
	return r
}

func inPast(t *testing.T, test func(p *past)) {
	synctest.Test(t, func(t *testing.T) {
		p := &past{Records: newRecords(t), t: t}
		p.Node.Roster.Services = rosterBehind("acme").Services
		p.Zone = time.UTC
		test(p)
	})
}

// moveFrom says that all domains had another gateway until some time.
func (p *past) moveFrom(gateway string, until int) {
	p.Started = ago(until)
	former := terms.Configuration{From: ago(90 * oneDay), Roster: rosterBehind(gateway)}
	p.syncer.terms["former"] = new(terms.Pool).Add(former)
}

var refusedMail = probes.Canary{Outcome: probes.Failed, HasFailed: true}

func mailTaking(seconds time.Duration) probes.Canary {
	return probes.Canary{Outcome: probes.Delivered, Latency: seconds * time.Second}
}

// send lets each region send such a message each minute. It returns the last one, which is from ap.
func (p *past) send(service string, from, to int, c probes.Canary) probes.Canary {
	for _, region := range []string{"eu", "us", "ap"} {
		agent := agentOf(p.Records, region)
		batch := history.Batch{Node: agent.Name}
		for minute := from; minute > to; minute-- {
			p.revision++
			c.ID, c.Service, c.Route, c.Sent = probes.NewID(), service, service, ago(minute)
			e := history.Entry{Node: agent, Entry: canarysync.Entry{Rev: p.revision, Canary: c}, Raw: []byte{0}}
			if c.Hops != nil { // only the signed entry has them
				e.Raw = e.Seal("test", agent.Name, wiretest.Key(agent.Name))
			}
			batch.Entries = append(batch.Entries, e)
		}
		batch.Upto = p.revision
		p.want("error of the history", p.History.Take(batch, time.Now()), nil)
	}
	return c
}

func newOutage(from, to int, services ...string) api.Incident {
	in := api.Incident{Subject: "delivery/acme", Epoch: uint64(from), Provider: "acme", Services: services}
	in.ID, in.State, in.Level = api.IncidentID(in.Subject, in.Epoch), api.IncidentClosed, api.LevelOutage
	in.Onset, in.Opened, in.MailUntil, in.Closed = ago(from), ago(from), ago(to), ago(to)
	return in
}

// addOutage adds refused mail, and an incident that closes a minute later.
func (p *past) addOutage(service string, from, to int) api.Incident {
	in := newOutage(from, to-1, service)
	p.send(service, from, to, refusedMail)
	p.Store.Note(store.Change{Incident: &in})
	return in
}

func (p *past) markAsFalseAlarm(in api.Incident) {
	p.Store.UpdateIncident(in.ID, func(in api.Incident) api.Incident {
		in.FalseAlarm = &api.Remark{Kind: api.FalseAlarm}
		return in
	})
}

func (p *past) want(what string, got, want any) {
	p.t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		p.t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func (p *past) must(t api.Traffic, err error) api.Traffic {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
	return t
}

func TestTheFiguresAreOfOneDayAndOfThirty(t *testing.T) {
	inPast(t, func(p *past) {
		var outages []api.Incident
		for _, x := range []struct{ start, length int }{{30*oneDay + 30, 3}, {30*oneDay - 30, 5}, {oneDay + 30, 7}} {
			outages = append(outages, p.addOutage(aIn, x.start, x.start-x.length))
			p.send(aIn, x.start-x.length, x.start-x.length-5, mailTaking(20))
		}
		p.send(aIn, oneDay, oneDay-2, mailTaking(9))
		p.addOutage(aIn, 14, 10)
		p.send(aIn, 10, 0, mailTaking(2))
		p.send(aOut, 5, 0, mailTaking(1))

		all, err := p.ReadFigures(time.Now())
		p.want("error", err, nil)
		p.want("downtime of 30 days", all[aIn].Month.Down, 16*time.Minute)
		p.want("downtime of the day", all[aIn].Day.Uptime.Down, 4*time.Minute)
		p.want("its messages", all[aIn].Day.Mail, api.Mail{Sent: 48, OnTime: 36, Failed: 12})
		p.want("their median", all[aIn].Day.Median, 2*time.Second)
		p.want("their 95th percentile", all[aIn].Day.P95, 9*time.Second)
		p.want("messages of the other direction", all[aOut].Day.Mail, api.Mail{Sent: 15, OnTime: 15})

		p.markAsFalseAlarm(outages[1])
		all, _ = p.ReadFigures(time.Now())
		p.want("downtime of 30 days without a false alarm", all[aIn].Month.Down, 11*time.Minute)
	})
}

func TestTheLanesBeginWithTheFirstMessage(t *testing.T) {
	inPast(t, func(p *past) {
		p.Keep = 10 * roster.Day
		p.send(aIn, 100, 99, mailTaking(1))
		p.send(aOut, 50, 49, mailTaking(1))
		p.send(bIn, 20*oneDay, 20*oneDay-1, mailTaking(1))

		for name, c := range map[string]struct {
			services             []string
			from, to, begins     int
			isEarliest, isPruned bool
		}{
			"a new domain":           {[]string{aOut, aIn, cIn}, 90 * oneDay, 0, 101, true, false},
			"from its first message": {[]string{aIn, aOut}, 100, 0, 100, true, false},
			"after that":             {[]string{aIn, aOut}, 99, 0, 99, false, false},
			"long before that":       {[]string{aIn}, 12 * oneDay, 11 * oneDay, 12 * oneDay, true, false},
			"no message yet":         {[]string{cIn}, 120, 0, 2, true, false},
			"all that is kept":       {[]string{bIn}, 10 * oneDay, 0, 10 * oneDay, false, false},
			"more than is kept":      {[]string{bIn}, 11 * oneDay, 0, 11 * oneDay, false, true},
		} {
			got := p.must(p.newTraffic(c.services, between(c.from, c.to)))
			p.want(name+": range", got.Range, between(c.begins, c.to))
			p.want(name+": IsEarliest", got.IsEarliest, c.isEarliest)
			p.want(name+": IsPruned", got.IsPruned, c.isPruned)
		}
	})
}

func TestADomainsTrafficHasItsOutagesAndGaps(t *testing.T) {
	inPast(t, func(p *past) {
		p.send(aIn, 200, 30, mailTaking(2))
		in := p.addOutage(aIn, 30, 20)
		p.send(aIn, 20, 0, mailTaking(2))
		p.send(aOut, 200, 199, probes.Canary{IsScan: true, SetAside: excuse.Off, Outcome: probes.Unknown})
		p.send(aOut, 190, 189, mailTaking(2))
		p.send(aOut, 10, 0, mailTaking(2))

		all := p.must(p.ReadTraffic([]string{aIn, aOut}, between(oneDay, 0))).Directions
		p.want("uptime", all[aIn].Uptime, api.Uptime{Watched: 200 * time.Minute, Down: 10 * time.Minute})
		down := api.Span{From: ago(30), To: ago(20).Add(2 * time.Second), State: api.Down, Minutes: 10, Down: 10}
		p.want("trouble", all[aIn].Spans, []api.IncidentSpan{{Span: down, Incident: in.ID}})
		p.want("slot", all[aIn].Slot, 2*time.Minute)
		p.want("samples", len(all[aIn].Samples), 100)
		p.want("gaps of the other direction", len(all[aOut].Lanes["eu"].Gaps), 1)

		paused := p.must(p.ReadTraffic([]string{aOut}, between(60, 0))).Directions[aOut]
		p.want("uptime after a pause", paused.Uptime, api.Uptime{Watched: 10 * time.Minute, Unknown: 50 * time.Minute})
	})
}

func TestAPastPageKnowsThatAMessageWasLostSince(t *testing.T) {
	inPast(t, func(p *past) {
		p.send(aIn, 8*oneDay, 8*oneDay-1, probes.Canary{Outcome: probes.Lost, HasFailed: true})
		p.send(aIn, 2*oneDay, 2*oneDay-1, mailTaking(2))
		got := p.must(p.ReadTraffic([]string{aIn}, between(8*oneDay, 8*oneDay-120)))
		p.want("messages", got.Directions[aIn].Mail, api.Mail{Sent: 3, Lost: 3})
	})
}

func TestTheTimeThatAnIncidentsLanesShow(t *testing.T) {
	inPast(t, func(p *past) {
		for name, c := range map[string]struct {
			change   func(*api.Incident)
			from, to int
		}{
			"a short outage":      {func(*api.Incident) {}, 410, 350},
			"a late close":        {func(in *api.Incident) { in.Closed = ago(240) }, 420, 220},
			"a recovery before":   {func(in *api.Incident) { in.Recovering, in.Closed = ago(340), ago(240) }, 410, 330},
			"failures after that": {func(in *api.Incident) { in.Recovering = ago(380) }, 410, 350},
			"an open outage":      {func(in *api.Incident) { in.Closed = time.Time{} }, 450, 0},
			"an open ticket":      {func(in *api.Incident) { in.Subject, in.Closed = "route/a", time.Time{} }, 410, 350},
			"many messages":       {func(in *api.Incident) { in.Mail.Sent = MaxDetailed }, 410, 350},
			"too many messages":   {func(in *api.Incident) { in.Mail.Sent = 2 * MaxDetailed }, 410, 370},
		} {
			in := newOutage(400, 360)
			c.change(&in)
			got := p.must(p.ReadIncidentTraffic(in))
			p.want("range with "+name, got.Range, between(c.from, c.to))
			p.want("IsCut with "+name, got.IsCut, name == "too many messages")
		}
	})
}

func TestAnIncidentsLanesHaveItsProvidersMailByDirection(t *testing.T) {
	inPast(t, func(p *past) {
		p.moveFrom("globex", 50)
		p.send(aIn, 55, 0, refusedMail)
		p.send(bIn, 30, 0, refusedMail)
		p.send(cIn, 4, 0, refusedMail)
		p.send(aOut, 7, 0, refusedMail)

		in := newOutage(50, 0, aIn, aOut, bIn)
		describe := func(direction string) string {
			drawn, messages := p.must(p.ReadIncidentTraffic(in)).Directions[direction], 0
			for _, b := range drawn.Lanes["eu"].Bars {
				messages += b.Count
			}
			return fmt.Sprint(messages, " in slots of ", drawn.Slot)
		}
		p.want("inbound", describe("inbound"), "80 in slots of 0s")
		p.want("outbound", describe("outbound"), "7 in slots of 0s")

		in.Inferred = map[string]api.Inference{cIn: {From: aIn}}
		p.want("with an inferred domain", describe("inbound"), "84 in slots of 1m0s")
		in.Level = api.LevelContent
		p.want("of a ticket about attachments", describe("inbound"), "0 in slots of 0s")
	})
}

func TestAMessageHasTheCircumstancesOfItsTime(t *testing.T) {
	inPast(t, func(p *past) {
		p.moveFrom("globex", 5)
		p.send(aIn, oneDay+60, oneDay+50, mailTaking(9))
		p.send(aIn, 600, 596, mailTaking(2))
		p.send(aIn, 60, 50, mailTaking(8))
		in := newOutage(60, 40, aIn)
		p.Store.Note(store.Change{Incident: &in})

		slow := mailTaking(7)
		slow.Hops = []probes.Hop{{By: "mx.globex.test"}, {By: "mx.box.test"}}
		during, after := p.send(aIn, 45, 44, slow), p.send(aIn, 30, 29, slow)

		m, err := p.ReadMessage(aIn, during.Sent.Add(999*time.Millisecond), during.ID)
		p.want("error", err, nil)
		p.want("region", m.Region, "ap")
		p.want("IsThinned", m.IsThinned, false)
		p.want("usual time of the day before, apart from the outage", m.Usual, 2*time.Second)
		p.want("incident", m.Incident, in.ID)
		p.want("owners of the hops", fmt.Sprint(m.Owners), "[Globex Box]")
		p.want("neighbours", api.Range{From: m.Earlier.Sent, To: m.Later.Sent}, between(51, 30))

		m, _ = p.ReadMessage(aIn, after.Sent, after.ID)
		p.want("incident of a later message", m.Incident, "")
	})
}
