package notify

import (
	"context"
	"slices"
	"sync"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

// This file repeats an open alert to the destinations that merge events by their key. That wakes nobody while the alert
// is open there. It brings back an alert that the destination has lost in a restart, swallowed in a maintenance window
// of its own, or closed while mail still fails.
//
// A Forgetful destination gets it each minute from every coordinator. Any other is a pager, at which an alert that
// returns wakes somebody. So a pager gets it only as often as a chat room is reminded, and from the coordinator whose
// minute it is.

// RepeatTrigger repeats an open alert's latest trigger to the Forgetful destinations that
// have accepted the alert. Every coordinator does so, without slots, receipts or
// Config.Needed. It blocks for up to AttemptLasts.
func (p *Pipeline) RepeatTrigger(ctx context.Context, alert api.AlertID) {
	var all sync.WaitGroup
	defer all.Wait()
	for _, d := range p.destinations {
		if !isForgetful(d) {
			continue
		}

		if e, ok := p.findAcceptedTrigger(alert, d); ok {
			all.Go(func() {
				if err := p.sendOnce(ctx, p.address(d, e)); err != nil {
					p.cfg.Log.Debug("alert not refreshed", "key", alert.Key(), "destination", d.Name(), "err", err)
				}
			})
		}
	}
}

// findAcceptedTrigger returns the newest of this coordinator's triggers that a destination has accepted from anybody.
// A later one may still be waiting, perhaps for the end of a silence.
func (p *Pipeline) findAcceptedTrigger(alert api.AlertID, to Destination) (Event, bool) {
	receipts := selectPresent(p.cfg.Store.ListReceiptsAt(alert, to.Name()), store.Trigger)
	triggers := p.listTriggers(alert)
	if audience := p.reaches[to.Name()].wide; audience != nil {
		triggers = addReopenings(triggers, receipts, audience.Select(listAlertedServices(triggers)))
	}
	for _, e := range slices.Backward(triggers) {
		if len(sentReceipts(receipts, e.jobID(), to)) > 0 {
			return e, true
		}
	}
	return Event{}, false
}

// AlertedPager is a pager that merges events by their key, and has accepted an alert.
type AlertedPager struct {
	Pager    Destination
	Alert    api.AlertID
	Since    time.Time // when the pager accepted the alert
	Raised   time.Time // when the first destination did
	Services []string  // the failing ones that this alert stands for at the pager; at least one
}

// ListAlertedPagers returns those of an incident's alerts that stand for some failing services at a pager. A service
// belongs to the newest alert that has named it, so that it brings back only one. If none has, it belongs to the newest.
func (p *Pipeline) ListAlertedPagers(alerts []api.AlertID, failing []string) (out []AlertedPager) {
	raised := p.findRaised(alerts)
	alerted := map[api.AlertID][]string{}
	for _, alert := range alerts {
		alerted[alert] = listAlertedServices(p.listTriggers(alert))
	}

	for _, pager := range p.destinations {
		if !isDeduplicator(pager) || isForgetful(pager) {
			continue
		}

		var accepted []AlertedPager // newest first
		var named [][]string        // by each of those
		for _, alert := range slices.Backward(alerts) {
			if since := p.findOpened(alert, pager); !since.IsZero() {
				a := AlertedPager{Pager: pager, Alert: alert, Since: since, Raised: raised[alert]}
				accepted, named = append(accepted, a), append(named, alerted[alert])
			}
		}
		if accepted == nil {
			continue
		}

		for _, service := range p.SelectAlerted(pager.Name(), failing) {
			i := max(0, slices.IndexFunc(named, func(services []string) bool { return slices.Contains(services, service) }))
			accepted[i].Services = append(accepted[i].Services, service)
		}
		out = append(out, slices.DeleteFunc(accepted, func(a AlertedPager) bool { return a.Services == nil })...)
	}
	return out
}

// listAlertedServices returns the services for which any of an alert's triggers has woken somebody.
func listAlertedServices(triggers []Event) (services []string) {
	for _, e := range triggers {
		if e.isAlert() {
			services = append(services, e.Services...)
		}
	}
	return services
}

// IsRepeatDue reports whether this coordinator should repeat an alert to a pager now, given the time between two
// repetitions. Call it like DueReminder. Unlike a reminder, a repetition that was missed is made up, since the outage
// may have no alert meanwhile.
func (p *Pipeline) IsRepeatDue(now time.Time, a AlertedPager, every time.Duration) bool {
	if !p.isMyMinute(now) || now.Sub(a.Since) < every {
		return false
	}

	// What was saved before a start may be hours old, so new test messages get the time to show that mail works.
	due := a.Since.Add(now.Sub(a.Since).Truncate(every))
	if due.Before(p.started) && now.Sub(p.started) < trustSlots*p.timing.Rank {
		return false
	}

	// The coordinators may count from receipts that are some seconds apart.
	minute := MinuteSlots * p.timing.Rank
	return !slices.ContainsFunc(p.cfg.Store.ListReceiptsAt(a.Alert, a.Pager.Name()), func(r store.Receipt) bool {
		isRepeated := r.IsReminder() && r.Seen.After(due.Add(-minute)) && r.Seen.Before(now.Add(minute))
		isResolved := r.Action == store.Resolve && r.State == store.Sent && r.At.After(a.Since)
		return isRepeated || isResolved
	})
}

// Repeat sends a pager its alert again, under the same key and with the present text. It publishes a receipt only if
// the pager has accepted it, because a second copy does no harm there. It blocks for up to AttemptLasts.
func (p *Pipeline) Repeat(ctx context.Context, a AlertedPager) {
	e, ok := p.findAcceptedTrigger(a.Alert, a.Pager)
	if triggers := p.listTriggers(a.Alert); !ok && len(triggers) > 0 { // only others have decided that revision
		e, ok = triggers[len(triggers)-1], true
	}
	if !ok {
		return
	}

	ctx, done := p.outliveShutdown(ctx)
	defer done()

	m := p.address(a.Pager, e)
	id := store.ReminderID(a.Alert)
	err := p.sendOnce(ctx, m)
	if err == nil {
		receipt := p.ledger.nextIntent(id, m) // an alert that returns has the title in it, and is acknowledged by that
		receipt.State = store.Sent
		p.publishReceipt(receipt)
	}
	p.recordReminder(id, a.Pager, err)
}
