package coordinator

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

// A resolve keeps the trigger's labels and is sent even if the routes no longer match.
func TestAnAlertEndsAsItBegan(t *testing.T) {
	for what, change := range map[string]func(*Config){
		"selection": func(g *Config) { g.Routes = []notify.Route{{To: nobody{}, Only: &notify.Selection{}}} },
		"routes":    func(g *Config) { g.Routes = nil },
	} {
		t.Run(what+" changed", func(t *testing.T) {
			st := store.NewInMemory()
			c := coordinator(t, st)
			n := transition(c, incident.TransitionOpened, time.Now())
			c.decider.commitTransitions([]incident.Transition{n}, nil)
			began := c.notifier.transitionEvent(n)
			st.Note(store.Change{Receipts: []store.Receipt{{State: store.Sent, Attempt: 1,
				ReceiptID: store.ReceiptID{
					JobID:       store.JobID{Alert: n.Alert, Action: store.Trigger, Revision: n.Revision},
					Destination: "nobody",
					Coordinator: "another",
				}}}})
			change(&c.cfg)
			reloadRoutes(t, c)
			n.Kind = incident.TransitionClosed
			c.decider.commitTransitions([]incident.Transition{n}, nil)
			j, ok := st.FindJob(store.JobID{Alert: n.Alert, Action: store.Resolve})
			if !ok {
				t.Fatal("the outbox has no resolve after the close, want one")
			}
			var e notify.Event
			if err := json.Unmarshal(j.Event, &e); err != nil {
				t.Fatal(err)
			}
			for label, v := range began.Labels() {
				if e.Labels()[label] != v {
					t.Errorf("label %s of the resolve = %q, want %q as in the trigger", label, e.Labels()[label], v)
				}
			}
		})
	}
}

// reloadRoutes applies a change of c.cfg.Routes.
func reloadRoutes(t *testing.T, c *Coordinator) {
	t.Helper()
	nf, err := newNotifier(c)
	if err != nil {
		t.Fatal(err)
	}
	c.notifier.pipeline = nf.pipeline
}

// forgetful counts the events that Alertmanager would receive.
type forgetful struct{ sent int }

func (*forgetful) Name() string  { return "forgetful" }
func (*forgetful) Forgets() bool { return true }
func (f *forgetful) Send(context.Context, notify.Event) error {
	f.sent++
	return nil
}

// Reminders continue during a silence, but only for alerts that are known to be true.
func TestASilenceEndsNoAlert(t *testing.T) {
	to := &forgetful{}
	c := coordinator(t, store.NewInMemory())
	c.cfg.Routes = []notify.Route{{To: to}}
	reloadRoutes(t, c)
	// No vote has arrived, so the coordinator does not know whether the outage goes on.
	for _, kind := range []api.Level{api.LevelRegional, api.LevelOutage} {
		n := transition(c, incident.TransitionOpened, time.Now())
		if kind == api.LevelRegional {
			n.Subject, n.Class = "regional/provider", kind
		}
		n.Alert = api.AlertID{Cluster: c.node.Roster.Cluster, Subject: n.Subject, Epoch: n.Epoch}
		c.decider.commitTransitions([]incident.Transition{n}, nil)
		c.cfg.Store.Note(store.Change{Receipts: []store.Receipt{{State: store.Sent, Attempt: 1,
			ReceiptID: store.ReceiptID{
				JobID:       store.JobID{Alert: n.Alert, Action: store.Trigger, Revision: n.Revision},
				Destination: to.Name(),
				Coordinator: "another",
			}}}})
	}
	silence := api.Remark{Kind: api.Silence, Services: []string{"mail"}, Until: time.Now().Add(time.Hour), Author: "ann"}
	if _, err := c.AddRemark(silence); err != nil {
		t.Fatal(err)
	}
	if c.notifier.repeatTriggers(t.Context()); to.sent != 1 {
		t.Errorf("reminders in a silence = %d, want 1: of the regional ticket, and not of the outage", to.sent)
	}
}

// An open alert is queued again for a destination that lacks it. An alert at a removed
// destination is logged and shown.
func TestANewDestinationIsToldOfWhatIsOpen(t *testing.T) {
	for what, x := range map[string]struct {
		before, now []notify.Route
		waits       bool
		left        string
	}{
		"the same": {before: []notify.Route{{To: nobody{}}}, now: []notify.Route{{To: nobody{}}}},
		"replaced": {
			before: []notify.Route{{To: nobody{}}},
			now:    []notify.Route{{To: &forgetful{}}},
			waits:  true,
			left:   "nobody",
		},
		"added to an alert": {
			before: []notify.Route{{To: nobody{}}},
			now:    []notify.Route{{To: nobody{}, StandIn: &forgetful{}}},
		},
		"the first": {now: []notify.Route{{To: &forgetful{}}}, waits: true},
		"none":      {before: []notify.Route{{To: nobody{}}}, left: "nobody"},
	} {
		t.Run(what, func(t *testing.T) {
			st := store.NewInMemory()
			c := coordinator(t, st)
			c.cfg.Routes = x.before
			reloadRoutes(t, c)
			n := transition(c, incident.TransitionOpened, time.Now())
			c.decider.commitTransitions([]incident.Transition{n}, nil)
			id := store.JobID{Alert: n.Alert, Action: store.Trigger, Revision: n.Revision}
			if x.before != nil {
				st.Note(store.Change{Receipts: []store.Receipt{{State: store.Sent, Attempt: 1,
					ReceiptID: store.ReceiptID{
						JobID:       store.JobID{Alert: n.Alert, Action: store.Trigger, Revision: n.Revision},
						Destination: "nobody",
						Coordinator: c.node.Name,
					}}}})
				st.UpdateJob(id, func(j *store.Job) { j.State = store.Done })
			}

			var said bytes.Buffer
			c.cfg.Routes, c.node.Log = x.now, slog.New(slog.NewTextHandler(&said, nil))
			reloadRoutes(t, c)
			c.notifier.notifyNewDestinations()
			if j, _ := st.FindJob(id); (j.State == store.Waiting) != x.waits {
				t.Errorf("state of the trigger after the routes have changed = %q, want it waiting: %v", j.State, x.waits)
			}
			left := c.Status().Orphaned
			isLeft := x.left != ""
			if warned := strings.Contains(said.String(), "destination=nobody incident="+string(n.Subject)); warned != isLeft {
				t.Errorf("the log warns of an alert at a removed destination: %v, want %v:\n%s", warned, isLeft, &said)
			}
			if (len(left) == 1) != isLeft {
				t.Errorf("orphaned alerts in the status = %v, want one: %v", left, isLeft)
			}
		})
	}
}

// An alert leads to the incident, the runbook's section, the dashboard at that time, and
// the trace of the first canary that failed in it.
func TestAnAlertLeadsOn(t *testing.T) {
	c := coordinator(t, store.NewInMemory())
	c.cfg.Links = Links{
		Runbook: "https://git.example/RUNBOOK.md",
		Grafana: "https://grafana.example/d/mq?orgId=1",
		Trace:   "https://tempo.example/TRACE/view",
	}
	n := transition(c, incident.TransitionOpened, time.Date(2026, 5, 16, 11, 1, 0, 0, time.UTC))
	c.notifier.findTrace = func(service string, onset time.Time) string {
		if service != "mail" || !onset.Equal(n.Onset) {
			return ""
		}
		return strings.Repeat("3", 32)
	}
	e := c.notifier.transitionEvent(n)
	trace := strings.Repeat("3", 32)
	wantEqual[any](t, "detail trace of the alert", e.Details["trace"], trace)
	want := []string{
		"https://status.example/incidents/delivery/provider/1",
		"https://git.example/RUNBOOK.md#outage",
		"https://grafana.example/d/mq?orgId=1&from=1778928300000&to=now&var-service=mail",
		"https://tempo.example/" + trace + "/view",
	}
	if diff := cmp.Diff(want, hrefs(e.Links)); diff != "" {
		t.Errorf("links of the alert (-want +got):\n%s", diff)
	}
}
