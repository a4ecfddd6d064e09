package notify

import (
	"context"
	"slices"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

// This file reminds chat rooms of an alert. A reminder is worth nothing once it is late, so it has no place in the
// outbox. All coordinators count the reminders from the receipt of the alert, and so agree on when each is due. Each
// minute belongs to one of them, which sends a reminder that is due unless it has a receipt for it. An attempt ends
// well within that minute, so no intent is needed. The message that ends the reminders, because somebody has
// acknowledged the alert, takes the same way.

// reminderGrace is how late a reminder may be, so that the next coordinators can stand in for one that fails.
const reminderGrace = 10 * time.Minute

// AlertedRoom is a chat room that has accepted an alert.
type AlertedRoom struct {
	Room     Destination
	Alert    api.AlertID
	Since    time.Time // when the room accepted the alert
	Raised   time.Time // when the first destination did
	Services []string  // whose alerts the room gets

	IsNarrowed bool // it is never the operator's, so Config.Describe words all its messages
}

// ListAlertedRooms returns the chat rooms that have accepted one of an incident's alerts, each with the last of those.
// services are the ones that the incident may concern.
func (p *Pipeline) ListAlertedRooms(alerts []api.AlertID, services []string) (out []AlertedRoom) {
	raised := p.findRaised(alerts)
	for _, room := range p.destinations {
		if !isChatRoom(room) {
			continue
		}

		for _, alert := range slices.Backward(alerts) {
			if since := p.findOpened(alert, room); !since.IsZero() {
				own := p.SelectAlerted(room.Name(), services)
				out = append(out, AlertedRoom{room, alert, since, raised[alert], own, p.reaches[room.Name()].wide != nil})
				break
			}
		}
	}
	return out
}

// findRaised returns when any destination first accepted each of some alerts.
func (p *Pipeline) findRaised(alerts []api.AlertID) map[api.AlertID]time.Time {
	raised := map[api.AlertID]time.Time{}
	for _, alert := range alerts {
		raised[alert] = firstAccepted(p.cfg.Store.ListReceipts(alert), nil)
	}
	return raised
}

// findOpened returns when a destination accepted an alert that is still open there, or zero.
func (p *Pipeline) findOpened(alert api.AlertID, to Destination) time.Time {
	return firstAccepted(selectPresent(p.cfg.Store.ListReceiptsAt(alert, to.Name()), store.Trigger), to)
}

// firstAccepted returns when a destination first accepted an alert, or zero. A nil destination selects all.
func firstAccepted(receipts []store.Receipt, to Destination) (first time.Time) {
	for _, r := range receipts {
		isSelected := to == nil || r.Destination == to.Name()
		if isOfAlert(r) && isSelected && r.State == store.Sent && (first.IsZero() || r.At.Before(first)) {
			first = r.At
		}
	}
	return first
}

// isOfAlert reports whether a receipt is for a trigger that should wake somebody.
func isOfAlert(r store.Receipt) bool {
	return r.Action == store.Trigger && !r.IsOfTicket() && !r.IsRoomMessage()
}

// SelectAlerted returns those of the services whose outages a destination gets as alerts, if only as a stand-in.
func (p *Pipeline) SelectAlerted(destination string, services []string) []string {
	reach := p.reaches[destination]
	return slices.DeleteFunc(reach.wide.Select(services), func(service string) bool {
		outage := Event{Class: string(api.LevelOutage), Services: []string{service}}
		return !slices.ContainsFunc(reach.routes, func(r Route) bool { return r.getsAlert(outage) })
	})
}

// DueReminder returns when a reminder became due that this coordinator should send now, given the time between two
// reminders. It returns false if there is none. Call it at the start of each period of MinuteSlots, by the clock.
func (p *Pipeline) DueReminder(now time.Time, a AlertedRoom, repeat time.Duration) (due time.Time, ok bool) {
	if !p.isMyMinute(now) || now.Sub(a.Since) < repeat {
		return time.Time{}, false
	}

	due = a.Since.Add(now.Sub(a.Since).Truncate(repeat))
	isLate := now.Sub(due) >= min(repeat/2, p.timing.Scale(reminderGrace))

	// The nearest reminder counts, since a coordinator that lacks the alert's first receipt counts from its repetition.
	isSent := slices.ContainsFunc(p.cfg.Store.ListReceiptsAt(a.Alert, a.Room.Name()), func(r store.Receipt) bool {
		return r.IsReminder() && r.At.Sub(due).Abs() < repeat/2
	})
	return due, !isLate && !isSent
}

// IsAcknowledgementDue reports whether this coordinator should tell a room now that its alert has been acknowledged.
// Call it like DueReminder.
func (p *Pipeline) IsAcknowledgementDue(now time.Time, a AlertedRoom) bool {
	sent := sentReceipts(p.cfg.Store.ListReceiptsAt(a.Alert, a.Room.Name()), store.AcknowledgementID(a.Alert), a.Room)
	return len(sent) == 0 && p.isMyMinute(now)
}

func (p *Pipeline) isMyMinute(now time.Time) bool {
	// After a start, the others' receipts come after two lookups, which may both be slow.
	isSettled := now.Sub(p.started) >= 2*p.timing.Settle || len(p.coordinators) == 1
	minute := MinuteSlots * p.timing.Rank
	slot := now.Add(minute/2).UnixNano() / int64(minute)
	return isSettled && p.coordinators[slot%int64(len(p.coordinators))] == p.cfg.Self
}

// Remind sends a reminder, and blocks for up to AttemptLasts.
func (p *Pipeline) Remind(ctx context.Context, a AlertedRoom, e Event) {
	e.Occasion = Reminder
	p.sendToRoom(ctx, a, store.ReminderID(a.Alert), e)
}

// SendAcknowledgement tells a room who has acknowledged its alert, and blocks for up to AttemptLasts.
func (p *Pipeline) SendAcknowledgement(ctx context.Context, a AlertedRoom, e Event) {
	e.Occasion = Acknowledgement
	p.sendToRoom(ctx, a, store.AcknowledgementID(a.Alert), e)
}

// sendToRoom publishes a receipt unless the room has certainly not accepted the message, because a missed one does less
// harm than a second copy.
func (p *Pipeline) sendToRoom(ctx context.Context, a AlertedRoom, id store.JobID, e Event) {
	ctx, done := p.outliveShutdown(ctx)
	defer done()

	m := p.address(a.Room, e)
	err := p.sendOnce(ctx, m)
	if err == nil || !err.Rejected {
		receipt := p.ledger.nextIntent(id, m)
		receipt.State = store.Sent
		p.publishReceipt(receipt)
	}
	p.recordReminder(id, a.Room, err)
}

// recordReminder counts and logs an attempt that has no place in the outbox.
func (p *Pipeline) recordReminder(id store.JobID, to Destination, err *Error) {
	p.cfg.Observe(to.Name(), id.Revision, describeResult(err))
	log := p.cfg.Log.With("key", id.Alert.Key(), "destination", to.Name())
	if err != nil {
		log.Warn(id.Revision+" not sent", "result", describeResult(err), "err", err)
		return
	}
	log.Info(id.Revision + " sent")
}
