package wording

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
)

// Reminder words a short reminder for a chat room. alert is the text that the incident's alert would have now. pagers
// are the destinations that have the alert too, and may escalate it.
func Reminder(alert Notification, in api.Incident, now time.Time, pagers ...string) Notification {
	_, label, _ := strings.Cut(alert.Title, ": ")
	n := Notification{Title: "Reminder: " + cmp.Or(label, alert.Title), Summary: alert.Summary}

	age := duration.Format(now.Sub(in.Onset).Truncate(time.Minute), duration.Words)
	var stopped string
	if !in.Stopped.IsZero() {
		stopped = "Mail stopped " + duration.Format(now.Sub(in.Stopped).Truncate(time.Minute), duration.Words) + " ago."
	}
	n.Details = []string{
		paragraphOf("The incident "+in.ID+" began "+age+" ago.", onlyIf(in.IsDelivery(), describeMailSoFar(in)), stopped),
		paragraphOf("To end these reminders, run `mailquorum incidents acknowledge "+in.ID+"`.", NotAtPagers(pagers)),
	}
	return n
}

// HowToAcknowledge is the last paragraph of a new alert in a chat room.
func HowToAcknowledge(incident string) string {
	return "To say that you are on it, run: mailquorum incidents acknowledge " + incident
}

// KeepAlive words the monthly message that keeps a workflow of Microsoft Teams switched on.
func KeepAlive(monitor string) Notification {
	return Notification{
		Title:   "Monthly message from mailquorum",
		Summary: "The monitor " + monitor + " can still post here. There is nothing to do.",
		Details: []string{"Microsoft may switch off a workflow that has not run for 90 days, so this comes once a month."},
	}
}

// RemindersEnd says what an acknowledgement does.
const RemindersEnd = "This ends the reminders of the incident's alerts so far. " +
	"A later alert has reminders again, and so has a room that is alerted later."

// NotAtPagers warns that an acknowledgement does not reach these destinations. It returns "" if there are none.
func NotAtPagers(pagers []string) string {
	return onlyIf(len(pagers) > 0,
		"The acknowledgement does not reach your pager ("+someOf(pagers)+"), so acknowledge the alert there too.")
}

// Acknowledgement tells a chat room who has acknowledged an incident's alert. pagers is as for Reminder.
func Acknowledgement(in api.Incident, e api.Event, pagers []string) Notification {
	comment, hasComment := strings.CutPrefix(e.Text, "by "+e.By+": ")
	return newNotification("Acknowledged: "+incidentSubject(in, in.Services),
		[]string{e.By + " has acknowledged the alert for " + in.ID + "."},
		onlyIf(hasComment, "Their comment: "+comment),
		RemindersEnd,
		NotAtPagers(pagers))
}

// NameAcknowledgers says who has acknowledged an incident's alerts: "ann and bob", or "ann, before the newest alert to
// room". It returns "" if nobody has. The names are not public.
func NameAcknowledgers(in api.Incident) string {
	var names []string
	for _, e := range in.Timeline {
		if e.What == api.Acknowledged {
			names = appendNew(names, e.By)
		}
	}
	if names == nil {
		return in.AcknowledgedBy
	}
	return And(names) + BeforeNewestAlert(in)
}

// BeforeNewestAlert qualifies an acknowledgement with the destinations that it does not cover. It may return "".
func BeforeNewestAlert(in api.Incident) string {
	later := in.ListUnacknowledged()
	return onlyIf(len(later) > 0, ", before the newest alert to "+someOf(later))
}

// describeMailSoFar says how many test messages of an open incident have not got through. It is empty if none is known.
func describeMailSoFar(in api.Incident) string {
	m := in.Mail
	if slices.Contains(in.UnconfirmedFates(), api.FateFailed) { // those regions may have trouble of their own
		m.Missing, m.Failed = m.Missing+m.Failed, 0
	}

	var parts []string
	if n := m.NotArrived() + m.Lost; n > 0 {
		parts = append(parts, fmt.Sprintf("%d %s not arrived", n, byNumber(n, "has", "have")))
	}
	if m.Failed > 0 {
		parts = append(parts, fmt.Sprintf("%d %s refused", m.Failed, byNumber(m.Failed, "was", "were")))
	}
	if parts == nil {
		return ""
	}

	return paragraphOf(
		"Of "+Count(m.Counted(), "test message")+" since then, "+And(parts)+".",
		onlyIf(m.Unseen > 0, "Some "+MayBeUnseen+"."),
		onlyIf(len(in.Uncounted) > 0, "The count lacks the newest from "+someOf(in.Uncounted)+"."))
}
