package notify_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/tests/fake/pagersim"
	"mailquorum/tests/fake/testnet"
)

// inWorld runs a story in virtual time with three coordinators that have settled.
func inWorld(t *testing.T, story func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		story(t, w)
		w.stop()
	})
}

func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// want checks one value. what names the value and the situation.
func want[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %v, want %v", what, got, want)
	}
}

// wantOpenedAfter checks how long after the decision PagerDuty opened its first alert.
func (w *world) wantOpenedAfter(t *testing.T, decided time.Time, least, most time.Duration) {
	t.Helper()
	alerts := w.pd.Incidents()
	if len(alerts) == 0 {
		t.Fatalf("PagerDuty has no alert, want one %v to %v after the decision", least, most)
	}
	if took := alerts[0].Opened.Sub(decided); took < least || took > most {
		t.Errorf("PagerDuty opened the alert %v after the decision, want %v to %v", took, least, most)
	}
}

// Two coordinators send each event, because one could lie. PagerDuty merges them by the key.
func TestOneAlertAndOneResolve(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		opened := time.Now()
		w.decide(alertID(1), true)
		sleep(20 * time.Minute)
		want(t, "triggers sent in 20 minutes", len(w.calls(store.Trigger, false)), 2)
		w.wantOpenedAfter(t, opened, 0, rank/2)
		for _, n := range w.nodes {
			j, _ := n.store.FindJob(store.JobID{Alert: alertID(1), Action: store.Trigger})
			want(t, "state of the trigger at "+n.name, j.State, store.Done)
			if first := w.ranked(alertID(1))[0].name; !strings.Contains(j.Why, first) {
				t.Errorf("reason for the trigger's state at %s = %q, want it to name %s", n.name, j.Why, first)
			}
		}
		w.decide(alertID(1), false)
		sleep(50 * time.Second)
		want(t, "resolves sent within 50 s of the close", len(w.calls(store.Resolve, false)), 2)
		want(t, "alerts open after the close", w.openAlerts(), 0)
		sleep(time.Hour)
		resolves := w.calls(store.Resolve, false)
		want(t, "resolves and their repetitions", len(resolves), 10)
		for i, at := range []time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute, 30 * time.Minute} {
			r := resolves[2*i+2]
			if got := r.At.Sub(resolves[0].At); got < at-time.Second || got > at+2*rank {
				t.Errorf("repetition %d came %v after the first resolve, want %v to %v", i+1, got, at-time.Second, at+2*rank)
			}
			want(t, fmt.Sprintf("effect of repetition %d at PagerDuty", i+1), r.Effect, "dropped")
		}
		for _, n := range w.nodes {
			want(t, "jobs that wait an hour after the close at "+n.name, len(n.store.ListJobs(false)), 0)
		}
	})
}

func TestDeadFirstRankDelaysTheNext(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ranked := w.ranked(alertID(1))
		ranked[0].crash()
		opened := time.Now()
		w.decide(alertID(1), true)
		sleep(time.Minute)
		want(t, "triggers sent while the first in rank is dead", len(w.calls(store.Trigger, false)), 2)
		w.wantOpenedAfter(t, opened, rank, rank+time.Second)
		ranked[1].crash()
		ranked[0].start()
		w.decide(alertID(1), false)
		sleep(time.Minute)
		want(t, "alerts open after a close while the second in rank is dead", w.openAlerts(), 0)
	})
}

func TestDeathBetweenIntentAndReceiptDelaysTheNextRank(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		first := w.ranked(alertID(1))[0]
		first.slow = time.Second
		opened := time.Now()
		for _, n := range w.nodes {
			n.decide(alertID(1), true)
		}
		sleep(500 * time.Millisecond) // the intent is out, PagerDuty has nothing
		first.crash()
		sleep(time.Minute)
		want(t, "triggers accepted after the first in rank died", len(w.calls(store.Trigger, true)), 2)
		w.wantOpenedAfter(t, opened, rank, 2*rank)
	})
}

func TestCrashBetweenDecisionAndAlertIsMadeUpOnRestart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, n := range w.nodes {
			n.crash()
			n.decide(alertID(1), true) // committed, and never sent
		}
		sleep(time.Minute)
		want(t, "triggers sent while all coordinators are down", len(w.calls(store.Trigger, false)), 0)
		last := w.ranked(alertID(1))[2] // the worst rank returns alone
		last.start()
		sleep(settle + 2*rank + time.Second)
		want(t, "triggers accepted after the last in rank is back", len(w.calls(store.Trigger, true)), 1)
		for _, n := range w.ranked(alertID(1))[:2] {
			n.start()
		}
		sleep(time.Minute)
		want(t, "triggers accepted after all are back", len(w.calls(store.Trigger, true)), 2)
	})
}

func TestPagerDutyFailsForTenMinutes(t *testing.T) {
	for name, fault := range map[string]pagersim.Fault{
		"429":               {Status: http.StatusTooManyRequests},
		"429 and a pause":   {Status: http.StatusTooManyRequests, RetryAfter: 40},
		"500":               {Status: http.StatusInternalServerError},
		"connections cut":   {Cut: true},
		"no answer at all":  {Cut: true, Hang: time.Hour},
		"a captive portal":  {Status: http.StatusOK},
		"redirected":        {Status: http.StatusFound},
		"refused as broken": {Status: http.StatusBadRequest},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.pd.SetFault(fault)
				opened := time.Now()
				w.decide(alertID(1), true)
				sleep(10 * time.Minute)
				tries := len(w.calls(store.Trigger, false))
				if tries < 10 || tries > 60 {
					t.Errorf("attempts to send the trigger in ten minutes = %d, want 10 to 60", tries)
				}
				second := w.second.Incidents()
				if len(second) != 1 {
					t.Fatalf("alerts at the stand-in = %+v, want one", second)
				}
				if n := second[0].Triggers; n > 2 {
					t.Errorf("triggers at the stand-in = %d, want at most 2", n)
				}
				if took, most := second[0].Opened.Sub(opened), 15*rank+3*rank; took > most {
					t.Errorf("the stand-in opened the alert %v after the decision, want at most %v", took, most)
				}
				w.pd.SetFault(pagersim.Fault{})
				sleep(3 * time.Minute)
				want(t, "triggers accepted once PagerDuty works again", len(w.calls(store.Trigger, true)), 2)
				w.decide(alertID(1), false)
				sleep(time.Hour)
				want(t, "alerts open after the close", w.openAlerts(), 0)
				if w.second.Incidents()[0].Open() {
					t.Error("the stand-in's alert is open after the close, want it resolved")
				}
			})
		})
	}
}

// PagerDuty accepts events, but its answers time out. The retries merge into one alert.
func TestAcceptedButNotAnswered(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.pd.SetFault(pagersim.Fault{Accept: true, Cut: true, Hang: time.Hour, Times: 4})
		w.decide(alertID(1), true)
		sleep(5 * time.Minute)
		w.decide(alertID(1), false)
		sleep(time.Hour)
		want(t, "alerts after retries of accepted triggers", len(w.pd.Incidents()), 1)
		want(t, "alerts open after the close", w.openAlerts(), 0)
	})
}

func TestTriggerDiesWithItsIncident(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.pd.SetFault(pagersim.Fault{Status: http.StatusTooManyRequests}) // certainly not accepted
		w.decide(alertID(1), true)
		sleep(30 * time.Second)
		w.decide(alertID(1), false)
		sleep(10 * time.Second)
		w.pd.SetFault(pagersim.Fault{})
		sleep(time.Hour)
		want(t, "triggers accepted after the close", len(w.calls(store.Trigger, true)), 0)
		want(t, "resolves accepted of an alert that never opened", len(w.calls(store.Resolve, true)), 0)
		for _, n := range w.nodes {
			want(t, "jobs that wait an hour after the close at "+n.name, len(n.store.ListJobs(false)), 0)
		}
	})
}

// A trigger waits while no coordinator has fresh votes that show its incident to be open.
func TestNothingIsSentWithoutAFreshCertificate(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, n := range w.nodes {
			n.store.Note(store.Change{Jobs: []store.Job{notify.TriggerJob(time.Now(), event(alertID(1)))}})
			n.p.Wake()
		}
		sleep(5 * time.Minute)
		want(t, "triggers sent while the need is Hold", len(w.calls(store.Trigger, false)), 0)
		for _, n := range w.nodes {
			n.set(alertID(1), notify.Send)
		}
		sleep(4 * rank)
		want(t, "triggers sent once the need is Send", len(w.calls(store.Trigger, false)), 2)
		want(t, "calls at the stand-in", len(w.second.RecordedCalls()), 0)
	})
}

// The coordinators cannot hear each other: each alerts, under one key.
func TestPartitionFoldsIntoOneAlert(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for i, n := range w.nodes {
			n.group = i
		}
		w.decide(alertID(1), true)
		sleep(time.Minute)
		want(t, "triggers accepted from three separated coordinators", len(w.calls(store.Trigger, true)), 3)
		want(t, "alerts before the close", len(w.pd.Incidents()), 1)
		w.decide(alertID(1), false)
		sleep(time.Hour)
		want(t, "alerts after the close", len(w.pd.Incidents()), 1)
		want(t, "alerts open after the close", w.openAlerts(), 0)
	})
}

// One coordinator is cut off with its trigger still on the way, the others close:
// its late trigger opens a new alert, which a repeated resolve ends.
func TestLateTriggerIsSwept(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		first := w.ranked(alertID(1))[0]
		w.decide(alertID(1), true)
		sleep(2 * time.Minute)
		for _, n := range w.nodes {
			if n != first {
				n.group = 1
			}
		}
		for _, n := range w.nodes {
			if n != first {
				n.decide(alertID(1), false)
			}
		}
		sleep(20 * time.Second)
		want(t, "alerts open after two coordinators have closed", w.openAlerts(), 0)
		late := `{"routing_key":"k","event_action":"trigger","dedup_key":"` + alertID(1).Key() +
			`","payload":{"summary":"late","source":"x","severity":"critical"}}`
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
			"https://pd.test/v2/enqueue", strings.NewReader(late))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := (testnet.Transport{Handler: w.pd}).RoundTrip(req); err != nil {
			t.Fatal(err)
		}
		want(t, "alerts open after the late trigger", w.openAlerts(), 1)
		sleep(2 * time.Minute)
		want(t, "alerts open after the repeated resolve", w.openAlerts(), 0)
	})
}

// The first in rank cannot reach PagerDuty. The next one sends the alert in its slot.
func TestOneCoordinatorCannotReachPagerDuty(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.ranked(alertID(1))[0].noPD = true
		opened := time.Now()
		w.decide(alertID(1), true)
		sleep(time.Minute)
		want(t, "triggers accepted from the other two", len(w.calls(store.Trigger, true)), 2)
		w.wantOpenedAfter(t, opened, 0, rank+time.Second)
	})
}

// PagerDuty takes longer than a slot to answer the first in rank. That causes no further trigger.
func TestSlowAnswerIsNotDisturbed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.ranked(alertID(1))[0].slow = rank * 5 / 4
		w.decide(alertID(1), true)
		sleep(time.Minute)
		want(t, "triggers sent when an answer is slow", len(w.calls(store.Trigger, false)), 2)
	})
}

// The coordinator reports that the incident is over, and no resolve was decided yet.
func TestTriggerIsDroppedWhenItIsNotTrueAnyMore(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		n := w.nodes[0]
		n.store.Note(store.Change{Jobs: []store.Job{notify.TriggerJob(time.Now(), event(alertID(1)))}})
		n.set(alertID(1), notify.Drop)
		n.p.Wake()
		sleep(time.Minute)
		if j, _ := n.store.FindJob(store.JobID{Alert: alertID(1), Action: store.Trigger}); j.State != store.Dropped {
			t.Errorf("state of a trigger whose need is Drop = %q (%s), want %q", j.State, j.Why, store.Dropped)
		}
		want(t, "triggers sent while the need is Drop", len(w.calls(store.Trigger, false)), 0)
	})
}

// The only coordinator dies after PagerDuty accepted the alert and before it could record that. Later
// attempts are certainly refused: the alert is open all the same, and must be resolved.
func TestAttemptThatNobodySawTheEndOf(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		n := w.nodes[0]
		for _, o := range w.nodes[1:] {
			o.crash()
		}
		w.pd.SetFault(pagersim.Fault{Accept: true, Status: 202, Hang: 3 * time.Second})
		n.decide(alertID(1), true)
		for len(w.pd.Incidents()) == 0 {
			sleep(time.Second)
		}
		n.crash()
		w.pd.SetFault(pagersim.Fault{Status: http.StatusTooManyRequests})
		n.start()
		sleep(time.Minute)
		receipts := n.store.ListReceipts(alertID(1))
		if len(receipts) == 0 {
			t.Fatal("the alert has no receipt after the restart, want one")
		}
		if got := receipts[0].State; got != store.Failed {
			t.Errorf("state of the receipt after the restart = %d, want %d (Failed)", got, store.Failed)
		}
		want(t, "whether the receipt says that the trigger may have been accepted", receipts[0].Maybe, true)
		n.decide(alertID(1), false)
		w.pd.SetFault(pagersim.Fault{})
		sleep(3 * time.Minute)
		want(t, "alerts open after the close", w.openAlerts(), 0)
	})
}

// The routing key is revoked while an alert is open: its resolve is given up
// after a day, and until then tried about once a minute.
func TestRefusedResolveIsGivenUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		n := w.nodes[0]
		for _, o := range w.nodes[1:] {
			o.crash()
		}
		n.decide(alertID(1), true)
		sleep(time.Minute)
		w.pd.SetFault(pagersim.Fault{Status: http.StatusBadRequest})
		n.decide(alertID(1), false)
		sleep(25 * time.Hour)
		if tries := len(w.calls(store.Resolve, false)); tries < 300 || tries > 1500 {
			t.Errorf("attempts to send a refused resolve in 25 hours = %d, want 300 to 1500", tries)
		}
		want(t, "jobs that wait after 25 hours", len(n.store.ListJobs(false)), 0)
	})
}

func TestReturningCoordinatorKnowsThatItWasAlerted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		first := w.ranked(alertID(1))[0]
		first.crash()
		w.decide(alertID(1), true)
		sleep(time.Minute)
		first.start() // its own trigger still waits, and it learns the others' receipts
		sleep(time.Minute)
		want(t, "triggers sent after the first in rank is back", len(w.calls(store.Trigger, false)), 2)
	})
}

func TestManyAlertsAreSharedOut(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for i := range 30 {
			for _, n := range w.nodes {
				n.decide(alertID(i), true)
			}
		}
		sleep(time.Minute)
		want(t, "triggers sent for 30 alerts", len(w.calls(store.Trigger, false)), 60)
		by := map[string]int{}
		for _, c := range w.nodes[0].store.AllReceipts() {
			if c.State == store.Sent {
				by[c.Coordinator]++
			}
		}
		if len(by) != 3 {
			t.Errorf("triggers sent by each coordinator = %v, want a share for each of the three", by)
		}
	})
}
