package wording

import (
	"cmp"
	"fmt"
	"slices"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
)

// This file has what an alert says about whom to call, why, and what to give them.

// firstCalls returns each provider that is the first to call about one of the faults.
func (faults mailFaults) firstCalls() (providers []roster.Provider) {
	for _, f := range faults {
		if !slices.Contains(providers, f.CallFirst) {
			providers = append(providers, f.CallFirst)
		}
	}
	return providers
}

// isUnclear reports whether somebody is suspected who is not among the first to call.
func (faults mailFaults) isUnclear() bool {
	calls := faults.firstCalls()
	return slices.ContainsFunc(faults, func(f MailFault) bool {
		isUnnamed := f.Suspects == nil && f.Direction != "" && f.Direction != roster.Internal
		return isUnnamed ||
			slices.ContainsFunc(f.Suspects, func(p roster.Provider) bool { return !slices.Contains(calls, p) })
	})
}

// whomToCall is the sentence that ends the lead of an alert.
func (faults mailFaults) whomToCall() string {
	calls := faults.firstCalls()
	hasOwnServer := slices.ContainsFunc(faults, func(f MailFault) bool { return f.OwnServer != "" })
	if len(calls) == 2 && !hasOwnServer && isCompany(calls[0]) && isCompany(calls[1]) {
		return fmt.Sprintf("Call %s and %s.", calls[0], calls[1])
	}
	return callOne(faults[0], faults.isUnclear() || len(calls) > 1)
}

func isCompany(p roster.Provider) bool {
	return p.Kind != roster.DNS && p.Kind != roster.Monitor && p.Kind != roster.Settings && p.Kind != roster.Tenant
}

func callOne(f MailFault, hasOthers bool) string {
	p, first := f.CallFirst, onlyIf(hasOthers, " first")
	if f.Cause.IsUnauthenticated {
		return "Check SPF and DKIM" + first + "."
	}
	if f.OwnServer != "" {
		return "Check " + f.OwnServer + first + "."
	}
	switch p.Kind {
	case roster.DNS:
		return "Check the DNS records" + first + "."
	case roster.Monitor:
		return "Check " + p.String() + first + "."
	}
	return "Call " + p.String() + first + "."
}

// advice names the suspects, and says why to begin with the first to call. If there are several to call, each gets a
// paragraph that names its mail. isAllInLead says that the alert's summary is about all the faults.
func (faults mailFaults) advice(isAllInLead bool) []string {
	where := faults.whereTheFaultIs(isAllInLead)
	whomToCall := func(f MailFault) string { return fmt.Sprint(f.CallFirst.Kind, f.CallFirst, f.Cause.IsUnauthenticated) }
	groups := faults.groupBy(whomToCall)

	var paragraphs []string
	for _, group := range groups {
		call := callOne(group[0], group.isUnclear())
		paragraphs = append(paragraphs, paragraphOf(
			onlyIf(len(groups) > 1, "For "+group.flows().String()+", c"+call[1:]),
			group.withAllSuspects().whyToCall(),
			onlyIf(slices.ContainsFunc(group, MailFault.mayBeInQuarantine), "Look in the quarantine too.")))
	}

	if len(groups) == 1 {
		return []string{paragraphOf(where, paragraphs[0])}
	}
	return append([]string{where}, api.Shorten(paragraphs, "The status page has %d more.")...)
}

// support says how to reach the suspects, and what to give them.
func (t AlertFacts) support(faults mailFaults) (paragraphs []string) {
	contacts := faults.firstCalls()
	for _, p := range faults.withAllSuspects().Suspects {
		if !slices.Contains(contacts, p) {
			contacts = append(contacts, p)
		}
	}

	hasSupport := func(p roster.Provider) bool { return isCompany(p) && t.Contacts.OwnServer(p) == "" }
	return []string{t.Contacts.supportOf(contacts...), onlyIf(slices.ContainsFunc(contacts, hasSupport), t.whatToSend(faults))}
}

// whatToSend names the command that writes something for a provider's support. The text for a support case needs a test
// message that has failed or is late, and a mailbox that cannot be read gives none.
func (t AlertFacts) whatToSend(faults mailFaults) string {
	isTraceable := func(f MailFault) bool { return f.Condition != verdict.NotKnown && f.Cause.Reason != vote.Unreadable }
	if slices.ContainsFunc(faults.atWorstLevel(), isTraceable) {
		return "For a support case, run `mailquorum report support " + t.Incident + "`."
	}
	return "For a support case, run `mailquorum report incident " + t.Incident + "`. It has the times."
}

// withAllSuspects returns the first fault with the suspects of all, so that one sentence can speak of them.
func (faults mailFaults) withAllSuspects() MailFault {
	merged := faults[0]
	merged.Suspects = nil
	for _, f := range faults {
		merged.Direction = cmp.Or(merged.Direction, f.Direction)
		for _, p := range f.Suspects {
			if !slices.Contains(merged.Suspects, p) {
				merged.Suspects = append(merged.Suspects, p)
			}
		}
	}
	return merged
}

// whyToCall says what to check, or why to begin with the first to call. It is empty if that is the only suspect.
func (f MailFault) whyToCall() string {
	const unclear = "The test messages cannot tell the suspects apart"
	first := f.CallFirst
	hasOthers := slices.ContainsFunc(f.Suspects, func(p roster.Provider) bool { return p != first })
	caveat := onlyIf(hasOthers, unclear+". ")

	switch {
	case f.Cause.IsUnauthenticated:
		return "Before you call anybody, check the domain's SPF and DKIM records, and that its mail is still signed. " +
			"Look at the last change of the zone, of the signing key, and of the servers that send the mail."
	case first.Kind == roster.DNS:
		return caveat + fmt.Sprintf("Run `dig MX %s`, and look at the last change of the zone, "+
			"and whether the domain has expired.", first.Name)
	case first.Kind == roster.Monitor:
		return caveat + "Run `mailquorum check` on the monitor's hosts, which receive the test messages."
	case f.OwnServer != "":
		return caveat + f.OwnServer + " is your own server: see whether it is running, and what its queue and its log show."
	case f.Direction == "":
		return ""
	case f.Suspects == nil:
		return fmt.Sprintf("The test messages do not show yet who is at fault, but this mail passes through %s.", first)
	case !hasOthers:
		return ""
	case slices.Contains(f.Suspects, roster.MailboxSettings):
		return "If other users can read their mail by IMAP, check whether somebody has changed the test mailbox's settings."
	case slices.Contains(f.Suspects, roster.OwnTenant):
		return "The tenant was blocked on purpose, so no provider is charged until an administrator says who was responsible."
	case first.Kind == roster.Gateway:
		return fmt.Sprintf("%s, but the queue and logs at %s can.", unclear, first)
	}
	return fmt.Sprintf("%s, but the message trace at %s shows whether the mail has reached it.", unclear, first)
}
