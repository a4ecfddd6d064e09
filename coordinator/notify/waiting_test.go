package notify_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/pagersim"
)

func TestAnAlertWaitsUntilItsDestinationAcceptsIt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		alert := api.AlertID{Cluster: cluster, Subject: "delivery/mx", Epoch: 1}
		decided := time.Now()
		list := func() []api.WaitingAlert { return w.nodes[0].p.ListWaitingAlerts(time.Now()) }
		isUnheard := func(a api.WaitingAlert) bool {
			return a.IsUnheard && a.Since.Sub(decided) < 20*time.Second && strings.Contains(a.Answer, "429")
		}

		w.pd.SetFault(pagersim.Fault{Status: http.StatusTooManyRequests})
		w.second.SetFault(pagersim.Fault{Status: http.StatusTooManyRequests})
		w.decide(alert, true)
		sleep(3 * time.Minute)
		w.revision, w.severity = 2, notify.Critical
		w.decide(alert, true)
		sleep(3 * time.Minute)
		want(t, "unheard since the first attempt, after an update", slices.ContainsFunc(list(), isUnheard), true)

		w.nodes[0].set(alert, notify.Hold)
		want(t, "waiting while it is held back", len(list()), 0)
		w.nodes[0].set(alert, notify.Send)

		w.second.SetFault(pagersim.Fault{})
		sleep(2 * time.Minute)
		want(t, "waiting once the stand-in has it", len(list()), 1)
		want(t, "unheard once the stand-in has it", slices.ContainsFunc(list(), isUnheard), false)

		w.pd.SetFault(pagersim.Fault{})
		sleep(2 * time.Minute)
		want(t, "waiting once both have it", len(list()), 0)
	})
}

func TestOnlyARealAlertWaitsAndSinceItsFirstFailure(t *testing.T) {
	p := newIdlePipeline(t, 1, notify.Route{To: chatRoom{name: "room"}}, notify.Route{To: chatRoom{name: "untried"}})
	alert, ticket, drill, update := event(alertID(1)), event(alertID(2)), event(alertID(3)), event(alertID(4))
	alert.Incident = "delivery/mx/1"
	ticket.Class = string(api.LevelDegraded)
	drill.Alert.Subject = api.NewSubject(api.SubjectTest, "mx")
	update.Revision = "outage-1"
	p.addReceipt(triggerOf(update.Alert), "room", store.Sent, 1)

	for _, e := range []notify.Event{alert, ticket, drill, update} {
		job := notify.TriggerJob(atMinute(0), e)
		p.store.Note(store.Change{Jobs: []store.Job{job}})
		p.addReceipt(job.JobID, "room", store.Failed, 3)
		p.addReceipt(job.JobID, "room", store.Failed, 5)
	}

	waiting := []api.WaitingAlert{
		{Incident: alert.Incident, Destination: "room", Answer: "busy in minute 5", Since: atMinute(2), IsUnheard: true},
	}
	if got := p.ListWaitingAlerts(atMinute(6)); !slices.Equal(got, waiting) {
		t.Errorf("waiting alerts = %+v, want %+v", got, waiting)
	}
}

func TestASharedStandInWaitsAndIsRetriedLikeAnyDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refusal := &notify.Error{Permanent: true, Rejected: true, Err: errors.New("gone")}
		standIn := chatRoom{"stand-in", refusal}
		p := newIdlePipeline(t, 1,
			notify.Route{To: chatRoom{"a", refusal}, StandIn: standIn},
			notify.Route{To: chatRoom{"b", refusal}, StandIn: standIn})
		p.store.Note(store.Change{Jobs: []store.Job{notify.TriggerJob(time.Now(), event(alertID(1)))}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		p.Run(ctx)

		want(t, "waiting alerts", len(p.ListWaitingAlerts(time.Now())), 3)
		for _, r := range p.store.AllReceipts() {
			want(t, "attempts at "+r.Destination, r.Attempt, 1)
		}
	})
}

// One of two destinations accepts an alert. That must not count for the other, nor use up the stand-in that they share.
func TestASharedStandInServesEachDestination(t *testing.T) {
	refusal := &notify.Error{Permanent: true, Rejected: true, Err: errors.New("gone")}
	for _, c := range []struct {
		a, b error
		want string
	}{
		{nil, refusal, "a stand-in"},
		{refusal, nil, "b stand-in"},
		{nil, nil, "a b"},
	} {
		synctest.Test(t, func(t *testing.T) {
			standIn := chatRoom{name: "stand-in"}
			p := newIdlePipeline(t, 1,
				notify.Route{To: chatRoom{"a", c.a}, StandIn: standIn},
				notify.Route{To: chatRoom{"b", c.b}, StandIn: standIn})
			p.store.Note(store.Change{Jobs: []store.Job{notify.TriggerJob(time.Now(), event(alertID(1)))}})
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			p.Run(ctx)

			var accepted []string
			for _, r := range p.store.AllReceipts() {
				if r.State == store.Sent {
					accepted = append(accepted, r.Destination)
				}
			}
			slices.Sort(accepted)
			want(t, "the destinations that have the alert", strings.Join(accepted, " "), c.want)
		})
	}
}
