package notify_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

// mergingPager records its events, and gives each the same answer.
type mergingPager struct {
	name   string
	answer error
	got    []notify.Event
}

func (d *mergingPager) Name() string       { return d.name }
func (d *mergingPager) Deduplicates() bool { return true }

func (d *mergingPager) Send(_ context.Context, e notify.Event) error {
	d.got = append(d.got, e)
	return d.answer
}

// addTrigger adds a trigger to the outbox as if it had been sent.
func (p *idlePipeline) addTrigger(alert api.AlertID, revision string, services ...string) store.JobID {
	e := event(alert)
	e.Revision, e.Services = revision, services
	j := notify.TriggerJob(time.Now(), e)
	p.store.Note(store.Change{Jobs: []store.Job{j}})
	p.store.UpdateJob(j.JobID, func(j *store.Job) { j.State = store.Done })
	return j.JobID
}

func TestAFailingServiceBringsBackOneAlert(t *testing.T) {
	type alertmanager struct {
		*mergingPager
		notify.Forgetful
	}
	p := newIdlePipeline(t, 1,
		notify.Route{To: &mergingPager{name: "pager"}, Only: &notify.Selection{Alerts: []string{"in", "out", "new"}}},
		notify.Route{To: &mergingPager{name: "refusing"}},
		notify.Route{To: alertmanager{&mergingPager{name: "alertmanager"}, &forgetful{}}},
		notify.Route{To: chatRoom{name: "room"}})

	alerts := []api.AlertID{alertID(1), alertID(1).WithSequence(1)}
	for _, id := range []store.JobID{p.addTrigger(alerts[0], "", "in", "out"), p.addTrigger(alerts[1], "", "out")} {
		for _, to := range []string{"pager", "alertmanager", "room"} {
			p.addReceipt(id, to, store.Sent, 1)
		}
		p.addReceipt(id, "refusing", store.Failed, 1)
	}

	for expected, failing := range map[string][]string{
		"":                                  {"another-teams"},
		"pager 1 [in]. ":                    {"in"},
		"pager 2 [out]. ":                   {"out"},
		"pager 2 [new]. ":                   {"new"},
		"pager 2 [out new]. pager 1 [in]. ": {"in", "out", "new"},
	} {
		got := ""
		for _, a := range p.ListAlertedPagers(alerts, failing) {
			got += fmt.Sprintf("%s %d %v. ", a.Pager.Name(), a.Alert.Sequence+1, a.Services)
		}
		want(t, fmt.Sprint("the alerts for ", failing), got, expected)
	}
}

func TestWhenAPagerGetsItsAlertAgain(t *testing.T) {
	a := notify.AlertedPager{Pager: &mergingPager{name: "pager"}, Alert: alertID(1), Since: atMinute(0)}
	repeat, resolve := store.ReminderID(a.Alert), store.JobID{Alert: a.Alert, Action: store.Resolve}
	for name, c := range map[string]struct {
		started, now int // in minutes
		isDue        bool

		sent store.JobID
		to   string
		at   int
	}{
		"a minute early":               {now: 59},
		"on time":                      {now: 60, isDue: true},
		"it was missed":                {now: 110, isDue: true},
		"it fell into a restart":       {started: 100, now: 104},
		"five minutes after that":      {started: 100, now: 105, isDue: true},
		"due just after a start":       {started: 59, now: 60, isDue: true},
		"another has sent it":          {0, 62, false, repeat, "pager", 61},
		"the last one was made up":     {0, 120, true, repeat, "pager", 110},
		"another pager has it":         {0, 62, true, repeat, "other", 61},
		"the clock was set back":       {0, 62, true, repeat, "pager", 600},
		"another host has resolved it": {0, 60, false, resolve, "pager", 30},
	} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(atMinute(c.started)))
			p := newIdlePipeline(t, 1)
			p.addReceipt(c.sent, c.to, store.Sent, c.at)
			want(t, name, p.IsRepeatDue(atMinute(c.now), a, time.Hour), c.isDue)
		})
	}
}

func TestARepetitionIsTriedUntilThePagerAcceptsIt(t *testing.T) {
	for _, answer := range []error{nil, errors.New("no answer")} {
		synctest.Test(t, func(t *testing.T) {
			pager := &mergingPager{name: "pager", answer: answer}
			p := newIdlePipeline(t, 1, notify.Route{To: pager})
			p.addReceipt(p.addTrigger(alertID(1), "accepted", "in"), "pager", store.Sent, 0)
			p.addTrigger(alertID(1), "silenced", "in", "out")
			a := p.ListAlertedPagers([]api.AlertID{alertID(1)}, []string{"in"})[0]

			time.Sleep(time.Hour)
			p.Repeat(t.Context(), a)
			want(t, "the revision", pager.got[0].Revision, "accepted")
			want(t, fmt.Sprint("still due after the answer ", answer), p.IsRepeatDue(time.Now(), a, time.Hour), answer != nil)

			hasTitle := false
			for _, r := range p.store.AllReceipts() {
				hasTitle = hasTitle || r.Title == notify.TitleChecksum(pager.got[0].Summary)
			}
			want(t, "a receipt has its title", hasTitle, answer == nil)
		})
	}
}
