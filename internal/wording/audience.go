package wording

import (
	"fmt"
	"regexp"

	"mailquorum/internal/api"
)

// This file has what only a destination for some domains is told, and what tells a new update from an old one.

// Unspecified words a notification of which nothing is known that its readers may hear.
func Unspecified(isOver bool) Notification {
	if isOver {
		return newNotification("Closed: an earlier notification",
			[]string{"This is closed. Its trouble is over, or its mail is no longer monitored for you."})
	}
	return newNotification("Trouble with the monitored mail",
		[]string{"The monitor has found trouble. Ask its administrator for the details."})
}

// PlainTrouble words a trigger about some mail whose details are not at hand.
func PlainTrouble(mail MailFlows, level api.Level) Notification {
	t := TicketFacts{Mail: mail}
	switch level {
	case api.LevelOutage:
		return newNotification("Outage: "+mail.label(), t.about(mail.kind()+" is failing."))
	case api.LevelBlind:
		return newNotification("The monitor cannot test: "+mail.label(), t.about("the monitor cannot test "+mail.kind()+"."))
	}
	return newNotification("Trouble: "+mail.label(), t.about("there is trouble with "+mail.kind()+" or its tests."))
}

// PlainEnd words the resolve that follows PlainTrouble.
func PlainEnd(mail MailFlows) Notification {
	return newNotification("Resolved: "+mail.label(), TicketFacts{Mail: mail}.about("the trouble is over."))
}

// MonitorTrouble stands for a ticket about the monitor itself, whose text may name any domain.
func MonitorTrouble(class string, isOver bool) Notification {
	section := `the section "` + RunbookSection(class) + `" of the runbook`
	if isOver {
		return newNotification("Resolved: trouble with the monitor",
			[]string{"The monitor's own trouble is over."}, "It is the one that "+section+" describes.")
	}
	return newNotification("The monitor needs attention",
		[]string{"The monitor has trouble of its own. Run `mailquorum status` to see it."},
		"For what to do, read "+section+". To get the full text of such tickets, "+
			"list a destination under `ticket` in the top-level `alerts`.")
}

// Nameless words a notification that may name no domain, provider or account.
func Nameless(kind api.SubjectKind, class string, isOver bool) Notification {
	what := fmt.Sprintf("a ticket of the kind %q", RunbookSection(class))
	switch {
	case kind == api.SubjectTest:
		what = "a test alert"
	case class == string(api.LevelOutage):
		what = "an alert that mail is failing"
	case class == string(api.LevelBlind):
		what = "an alert that it cannot test some mail"
	}

	if isOver {
		return newNotification("Closed: an earlier notification", []string{"The monitor has closed " + what + "."})
	}
	return newNotification("The monitor needs attention", []string{"The monitor has raised " + what + "."})
}

// ShortenedForCarrier ends a mail that has left through a customer's mailbox, and lacks what that customer may not read.
func ShortenedForCarrier(isForOperator bool) string {
	const why = "This mail was sent from the test mailbox of one domain, so it leaves out all that may tell of another. "
	if isForOperator {
		return why + "For the rest, run `mailquorum status` and `mailquorum incidents`, or open the status page."
	}
	return why + "Your status pages have the rest."
}

// NarrowAcknowledgement returns an acknowledgement without its comment. One from a pager loses its author too, since
// that pager may be another customer's.
func NarrowAcknowledgement(e api.Event) api.Event {
	if e.IsFromPager() {
		e.By = "Somebody"
	}
	return api.Event{At: e.At, What: e.What, By: e.By, LastAlert: e.LastAlert}
}

// elapsed matches the one figure of an alert that grows by itself.
var elapsed = regexp.MustCompile(`in the last( \d+ (second|minute|hour|day)s?)+`)

// Gist returns the whole text, but for what only the passing of time changes.
func (n Notification) Gist() string { return elapsed.ReplaceAllString(n.String(), "") }
