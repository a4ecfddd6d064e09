package wording

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/duration"
	"mailquorum/internal/plaintext"
)

// SupportCase returns plain text to paste into a provider's support case. The report must be about one domain, and
// the lookups, of which there must be one, are that provider's. Times are UTC. Of the incident it takes only times and
// counts, so it has no note, no person and no alert.
func SupportCase(r api.Report, lookups []api.Lookup) string {
	in := r.Incident
	domain, _ := in.DomainOfService(lookups[0].Service)
	since := in.TroubleStart()
	relapse := in.Relapse()
	if relapse != nil && in.State == api.IncidentOpen {
		since = relapse[0].From
	}

	when := "since " + supportTime(since)
	if in.State != api.IncidentOpen {
		when = "on " + since.UTC().Format("2006-01-02 from 15:04:05 UTC")
	}

	lines := []string{
		fmt.Sprintf("Subject: %s: mail %s %s", domain, conditionThroughout(in, lookups[0].Service), when),
		"",
		"We monitor this email with test messages" + onlyIf(r.Voters > 1, fmt.Sprintf(" from %d locations", r.Voters)) +
			". All times are UTC.",
		"",
		supportLine("Affected", supportAffected(in)),
	}
	if good := in.Longest().LastGood; !good.IsZero() && good.Before(in.Onset) {
		lines = append(lines, supportLine("Last good test", supportTime(good)))
	}
	lines = append(lines, supportLine("First failure", supportTime(in.Onset)))
	if !in.Stopped.IsZero() {
		lines = append(lines, supportLine("Mail stopped", supportTime(in.Stopped)))
	}
	if relapse != nil {
		lines = append(lines, supportLine("Failed again", describeRelapse(in, relapse)))
	}

	switch {
	case in.State == api.IncidentOpen:
		lines = append(lines, supportLine("Status", "still failing at "+supportTime(r.Now)))
	case in.WasRemoved, in.IsCutShort() && in.IsRemoved(in.Services[0]):
		lines = append(lines, supportLine("Status", "no longer monitored since "+supportTime(in.Closed)))
	case in.IsCutShort():
		lines = append(lines, supportLine("Status", "moved to another provider by "+supportTime(in.Closed)))
	case !in.Recovering.IsZero():
		lines = append(lines, supportLine("Working again", supportTime(in.Recovering)))
	case !in.Closed.IsZero():
		lines = append(lines, supportLine("Over by", supportTime(in.Closed)))
	}
	if f := in.Longest(); f.Downtime > 0 {
		lines = append(lines,
			supportLine("Downtime", duration.Format(f.Downtime, duration.Words)+
				onlyIf(f.Recovered.IsZero() && f.Left.IsZero(), " so far")+
				onlyIf(f.Interruptions > 1, fmt.Sprintf(" in %d interruptions", f.Interruptions))+
				onlyIf(!in.HasOneDowntime(), ", of "+EmailInIncident(in, f.Service))))
	}
	lines = append(lines, supportLine("Test messages", MailSummary(in.Tally)), "")

	lines = append(lines, "Please run a message trace for the examples below, and tell us what happened to them and why.")

	for i, l := range lookups {
		lines = append(lines, "", fmt.Sprintf("Message %d (%s)", i+1, EmailInIncident(in, l.Service)))
		for _, line := range describeLookup(l) {
			lines = append(lines, "  "+line)
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

func supportTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// supportLine aligns a value, and keeps a server's text from adding lines or control codes.
func supportLine(label, value string) string {
	return fmt.Sprintf("%-17s %s", label+":", plaintext.Printable(value))
}

func supportAffected(in api.Incident) string {
	var list []string
	for _, service := range in.Services {
		list = append(list, EmailInIncident(in, service))
	}

	domain, direction := in.DomainOfService(in.Services[0])
	return And(list) + onlyIf(direction != "", " of "+domain)
}

func describeRelapse(in api.Incident, relapse []api.Span) string {
	var list []string
	for _, d := range relapse {
		if email := EmailInIncident(in, d.Service); !slices.Contains(list, email) {
			list = append(list, email)
		}
	}
	return supportTime(relapse[0].From) + ", for " + And(list) + ", after it had worked in between"
}

// describeLookup returns the lines of one test message.
func describeLookup(l api.Lookup) (lines []string) {
	add := func(label, value string) {
		if value != "" {
			lines = append(lines, supportLine(label, value))
		}
	}
	add("Sender", l.From)
	add("Recipient", l.To+onlyIf(strings.Contains(l.To, "<secret>"),
		" (a part is left out: please search by its domain, or by the Message-ID)"))
	add("Sent", supportTime(l.Sent))
	add("Message-ID",
		l.MessageID+onlyIf(l.MessageID != "" && l.MayBeReplaced, " (the sending service may have replaced it)"))
	add("Other Message-ID", l.OtherMessageID+onlyIf(l.OtherMessageID != "", " (it was replaced on the way)"))

	if l.Before.Host != "" {
		label := "Previous server"
		if len(l.Stays) == 0 {
			label = "Sent through"
		}
		add(label, describeStay(l.Before))
	}

	label := "Your server"
	if l.Provider.Kind == "" { // a single route has no path that says whose the servers are
		label = "Server"
	}
	for _, stay := range l.Stays {
		add(label, describeStay(stay)+onlyIf(stay.Kept >= 10*time.Second,
			"; reached the next server "+duration.Format(stay.Kept, duration.Short)+" later"))
	}

	add("Result", describeResult(l))
	add("Error", l.Reply)
	return lines
}

func describeStay(s api.Stay) string {
	return s.Host + onlyIf(!s.At.IsZero(), " at "+supportTime(s.At)) + onlyIf(s.ID != "", ", "+s.IDName+" "+s.ID)
}

func describeResult(l api.Lookup) string {
	switch l.Fate {
	case api.FateDelayed:
		return "late, delivered after " + duration.Format(l.Latency, duration.Precise)
	case api.FateFailed:
		return "refused"
	case api.FateLost:
		return "lost"
	case api.FateUnknown:
		return "not counted: we cannot tell whether it arrived"
	}
	return "not arrived"
}
