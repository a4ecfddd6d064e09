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

// Reminder words a short reminder for a chat room. alert is the text that the incident's alert would have now.
func Reminder(alert Notification, in api.Incident, now time.Time) Notification {
	_, label, _ := strings.Cut(alert.Title, ": ")
	n := Notification{Title: "Reminder: " + cmp.Or(label, alert.Title), Summary: alert.Summary}

	scope := in.Provider
	if domains, affected := in.AffectedDomains(); affected == 1 {
		scope = domains[0]
	}
	age := duration.Format(now.Sub(in.Onset).Truncate(time.Minute), duration.Words)
	n.Details = []string{
		paragraphOf("The incident "+in.ID+" began "+age+" ago.", onlyIf(in.IsDelivery(), describeMailSoFar(in.Tally))),
		"To pause these reminders, run `mailquorum silence " + scope + " --for 2h`.",
	}
	return n
}

// describeMailSoFar says how many test messages of an open incident have not got through. It is empty if none is known.
func describeMailSoFar(t api.Tally) string {
	m := t.Mail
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

	isUnreadable := slices.ContainsFunc(t.Spans, func(s api.Span) bool { return s.IsUnreadable && s.To.IsZero() })
	return paragraphOf(
		"Of "+Count(m.Counted(), "test message")+" since then, "+And(parts)+".",
		onlyIf(isUnreadable && m.NotArrived() > 0, "Some may have arrived unseen, since the mailbox cannot be read."),
		onlyIf(len(t.Uncounted) > 0, "The count lacks the newest from "+someOf(t.Uncounted)+"."))
}
