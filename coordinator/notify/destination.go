package notify

import (
	"context"
	"time"
)

// Destination is a service that notifies people.
type Destination interface {
	// Name identifies the destination in the configuration, in receipts and in timelines.
	// It satisfies roster.ValidName.
	Name() string

	// Send blocks until the destination has accepted the event or ctx ends. The pipeline may
	// call it concurrently, and may repeat an event. An *Error states whether a retry can
	// help. Any other error counts as temporary, and the event as possibly accepted. Errors
	// must not contain secrets.
	Send(ctx context.Context, e Event) error
}

// Deduplicator is a Destination that merges events with the same key into one alert.
// Repetitions wake nobody there, so two coordinators send each event. They also repeat
// resolves, in case a delayed trigger has reopened the alert, and an open alert, in case the
// destination has closed it. See Pipeline.Repeat.
type Deduplicator interface{ Deduplicates() bool }

func isDeduplicator(d Destination) bool {
	dd, ok := d.(Deduplicator)
	return ok && dd.Deduplicates()
}

// Inbox is a Destination at which people read each copy of a message, and which is known not to be a pager: a chat room
// or a mailbox. Alerts are repeated there as sparingly as tickets are everywhere.
type Inbox interface{ IsInbox() bool }

func isInbox(d Destination) bool {
	in, ok := d.(Inbox)
	return ok && in.IsInbox()
}

// ChatRoom is a Destination in which a message scrolls out of sight, so it needs reminders. See Pipeline.Remind.
type ChatRoom interface{ IsChatRoom() bool }

func isChatRoom(d Destination) bool {
	room, ok := d.(ChatRoom)
	return ok && room.IsChatRoom()
}

// Forgetful is a Destination that loses its alerts when it restarts. See Pipeline.RepeatTrigger.
type Forgetful interface{ Forgets() bool }

func isForgetful(d Destination) bool {
	f, ok := d.(Forgetful)
	return ok && f.Forgets()
}

// Dormant is a Destination that its provider switches off after some months without a message. See Pipeline.KeepAlive.
type Dormant interface{ FallsAsleep() bool }

func isDormant(d Destination) bool {
	dormant, ok := d.(Dormant)
	return ok && dormant.FallsAsleep()
}

// Change is a change that people made to the monitor, such as a new roster. It wakes
// nobody; the destination shows it beside the next alert as a possible cause.
type Change struct {
	Summary string
	Source  string // the node
	At      time.Time
	Details map[string]any
	Links   []Link
}

// Changer is a Destination that records changes. Change has the contract of Send.
type Changer interface {
	Change(ctx context.Context, c Change) error
}

// Error describes a failed Send.
type Error struct {
	Permanent  bool          // the destination will refuse the same event again
	Rejected   bool          // the event was certainly not accepted
	RetryAfter time.Duration // the pause that the destination asked for, or 0
	Err        error

	// Answer is what tickets and the status page show of the failure. If it is empty, they show Err.
	Answer string

	IsAnswer bool // an HTTP server has answered, so the way to it works
}

func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }
