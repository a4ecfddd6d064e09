package wording

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// This file says what has become of the mail that an outage has held up. A queue that is still being worked off looks
// like one that was thrown away, so for seven days the texts give only the count, and advice that is right for both.

// LossAnswer answers "Is mail lost?" for the people whose mail it is.
type LossAnswer struct {
	Short  string // a few words, without a full stop
	Advice string // whole sentences, which can stand alone
}

// JudgeLoss answers by what a quorum of regions saw of an incident's test messages. It says "No" only once the trouble
// is over and all of them have arrived. Its times are in the location of now.
func JudgeLoss(in api.Incident, now time.Time) LossAnswer {
	in = in.Confirmed()
	m, b := in.Mail, in.Backlog()
	refused := RefusalAdvice(in)

	short := "Not known" + onlyIf(!in.Settled, " yet")
	if b.Lost > 0 {
		short = "Yes: " + shareOf(b.Lost, b.Accepted) + byNumber(b.Accepted, " test message", " test messages")
	}

	switch {
	case in.HasBacklog():
		return LossAnswer{short, paragraphOf(public.describeBacklog(in, now), resendAdvice(in), refused)}
	case b.Missing() > 0 && in.State != api.IncidentOpen, b.Lost > 0:
		return LossAnswer{short, paragraphOf(asSentence(countMissing(b)), refused)}
	case m.Failed > 0:
		return LossAnswer{"Some may need resending", refused}
	case in.State == api.IncidentOpen, len(in.Uncounted) > 0, m.NotArrived()+m.Lost > m.Abandoned:
		return LossAnswer{"Not known yet", "We do not know yet whether any email is lost."}
	case m.Counted() == 0, m.Unknown+m.Abandoned > 0:
		return LossAnswer{"Not known", "We cannot tell whether any email is lost."}
	}
	return LossAnswer{"No", "All of our test messages arrived."}
}

// AdviseUsers says what users should do while an incident lasts. It returns "" once mail works again.
func AdviseUsers(in api.Incident) string {
	switch in = in.Confirmed(); {
	case in.State != api.IncidentOpen:
		return ""
	case in.Mail.Failed > 0 || len(in.Refused) > 0:
		return "If a message comes back to you, wait until the problem is over before you send it again. " +
			"If something is urgent, use the phone."
	}
	return "Do not send your email again yet: it may still arrive. If something is urgent, use the phone."
}

// RefusalAdvice tells users that test messages were refused in an incident, and what to do. It is "" if none was.
func RefusalAdvice(in api.Incident) string {
	return onlyIf(in.Mail.Failed > 0,
		"Some of our test messages were refused. A message whose sender gets a bounce must be sent again.")
}

// mayBeWaiting says what may have become of mail that has not arrived yet.
func mayBeWaiting(mayHaveBounced bool) string {
	return "may still be waiting" + onlyIf(mayHaveBounced, " or may have bounced")
}

func resendAdvice(in api.Incident) string {
	switch {
	case in.Settled:
		return "If a message has not arrived, it must be sent again."
	case in.BacklogOf(roster.Inbound).Missing() > 0, in.BacklogOf(roster.Inbound).IsInferred:
		return "If a message is urgent, send it again or ask the sender to do so. It may then arrive twice."
	}
	return "If a message is urgent, send it again. It may then arrive twice."
}

// shareOf returns "12 of 61", or "all 61".
func shareOf(n, all int) string {
	if n == all && all > 2 {
		return fmt.Sprint("all ", all)
	}
	return fmt.Sprint(n, " of ", all)
}

// countMissing is a clause: "49 of 61 test messages have not arrived", or later "all 61 test messages were lost".
func countMissing(b api.Backlog) string {
	others := b.Missing() - b.Lost
	notArrived := byNumber(others, " has", " have") + " not arrived"
	if b.Lost == 0 {
		return fmt.Sprint(others, " of ", Count(b.Accepted, "test message"), notArrived)
	}
	return shareOf(b.Lost, b.Accepted) + byNumber(b.Accepted, " test message", " test messages") +
		byNumber(b.Lost, " was", " were") + " lost" + onlyIf(others > 0, fmt.Sprint(", and ", others, " more", notArrived))
}

// backlogGroup is the backlog of the directions that share a sentence.
type backlogGroup struct {
	api.Backlog
	directions []roster.Direction
}

// groupBacklogs keeps the directions apart where they differ. Those whose mail is missing come first.
func groupBacklogs(in api.Incident) (groups []backlogGroup) {
	for _, d := range append(slices.Clone(api.Directions), "") {
		b := in.BacklogOf(d)
		i := slices.IndexFunc(groups, func(g backlogGroup) bool { return areAlike(g.Backlog, b) })
		switch {
		case b.Accepted == 0 && !b.IsInferred:
		case isDelivered(b) && hadOtherFates(in, d): // "all have arrived" would be true of only a part
		case i < 0:
			groups = append(groups, backlogGroup{b, []roster.Direction{d}})
		default:
			groups[i] = backlogGroup{groups[i].Plus(b), append(groups[i].directions, d)}
		}
	}

	rank := map[bool]int{true: 1}
	slices.SortStableFunc(groups, func(a, b backlogGroup) int {
		return rank[isDelivered(a.Backlog)] - rank[isDelivered(b.Backlog)]
	})
	return groups
}

func isDelivered(b api.Backlog) bool { return b.Missing() == 0 && !b.IsInferred }

// hadOtherFates reports whether a direction had test messages that its delivered backlog leaves out, because they were
// not accepted or have an unknown fate.
func hadOtherFates(in api.Incident, direction roster.Direction) bool {
	return slices.ContainsFunc(in.CountedServices(), func(service string) bool {
		_, d := in.DomainOfService(service)
		m := in.MailByService[service]
		return d == direction && m.Failed+m.Awaited+m.Unknown+m.Abandoned > 0
	})
}

// areAlike reports whether two backlogs are of about the same time, and have got about as far.
func areAlike(a, b api.Backlog) bool {
	const slack = 10 * time.Minute // the directions are tested at different moments
	progress := func(b api.Backlog) float64 { return float64(b.Arrived) / float64(max(1, b.Accepted)) }

	isSameTime := a.From.Sub(b.From).Abs() <= slack && a.Until.Sub(b.Until).Abs() <= slack
	isSameKind := isDelivered(a) == isDelivered(b) && (a.Lost > 0) == (b.Lost > 0)
	return isSameTime && isSameKind && math.Abs(progress(a)-progress(b)) <= 0.2
}

// describeBacklog says which mail may still be waiting, and how much of it has arrived.
func (r reader) describeBacklog(in api.Incident, now time.Time) string {
	var sentences []string
	for _, g := range groupBacklogs(in) {
		mail := r.name(g.directions...)
		sent := Capitalize(mail) + " sent " + between(g.From, g.Until, now)
		progress := r.describeProgress(g.Backlog)

		switch {
		case isDelivered(g.Backlog):
			sent = "For " + mail + ", " + cmp.Or(progress, "all of our test messages from that time have arrived")
		case in.Settled || g.Lost > 0:
			sent += " may never have been delivered" + onlyIf(g.Missing() > 0, ": "+countMissing(g.Backlog))
		default:
			sent += " " + mayBeWaiting(g.MayHaveBounced) + onlyIf(progress != "", ": "+progress+" so far")
		}
		sentences = append(sentences, sent+".")
	}
	if b := in.Backlog(); in.Settled && b.Missing() > b.Lost {
		sentences = append(sentences, "Those that have not arrived are no longer expected, "+
			"but we may have missed a bounce or a delivery.")
	}
	return paragraphOf(append(sentences, onlyIf(len(in.Uncounted) > 0, "This count is incomplete."))...)
}

// fewestScheduled is how many scheduled test messages a backlog needs before users are told how many have arrived.
const fewestScheduled = 5

// describeProgress is countArrived for one kind of reader, or "" if no count would help. Users take it for the progress
// of their own mail, so they get that of the scheduled messages, which are spread evenly over the outage.
func (r reader) describeProgress(b api.Backlog) string {
	if r.noun != public.noun {
		return onlyIf(b.Missing() > 0 || b.Accepted > 0 && isDelivered(b), countArrived(b))
	}

	scheduled := api.Backlog{Accepted: b.Accepted - b.FollowUps, Arrived: b.Arrived - b.FollowUpsArrived}
	hidesMissing := scheduled.Missing() == 0 && !isDelivered(b)
	return onlyIf(scheduled.Accepted >= fewestScheduled && !hidesMissing, countArrived(scheduled))
}

// countArrived is a clause: "12 of our 61 test messages from that time have arrived".
func countArrived(b api.Backlog) string {
	count := fmt.Sprint(b.Arrived)
	switch {
	case b.Accepted == 1:
		return "our one test message from that time has" + onlyIf(b.Arrived == 0, " not") + " arrived"
	case b.Arrived == 0:
		count = "none"
	case b.Missing() == 0:
		count = "all"
	}
	return fmt.Sprintf("%s of our %d test messages from that time %s arrived",
		count, b.Accepted, byNumber(max(1, b.Arrived), "has", "have"))
}

// between returns "between 14:59 and 15:56 GMT" in the location of now, with the dates unless both are today.
func between(from, until, now time.Time) string {
	from, until = from.In(now.Location()), until.In(now.Location())
	day := func(t time.Time) string { return t.Format(" on 2 January") }
	isOneDay := day(from) == day(until)
	isToday := from.Format(time.DateOnly) == now.Format(time.DateOnly)

	if until.Sub(from) < time.Minute {
		return "around " + until.Format("15:04 MST") + onlyIf(!isToday, day(until))
	}
	return "between " + from.Format("15:04") + onlyIf(!isOneDay, day(from)) +
		" and " + until.Format("15:04 MST") + onlyIf(!isToday, day(until))
}

// DescribeBacklog tells an administrator which of an incident's mail may still be waiting, how much of it has arrived,
// and whether only a few regions miss it. It returns "" unless the incident has a backlog. Its times are in the
// location of now.
func DescribeBacklog(in api.Incident, now time.Time) string {
	if !in.HasBacklog() {
		return ""
	}

	few := in.MinorityMissingMail()
	return paragraphOf(operators.describeBacklog(in, now), onlyIf(few != nil, fmt.Sprintf(
		"Only test messages of %s are missing, so the cause may be the monitor's own %s. The public view shows no backlog.",
		someOf(few), byNumber(len(few), "host", "hosts"))))
}

// WithBacklog adds to the summary of an incident's resolve how much of its mail is missing, if it has a backlog.
func (n Notification) WithBacklog(in api.Incident) Notification {
	if !in.HasBacklog() {
		return n
	}
	if in.Backlog().Missing() == 0 { // it is inferred from other domains
		return n.adding("But mail from that time may still be waiting.")
	}
	return n.adding("But " + countMissing(in.Backlog()) + " so far.")
}

// BacklogTicket is about an incident that has closed before its backlog was over. Its times are in the location of now.
func BacklogTicket(in api.Incident, now time.Time) Notification {
	subject, b := backlogSubject(in), in.Backlog()
	leads := []string{subject + ": mail from the outage " + mayBeWaiting(b.MayHaveBounced) + "."}
	return newNotification("Backlog: "+subject, leads,
		DescribeBacklog(in, now),
		"Queued mail usually arrives by itself, often within minutes. "+
			"The final count follows when the backlog is over, or after a day.",
		backlogAction(in),
	).adding(onlyIf(b.Missing() > 0, asSentence(countMissing(b)))).adding(onlyIf(in.MinorityMissingMail() != nil, checkMinority(in)))
}

// backlogSubject names or counts an incident's domains without the removed ones, unless none is left.
func backlogSubject(in api.Incident) string {
	monitored := slices.DeleteFunc(in.AllServices(), in.IsRemoved)
	if len(in.Departures) == 0 || len(monitored) == 0 {
		return incidentSubject(in, in.Services)
	}
	return incidentFlows(in, monitored).subject()
}

// checkMinority names the hosts that miss mail, if they are fewer than a quorum.
func checkMinority(in api.Incident) string { return "Check " + someOf(in.MinorityMissingMail()) + "." }

// backlogAction says where to look for the mail that is missing.
func backlogAction(in api.Incident) string {
	if in.MinorityMissingMail() != nil {
		return "Only the host that sent a test message can see it arrive. " +
			"Run `mailquorum status` to see whether it is running and can read its mailboxes."
	}
	return supportAdvice(in.ID)
}

// BacklogTicketOver ends the ticket of BacklogTicket with what has become of the mail.
func BacklogTicketOver(in api.Incident, now time.Time) Notification {
	subject, b := backlogSubject(in), in.Backlog()
	all := "Test messages: " + MailSummary(in.Tally) + "."
	switch {
	case in.IsFalseAlarm():
		return newNotification("Closed: backlog of "+subject,
			[]string{subject + ": the incident was marked as a false alarm."}, all)
	case !b.IsOver():
		when := onlyIf(now.Sub(in.Closed) >= api.BacklogFollowedFor, " after a day")
		action := "Open a support case."
		resend := "Tell your users to send urgent messages again. Those may then arrive twice."
		if in.MinorityMissingMail() != nil {
			action, resend = checkMinority(in), ""
		}
		return newNotification("Mail has still not arrived: "+subject,
			[]string{subject + ": " + countMissing(b) + when + "."},
			DescribeBacklog(in, now),
			resend,
			backlogAction(in),
			"No further ticket follows. The monitor looks for each message for seven days, and keeps the report up to date.",
		).adding(action)
	case in.Mail.Abandoned > 0:
		subject = incidentSubject(in, in.Services)
		return newNotification("Closed: backlog of "+subject,
			[]string{subject + ": the monitor no longer waits for this backlog."}, AbandonedMail(in.Mail), all)
	}

	// Mail also leaves a queue by bouncing.
	arrived := shareOf(b.Arrived, b.Accepted+in.Mail.Failed) + " test messages " +
		byNumber(b.Arrived, "has", "have") + " arrived" +
		onlyIf(b.Arrived > 0, ", the last at "+timeOfDay(b.LastArrival, now))
	n := newNotification("Resolved: backlog of "+subject, []string{subject + ": the backlog is over."}, all).
		adding(asSentence(arrived))
	if rest := Undelivered(in.Mail); rest != "" {
		n = n.adding("The rest: " + rest + ".")
	}
	return n
}

func supportAdvice(incident string) string {
	return "For a support case, run `mailquorum report support " + incident + "`. " +
		"It writes the text, with the test messages to trace."
}
