package coordinator

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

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
	wantEqual(t, "state at the coordinator that saw the end", want.State, "closed")
	wantEqual(t, "state at the coordinator that was cut off", got.State, "closed")
	if !got.Onset.Equal(want.Onset) {
		t.Errorf("Onset at the coordinator that was cut off = %v, want %v", got.Onset, want.Onset)
	}
	if !got.Recovering.Equal(want.Recovering) {
		t.Errorf("Recovering at the coordinator that was cut off = %v, want %v", got.Recovering, want.Recovering)
	}
	if got.Closed.Sub(want.Closed).Abs() >= time.Second {
		t.Errorf("Closed at the coordinator that was cut off = %v, want within a second of %v", got.Closed, want.Closed)
	}
	if !reflect.DeepEqual(got.Suspicions, want.Suspicions) {
		t.Errorf("Suspicions at the coordinator that was cut off = %+v, want %+v", got.Suspicions, want.Suspicions)
	}
	if keys := waitingTriggers(away.cfg.Store); len(keys) > 0 {
		t.Errorf("triggers that wait at the coordinator that was cut off = %q, want none", keys)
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
	in, _ := c.Incident(firstIncident)
	if len(in.Suspicions) != 1 {
		t.Fatalf("suspicions after a failure that came in late = %+v, want one", in.Suspicions)
	}
	if got, want := in.Suspicions[0].To, last.Add(-time.Second); !got.Equal(want) {
		t.Errorf("end of the suspicion = %v, want %v, when the late failure was sent", got, want)
	}
}

// A returning coordinator receives the incident counters of all providers at once. It must drop none, because
// the mesh does not repeat them.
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
	if want := 2 * len(services); told < want {
		t.Errorf("%d messages with incident counters were accepted, want at least %d", told, want)
	}
	wantEqual(t, "incident counters that are queued for the decider", len(c.decider.counters), told)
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
	want := []string{firstIncident + " open"}
	if diff := cmp.Diff(want, idsAndStates(c.Incidents())); diff != "" {
		t.Errorf("incidents after a forged close (-want +got):\n%s", diff)
	}
}

// The same incident counters are refused from an agent, and accepted from a coordinator.
func TestAnAgentCannotSendARecord(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	body := wire.Marshal(&wire.IncidentCounters{Provider: "provider", Opened: 7, Closed: 7})

	forward := c.decider.receiveCounters(wire.Envelope{Node: "agent-us", Body: body}, nil)
	wantEqual(t, "whether an agent's incident counters are forwarded", forward, false)
	wantEqual(t, "queued incident counters after an agent's", len(c.decider.counters), 0)

	peer := c.node.Roster.Coordinators()[1].Name
	forward = c.decider.receiveCounters(wire.Envelope{Node: peer, Body: body}, nil)
	wantEqual(t, "whether a coordinator's incident counters are forwarded", forward, true)
	wantEqual(t, "queued incident counters after a coordinator's", len(c.decider.counters), 1)
}

func TestATriggerNeedsAQuorumAndAnOpenIncident(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	open := ApplyTransition(api.Incident{}, transition(c, incident.TransitionOpened, time.Now()))
	closed := ApplyTransition(open, transition(c, incident.TransitionClosed, time.Now()))

	for name, x := range map[string]struct {
		in    api.Incident
		heard int // how many of the three regions are heard
		want  notify.Need
	}{
		"open":            {open, 2, notify.Send},
		"open, but blind": {open, 1, notify.Hold},
		"closed":          {closed, 3, notify.Drop},
	} {
		t.Run(name, func(t *testing.T) {
			hearRegions(c, x.heard)
			what := fmt.Sprintf("a trigger with %d of 3 regions heard", x.heard)
			wantNeed(t, what, c.decider.checkAlert(x.in, store.Trigger), x.want)
		})
	}
}
