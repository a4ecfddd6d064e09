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

	"github.com/google/go-cmp/cmp"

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

// wantEqual checks one value. what names the value and the situation.
func wantEqual[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %+v, want %+v", what, got, want)
	}
}

// wantContains checks that a text has each of the parts.
func wantContains(t testing.TB, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s: want %q in it, got:\n%s", what, part, text)
		}
	}
}

// wantLacks checks that a text has none of the parts.
func wantLacks(t testing.TB, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			t.Errorf("%s: want no %q in it, got:\n%s", what, part, text)
		}
	}
}

// wantNeed checks whether a notification is sent, held back or dropped.
func wantNeed(t testing.TB, what string, got, want notify.Need) {
	t.Helper()
	names := map[notify.Need]string{notify.Hold: "Hold", notify.Send: "Send", notify.Drop: "Drop"}
	if got != want {
		t.Errorf("need of %s = %s, want %s", what, names[got], names[want])
	}
}

// idsAndStates returns each incident as "ID STATE".
func idsAndStates(incidents []api.Incident) (out []string) {
	for _, in := range incidents {
		out = append(out, fmt.Sprint(in.ID, " ", in.State))
	}
	return out
}

// waitingTriggers returns the key of each trigger that waits in the outbox.
func waitingTriggers(st *store.Store) (keys []string) {
	for _, j := range st.ListJobs(false) {
		if j.Action == store.Trigger {
			keys = append(keys, j.Alert.Key())
		}
	}
	return keys
}

func hrefs(links []notify.Link) (out []string) {
	for _, l := range links {
		out = append(out, l.Href)
	}
	return out
}

// nobody is a destination that is never called here.
type nobody struct{}

func (nobody) Name() string                             { return "nobody" }
func (nobody) Send(context.Context, notify.Event) error { panic("called") }

func coordinator(t testing.TB, st *store.Store) *Coordinator {
	t.Helper()
	r := wiretest.NewRoster([]string{"mail"}, "eu", "us", "ap")
	name := r.Coordinators()[0].Name
	c, err := New(Config{Node: newNode(t, r, name), Store: st,
		Routes: []notify.Route{{To: nobody{}, Only: &notify.Selection{Alerts: []string{"mail"}}}},
		URL:    "https://status.example/", Version: "test"})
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
	return incident.Transition{
		Kind:     kind,
		Subject:  s,
		Epoch:    epoch,
		Alert:    api.AlertID{Cluster: c.node.Roster.Cluster, Subject: s, Epoch: epoch},
		At:       at,
		State:    state,
		Class:    api.LevelOutage,
		Revision: "outage-0",
		Alerts:   1,
		Services: []string{"mail"},
		Onset:    at.Add(-time.Minute),
		Votes:    vote.Table{Ballots: []vote.Row{{Region: "eu", Mark: "✗", Word: "overdue"}}},
		IsAlert:  true,
		Text:     "Mail stops.",
		Message:  wording.Notification{Summary: "mail is down"},
	}
}

func TestDecisionIsKeptWithItsAlert(t *testing.T) {
	st := store.NewInMemory()
	c := coordinator(t, st)
	now := time.Now()
	opened := transition(c, incident.TransitionOpened, now)
	m := snapshotMachine(c.decider.providers["provider"].machine)
	c.decider.commitTransitions([]incident.Transition{opened}, m)

	in, ok := st.Incident("delivery/provider/" + fmt.Sprint(opened.Epoch))
	if !ok {
		t.Fatalf("the store has no incident of epoch %d after it has opened, want one", opened.Epoch)
	}
	wantEqual(t, "state of the new incident", in.State, "open")
	wantEqual(t, "alert of the new incident", in.Alert, opened.Alert)
	wantEqual(t, "events in the timeline of the new incident", len(in.Timeline), 1)
	jobs := st.ListJobs(false)
	if len(jobs) != 1 {
		t.Fatalf("%d jobs wait after the incident has opened, want 1", len(jobs))
	}
	wantEqual(t, "action of the waiting job", jobs[0].Action, store.Trigger)
	wantEqual(t, "alert of the waiting job", jobs[0].Alert, opened.Alert)
	var e notify.Event
	if err := json.Unmarshal(jobs[0].Event, &e); err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "severity of the alert", e.Severity, notify.Critical)
	wantEqual(t, "summary of the alert", e.Summary, "mail is down")
	wantEqual(t, "class of the alert", e.Class, "outage")
	links := []string{"https://status.example/incidents/" + in.ID, "https://status.example/runbook#outage"}
	if diff := cmp.Diff(links, hrefs(e.Links)); diff != "" {
		t.Errorf("links of the alert (-want +got):\n%s", diff)
	}
	if n, ok := c.notifier.amend(e).Details["test_mails"]; ok {
		t.Errorf("detail test_mails before any canary is counted = %q, want no such detail", n)
	}
	in.Mail = api.Mail{Sent: 9, OnTime: 8, Missing: 1}
	st.UpdateIncident(in.ID, func(api.Incident) api.Incident { return in })
	wantEqual(t, "detail test_mails after the canaries are counted",
		c.notifier.amend(e).Details["test_mails"], "1 of 9 not arrived; follow-ups included")
	wantNeed(t, "a trigger before any vote was tallied", c.notifier.checkNeeded(e), notify.Hold)

	closed := transition(c, incident.TransitionClosed, now.Add(time.Minute))
	c.decider.commitTransitions([]incident.Transition{closed}, m)
	if got := waitingTriggers(st); len(got) > 0 {
		t.Errorf("triggers that wait after the close = %q, want none", got)
	}
	in, _ = st.Incident(in.ID)
	wantEqual(t, "state of the incident after the close", in.State, "closed")
	if in.Closed.IsZero() {
		t.Error("Closed of the incident is zero after the close, want a time")
	}
}

func TestNewTroubleLeavesAClosedIncidentAlone(t *testing.T) {
	st := store.NewInMemory()
	c := coordinator(t, st)
	now := time.Now()
	m := snapshotMachine(c.decider.providers["provider"].machine)
	c.decider.commitTransitions([]incident.Transition{
		transition(c, incident.TransitionOpened, now), transition(c, incident.TransitionClosed, now.Add(time.Minute)),
	}, m)
	closed := st.Incidents(1)[0]

	n := transition(c, incident.TransitionOpened, now.Add(2*time.Minute))
	n.Epoch++
	n.Alert.Epoch++
	c.decider.commitTransitions([]incident.Transition{n}, m)

	all := st.Incidents(9)
	if len(all) != 2 {
		t.Fatalf("incidents after new trouble = %q, want a new one and the closed one", idsAndStates(all))
	}
	wantEqual(t, "alert of the new incident", all[0].Alert, n.Alert)
	wantEqual(t, "state of the new incident", all[0].State, "open")
	if !reflect.DeepEqual(all[1], closed) {
		t.Errorf("closed incident after new trouble = %+v, want it unchanged: %+v", all[1], closed)
	}
	late := c.notifier.amend(notify.Event{Action: store.Resolve, Incident: closed.ID, Alert: closed.Alert})
	if want := wording.FailedAgain(all[0]); !slices.Contains(late.Body, want) {
		t.Errorf("body of a resolve that is sent during new trouble = %q, want %q in it", late.Body, want)
	}

	if got, want := slices.Compact(waitingTriggers(st)), []string{n.Alert.Key()}; !slices.Equal(got, want) {
		t.Errorf("triggers that wait after new trouble = %q, want %q", got, want)
	}
}

func TestOnlyWhatIsAskedForGoesOut(t *testing.T) {
	for kind, want := range map[api.SubjectKind]int{api.SubjectRegional: 0, api.SubjectAccount: 0, api.SubjectBlind: 1} {
		t.Run(string(kind), func(t *testing.T) {
			st := store.NewInMemory()
			c := coordinator(t, st)
			n := transition(c, incident.TransitionOpened, time.Now())
			n.Subject, n.Class, n.IsAlert = api.NewSubject(kind, "provider"), api.Level(kind), false
			c.decider.commitTransitions([]incident.Transition{n}, snapshotMachine(c.decider.providers["provider"].machine))
			if jobs := st.ListJobs(true); len(jobs) != want {
				t.Errorf("jobs in the outbox when the only route takes no tickets = %d, want %d", len(jobs), want)
			}
		})
	}
}

func TestStatusBeforeAnythingIsKnown(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	st := c.Status()
	wantEqual(t, "Starting of a new coordinator", st.Starting, true)
	if len(st.Services) != 1 {
		t.Fatalf("the status has %d services, want 1", len(st.Services))
	}
	wantEqual(t, "state of the service before any vote", st.Services[0].State, api.Unknown)
	wantEqual(t, "regions of the service", len(st.Services[0].Regions), 3)
	wantEqual(t, "quorum of the service", st.Services[0].Quorum, 2)
	if err := c.Ready(); err == nil || !strings.Contains(err.Error(), "still listening") {
		t.Errorf("Ready() of a new coordinator = %v, want an error with %q", err, "still listening")
	}
	if c.node.IsAlive() {
		t.Error("IsAlive() before the first round of decisions = true, want false")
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
		t.Run(x.why.String(), func(t *testing.T) {
			g := newRegions(c.node.Roster)
			g.observe(now, 0, 0, works)
			g.observe(now, 1, 0, x.why)
			g.observe(now, 2, 0, x.why)
			decide(c, now, g.result(now))
			if got := c.Status().Services[0]; got.State != x.want {
				t.Errorf("state when one region sees mail arrive and two say %q = %s, want %s; votes:\n%s",
					x.why, got.State, x.want, got.VoteTable)
			}
		})
	}
}

// A region's last arrival counts until it sends its next canary. If the provider refuses that canary because of
// our account, the status shows the refusal instead.
func TestRefusalsAreNotUp(t *testing.T) {
	for refused, want := range map[int]api.State{0: api.Up, 1: api.Up, 2: api.Unknown, 3: api.Unknown} {
		t.Run(fmt.Sprintf("%d of 3 regions refused", refused), func(t *testing.T) {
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
			if got.State != want {
				t.Errorf("state = %s, want %s; votes:\n%s", got.State, want, got.VoteTable)
			}
			if shown := strings.Count(got.VoteTable, "550 5.7.1"); shown != refused {
				t.Errorf("the vote table shows %d refusals, want %d:\n%s", shown, refused, got.VoteTable)
			}
			account := ""
			if refused > 0 {
				account = fmt.Sprintf("test messages are refused: 550 5.7.1, in %d of 3 regions", refused)
			}
			wantEqual(t, "what the status says about the account", got.Account, account)
			for i := range c.node.Timing.Blind / time.Minute {
				decide(c, now.Add((i+1)*time.Minute), source)
			}
			_, alerted := c.Incident("blind/provider/1")
			wantBlind := refused >= 2
			wantEqual(t, "whether lasting refusals have opened a blind incident", alerted, wantBlind)
			if state := c.Status().Services[0].State; (state == api.Blind) != wantBlind {
				t.Errorf("state after lasting refusals = %s, want it to be blind: %v", state, wantBlind)
			}
		})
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
				t.Errorf("CheckQuorum() with %d of 3 regions heard = %v, want success: %v", heard, err, want)
			}
		}
	})
}

// The last verdict still shows a quorum when the loop that counts the votes has stopped.
func TestCheckQuorumFailsWhenDecisionsStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := coordinator(t, store.NewInMemory())
		time.Sleep(c.node.Timing.Settle)
		c.node.Heartbeat(roster.Coordinator)
		hearRegions(c, 3)
		if err := c.CheckQuorum(); err != nil {
			t.Errorf("CheckQuorum() right after a decision = %v, want nil", err)
		}

		time.Sleep(time.Minute)
		if c.CheckQuorum() == nil {
			t.Error("CheckQuorum() a minute after the last decision = nil, want an error")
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
			t.Error("the coordinator has decided just before Timing.Settle is over, want it only to listen")
		}

		time.Sleep(2 * c.node.Timing.Tick)
		if !hasDecided() {
			t.Error("the coordinator has not decided two ticks after Timing.Settle, want a verdict")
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
			t.Errorf("the new destination got %d events in 150 s, want 3: a trigger, and a reminder each minute", to.sent)
		}
	})
}

func TestCheckAlertingFailsOnceAnAlertHasReachedNobodyForFiveMinutes(t *testing.T) {
	for _, standIn := range []notify.Destination{nil, &team{name: "stand-in"}} {
		playWith(t, func(cfg *Config) { cfg.Routes = []notify.Route{{To: deaf{}, StandIn: standIn}} }, func(s *stage) {
			failsAfter := func(minutes int) bool {
				s.run(minutes, vote.Refused, works)
				s.c.node.Heartbeat(roster.Coordinator)
				return s.c.CheckAlerting() != nil
			}
			wantEqual(s, "it fails before there is a quorum", failsAfter(0), true)
			wantEqual(s, "it fails five minutes after the onset", failsAfter(5), false)
			wantEqual(s, "it fails a minute later", failsAfter(1), standIn == nil)
		})
	}
}
