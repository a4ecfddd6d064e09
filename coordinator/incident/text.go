package incident

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// noticeText words a notice of the delivery incident.
func (m *Machine) noticeText(n Notice) string {
	first := n.Onset
	if n.Kind == NoticeLasting && n.Class == api.LevelOutage {
		first = m.firstBlockage()
	}
	onset := fmt.Sprintf(" First failure at %s, %s ago.",
		first.In(m.Zone).Format("2006-01-02 15:04:05 MST"), formatSpan(first, n.When()))
	hold := fmt.Sprintf(" The incident is intermittent: mail must now flow for %s before it closes.",
		api.FormatDuration(m.holdDuration()))
	_, scope := m.describeScope(n.Scope)
	scope += m.contextText(n.Scope)
	continues := fmt.Sprintf(" This continues %s/%d.", n.Subject, n.First)

	switch n.Kind {
	case NoticeReturned:
		return scope + onset + continues + hold
	case NoticeLasting:
		if n.Epoch != n.First {
			onset += continues
		}
	case NoticeReopened:
		return scope + hold
	case NoticeScope:
		return scope + m.recoveredText()
	case NoticeRecovering:
		v := m.worstVerdict()
		works := withVerb(n.Services, "works", "work")
		return fmt.Sprintf("%s again in %d of %d regions.", works, v.Up, v.N) + downtimeText(n)
	case NoticeClosed:
		return m.closedText(n)
	}
	return scope + m.recoveredText() + onset
}

// describeScope words the services in groups with the same symptom, outages first. The headline has no
// details: "mx refuses mail, seen from 2 of 3 regions". Both begin with the parties at fault, if those are known.
func (m *Machine) describeScope(scope []api.Scope) (headline, text string) {
	groups := map[string][]api.Scope{}
	for _, s := range scope {
		if x := m.findMember(s.Service); x != nil {
			key := fmt.Sprint(s.Level == api.LevelDegraded, m.findSymptom(x).one)
			groups[key] = append(groups[key], s)
		}
	}

	var headlines, texts []string
	for _, key := range slices.Sorted(maps.Keys(groups)) {
		var services, regions, routes []string
		for _, s := range groups[key] {
			services = append(services, s.Service)
			regions = sortedSet(append(regions, s.Regions...))
			routes = sortedSet(append(routes, s.Routes...))
		}

		symptom := m.findSymptom(m.findMember(services[0]))
		short := withVerb(sortedSet(services), symptom.one, symptom.many)
		more := ""
		if len(regions) > 0 {
			all := max(len(regions), m.verdicts[services[0]].N)
			short += fmt.Sprintf(", seen from %d of %d regions", len(regions), all)
			more = " (" + strings.Join(regions, ", ") + ")"
		}
		more += m.routesClause(services, routes)
		if d := symptom.detail; d != "" {
			more += ". " + capitalize(d)
		}

		headlines = append(headlines, short)
		texts = append(texts, short+more+".")
	}

	if culprits := m.culpritTexts(scope); culprits != nil {
		return strings.Join(culprits, ". "), strings.Join(culprits, ". ") + ". " + strings.Join(texts, " ")
	}
	return strings.Join(headlines, "; "), strings.Join(texts, " ")
}

// recoveredText names the members that have left the scope.
func (m *Machine) recoveredText() (text string) {
	var working, removed []string
	for _, x := range m.s.Members {
		if !m.isWatched(x) {
			removed = append(removed, x.Service)
		} else if x.Level == "" && m.hasArrivedSinceDowntime(x.Service) {
			working = append(working, x.Service)
		}
	}

	if len(removed) > 0 {
		text += " " + withVerb(removed, "was", "were") + " taken out of the roster."
	}
	if len(working) > 0 {
		text += " " + withVerb(working, "works", "work") + " again."
	}
	return text
}

// hasArrivedSinceDowntime reports whether a quorum has had mail of a service since the newest downtime of
// any service began. Its up votes may be older.
func (m *Machine) hasArrivedSinceDowntime(service string) bool {
	var newest time.Time
	for _, d := range m.s.Downtime {
		newest = later(newest, d.From)
	}

	v := m.verdicts[service]
	return countUp(v, func(arrived time.Time) bool { return !arrived.Before(newest) }) >= v.Q
}

// symptom is what a service does wrong: a predicate for one service and for several, and an
// optional clause. It has only rough figures, because api.Tally counts the mail.
type symptom struct{ one, many, detail string }

func (s symptom) String() string { return strings.TrimSuffix("it "+s.one+"; "+s.detail, "; ") }

// findSymptom describes the known state of a member's mail at the last Step.
func (m *Machine) findSymptom(x *member) symptom {
	v := m.verdicts[x.Service]
	seen := commonVote(v)
	recent := v.Recent
	_, blocked := m.blockedUntil(x)

	s := symptom{one: "refuses mail", many: "refuse mail"}
	switch {
	case m.isLosingMail(x) && !blocked:
		deadline := api.FormatDuration(m.timing.Deadline)
		return symptom{
			one:    "accepts mail but does not deliver all of it",
			many:   "accept mail but do not deliver all of it",
			detail: shareText(recent.Lost, recent.Due) + " recent mail is missing past the deadline of " + deadline,
		}
	case v.Down == 0:
		return symptom{one: "may still fail", many: "may still fail", detail: "too few regions have seen it work yet"}
	case seen.Reason.IsDelay() && blocked:
		return symptom{
			one:    "accepts mail but does not deliver it",
			many:   "accept mail but do not deliver it",
			detail: "none sent in the last " + formatSpan(stalledSince(v), v.At) + " has arrived",
		}
	case seen.Reason.IsDelay():
		share := shareText(recent.Delayed, recent.Delayed+recent.OnTime)
		return symptom{
			one:    "delivers mail late",
			many:   "deliver mail late",
			detail: share + " mail is delayed" + delayText(max(x.Delay, recent.Delay)),
		}
	case seen.Stage == probes.StageAuth:
		s = symptom{
			one:    "refuses logins",
			many:   "refuse logins",
			detail: fmt.Sprintf("that hits %d credential domains, so check our own passwords too", v.Credentials),
		}
	case seen.Reason == vote.Unreadable:
		s = symptom{
			one:    "has mailboxes that cannot be read",
			many:   "have mailboxes that cannot be read",
			detail: "nobody knows whether mail arrives",
		}
	case seen.Reason == vote.Unreachable:
		s = symptom{one: "cannot be reached", many: "cannot be reached"}
	case seen.Reason == vote.BouncedBack && m.pathOf(x.Service) != nil: // the account that accepted it is not the service
		s = symptom{one: "has its mail returned", many: "have their mail returned"}
	case seen.Reason == vote.BouncedBack:
		s = symptom{one: "accepts mail and then bounces it", many: "accept mail and then bounce it"}
	}

	if reply := refusalText(seen); reply != "" {
		s.detail = strings.TrimSuffix(reply+"; "+s.detail, "; ")
	}
	return s
}

// delayText gives a round lower bound of the longest delay.
func delayText(longest time.Duration) string {
	if bound := cmp.Or(longest.Truncate(time.Minute), longest.Truncate(10*time.Second)); bound > 0 {
		return ", the slowest by " + api.FormatDuration(bound) + " or more"
	}
	return ""
}

// stalledSince returns since when the regions that vote down have sent mail in vain.
func stalledSince(v verdict.Verdict) time.Time {
	since := v.FirstFailure(time.Time{})
	for _, b := range v.Ballots {
		if b.IsDown() {
			since = later(since, b.Vote.Arrived)
		}
	}
	return since
}

// commonVote returns a down vote with the reason that most regions give.
func commonVote(v verdict.Verdict) (best vote.Vote) {
	count := map[vote.Reason]int{}
	most := 0
	for _, b := range v.Ballots {
		if !b.IsDown() {
			continue
		}

		count[b.Vote.Reason]++
		if count[b.Vote.Reason] > most {
			best = b.Vote
			most = count[b.Vote.Reason]
		}
	}
	return best
}

// shareText rounds a share to words, since a few dozen canaries support no more.
func shareText(part, all uint32) string {
	words := []string{"some", "some", "about a third of the", "about half of the", "most", "most", "nearly all"}
	if part == all && all > 0 {
		return "all"
	}
	return words[int(min(6, 6*float64(part)/float64(max(all, 1))+0.5))]
}

func (m *Machine) closedText(n Notice) string {
	switch {
	case !m.s.Record.Down.HasKnownRoster(m.roster):
		return "The incident is closed because the roster under which it opened is no longer known. Another opens if the trouble lasts."
	case m.isAbandoned():
		return withVerb(n.Services, "was", "were") +
			" taken out of the roster during the incident. Whether mail flows again is not known."
	}

	text := fmt.Sprintf("The incident of %s is over, %s after the first failure.",
		verdict.Names(n.Services), formatSpan(m.s.Began, n.When()))
	text += downtimeText(n)
	if m.s.Relapses > 0 && m.s.Level == api.LevelOutage {
		text += " It came back " + plural(m.s.Relapses, "once.", fmt.Sprintf("%d times.", m.s.Relapses))
	}
	return text
}

// downtimeText gives the downtime of the service that was down longest.
func downtimeText(n Notice) string {
	longest := api.LongestDowntime(n.Downtime, n.When())
	if longest == 0 {
		return ""
	}
	return " Downtime: " + plural(len(n.Services), "", "up to ") + api.FormatDuration(longest) + "."
}

// WaitingReason explains what keeps a recovering incident open: "waiting until
// 12:34 UTC for test mail that is still missing". In other states it returns "".
func (m *Machine) WaitingReason(now time.Time) string {
	if m.s.State != api.IncidentRecovering {
		return ""
	}
	if blocker := m.closeBlocker(now); blocker != "" {
		return "waiting for " + blocker
	}

	until := cmp.Or(m.s.holdSince, now).Add(m.holdDuration())
	what := "it to stay up"
	if t := m.backlogDeadline(); t.After(until) {
		until = t
		what = "test mail that is still missing" // no figure: only api.Tally counts
	}

	if !until.After(now) {
		return "waiting for the proof that it is over"
	}
	return fmt.Sprintf("waiting until %s for %s", until.Add(time.Minute-1).In(m.Zone).Format("15:04 MST"), what)
}

// episodeClosedText words the close of an episode.
func (m *Machine) episodeClosedText(n Notice) string {
	names := verdict.Names(n.Services)
	switch {
	case !slices.ContainsFunc(n.Services, func(s string) bool { return slices.Contains(m.services, s) }):
		return withVerb(n.Services, "was", "were") + " taken out of the roster."
	case n.Subject.Kind() == api.SubjectUnconfirmed:
		return "The unconfirmed trouble of " + names + " is over, or left to the quorum."
	case n.Class == api.LevelBlind:
		return "The monitor sees " + names + " again."
	case n.Class == api.LevelRoute:
		return "No route of " + names + " fails by itself any more."
	case n.Class == api.LevelChange:
		return "Nothing more has changed on the path of " + names + "."
	case n.Class == api.LevelAccount:
		return withVerb(n.Services, "accepts", "accept") + " the monitor's accounts again."
	case slices.ContainsFunc(n.Services, func(s string) bool { return m.findMember(s) != nil }):
		return fmt.Sprintf("The trouble of %s is no longer regional: see %s/%d.", names, m.Subject(), m.s.Base+m.s.First)
	}
	return withVerb(n.Services, "works", "work") + " again in all regions that can tell."
}

// episodeText words a notice of an episode. hit has the services that it hits now,
// and since is when the last of them joined.
func (m *Machine) episodeText(n Notice, hit []verdict.Verdict, since time.Time) string {
	if n.Kind == NoticeClosed {
		return m.episodeClosedText(n)
	}

	lasted := formatSpan(since, n.At)

	switch n.Class {
	case api.LevelRoute:
		var texts []string
		for _, v := range hit {
			texts = append(texts, m.routeText(v))
		}
		return strings.Join(texts, " ") + fmt.Sprintf(" This has lasted %s. Nobody is paged.", lasted)
	case api.LevelChange:
		return m.listChanges(hit) + " A quorum of regions has seen this. If it was not planned, see Change in the runbook."
	}

	var accounts []verdict.Verdict
	var places []string
	for _, v := range hit {
		accounts = append(accounts, m.accounts[v.Service])
		places = append(places, v.Service+" in "+verdict.Names(v.DownRegions()))
	}

	const advice = " Run `mailquorum check` in such a region to see what to fix."
	v := hit[0]
	names := verdict.Names(n.Services)
	refused := verdict.RefusalSummary(accounts...)
	switch {
	case n.Subject.Kind() == api.SubjectUnconfirmed:
		return fmt.Sprintf("Unconfirmed: canaries of %s have failed for %s in %s, although the controls pass there. "+
			"Too few other regions are heard to confirm it. "+
			"Check the provider, and run `mailquorum status` to see why the others are silent.",
			names, lasted, verdict.Names(heardRegions(v)))
	case n.Class == api.LevelAccount:
		return fmt.Sprintf("%s: trouble with the monitor's own account for %s: %s. This may hide an outage.",
			names, lasted, refused) + advice
	case n.Class == api.LevelRegional:
		where := strings.Join(api.Shorten(places, "%d more"), "; ")
		why := cmp.Or(v.ShortfallReason(), fmt.Sprintf("that takes %d of %d regions", v.Q, v.N))
		return fmt.Sprintf("Regional trouble for %s: %s. Nobody is paged: %s.", lasted, where, why)
	case v.CanOpenIncident():
		return fmt.Sprintf("%s fails in %d of %d regions, but the monitor cannot prove it: "+
			"they have not heard each other lately. Check the provider and the mesh.", v.Service, v.Down, v.N)
	}

	text := fmt.Sprintf("The monitor is blind for %s: for %s, only %d of %d regions can tell, and %d are needed.",
		names, lasted, v.CanTell(), v.N, v.Q)
	if outside := m.failingOutsiders(v); outside != nil {
		text += fmt.Sprintf(" No outside account works, because of trouble at %s. Add one at another provider.",
			verdict.Names(outside))
	} else if refused != "" {
		text += " Its own account is refused: " + refused + "." + advice
	} else {
		text += fmt.Sprintf(" %d abstain, and %d are silent or unsettled. Run `mailquorum status` to see why.",
			v.Abstain, v.Silent)
	}
	if v.Failing > 0 {
		text += fmt.Sprintf(" Canaries fail in %d of %d regions: check the provider too.", v.Failing, v.N)
	}
	return text
}

func heardRegions(v verdict.Verdict) (names []string) {
	for _, b := range v.Ballots {
		if b.Fresh {
			names = append(names, b.Region.Name)
		}
	}
	return names
}

// failingOutsiders names the outside providers that keep a quorum of regions from having an opinion.
func (m *Machine) failingOutsiders(v verdict.Verdict) (names []string) {
	var suspects roster.PartySet
	regions := 0
	for _, b := range v.Ballots {
		if b.Fresh && b.Vote.Reason == vote.OutsideFails {
			suspects |= b.Vote.Suspects
			regions++
		}
	}

	for _, p := range m.pathOf(v.Service).List(suspects) {
		if regions >= v.Q && p.Kind == roster.Outside {
			names = append(names, p.String())
		}
	}
	return names
}

func withVerb(names []string, one, many string) string {
	return verdict.Names(names) + " " + plural(len(names), one, many)
}

func plural(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

func formatSpan(from, to time.Time) string { return api.FormatDuration(api.DurationBetween(from, to)) }
