package coordinator

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/wording"
)

// nobody is a destination that is never called here.
type nobody struct{}

func (nobody) Name() string                             { return "nobody" }
func (nobody) Send(context.Context, notify.Event) error { panic("called") }

func coordinator(t testing.TB, st *store.Store) *Coordinator {
	t.Helper()
	r := wiretest.NewRoster([]string{"mail"}, "eu", "us", "ap")
	name := r.Coordinators()[0].Name
	c, err := New(Config{Node: newNode(t, r, name), Store: st, Routes: []notify.Route{{To: nobody{}, Only: &notify.Selection{Alerts: []string{"mail"}}}},
		URL: "https://status.example/", Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func transition(c *Coordinator, kind incident.TransitionKind, at time.Time) incident.Transition {
	s := api.NewSubject(api.SubjectDelivery, "provider")
	epoch := c.decider.providers["provider"].machine.Counters().Closed + 1
	state := api.IncidentOpen
	if kind == incident.TransitionClosed {
		state = api.IncidentClosed
	}
	return incident.Transition{Kind: kind, Subject: s, Epoch: epoch, Alert: api.AlertID{Cluster: c.node.Roster.Cluster, Subject: s, Epoch: epoch}, At: at,
		State: state, Class: api.LevelOutage, Revision: "outage-0", Alerts: 1, Services: []string{"mail"},
		Onset: at.Add(-time.Minute), Votes: vote.Table{Ballots: []vote.Row{{Region: "eu", Mark: "✗", Word: "overdue"}}}, IsAlert: true, Text: "Mail stops.",
		Message: wording.Notification{Summary: "mail is down"}}
}

func TestDecisionIsKeptWithItsAlert(t *testing.T) {
	st := store.NewInMemory()
	c := coordinator(t, st)
	now := time.Now()
	opened := transition(c, incident.TransitionOpened, now)
	m := snapshotMachine(c.decider.providers["provider"].machine)
	c.decider.commitTransitions([]incident.Transition{opened}, m)

	in, ok := st.Incident("delivery/provider/" + fmt.Sprint(opened.Epoch))
	if !ok || in.State != "open" || in.Alert != opened.Alert || len(in.Timeline) != 1 {
		t.Fatalf("kept %+v", in)
	}
	jobs := st.ListJobs(false)
	if len(jobs) != 1 || jobs[0].Action != store.Trigger || jobs[0].Alert != opened.Alert {
		t.Fatalf("outbox %+v", jobs)
	}
	var e notify.Event
	if err := json.Unmarshal(jobs[0].Event, &e); err != nil {
		t.Fatal(err)
	}
	if e.Severity != notify.Critical || e.Summary != "mail is down" || e.Class != "outage" ||
		len(e.Links) != 2 || e.Links[0].Href != "https://status.example/incidents/"+in.ID || e.Links[1].Href != "https://status.example/runbook#outage" {
		t.Errorf("the alert says %+v", e)
	}
	if n, ok := c.notifier.amend(e).Details["test_mails"]; ok {
		t.Errorf("nothing is known of the canaries, and the alert says %v", n)
	}
	in.Mail = api.Mail{Sent: 9, OnTime: 8, Missing: 1}
	st.UpdateIncident(in.ID, func(api.Incident) api.Incident { return in })
	if got := c.notifier.amend(e).Details["test_mails"]; got != "1 of 9 not arrived; follow-ups included" {
		t.Errorf("the alert says of the canaries: %v", got)
	}
	if c.notifier.checkNeeded(e) != notify.Hold {
		t.Error("an alert goes out although no vote was tallied since the start")
	}

	closed := transition(c, incident.TransitionClosed, now.Add(time.Minute))
	c.decider.commitTransitions([]incident.Transition{closed}, m)
	for _, j := range st.ListJobs(false) {
		if j.Action == store.Trigger {
			t.Error("the trigger still waits after the close")
		}
	}
	if in, _ := st.Incident(in.ID); in.State != "closed" || in.Closed.IsZero() {
		t.Errorf("after the close: %+v", in)
	}
}

func TestNewTroubleLeavesAClosedIncidentAlone(t *testing.T) {
	st := store.NewInMemory()
	c := coordinator(t, st)
	now := time.Now()
	m := snapshotMachine(c.decider.providers["provider"].machine)
	c.decider.commitTransitions([]incident.Transition{transition(c, incident.TransitionOpened, now), transition(c, incident.TransitionClosed, now.Add(time.Minute))}, m)
	closed := st.Incidents(1)[0]

	n := transition(c, incident.TransitionOpened, now.Add(2*time.Minute))
	n.Epoch++
	n.Alert.Epoch++
	c.decider.commitTransitions([]incident.Transition{n}, m)

	all := st.Incidents(9)
	if len(all) != 2 || all[0].Alert != n.Alert || all[0].State != "open" || !reflect.DeepEqual(all[1], closed) {
		t.Fatalf("%+v", all)
	}
	late := c.notifier.amend(notify.Event{Action: store.Resolve, Incident: closed.ID, Alert: closed.Alert})
	if !slices.Contains(late.Body, wording.FailedAgain(all[0])) {
		t.Errorf("a late resolve hides the new trouble: %q", late.Body)
	}

	triggers := map[api.AlertID]bool{}
	for _, j := range st.ListJobs(false) {
		if j.Action == store.Trigger {
			triggers[j.Alert] = true
		}
	}
	if len(triggers) != 1 || !triggers[n.Alert] {
		t.Errorf("triggers that wait: %v, want that of %v alone", triggers, n.Alert)
	}
}

func TestOnlyWhatIsAskedForGoesOut(t *testing.T) {
	for kind, want := range map[api.SubjectKind]int{api.SubjectRegional: 0, api.SubjectAccount: 0, api.SubjectBlind: 1} {
		st := store.NewInMemory()
		c := coordinator(t, st)
		n := transition(c, incident.TransitionOpened, time.Now())
		n.Subject, n.Class, n.IsAlert = api.NewSubject(kind, "provider"), api.Level(kind), false
		c.decider.commitTransitions([]incident.Transition{n}, snapshotMachine(c.decider.providers["provider"].machine))
		if jobs := st.ListJobs(true); len(jobs) != want {
			t.Errorf("%s put %d alerts into the outbox, want %d", kind, len(jobs), want)
		}
	}
}

func TestStatusBeforeAnythingIsKnown(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	st := c.Status()
	if !st.Starting || len(st.Services) != 1 || st.Services[0].State != api.Unknown || len(st.Services[0].Regions) != 3 || st.Services[0].Quorum != 2 {
		t.Errorf("%+v", st.Services)
	}
	if err := c.Ready(); err == nil || !strings.Contains(err.Error(), "still listening") {
		t.Errorf("ready at once: %v", err)
	}
	if c.node.IsAlive() {
		t.Error("healthy although the loop never turned")
	}
}

// decide runs one round of the decider.
func decide(c *Coordinator, now time.Time, result *verdict.Result) {
	c.decider.decideProvider(now, c.decider.providers["provider"], result)
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

// In the first seconds of an outage, too few regions see mail arrive, and none is sure that it fails. The state
// is then suspected, not unknown.
func TestStateIsSuspected(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	now := time.Now()
	for _, x := range []struct {
		why  vote.Reason
		want api.State
	}{{vote.Overdue, api.Suspected}, {vote.NoData, api.Unknown}} {
		g := newRegions(c.node.Roster)
		g.observe(now, 0, 0, works)
		g.observe(now, 1, 0, x.why)
		g.observe(now, 2, 0, x.why)
		decide(c, now, g.result(now))
		if got := c.Status().Services[0]; got.State != x.want {
			t.Errorf("%v: the state is %s\n%s", x.why, got.State, got.VoteTable)
		}
	}
}

// A region's last arrival stands until its next turn. If its newest canary was refused, the status
// shows the refusal instead.
func TestRefusalsAreNotUp(t *testing.T) {
	for refused, want := range map[int]api.State{0: api.Up, 1: api.Up, 2: api.Unknown, 3: api.Unknown} {
		c := coordinator(t, store.NewInMemory())
		now := time.Now()
		g := newRegions(c.node.Roster)
		g.observeAll(now.Add(-time.Minute), works)
		for region := range refused {
			g.observe(now, region, 0, vote.OwnAccount)
		}
		source := g.result(now)
		decide(c, now, source)
		got := c.Status().Services[0]
		if told := strings.Count(got.VoteTable, "550 5.7.1"); got.State != want || told != refused {
			t.Errorf("%d of 3 refused: the state is %s\n%s", refused, got.State, got.VoteTable)
		}
		if refused > 0 != (got.Account == fmt.Sprintf("test messages are refused: 550 5.7.1, in %d of 3 regions", refused)) {
			t.Errorf("%d of 3 refused: it says %q", refused, got.Account)
		}
		for i := range c.node.Timing.Blind / time.Minute {
			decide(c, now.Add((i+1)*time.Minute), source)
		}
		_, alerted := c.Incident("blind/provider/1")
		if state := c.Status().Services[0].State; alerted != (refused >= 2) || alerted != (state == api.Blind) {
			t.Errorf("%d of 3 refused for long: the state is %s, blind alert: %v", refused, state, alerted)
		}
	}
}

func newNode(t testing.TB, r *roster.Roster, name string) *node.Node {
	t.Helper()
	n, err := node.New(node.Config{Roster: r, Name: name, Key: wiretest.Key(name)})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// hearRegions lets the coordinator decide once. Mail arrives in the first n regions, and the others are silent.
func hearRegions(c *Coordinator, n int) {
	g := newRegions(c.node.Roster)
	g.heard = n
	decide(c, time.Now(), g.observeAll(time.Now(), works))
}

// The dead-man switch must fire when the monitor is blind, so CheckQuorum must fail then.
func TestCheckQuorumNeedsAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		time.Sleep(c.node.Timing.Settle)
		c.node.Heartbeat(roster.Coordinator)

		for heard, want := range []bool{false, false, true, true} {
			hearRegions(c, heard)
			if err := c.CheckQuorum(); (err == nil) != want {
				t.Errorf("%d of 3 regions are heard: %v", heard, err)
			}
		}
	})
}

// The last verdict still shows a quorum when the loop that counts the votes has stopped.
func TestCheckQuorumFailsWhenDecisionsStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		c.node.Heartbeat(roster.Coordinator)
		hearRegions(c, 3)

		time.Sleep(time.Minute)
		if c.CheckQuorum() == nil {
			t.Error("the dead-man switch would be pinged")
		}
	})
}

func TestACoordinatorListensBeforeItDecides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		hasDecided := func() bool { return c.decider.deliveryVerdict(c.node.Roster.Services[0]).N > 0 }
		go c.run(t.Context())

		time.Sleep(c.node.Timing.Settle - time.Millisecond)
		if hasDecided() {
			t.Error("it has decided while it should listen")
		}

		time.Sleep(2 * c.node.Timing.Tick)
		if !hasDecided() {
			t.Error("it does not decide")
		}
	})
}

// The incident opens without any destination. One is added, and the coordinator starts again.
func TestARunningCoordinatorTellsAndRemindsANewDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		c.cfg.Routes = nil
		reloadRoutes(t, c)
		n := transition(c, incident.TransitionOpened, time.Now())
		n.Subject = api.NewSubject(api.SubjectRegional, "provider")
		n.Alert.Subject = n.Subject
		n.Class = api.LevelRegional
		c.decider.commitTransitions([]incident.Transition{n}, nil)

		to := &forgetful{}
		c.cfg.Routes = []notify.Route{{To: to}}
		reloadRoutes(t, c)
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
		defer cancel()
		c.run(ctx)

		if to.sent != 3 {
			t.Errorf("sent %d times, want one trigger and a reminder each minute", to.sent)
		}
	})
}
