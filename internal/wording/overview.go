package wording

import (
	"fmt"
	"slices"
	"strings"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// This file is for the overview of several domains. Its services come from api.Status.Domains.

// Standing is how a domain fares, and how that is known. The overview lists together the domains for which it is equal.
type Standing struct {
	IsFailing  bool
	HasBacklog bool // it is not failing, but earlier mail may still be waiting
	IsInferred bool // only the test messages of other domains show its failure or its backlog

	label   string
	details string // sentences on which mail fails or is in doubt, or else on its warnings
}

// StandingOf returns a domain's standing as far as its state shows it, and so without HasBacklog and IsInferred.
func StandingOf(d api.Domain) Standing {
	worst := d.Worst()
	s := Standing{IsFailing: worst.IsFailing(), label: overviewLabel(worst), details: DomainWarnings(d)}

	switch {
	case s.IsFailing:
		var list []Email
		for _, service := range d.Services {
			if !service.IsFailing() {
				service.State = api.Up // so that a direction which waits for its turn does not divide a list
			}
			list = append(list, EmailOf(service, "Mail"))
		}
		s.details = paragraphOf(operators.describe(list, false, false)...)
	case worst.State == api.NotConfirmed:
		mail := operators.nameOf(d, func(other api.Service) bool { return other.State == worst.State })
		s.details = paragraphOf("Too few recent test messages show whether "+mail+" works.", s.details)
	}
	return s
}

// overviewLabel is StateLabel without the remark that an incident is closing. The headline says that, and only the few
// domains that confirmed the incident would have it.
func overviewLabel(s api.Service) string {
	if s.State == api.Recovering {
		s.State = api.Up
	}
	return StateLabel(s)
}

// Describe returns the heading of a list of n domains, such as "73 probably stuck", and sentences on how that is known.
func (s Standing) Describe(n int) (heading, reason string) {
	heading = fmt.Sprint(n, onlyIf(s.IsFailing && s.IsInferred, " probably"), " ", reasonInBrackets(s.label))
	const inferred = "This is inferred from other domains with the same providers."

	switch {
	case s.IsFailing && s.IsInferred:
		reason = inferred
	case s.IsFailing:
		reason = byNumber(n, "Its", "Their") + " own test messages show the trouble."
	case s.HasBacklog && s.IsInferred:
		reason = "Earlier mail may not have arrived. " + inferred
	case s.HasBacklog:
		reason = "Some of " + byNumber(n, "its", "their") + " own earlier test messages have not arrived."
	}
	return heading, paragraphOf(s.details, reason)
}

// reasonInBrackets lets a label follow a number: "unknown: checking" becomes "unknown (checking)".
func reasonInBrackets(label string) string {
	if word, reason, hasReason := strings.Cut(label, ": "); hasReason {
		return word + " (" + reason + ")"
	}
	return label
}

// NameGroup names some domains by their providers: "Mimecast and Microsoft", or "Mimecast and 80 mailbox providers".
func NameGroup(domains []api.Domain) string {
	var gateways, mailboxes []string
	for _, d := range domains {
		gateway, mailbox := "", roster.Provider{Name: d.Services[0].Provider}.String() // all that a single route has
		for _, p := range d.Services[0].Path.MailProviders() {
			if p.Kind == roster.Gateway {
				gateway = p.String()
			} else {
				mailbox = p.String()
			}
		}
		gateways, mailboxes = appendNew(gateways, gateway), appendNew(mailboxes, mailbox)
	}

	gateway := onlyIf(gateways[0] != "", gateways[0]+" and ")
	switch {
	case len(gateways) > 1:
		return "Various providers"
	case len(mailboxes) > 1:
		return gateway + Count(len(mailboxes), "mailbox provider")
	}
	return gateway + mailboxes[0]
}

// GroupLabel is StateLabel for one direction of several domains: "stuck for 1 of 80". It takes their services, the
// worst first, and also returns the one whose label it gives. It passes over those that wait for their first turn.
func GroupLabel(services []api.Service) (typical api.Service, label string) {
	hasResult := func(s api.Service) bool { return StateLabel(s) != stateWords[api.Unknown] }
	typical = services[max(0, slices.IndexFunc(services, hasResult))]

	label = overviewLabel(typical)
	alike := slices.DeleteFunc(slices.Clone(services), func(s api.Service) bool { return overviewLabel(s) != label })
	if label == stateWords[api.Up] {
		return typical, label + onlyIf(len(alike) < len(services), " where tested")
	}
	return typical, reasonInBrackets(label + ForShare(len(alike), len(services)))
}

// ForShare returns " for 1 of 80", or "" if that is all of them.
func ForShare(n, all int) string { return onlyIf(n < all, fmt.Sprintf(" for %d of %d", n, all)) }

// SummarizeLane says in a few words what has become of a group's test messages: "10 of 50 not arrived, 2 late".
// isUnreadable means that a mailbox cannot be read now.
func SummarizeLane(m api.Mail, isUnreadable bool) string {
	switch trouble := countTrouble(m); {
	case trouble != "":
		return trouble + onlyIf(isUnreadable, "; arrivals cannot be seen now")
	case isUnreadable:
		return "arrivals cannot be seen now"
	case m.NotCounted() > 0:
		return fmt.Sprintf("%d on time, %d not counted", m.OnTime, m.NotCounted())
	case m.OnTime > 0:
		return shareOf(m.OnTime, m.Counted()) + " on time"
	}
	return "no result in this time"
}

// countTrouble counts the test messages that were not on time, or returns "".
func countTrouble(m api.Mail) (text string) {
	for _, c := range CountFates(m) {
		switch {
		case c.N == 0, c.Fate == api.FateOnTime, c.Fate == api.FateSetAside:
		case text == "":
			text = fmt.Sprint(c.N, " of ", m.Counted(), " ", FateWord(c.Fate))
		default:
			text += fmt.Sprint(", ", c.N, " ", FateWord(c.Fate))
		}
	}
	return text
}

// SummarizeStates names the worst that some domains have had in a long period: "at worst an outage for 3 of 80".
func SummarizeStates(t api.GroupTraffic) string {
	most := map[api.State]int{}
	for _, slot := range t.States {
		most[slot.State] = max(most[slot.State], slot.Domains)
	}

	switch {
	case most[api.Down] > 0:
		return "at worst an outage" + ForShare(most[api.Down], t.Domains)
	case most[api.Degraded] > 0:
		return "at worst degraded" + ForShare(most[api.Degraded], t.Domains)
	case most[api.Up] > 0:
		return "no outage was seen"
	}
	return "not monitored"
}
