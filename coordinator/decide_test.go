package coordinator

import (
	"fmt"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/store"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

// TestMissedEnd: one coordinator was down when an outage ended, and another starts empty. Both record
// the same times as the others, however late they learn of it.
func TestMissedEnd(t *testing.T) {
	away, empty := coordinator(t, store.NewInMemory()), coordinator(t, store.NewInMemory())
	r := away.node.Roster
	w := wiretest.New(r)
	node := r.Coordinators()[1].Name
	w.NodeBoard(node)
	there, seen := incident.NewMachine(r, "provider"), api.Incident{}
	round := func(o vote.Opinion) {
		epoch := there.Record().VotingEpoch()
		w.Round(5*time.Second, func(roster.Node) []wire.Vote {
			return []wire.Vote{{Opinion: o, Epoch: epoch, Since: w.Now.UnixMilli()}}
		})
		for _, n := range there.Step(w.Now, verdict.FromBoard(w.NodeBoard(node), w.Now)) {
			seen = ApplyNotice(seen, n)
		}
	}
	for range 3 {
		round(vote.Down)
	}
	away.decider.mergeRecord(w.Now, there.Record())
	for i := 0; there.Current().State != api.IncidentClosed; i++ {
		if round(vote.Up); i > 100 {
			t.Fatal("it never closes")
		}
	}
	heard := w.Now.Add(30 * time.Minute)
	for name, c := range map[string]*Coordinator{"away": away, "empty": empty} {
		c.decider.mergeRecord(heard, there.Record())
		c.decider.mergeRecord(heard.Add(time.Minute), there.Record())
		in, _ := c.cfg.Store.Incident("delivery/provider/1")
		near := func(a, b time.Time) bool { return a.Sub(b).Abs() <= c.node.Timing.Fresh }
		if in.State != "closed" || !in.Onset.Equal(seen.Onset) || !near(in.Opened, seen.Opened) || !near(in.Closed, seen.Closed) ||
			!in.Recovering.Equal(seen.Recovering.Truncate(time.Millisecond)) {
			t.Errorf("%s: %+v\nwant %+v", name, in, seen)
		}
		down := in.DowntimeOf("mail")
		if len(down) != 1 || !down[0].From.Equal(seen.Onset) || !down[0].To.Equal(in.Recovering) {
			t.Errorf("%s: down %v, %v", name, down, in.Timeline)
		}
		for _, j := range c.cfg.Store.ListJobs(false) {
			if j.Action == store.Resolve && j.Created.Before(heard) {
				t.Errorf("%s: a page goes by %v", name, j.Created)
			}
		}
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
			rec := verdict.Record{Provider: s}
			rec.Blinds = 1
			if c.node.Receive(wire.Seal(r.Cluster, wire.KindIncident, n.Name, wiretest.Key(n.Name), wire.Marshal(&rec))) {
				told++
			}
		}
	}
	if told < 2*len(services) || len(c.decider.records) != told {
		t.Errorf("%d records came, %d are taken in", told, len(c.decider.records))
	}
}

// Merge would refuse it too, but by then the coordinator has retained it and passed it on.
func TestARecordWithoutProofGoesNoFurther(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	forged := verdict.Record{Provider: "provider", Service: "mail", Opened: 7, Closed: 7}

	forward := c.decider.receiveRecord(wire.Envelope{Node: "coordinator-us", Body: wire.Marshal(&forged)}, nil)
	if forward || len(c.decider.records) > 0 {
		t.Errorf("forwarded: %v, queued: %d", forward, len(c.decider.records))
	}
}

func TestATriggerNeedsAQuorumAndAnOpenIncident(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	open := ApplyNotice(api.Incident{}, notice(c, incident.NoticeOpened, time.Now()))
	closed := ApplyNotice(open, notice(c, incident.NoticeClosed, time.Now()))
	returned := open
	returned.Epoch++

	for name, x := range map[string]struct {
		in    api.Incident
		heard int // regions of three
		want  notify.Need
	}{
		"open":             {open, 2, notify.Send},
		"open, but blind":  {open, 1, notify.Hold},
		"closed":           {closed, 3, notify.Drop},
		"in a later epoch": {returned, 3, notify.Drop},
	} {
		hearRegions(c, x.heard)
		if got := c.decider.checkAlert(x.in, store.Trigger, open.Alert); got != x.want {
			t.Errorf("%s: %v, want %v", name, got, x.want)
		}
	}
}
