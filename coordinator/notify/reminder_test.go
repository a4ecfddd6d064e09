package notify_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/testing/wiretest"
)

// chatRoom gives each message the same answer.
type chatRoom struct {
	name   string
	answer error
}

func (r chatRoom) Name() string                             { return r.name }
func (r chatRoom) Send(context.Context, notify.Event) error { return r.answer }
func (chatRoom) IsChatRoom() bool                           { return true }

// idlePipeline is a pipeline that does not run by itself, so that the test can add the receipts.
type idlePipeline struct {
	*notify.Pipeline
	store    *store.Store
	observed string // the last attempt
	gossiped int    // how many receipts the others were sent
}

// newIdlePipeline returns that of the first of up to three coordinators.
func newIdlePipeline(t *testing.T, coordinators int, routes ...notify.Route) *idlePipeline {
	r := wiretest.NewRoster(nil, []string{"a", "b", "c"}[:coordinators]...)
	p := &idlePipeline{store: store.NewInMemory()}

	var mu sync.Mutex // attempts run concurrently
	var err error
	p.Pipeline, err = notify.New(notify.Config{
		Self:   "coordinator-a",
		Roster: r,
		Store:  p.store,
		Routes: routes,
		Needed: func(notify.Event) notify.Need { return notify.Send },
		Seal:   func(body []byte) []byte { return body },
		Gossip: func([]byte) {
			mu.Lock()
			defer mu.Unlock()
			p.gossiped++
		},
		Observe: func(to, action, result string) { p.observed = to + " " + action + " " + result },
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// atMinute returns a time after the start of the virtual clock.
func atMinute(n int) time.Time { return time.Date(2000, 1, 1, 0, n, 0, 0, time.UTC) }

// addReceipt adds one that replaces no other, unless that is of the same minute.
func (p *idlePipeline) addReceipt(id store.JobID, to string, state store.ReceiptState, minute int) {
	r := store.Receipt{State: state, Attempt: 1, At: atMinute(minute), Seen: atMinute(minute)}
	r.ReceiptID = store.ReceiptID{JobID: id, Destination: to, Coordinator: fmt.Sprint("c", minute)}
	if state == store.Failed {
		r.Retrying, r.Answer = time.Minute, fmt.Sprint("busy in minute ", minute)
	}
	p.store.Note(store.Change{Receipts: []store.Receipt{r}})
}

func triggerOf(alert api.AlertID) store.JobID {
	return store.JobID{Alert: alert, Action: store.Trigger}
}

func TestARoomIsListedWithTheLastAlertThatItAccepted(t *testing.T) {
	pager := struct{ notify.Destination }{chatRoom{name: "pager"}}
	inOnly := &notify.Selection{Alerts: []string{"in"}, Tickets: []string{"out"}}
	p := newIdlePipeline(t, 1,
		notify.Route{To: pager, StandIn: chatRoom{name: "stand-in"}, Only: &notify.Selection{Alerts: []string{"out"}}},
		notify.Route{To: chatRoom{name: "room"}, Only: inOnly},
		notify.Route{To: chatRoom{name: "unalerted"}})

	first, second := alertID(1), alertID(1).WithSequence(1)
	p.addReceipt(triggerOf(first), "room", store.Sent, 1)
	p.addReceipt(triggerOf(first), "stand-in", store.Sent, 2)
	p.addReceipt(triggerOf(second), "stand-in", store.Failed, 3)
	p.addReceipt(triggerOf(second), "pager", store.Sent, 4)
	p.addReceipt(triggerOf(second), "room", store.Sent, 5)
	p.addReceipt(triggerOf(second), "room", store.Sent, 6)
	for _, id := range []store.JobID{
		store.ReminderID(first),
		store.AcknowledgementID(first),
		{Alert: first, Action: store.Resolve},
		{Alert: first, Action: store.Trigger, Revision: "degraded-0"},
	} {
		p.addReceipt(id, "unalerted", store.Sent, 0)
	}

	got := map[string]string{}
	for _, a := range p.ListAlertedRooms([]api.AlertID{first, second}, []string{"in", "out"}) {
		got[a.Room.Name()] += fmt.Sprintf("alert %d of minute %d, since %d, for %v",
			a.Alert.Sequence+1, a.Raised.Minute(), a.Since.Minute(), a.Services)
	}
	want(t, "rooms", len(got), 2)
	want(t, "the room", got["room"], "alert 2 of minute 4, since 5, for [in]")
	want(t, "the stand-in", got["stand-in"], "alert 1 of minute 1, since 2, for [out]")
}

func TestWhenAReminderIsDue(t *testing.T) {
	a := notify.AlertedRoom{Room: chatRoom{name: "room"}, Alert: alertID(1), Since: atMinute(0), Raised: atMinute(-3)}
	reminder := store.ReminderID(a.Alert)
	for name, c := range map[string]struct {
		repeat, now, due int // in minutes; a due of 0 means that none is

		sent store.JobID
		to   string
		at   int
	}{
		"just after the alert":       {repeat: 60, now: 1},
		"a minute early":             {repeat: 60, now: 59},
		"on time":                    {repeat: 60, now: 60, due: 60},
		"nine minutes late":          {repeat: 60, now: 129, due: 120},
		"ten minutes late":           {repeat: 60, now: 130},
		"almost half a period late":  {repeat: 10, now: 14, due: 10},
		"half a period late":         {repeat: 10, now: 15},
		"another has sent it":        {60, 62, 0, reminder, "room", 61},
		"another has sent it early":  {60, 120, 0, reminder, "room", 91},
		"the last one was very late": {60, 120, 120, reminder, "room", 90},
		"another room has it":        {60, 62, 60, reminder, "other", 61},
		"the room has had an update": {60, 62, 60, triggerOf(a.Alert), "room", 61},
	} {
		p := newIdlePipeline(t, 1)
		p.addReceipt(c.sent, c.to, store.Sent, c.at)
		due, ok := p.DueReminder(atMinute(c.now), a, time.Duration(c.repeat)*time.Minute)
		if ok != (c.due > 0) || ok && !due.Equal(atMinute(c.due)) {
			t.Errorf("%s: got %v and %v, want minute %d", name, due, ok, c.due)
		}
	}
}

func TestEachThirdMinuteBelongsToASettledCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := notify.AlertedRoom{Room: chatRoom{name: "room"}, Alert: alertID(1), Since: atMinute(-60)}
		want(t, "due at the start of the only one", newIdlePipeline(t, 1).IsAcknowledgementDue(time.Now(), a), true)

		p := newIdlePipeline(t, 3)
		for seconds, isDue := range map[time.Duration]bool{
			0: false, 29: false, 60: false, 120: false, 179: true, 180: true, 240: false, 360: true,
		} {
			now := time.Now().Add(seconds * time.Second)
			_, ok := p.DueReminder(now, a, time.Hour)
			want(t, fmt.Sprintf("a reminder is due after %d s", seconds), ok, isDue)
			want(t, fmt.Sprintf("an acknowledgement is due after %d s", seconds), p.IsAcknowledgementDue(now, a), isDue)
		}
	})
}

func TestAMessageToARoomIsRepeatedOnlyIfItWasCertainlyRefused(t *testing.T) {
	for _, c := range []struct {
		answer     error
		result     string
		isRepeated bool
	}{
		{nil, "sent", false},
		{errors.New("no answer"), "failed", false},
		{&notify.Error{Err: errors.New("busy"), Rejected: true}, "failed", true},
		{&notify.Error{Err: errors.New("gone"), Rejected: true, Permanent: true}, "refused", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := notify.AlertedRoom{Room: chatRoom{"room", c.answer}, Alert: alertID(1), Since: atMinute(-60)}
			p, after := newIdlePipeline(t, 1, notify.Route{To: a.Room}), fmt.Sprint(" after the answer ", c.answer)
			p.addReceipt(store.AcknowledgementID(a.Alert), "other", store.Sent, 0)

			for range 2 {
				time.Sleep(time.Hour)
				p.Remind(t.Context(), a, event(a.Alert))
				_, isDue := p.DueReminder(time.Now(), a, time.Hour)
				want(t, "the reminder is due"+after, isDue, c.isRepeated)
			}
			want(t, "the metric"+after, p.observed, "room reminder "+c.result)
			want(t, "the others hear of it"+after, p.gossiped > 0, !c.isRepeated)

			want(t, "the acknowledgement is due at first", p.IsAcknowledgementDue(time.Now(), a), true)
			p.SendAcknowledgement(t.Context(), a, event(a.Alert))
			want(t, "the acknowledgement is due"+after, p.IsAcknowledgementDue(time.Now(), a), c.isRepeated)
			want(t, "the metric"+after, p.observed, "room acknowledgement "+c.result)
		})
	}
}
