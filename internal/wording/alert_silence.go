package wording

import (
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/api"
)

// SilenceFacts describes a silence or a maintenance window, during which no alerts are sent.
type SilenceFacts struct {
	api.Remark
	Mail    MailFlows // that it covers; none: all. A domain that it covers entirely has no Direction.
	Host    string    // at which it was entered; empty for a window of the configuration file
	Now     time.Time // its zone is that of all times in the texts
	EndedBy string    // who ended it early; empty if nobody did

	IsOverlapped bool      // another one still covers some of its mail
	IsWithdrawn  bool      // it was entered for the past, and has been taken back
	Failing      MailFlows // those of its services that have an outage now
	Degraded     MailFlows // those that are delayed, or of which a small part fails
	Untested     MailFlows // those that the monitor cannot test
}

func (s SilenceFacts) target() string {
	switch {
	case s.Mail == nil:
		return "all domains"
	case s.Mail.directions() == nil && len(s.Mail.domains()) > 2:
		return Count(len(s.Mail.domains()), "domain")
	case s.Mail.directions() == nil:
		return s.Mail.subject()
	}
	return s.Mail.kind() + " of " + s.Mail.subject()
}

// Started announces that no alerts are sent. It names the host, because a stolen key can sign a silence too.
func (s SilenceFacts) Started() Notification {
	const layout = "2006-01-02 15:04 MST"
	lead := fmt.Sprintf("Alerts for %s are off until %s.", s.target(), timeOfDay(s.Until, s.Now))
	origin := fmt.Sprintf("This %s was entered by %q, through %s.", s.Kind, s.Author, s.Host)
	ending := "To end it early, run `" + s.EndHint() +
		"`. If nobody in your team entered it, a password or key has been stolen."
	if s.IsFromFile() {
		origin = "This maintenance is planned in the configuration file."
		ending = "To end it early, edit that file and run `mailquorum apply`."
	}

	zone := s.Now.Location()
	times := fmt.Sprintf("from %s until %s.", s.From.In(zone).Format(layout), s.Until.In(zone).Format(layout))
	details := paragraphOf(onlyIf(len(s.Mail.domains()) > 2, "It covers "+someOf(s.Mail.domains())+"."),
		onlyIf(s.Text != "", "The reason given: "+s.Text))
	if s.IsRetroactive() {
		lead = "A past maintenance was recorded for " + s.target() + "."
		return newNotification("Past maintenance: "+s.target(), []string{lead}, paragraphOf("It lasted "+times, details),
			"Downtime in that window may no longer count against the SLA. Alerts stay on. "+
				"If nobody in your team entered it, a password or key has been stolen.").adding(origin)
	}

	return newNotification("Alerts are off: "+s.target(), []string{lead},
		paragraphOf("The "+s.Kind+" lasts "+times, details),
		"Monitoring goes on. An incident that is still open at the end sends its alert then.", ending,
	).adding(origin)
}

// Ended announces the end.
func (s SilenceFacts) Ended() Notification {
	if s.IsWithdrawn {
		return newNotification("Withdrawn: past maintenance",
			[]string{"The past maintenance for " + s.target() + " has been withdrawn. Downtime in that window counts again."})
	}
	if s.IsRetroactive() {
		return newNotification("Resolved: past maintenance",
			[]string{"The notice of a past maintenance for " + s.target() + " closes after a day. The window stays recorded."})
	}

	how := fmt.Sprintf("this %s is over", s.Kind)
	if s.EndedBy != "" {
		how = fmt.Sprintf("%s ended the %s", s.EndedBy, s.Kind)
	}

	title := "Alerts are on again: " + s.target()
	lead := fmt.Sprintf("Alerts for %s are on again", s.target())
	if s.IsOverlapped {
		title = fmt.Sprintf("A %s has ended: %s", s.Kind, s.target())
		lead = fmt.Sprintf("Some alerts for %s stay off, because another silence still applies", s.target())
	}

	n := newNotification(title, []string{lead + " (" + how + ").", lead + "."})
	if n.Summary != lead+" ("+how+")." {
		n = n.adding(Capitalize(how) + ".")
	}
	if s.Failing != nil {
		n = n.addingOr(Capitalize(s.Failing.String())+" is still failing.", "Mail is still failing.")
	}
	if s.Degraded != nil {
		n = n.adding(Capitalize(s.Degraded.String()) + " is still delayed or partly failing.")
	}
	if s.Untested != nil {
		n = n.adding("The monitor cannot test " + s.Untested.String() + ".")
	}
	return n
}

// WithSilences adds to the resolve of an incident until when the alerts for its mail stay off.
func (n Notification) WithSilences(silences []SilenceFacts) Notification {
	if len(silences) == 0 {
		return n
	}

	var sentences []string
	for _, s := range silences {
		sentences = append(sentences, fmt.Sprintf("A %s keeps the alerts for %s off until %s, even if mail stops again.",
			s.Kind, s.target(), timeOfDay(s.Until, s.Now))+onlyIf(!s.IsFromFile(), " To end it, run `"+s.EndHint()+"`."))
	}
	n.Details = slices.Concat(api.Shorten(sentences, "`mailquorum status` lists %d more."), n.Details)

	last := slices.MaxFunc(silences, func(a, b SilenceFacts) int { return a.Until.Compare(b.Until) })
	n.Summary = n.adding("Alerts for " + last.target() + " stay off until " + timeOfDay(last.Until, last.Now) + ".").Summary
	return n
}

// TestAlert words an alert that somebody has asked for, to see whether it gets through. The host sends it for the mail
// of a domain or a route, and resolves it at until, whose zone the text uses.
func TestAlert(mail MailFlows, host, author string, until time.Time) (start, end Notification) {
	start = newNotification("Test alert: "+mail.subject(),
		[]string{"TEST: this is a test alert for " + mail.subject() + ". Nothing is wrong."},
		fmt.Sprintf("%q asked for this test, and the monitor host %s sent it. "+
			"It follows the same path as the alert of an outage, and resolves itself soon after %s.",
			author, host, until.Format("15:04 MST")),
	).adding("There is no need to call anybody.")
	return start, testAlertOver(host)
}

// ChatRoomTest is the message with which init tries a chat room.
func ChatRoomTest(domain string) Notification {
	return newNotification("TEST: mailquorum", []string{"This room will get messages about the mail of " + domain + "."},
		"Somebody is setting up the monitor. Nothing is wrong.")
}

// DestinationTest words a message that a host sends to try one destination, and its resolve.
func DestinationTest(host string) (start, end Notification) {
	start = newNotification("Test alert from "+host,
		[]string{"TEST: this is a test alert from " + host + ". Nothing is wrong."}).adding("It resolves itself.")
	return start, testAlertOver(host)
}

func testAlertOver(host string) Notification {
	return newNotification("Resolved: test alert from "+host,
		[]string{"TEST: the test alert from " + host + " is over. Nothing was wrong."})
}
