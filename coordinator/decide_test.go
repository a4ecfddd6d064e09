package coordinator

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/testing/wiretest"
)

// One coordinator is cut off while an outage ends. It records the same times as the others, however late it
// learns of that, and sends no alert.
func TestMissedEnd(t *testing.T) {
	away, there := coordinator(t, store.NewInMemory()), coordinator(t, store.NewInMemory())
	g := newRegions(away.node.Roster)
	now := time.Now()
	for range 6 {
		now = now.Add(10 * time.Second)
		result := g.observeAll(now, vote.Refused)
		decide(away, now, result)
		decide(there, now, result)
	}
	for range 6 * 30 {
		now = now.Add(10 * time.Second)
		decide(there, now, g.observeAll(now, works))
	}

	away.decider.mergeCounters(there.decider.providers["provider"].machine.Counters())
	decide(away, now, g.result(now))
	want, _ := there.cfg.Store.Incident(firstIncident)
	got, _ := away.cfg.Store.Incident(firstIncident)
	isSame := got.Onset.Equal(want.Onset) && got.Closed.Sub(want.Closed).Abs() < time.Second && got.Recovering.Equal(want.Recovering)
	if want.State != "closed" || got.State != "closed" || !isSame || !reflect.DeepEqual(got.Suspicions, want.Suspicions) {
		t.Errorf("%+v\nwant %+v", got, want)
	}
	for _, j := range away.cfg.Store.ListJobs(false) {
		if j.Action == store.Trigger {
			t.Errorf("an alert still waits: %+v", j)
		}
	}
}

// On real servers, a third region's last failure came in after the recovery, and made a second downtime of 2 ms.
func TestALateObservationExtendsTheDowntime(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	g := newRegions(c.node.Roster)
	now := time.Now()
	for range 6 {
		now = now.Add(10 * time.Second)
		decide(c, now, g.observeAll(now, vote.Refused))
	}
	last := now.Add(time.Second)

	now = now.Add(10 * time.Second)
	decide(c, now, g.observeAll(now, works))
	decide(c, now, g.observeAll(last, vote.Refused))
	if in, _ := c.Incident(firstIncident); len(in.Suspicions) != 1 || !in.Suspicions[0].To.Equal(last.Add(-time.Second)) {
		t.Errorf("%+v", in.Suspicions)
	}
}

// A returning coordinator receives all records at once. It must drop none, because the mesh
// does not repeat them.
func TestNewcomerTakesInAllIncidents(t *testing.T) {
	var services []string
	for i := range 100 {
		services = append(services, fmt.Sprint("mail-", i))
	}
	r := wiretest.NewRoster(services, "eu", "us", "ap")
	for i := range r.Services {
		r.Services[i].Provider = services[i]
	}
	me := r.Coordinators()[0].Name
	c, err := New(Config{Node: newNode(t, r, me), Store: store.NewInMemory()})
	if err != nil {
		t.Fatal(err)
	}
	told := 0
	for _, n := range r.Coordinators()[1:] {
		for _, s := range services {
			rec := wire.IncidentCounters{Provider: s, Episodes: map[string]uint64{"blind": 1}}
			if c.node.Receive(wire.Seal(r.Cluster, wire.KindIncident, n.Name, wiretest.Key(n.Name), wire.Marshal(&rec))) {
				told++
			}
		}
	}
	if told < 2*len(services) || len(c.decider.counters) != told {
		t.Errorf("%d records came, %d are taken in", told, len(c.decider.counters))
	}
}

// The thief of a coordinator's key says that an outage is over, and that many more have been. The outage stays open.
func TestARecordCannotEndAnOutage(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	g := newRegions(c.node.Roster)
	now := time.Now()
	for i := range 12 {
		if i == 6 {
			c.decider.mergeCounters(wire.IncidentCounters{Provider: "provider", Opened: 7, Closed: 7, ClosedAt: now.UnixMilli()})
		}
		now = now.Add(10 * time.Second)
		decide(c, now, g.observeAll(now, vote.Refused))
	}
	if all := c.Incidents(); len(all) != 1 || all[0].ID != firstIncident || all[0].State != "open" {
		t.Errorf("%+v", all)
	}
}

func TestAnAgentCannotSendARecord(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	forged := wire.IncidentCounters{Provider: "provider", Opened: 7, Closed: 7}
	forward := c.decider.receiveCounters(wire.Envelope{Node: "agent-us", Body: wire.Marshal(&forged)}, nil)
	if forward || len(c.decider.counters) > 0 {
		t.Errorf("forwarded: %v, queued: %d", forward, len(c.decider.counters))
	}
}

func TestATriggerNeedsAQuorumAndAnOpenIncident(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	open := ApplyTransition(api.Incident{}, transition(c, incident.TransitionOpened, time.Now()))
	closed := ApplyTransition(open, transition(c, incident.TransitionClosed, time.Now()))

	for name, x := range map[string]struct {
		in    api.Incident
		heard int // regions of three
		want  notify.Need
	}{
		"open":            {open, 2, notify.Send},
		"open, but blind": {open, 1, notify.Hold},
		"closed":          {closed, 3, notify.Drop},
	} {
		hearRegions(c, x.heard)
		if got := c.decider.checkAlert(x.in, store.Trigger); got != x.want {
			t.Errorf("%s: %v, want %v", name, got, x.want)
		}
	}
}
