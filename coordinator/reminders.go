package coordinator

import (
	"context"
	"slices"
	"sync"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/wait"
	"mailquorum/internal/wording"
)

// runReminders reminds the chat rooms of the open alerts, until ctx ends. The coordinators take turns by the clock, so
// it looks at the start of each minute.
func (nf *notifier) runReminders(ctx context.Context) {
	minute := notify.MinuteTurns * nf.Node.Timing.Rank
	for wait.For(ctx, minute-time.Duration(time.Now().UnixNano())%minute) {
		var all sync.WaitGroup
		now := time.Now()
		for _, in := range nf.Store.Incidents(0) {
			failing := nf.listFailing(in)
			for _, a := range nf.pipeline.ListAudiences(alertIDs(in.Alert, in.Alerts), failing) {
				if e, ok := nf.findReminder(now, in, a); ok {
					all.Go(func() { nf.pipeline.Remind(ctx, a, e) })
				}
			}
		}
		all.Wait()
	}
}

// listFailing returns the services of an incident whose mail is known to fail now, or still cannot be tested.
func (nf *notifier) listFailing(in api.Incident) []string {
	switch {
	case nf.decider.checkAlert(in, store.Trigger) != notify.Send:
		return nil
	case in.IsDelivery():
		return nf.decider.selectDown(in.Provider, nf.Node.Roster.ServicesOf(in.Provider))
	}
	return in.Services
}

// findReminder returns the reminder that this coordinator should send to a chat room now, if there is one.
func (nf *notifier) findReminder(now time.Time, in api.Incident, a notify.Audience) (notify.Event, bool) {
	services := slices.DeleteFunc(a.Services, func(service string) bool {
		return nf.Repeat[service] == 0 || nf.areSilenced(now, []string{service})
	})
	if len(services) == 0 || isAcknowledged(in, a.Raised) {
		return notify.Event{}, false
	}

	repeat := nf.Repeat[services[0]]
	for _, service := range services {
		repeat = min(repeat, nf.Repeat[service])
	}
	due, ok := nf.pipeline.DueReminder(now, a, nf.Node.Timing.Scale(repeat))
	if !ok || nf.areSilenced(due, services) {
		return notify.Event{}, false
	}

	if counted, ok := nf.findIncident(in.ID); ok {
		in = counted
	}
	alert, _, ok := nf.decider.describeAlert(a.Alert, services, in.Onset)
	e := notify.NewEvent(now, a.Alert, string(in.Level), nf.sourceOf(in.Subject), wording.Reminder(alert, in, now))
	e.Action = store.Trigger
	e.Links = notify.StatusLinks(nf.URL, in.ID)
	return e, ok
}

// isAcknowledged reports whether somebody has acknowledged the alert that an incident raised at a certain time. The
// acknowledgement of its ticket, or of an earlier alert, does not count.
func isAcknowledged(in api.Incident, raised time.Time) bool {
	const clockError = time.Minute // the pager gives the time by its own clock
	return slices.ContainsFunc(in.Timeline, func(e api.Event) bool {
		return e.What == api.Acknowledged && e.At.After(raised.Add(-clockError))
	})
}
