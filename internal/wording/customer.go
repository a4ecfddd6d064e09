package wording

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/duration"
	"mailquorum/internal/roster"
)

// This file is for the people whose mail it is. Its sentences name no provider, host or address. They promise
// nothing, and say that something works only if a test message has shown it.

// Email is how one direction of one domain's mail fares, or that of a single route.
type Email struct {
	Domain            string           // the title or name of the domain or route
	Direction         roster.Direction // "" for a single route
	State             api.State
	Condition         verdict.Condition // while it is down or degraded
	IsOfSomeMailboxes bool
}

// EmailOf returns how a service fares now. title is that of its domain, or its own for a single route.
func EmailOf(s api.Service, title string) Email {
	e := Email{Domain: title, Direction: s.Direction(), State: s.State, Condition: s.Condition}
	e.IsOfSomeMailboxes = s.Extent == api.ExtentMailboxes
	return e
}

// isUnconfirmed reports whether the mail is known neither to work nor to fail.
func (e Email) isUnconfirmed() bool {
	return e.State == api.NotConfirmed || e.State == api.Unknown || e.State == api.Blind
}

// PastEmailOf returns how a service fared in an incident.
func PastEmailOf(s api.Service, title string, in api.Incident) Email {
	return Email{Domain: title, Direction: s.Direction(), State: api.Down, Condition: in.ConditionOf(s.Name)}
}

var pluralVerbs = strings.NewReplacer("is ", "are ", "was ", "were ")

// emailGroup is the mail that shares a sentence.
type emailGroup struct {
	directions        []roster.Direction
	condition         verdict.Condition // working if it is recovering
	isOfSomeMailboxes bool
	domains           []string
}

func (g emailGroup) faresLike(other emailGroup) bool {
	return g.condition == other.condition && g.isOfSomeMailboxes == other.isOfSomeMailboxes
}

// groupEmail groups the troubled mail, in the order of the list. What still fails comes before what recovers.
func groupEmail(list []Email) (groups []emailGroup) {
	var ofOneDomain []emailGroup
	for _, e := range list {
		g := emailGroup{condition: e.Condition, isOfSomeMailboxes: e.IsOfSomeMailboxes, domains: []string{e.Domain}}
		if e.State == api.Recovering {
			g.condition = verdict.Working
		} else if e.State != api.Down && e.State != api.Degraded {
			continue
		}

		i := slices.IndexFunc(ofOneDomain, func(other emailGroup) bool {
			return other.domains[0] == e.Domain && other.faresLike(g)
		})
		if i < 0 {
			i = len(ofOneDomain)
			ofOneDomain = append(ofOneDomain, g)
		}
		ofOneDomain[i].directions = append(ofOneDomain[i].directions, e.Direction)
	}

	for _, g := range ofOneDomain {
		i := slices.IndexFunc(groups, func(other emailGroup) bool {
			return other.faresLike(g) && slices.Equal(other.directions, g.directions)
		})
		if i < 0 {
			groups = append(groups, g)
		} else {
			groups[i].domains = append(groups[i].domains, g.domains...)
		}
	}

	rank := map[verdict.Condition]int{verdict.Working: 1}
	slices.SortStableFunc(groups, func(a, b emailGroup) int { return rank[a.condition] - rank[b.condition] })
	return groups
}

// group is groupEmail for one kind of reader. A mailbox that cannot be read keeps its user from all email, so the
// public is not told by which direction's test messages we noticed.
func (r reader) group(list []Email) []emailGroup {
	if r.noun != public.noun {
		return groupEmail(list)
	}

	var widened []Email
	for _, e := range list {
		isUnreadable := e.Condition == verdict.Unreadable && (e.State == api.Down || e.State == api.Degraded)
		if !isUnreadable || e.Direction == "" {
			widened = append(widened, e)
			continue
		}
		for _, e.Direction = range api.Directions {
			if !slices.Contains(widened, e) {
				widened = append(widened, e)
			}
		}
	}
	return groupEmail(widened)
}

// clause words a group without a full stop.
func (r reader) clause(g emailGroup, isPast, withDomains bool) string {
	fares := predicate(g.condition, isPast) + onlyIf(g.condition == verdict.Working, " again")
	domains := NameSome(g.domains, "domain")
	switch {
	case g.directions[0] == "" && len(g.domains) > 1:
		return NameSome(g.domains, "route") + " " + pluralVerbs.Replace(fares)
	case g.directions[0] == "":
		return g.domains[0] + " " + fares
	case g.isOfSomeMailboxes:
		fares += " for some mailboxes" + onlyIf(withDomains, " of "+domains)
	case withDomains:
		fares += " for " + domains
	}
	return Capitalize(r.name(g.directions...)) + " " + fares
}

// NameSome returns up to three names as in a sentence. Of more it returns their number with the noun: "12 domains".
func NameSome(names []string, noun string) string {
	if len(names) > 3 {
		return Count(len(names), noun)
	}
	return And(names)
}

// maxEmailClauses is how many kinds of trouble a text describes.
const maxEmailClauses = 3

// describe returns a sentence for each kind of trouble.
func (r reader) describe(list []Email, isPast, withDomains bool) (sentences []string) {
	for i, g := range r.group(list) {
		if i == maxEmailClauses {
			return append(sentences, "Other domains are affected too.")
		}
		sentences = append(sentences, r.clause(g, isPast, withDomains)+".")
	}
	return sentences
}

// describeOtherEmail says which other mail of the troubled domains is not confirmed, and that internal email works if
// it does in all of them, and their mailboxes can be read.
func describeOtherEmail(list []Email) (sentences []string) {
	isTroubled := map[string]bool{}
	isUnreadable := false
	for _, g := range groupEmail(list) {
		isUnreadable = isUnreadable || g.condition == verdict.Unreadable
		for _, domain := range g.domains {
			isTroubled[domain] = true
		}
	}

	var unconfirmed []Email
	working := 0
	for _, e := range list {
		switch {
		case !isTroubled[e.Domain]:
		case e.isUnconfirmed():
			unconfirmed = append(unconfirmed, e)
		case e.Direction == roster.Internal && e.State == api.Up:
			working++
		}
	}

	if unconfirmed != nil {
		sentences = append(sentences, cannotConfirm(unconfirmed, "")+".")
	}
	if working > 0 && working == len(isTroubled) && !isUnreadable {
		sentences = append(sentences, "Internal email works.")
	}
	return sentences
}

// cannotConfirm returns "It is unknown whether outgoing email works", followed by suffix.
func cannotConfirm(list []Email, suffix string) string {
	var directions []roster.Direction
	for _, e := range list {
		directions = append(directions, e.Direction)
	}
	return paragraphOf("It is unknown whether", public.name(directions...), "works", suffix)
}

// CustomerStatus is what the top of a public view is made from.
type CustomerStatus struct {
	HasAnnouncement bool // a person knows of trouble that the test messages may not show

	Email       []Email // the troubled domains first
	WithDomains bool    // the view is of several domains, and so names them

	IsInterrupted bool // some test messages are in trouble, but too briefly for an incident
	IsPartial     bool // some domain's external email is not monitored
	IsUnclear     bool // some mail's state is unknown although there are results, as when its test messages arrive late

	HasBacklog     bool // mail from an incident that has closed may still be waiting
	MayHaveBounced bool // or that mail may have bounced
	HasLastWord    bool // a person has written what became of such mail
}

// Banner returns the headline of a public view, which is one sentence, and the sentences below it.
func (c CustomerStatus) Banner() (headline, detail string) {
	if trouble := public.describe(c.Email, false, c.WithDomains); trouble != nil {
		headline, rest := trouble[0], trouble[1:]
		for _, g := range public.group(c.Email)[1:] {
			if !c.WithDomains && g.condition != verdict.Working { // each of a domain's directions that fails belongs in it
				headline = strings.TrimSuffix(headline, ".") + ", and " + strings.ToLower(rest[0])
				rest = rest[1:]
			}
		}
		return headline, paragraphOf(slices.Concat(rest, describeOtherEmail(c.Email))...)
	}

	var unknown []Email
	for _, e := range c.Email {
		if e.isUnconfirmed() {
			unknown = append(unknown, e)
		}
	}

	switch {
	case c.HasAnnouncement && unknown == nil && !c.IsInterrupted:
		return "Please read our announcement.", "Our test messages are arriving, but they do not show every problem."
	case c.HasAnnouncement && c.IsInterrupted:
		return "Please read our announcement.", "Some of our test messages have not arrived."
	case c.IsInterrupted:
		return "No lasting problem is known.", "Some of our test messages have not arrived. " +
			"If that lasts, we will report it here."
	case unknown != nil && c.IsUnclear:
		return c.describeUnknown(unknown) + ".", "Our latest test messages give no clear answer yet."
	case unknown != nil:
		return c.describeUnknown(unknown) + ".", "We have no current measurements. That does not mean that email is failing."
	case c.HasBacklog:
		return "New email is arriving, but earlier email " + mayBeWaiting(c.MayHaveBounced) + ".", ""
	case c.HasLastWord:
		return "New email is arriving.", "Please read our update about earlier email."
	case c.IsPartial:
		return "Email works, as far as we monitor it.", "Our test messages are arriving."
	}
	return "Email works.", "Our test messages are arriving."
}

// TestedEmail says which email of some domains the monitor tests. It returns "" if there are only single routes, whose
// titles say that.
func TestedEmail(list []Email) string {
	hasOutside := map[string]bool{}
	var directions []roster.Direction
	for _, e := range list {
		hasOutside[e.Domain] = hasOutside[e.Domain] || e.Direction != roster.Internal
		if e.Direction != "" && !slices.Contains(directions, e.Direction) {
			directions = append(directions, e.Direction)
		}
	}

	var onlyInternal []string
	for _, e := range list {
		if !hasOutside[e.Domain] {
			onlyInternal = append(onlyInternal, e.Domain)
		}
	}

	const limit = "only email between colleagues, and not email from or to other organisations."
	switch {
	case directions == nil:
		return ""
	case len(onlyInternal) == len(list):
		return "We test " + limit
	}

	var adjectives []string
	for _, d := range api.Directions {
		if slices.Contains(directions, d) {
			adjectives = append(adjectives, public.adjectives[d])
		}
	}
	return paragraphOf("We test "+And(adjectives)+" email by sending messages of our own.",
		onlyIf(onlyInternal != nil, "For "+NameSome(onlyInternal, "domain")+", we test "+limit))
}

// describeUnknown says which mail is not confirmed, without a full stop.
func (c CustomerStatus) describeUnknown(unknown []Email) string {
	if len(unknown) == len(c.Email) {
		return cannotConfirm(nil, "")
	}

	var domains []string
	for _, e := range unknown {
		domains = append(domains, e.Domain)
	}
	return cannotConfirm(unknown, onlyIf(c.WithDomains, "for "+NameSome(slices.Compact(domains), "domain")))
}

// CustomerTitle names an incident by the mail that it affects: "Incoming email is stuck", or once it is over
// "Incoming email was stuck for 8 min". down is 0 if that is not known.
func CustomerTitle(list []Email, withDomains, lasts bool, down time.Duration) string {
	sentences := public.describe(list, !lasts, withDomains)
	title := cmp.Or(strings.TrimSuffix(strings.Join(sentences, " "), "."), "Email was affected")
	switch {
	case lasts || down == 0:
		return title
	case len(sentences) > 1: // the time need not be that of the last sentence
		return fmt.Sprintf("%s. The longest outage lasted %s", title, duration.Format(down, duration.Short))
	case withDomains:
		return fmt.Sprintf("%s (%s)", title, duration.Format(down, duration.Short))
	}
	return title + " for " + duration.Format(down, duration.Short)
}

// CustomerUpdate drafts a public update. It names no domain, and is true of each affected one. list is how their
// mail fares now, or fared if the trouble is over. current is how it fares now. since is when the trouble began, as
// "07:29 CET".
func CustomerUpdate(list, current []Email, in api.Incident, since string, now time.Time) string {
	sentences := append(public.describe(generalize(list), in.State != api.IncidentOpen, false),
		"The problem began at "+since+".")
	unconfirmed := slices.DeleteFunc(slices.Clone(current), func(e Email) bool { return !e.isUnconfirmed() })
	switch {
	case in.State == api.IncidentOpen:
		sentences = append(sentences, describeOtherEmail(list)...)
	case len(unconfirmed) > 0:
		sentences = append(sentences, cannotConfirm(unconfirmed, "again")+".")
	case !in.IsCutShort():
		sentences = append(sentences, "Email is working again.")
	}
	return paragraphOf(append(sentences, JudgeLoss(in, now).Advice, AdviseUsers(in))...)
}

// generalize returns the list itself if all its domains fare alike. Otherwise it returns only that email is partly
// failing.
func generalize(list []Email) []Email {
	groups := groupEmail(list)
	if !slices.ContainsFunc(groups, func(g emailGroup) bool { return !slices.Equal(g.domains, groups[0].domains) }) {
		return list
	}

	var general []Email
	for _, d := range api.Directions {
		general = append(general, Email{Direction: d, State: api.Down, Condition: verdict.PartlyFailing})
	}
	return general
}

// CustomerOutcome says what has become of an incident's mail: the longest delay, and what users should do.
func CustomerOutcome(in api.Incident, now time.Time) string {
	advice := paragraphOf(JudgeLoss(in, now).Advice, AdviseUsers(in))
	if in.Mail.Delayed == 0 || in.State == api.IncidentOpen || in.HasBacklog() {
		return advice
	}
	return "The longest delay that we measured was " + duration.Format(in.Mail.Longest, duration.Precise) + ". " + advice
}

// CustomerEvent words one of an incident's milestones, or returns "" if it is not public. Its own text never is.
func CustomerEvent(in api.Incident, e api.Event) string {
	switch {
	case e.What == api.EventClosed && in.IsCutShort():
		return "We closed this incident after a change of our configuration, before we saw email work again."
	case e.What == api.EventClosed && (in.HasBacklog() || in.LastDelayed.After(e.At)):
		return "The problem is over for new email."
	case e.What == api.Drained && e.At.Sub(in.Recovering) < time.Minute: // there was no backlog to speak of
		return ""
	case e.What == api.Drained && in.Mail.Unknown > 0: // it may not have been the last
		return ""
	}
	return customerEvents[e.What]
}

var customerEvents = map[api.EventKind]string{
	api.Began:           "The problem began.",
	api.EventOpened:     "Our monitoring confirmed the problem.",
	api.EventReopened:   "The problem is back.",
	api.EventRaised:     "The problem has become worse.",
	api.EventLowered:    "The problem has eased, but it is not over.",
	api.EventRecovering: "Email is working again.",
	api.Drained:         "The last of our delayed test messages has arrived.",
	api.EventClosed:     "The incident is resolved.",
}
