package wording

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/duration"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// MailFault is what is wrong with the mail of one service. It has only rough figures, because api.Tally counts the
// mail.
type MailFault struct {
	MailFlow
	Level     api.Level         // outage or degraded
	Condition verdict.Condition // never working
	Cause     vote.Vote         // the failure that most regions saw last
	Onset     time.Time         // its first failure; zero if it began together with the incident
	Stopped   time.Time         // when its present stop began; zero if its trouble began with that

	IsInferred     bool // its own mail was not tested, and is taken to fare like that of its group
	HasLateArrival bool // some of its mail has arrived late since the incident began

	// At most one of the following groups is set. With none, the first regions have seen the mail work again.

	IsUntested bool // too few regions can tell whether the mail still fails

	IsBlocked  bool
	BlockedFor time.Duration

	StuckMailboxes []string // the addresses of the test mailboxes that get no mail
	Mailboxes      int      // how many the domain has

	IsShare bool
	// Failed and Lost are shares of the recent test messages, from 0 to 1. Failed includes the lost and the late ones.
	Failed, Lost float64
	Delay        time.Duration // the longest

	Suspects  []roster.Provider // one of them is at fault; none for a single route, or while nothing is known
	CallFirst roster.Provider
	OwnServer string // its host, if CallFirst is the user's own server
	Server    string // that Cause.Error is about, as host:port; "" if that is not known

	Regions    []string // that see it
	Differing  []string // those of them whose tests fail in another way than Cause
	AllRegions int
	Routes     []string // on which they see it
	AllRoutes  int      // of the service, without a bypass
	Inferred   []string // the domains that were not tested, and for which this one stands
}

// mayBeInQuarantine reports whether a filter may be keeping the test messages without a bounce, which looks just like a
// stop. A quarantine does not let mail through late.
func (f MailFault) mayBeInQuarantine() bool {
	isMissing := f.Cause.Reason == vote.Overdue || f.Cause.Reason == vote.Missing
	arrivesLate := f.Condition == verdict.Delayed || f.IsBlocked && f.HasLateArrival
	return isMissing && !arrivesLate && f.CallFirst.Kind != roster.DNS && f.CallFirst.Kind != roster.Monitor
}

// predicate says what happens to the mail: "is stuck".
func (f MailFault) predicate() string {
	if f.Condition == verdict.NotKnown {
		return "may still be failing"
	}
	return predicate(f.Condition, false)
}

// explained is the predicate with its reason.
func (f MailFault) explained() string {
	return f.predicate() + onlyIf(f.reason() != "", ": "+f.reason())
}

// reason is a clause that says why mail fails. It is empty if the server's reply says that.
func (f MailFault) reason() (reason string) {
	switch {
	case !f.IsBlocked:
	case f.Cause.RefusesLogin:
		reason = "the mailbox server refuses logins"
	case f.Condition != verdict.Refused:
	case f.Cause.IsUnauthenticated:
		reason = "the domain's authentication fails"
	case f.Cause.Stage == probes.StageAuth:
		reason = "the login fails"
	case isHandshakeFailure(f.Cause):
		reason = "the TLS handshake with the server fails"
	case f.Cause.Reason == vote.Unreachable:
		reason = "the server cannot be reached"
	case f.Cause.Reason == vote.BouncedBack:
		reason = "the test messages bounce"
	}
	return reason
}

// observed returns clauses about what the test messages show.
func (f MailFault) observed() (clauses []string) {
	switch {
	case f.IsUntested:
		return []string{"the monitor cannot tell, because too few regions can test it"}
	case f.Condition == verdict.NotKnown:
		return []string{"too few regions have seen it work yet"}
	case f.IsInferred:
		return []string{"this follows from a general failure on its path, and its own next test is still to come"}
	case f.StuckMailboxes != nil:
		return []string{"test messages to " + someOf(f.StuckMailboxes) + " " + fateOfMessages(f.Cause)}
	case f.Condition == verdict.Stuck:
		return []string{"no test message sent in the last " + duration.Format(f.BlockedFor, duration.Words) + " has arrived"}
	case f.Condition == verdict.Delayed && f.IsBlocked:
		return []string{"all recent test messages are late"}
	case f.Condition == verdict.Delayed:
		return []string{shareOfMessages(f.Failed) + " are late" + slowestDelay(f.Delay)}
	case f.IsShare && f.Cause.Reason.IsDelay():
		return []string{shareOfMessages(f.Failed) + " are late, or have not arrived"}
	case f.IsShare && f.Cause.Reason != vote.Unreadable:
		clauses = append(clauses, shareOfMessages(f.Lost)+" were refused")
	}

	if f.Cause.Error != "" {
		clauses = append(clauses, "the error"+onlyIf(f.Server != "", " at "+f.Server)+" is "+strconv.Quote(f.Cause.Error))
	} else if reply := serverReply(f.Cause); reply != "" {
		clauses = append(clauses, reply)
	}
	if f.Cause.BlocksTenant {
		clauses = append(clauses, probes.ExplainBlock(f.Cause.Reply))
	}
	if f.Cause.HasBadCertificate {
		clauses = append(clauses,
			"the certificate of the mailbox's server is not valid, so mail programs cannot connect either")
	}
	if f.Cause.Stage == probes.StageAuth {
		clauses = append(clauses, "regions with different logins are affected, but check the monitor's own passwords too")
	} else if f.Cause.RefusesLogin {
		clauses = append(clauses, "this login has worked before, and the same credentials still work for sending",
			"the server may be failing, or the test mailbox's own settings may no longer allow IMAP")
	} else if f.Cause.Reason == vote.Unreadable {
		clauses = append(clauses, "the monitor cannot tell whether new mail arrives")
	}
	return clauses
}

// Symptom describes the fault as a clause that names no domain: "mail is refused; the server replies 554 5.7.1".
func (f MailFault) Symptom() string {
	f.Cause.Error = "" // each region's own is shown beside it
	return strings.Join(append([]string{"mail " + f.explained()}, f.observed()...), "; ")
}

// InferredSymptom is Symptom for a domain that was not tested, because the fault showed in several others.
func (f MailFault) InferredSymptom(tested int) string {
	where := onlyIf(f.Suspects != nil, " at "+FormatProviders(f.Suspects))
	return fmt.Sprintf("inferred, because mail %s%s for the first %s that were tested",
		f.predicate(), where, Count(tested, "domain"))
}

// slowestDelay gives a round lower bound of the longest delay.
func slowestDelay(longest time.Duration) string {
	bound := cmp.Or(longest.Truncate(time.Minute), longest.Truncate(10*time.Second))
	return onlyIf(bound > 0, ", the slowest by "+duration.Format(bound, duration.Words)+" or more")
}

// shareOfMessages rounds a share to words, since a few dozen test messages support no more.
func shareOfMessages(share float64) string {
	words := []struct {
		below float64
		text  string
	}{
		{0.07, "a few of the"},
		{0.15, "about a tenth of the"},
		{0.26, "about a fifth of the"},
		{0.42, "about a third of the"},
		{0.6, "about half of the"},
		{0.85, "most"},
		{1, "nearly all"},
	}
	for _, w := range words {
		if share < w.below {
			return w.text + " recent test messages"
		}
	}
	return "all recent test messages"
}

// serverReply returns a clause: "the server mx1.example.net replies 554 5.7.1 listed". It returns "" without a reply.
func serverReply(v vote.Vote) string {
	reply := strings.TrimRight(cmp.Or(v.Reply, v.Codes()), ".")
	if reply == "" {
		return ""
	}

	text := paragraphOf("the server", v.Remote, "replies", reply)
	if v.Reason == vote.BouncedBack && v.Code == 0 { // no server was asked, as when a name does not resolve
		text = "the bounce says " + reply
	}
	return onlyIf(probes.CitesBlocklist(reply), "the sending side is on a blocklist: ") + text
}

func isHandshakeFailure(cause vote.Vote) bool {
	return cause.Reason == vote.Unreachable && cause.Stage == probes.StageTLS
}

// fateOfMessages is a predicate for test messages that have failed.
func fateOfMessages(cause vote.Vote) string {
	switch {
	case cause.Reason == vote.Junked:
		return "are in junk"
	case cause.Reason == vote.Unreadable:
		return "could not be checked, because the mailbox cannot be read"
	case isHandshakeFailure(cause):
		return "could not be sent, because the TLS handshake with the server fails"
	case cause.Reason == vote.Unreachable:
		return "could not be sent, because the server cannot be reached"
	case cause.Reason.IsDelay():
		return "have not arrived"
	}
	return strings.TrimSuffix("were refused: "+serverReply(cause), ": ")
}

// mailFaults are the faults of several services.
type mailFaults []MailFault

func (faults mailFaults) flows() (flows MailFlows) {
	for _, f := range faults {
		flows = append(flows, f.MailFlow)
	}
	return flows
}

// groupBy keeps the order in which the keys first appear.
func (faults mailFaults) groupBy(key func(MailFault) string) (groups []mailFaults) {
	places := map[string]int{}
	for _, f := range faults {
		if _, known := places[key(f)]; !known {
			places[key(f)] = len(groups)
			groups = append(groups, nil)
		}
		groups[places[key(f)]] = append(groups[places[key(f)]], f)
	}
	return groups
}

// countDomains returns how many domains are affected, and in how many of them test messages have shown that.
func (faults mailFaults) countDomains() (affected, confirmed int) {
	names := faults.flows().domains()
	confirmed = len(names)
	for _, f := range faults {
		names = append(names, f.Inferred...)
	}
	return len(distinct(names)), confirmed
}

// evidence has a paragraph for each thing that happens to the mail, with the regions that see it.
func (faults mailFaults) evidence() (paragraphs []string) {
	for _, group := range faults.groupBy(MailFault.explained) {
		lead := Capitalize(group.flows().String()) + " " + group[0].explained() + "."
		paragraphs = append(paragraphs, paragraphOf(lead, group.observations()))
	}
	return paragraphs
}

// evidenceAfter is the evidence of faults that are all alike, for a reader who knows from a summary what happens to the
// mail. It names that mail only if the summary has had no room for it.
func (faults mailFaults) evidenceAfter(summary string) string {
	flows := faults.flows()
	isUnnamed := func(name string) bool { return !strings.Contains(strings.ToLower(summary), strings.ToLower(name)) }
	lacksNames := slices.ContainsFunc(slices.Concat(flows.domains(), flows.directions()), isUnnamed)
	return paragraphOf(onlyIf(lacksNames, "This was seen for "+flows.String()+"."),
		asSentence(faults[0].reason()), faults.observations())
}

// observations says what the test messages show of faults that are all alike, and which regions see that.
func (faults mailFaults) observations() string {
	var sentences []string
	for _, clause := range faults[0].observed() {
		sentences = append(sentences, Capitalize(clause)+".")
	}
	return paragraphOf(append(sentences, faults.confirmation())...)
}

// confirmation says which regions see the faults, and on which routes. It names apart those that have another symptom.
func (faults mailFaults) confirmation() string {
	var regions, differing, routes []string
	var allRegions, allRoutes, outsideAccounts int
	for _, f := range faults {
		regions = append(regions, without(f.Regions, f.Differing)...)
		differing = append(differing, f.Differing...)
		routes = append(routes, f.Routes...)
		allRegions = max(allRegions, f.AllRegions)
		allRoutes += f.AllRoutes
		outsideAccounts = max(outsideAccounts, f.AllRoutes)
	}
	regions = distinct(regions)
	routes = distinct(routes)
	differing = without(distinct(differing), regions)
	others := onlyIf(len(differing) > 0, "In "+And(differing)+", the tests fail in another way.")
	if len(regions) == 0 {
		return others
	}

	text := fmt.Sprintf("Confirmed from %d of %s (%s)",
		len(regions), Count(max(allRegions, len(regions)), "region"), strings.Join(regions, ", "))
	switch isAll := len(routes) == allRoutes; {
	case allRoutes == 0, len(routes) == 0, !isAll && len(routes) > api.MaxListed, isAll && outsideAccounts == 1:
	case !isAll:
		text += ", on the " + byNumber(len(routes), "route ", "routes ") + And(routes)
	case outsideAccounts == 2:
		text += ", with both outside accounts"
	default:
		text += ", with all outside accounts"
	}
	return paragraphOf(text+".", others)
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(some, name) })
}

// headline says where mail stops, in sentences without the last full stop: "Mail to example.com is stuck at Mimecast,
// or where Microsoft takes it over". It holds no reply, address or region.
func (faults mailFaults) headline() string {
	var clauses []string
	for _, group := range faults.groupBy(func(f MailFault) string {
		// A relay's mail is stuck where other mail is refused, so the two share a sentence.
		if f.Condition == verdict.Refused {
			f.Condition = verdict.Stuck
		}
		return fmt.Sprint(f.predicate(), f.Suspects, f.Mailboxes, f.Direction == "")
	}) {
		f := group[0]
		affected, confirmed := group.countDomains()
		switch {
		case f.Suspects == nil:
			clauses = append(clauses, Capitalize(group.flows().String())+" "+group.predicate())
		case affected > confirmed:
			const wide = "For %d domains (%d confirmed), %s %s %s"
			clauses = slices.Insert(clauses,
				0, fmt.Sprintf(wide, affected, confirmed, group.flows().kind(), group.predicate(), group.place()))
		case f.StuckMailboxes != nil:
			for _, f := range group {
				const partly = "Mail to %s is partly failing %s: %d of %d test mailboxes get none"
				clauses = append(clauses, fmt.Sprintf(partly, f.Domain, group.place(), len(f.StuckMailboxes), f.Mailboxes))
			}
		default:
			clauses = append(clauses, mailToAndFrom(group.flows())+" "+group.predicate()+" "+group.place())
		}
	}
	return strings.Join(api.Shorten(clauses, "There are %d more such faults"), ". ")
}

// whereItStops is the headline with its full stop, or "" if it names no suspect and so adds nothing to the evidence.
func (faults mailFaults) whereItStops() string {
	return onlyIf(slices.ContainsFunc(faults, func(f MailFault) bool { return f.Suspects != nil }), faults.headline()+".")
}

// whereTheFaultIs names the suspects in an alert. It is whereItStops, unless one short sentence says the same: all the
// faults have the same suspects, and the alert gives their extent elsewhere. isAllInLead says that its summary does.
func (faults mailFaults) whereTheFaultIs(isAllInLead bool) string {
	needsHeadline := func(f MailFault) bool {
		hasExtent := f.StuckMailboxes != nil || f.Inferred != nil && !isAllInLead
		return hasExtent || f.Cause.IsUnauthenticated || f.Suspects == nil || !slices.Equal(f.Suspects, faults[0].Suspects)
	}
	switch suspects := faults[0].Suspects; {
	case slices.ContainsFunc(faults, needsHeadline):
		return faults.whereItStops()
	case len(suspects) == 1:
		return fmt.Sprintf("The test messages point to %s alone.", suspects[0])
	case slices.Contains(suspects, roster.MailboxSettings):
		return "The fault is with " + FormatProviders(suspects) + "."
	}
	return "The fault is " + faults.place() + "."
}

// predicate says what happens to the mail of all the faults: "is stuck", or "is stuck or refused".
func (faults mailFaults) predicate() string {
	var all []string
	for _, group := range faults.groupBy(MailFault.predicate) {
		all = append(all, group[0].predicate())
	}
	if strings.HasPrefix(all[0], "is ") {
		return strings.ReplaceAll(strings.Join(all, " or "), " or is ", " or ")
	}
	return strings.Join(all, " or ")
}

// mailToAndFrom names the mail of some domains: "Mail to and from example.com".
func mailToAndFrom(flows MailFlows) string {
	prepositions := map[roster.Direction]string{roster.Inbound: "to", roster.Outbound: "from", roster.Internal: "within"}
	var words []string
	for _, direction := range flows.directions() {
		words = append(words, prepositions[roster.Direction(direction)])
	}

	const shown = 3
	domains := flows.domains()
	if len(domains) > shown+1 {
		domains = append(domains[:shown], fmt.Sprint(len(domains)-shown, " more domains"))
	}
	return paragraphOf("Mail", And(words), And(domains))
}

// place names the suspects, which all the faults share. Mail that the gateway holds looks like mail that the next hop
// does not take.
func (faults mailFaults) place() string {
	suspects := faults[0].Suspects
	isHandover := len(suspects) == 2 && suspects[0].Kind == roster.Gateway && suspects[1].Kind == roster.Mailbox

	switch direction := roster.Direction(And(faults.flows().directions())); {
	case direction == roster.Outbound && faults[0].Cause.IsUnauthenticated:
		return "because it fails SPF, DKIM or DMARC"
	case isHandover && direction == roster.Inbound:
		return fmt.Sprintf("at %s, or where %s takes it over", suspects[0], suspects[1])
	case isHandover && direction == roster.Outbound:
		return fmt.Sprintf("at %s, or where %s hands it over", suspects[0], suspects[1])
	case len(suspects) == 2 && suspects[1] == roster.MailboxSettings:
		return fmt.Sprintf("at %s, or because of %s", suspects[0], suspects[1])
	case len(suspects) == 2 && suspects[1] == roster.OwnTenant:
		return fmt.Sprintf("at %s, which has blocked the whole tenant", suspects[0])
	}
	return "at " + FormatProviders(suspects)
}
