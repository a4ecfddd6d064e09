package health

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// StragglerWait is how long a backlog's ticket stays open for the last few messages, once so many have arrived that the
// backlog is over. Its resolve can then usually say that all have.
const StragglerWait = 3 * time.Minute

// findBacklogs finds the incidents that have sent an alert, and have closed before their backlog was over. Each gets
// only one ticket.
func (v View) findBacklogs(now time.Time, c causes, tickets []Ticket) {
	for _, in := range v.Incidents {
		if in.HasRecentBacklog(now) && !in.Alerted.IsZero() {
			c[api.NewSubject(Backlog, in.ID)] = cause{
				text:     wording.BacklogTicket(in, v.localTime(now)),
				incident: in,
				services: slices.DeleteFunc(slices.Clone(in.Services), in.IsRemoved),
				isDue:    in.Final, // otherwise the mail may have arrived, and only the count is behind
			}
		}
	}

	for _, t := range tickets {
		switch subject := t.Alert.Subject; {
		case subject.Kind() != Backlog:
		case !t.isOpen():
			delete(c, subject)
		case !c[subject].isKnown() && v.mayHaveBacklog(now, t):
			c[subject] = cause{}
		}
	}
}

// mayHaveBacklog reports whether it is too early to resolve a backlog's ticket. A coordinator that was away may know of
// the ticket before it has the incident or its mail.
func (v View) mayHaveBacklog(now time.Time, t Ticket) bool {
	in := v.findIncident(t.Alert.Subject.Provider())
	b := in.Backlog()
	switch {
	case in.IsFalseAlarm(), now.Sub(cmp.Or(in.Closed, t.Opened)) >= api.BacklogFollowedFor:
		return false
	case in.Closed.IsZero(), in.Mail.Sent == 0, !b.IsOver(), !in.Final && !t.HasTrigger:
		return true
	}
	return b.Missing() > 0 && now.Sub(b.LastArrival) < StragglerWait
}

// findIncident returns the zero Incident for an unknown ID.
func (v View) findIncident(id string) api.Incident {
	if i := slices.IndexFunc(v.Incidents, func(in api.Incident) bool { return in.ID == id }); i >= 0 {
		return v.Incidents[i]
	}
	return api.Incident{}
}

func (v View) localTime(t time.Time) time.Time { return t.In(cmp.Or(v.Zone, time.UTC)) }

// resolve returns the change that resolves a ticket at some time.
func (v View) resolve(alert api.AlertID, at time.Time) Change {
	c := Change{Action: store.Resolve, Alert: alert, At: at, Text: describeEnding(alert.Subject)}
	if in := v.findIncident(alert.Subject.Provider()); in.Mail.Sent > 0 && alert.Subject.Kind() == Backlog {
		c.Text, c.Incident = wording.BacklogTicketOver(in, v.localTime(at)), in
	}
	return c
}
