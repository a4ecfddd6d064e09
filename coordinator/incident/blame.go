package incident

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/probes"
)

// The parties that an incident names are a label, like its level. They are no part of its key, so they
// can change without a new page.

// pathOf returns a service's path, or nil.
func (m *Machine) pathOf(service string) *roster.Path {
	s, _ := m.roster.Service(service)
	return s.Path
}

// updateSuspects follows the parties that the regions name for a member, whose newest failure was at
// failed. A new name must last while mail keeps failing: votes that linger after a recovery name nobody.
func (m *Machine) updateSuspects(now time.Time, x *member, failed time.Time) {
	named := m.pathOf(x.Service).List(m.verdicts[x.Service].Suspects())
	if x.Suspects == nil {
		x.Suspects = named
	}
	if !slices.Equal(named, x.candidate) {
		x.candidate = named
		x.candidateSince = now
	}

	isNew := named != nil && !slices.Equal(named, x.Suspects)
	if isNew && failed.Sub(x.candidateSince) >= m.timing.suspectHold() {
		m.splitDowntime(x, named)
		x.Suspects = named
	}

	if d := m.openDowntime(x.Service); d != nil {
		d.Suspects = x.Suspects
	}
}

// Suspects returns the parties that the last Step names for a service's trouble, or for that of its routes.
// A service that is recovering has none: the votes of its routes end one after the other, and the last ones mislead.
func (m *Machine) Suspects(service string) []roster.Party {
	if x := m.findMember(service); x != nil && x.Level != "" {
		return x.Suspects
	}

	v := m.routes[service]
	isOfLastIncident := slices.Contains(m.s.Services, service) && !v.LastFailure().After(m.s.Back)
	if v.CanOpenIncident() && m.findMember(service) == nil && !isOfLastIncident {
		return m.pathOf(service).List(v.Suspects())
	}
	return nil
}

// openDowntime returns the service's downtime that still lasts, or nil.
func (m *Machine) openDowntime(service string) *api.Downtime {
	isOpen := func(d api.Downtime) bool { return d.Service == service && d.To.IsZero() }
	if i := slices.IndexFunc(m.s.Downtime, isOpen); i >= 0 {
		return &m.s.Downtime[i]
	}
	return nil
}

// splitDowntime begins a new downtime if the culprit has changed. A name that only narrows the last one, or
// corrects an early guess, holds for the downtime so far.
func (m *Machine) splitDowntime(x *member, named []roster.Party) {
	d := m.openDowntime(x.Service)
	isNarrower := !slices.ContainsFunc(named, func(p roster.Party) bool { return !slices.Contains(x.Suspects, p) })
	if d == nil || isNarrower || x.candidateSince.Sub(d.From) < m.timing.guessWindow() {
		return
	}

	d.To = x.candidateSince.UTC()
	m.s.Downtime = append(m.s.Downtime, api.Downtime{Service: x.Service, From: d.To})
}

// findings sums up the names and changes that the alert should give.
func (m *Machine) findings() string {
	var parts []string
	for _, x := range m.s.Members {
		parts = append(parts, fmt.Sprint(x.Suspects))
	}
	if m.s.WasWide {
		parts = append(parts, "all domains")
	}

	return strings.Join(slices.Concat(sortedSet(parts), m.changeTexts(m.memberServices())), " ")
}

func (m *Machine) memberServices() (services []string) {
	for _, x := range m.s.Members {
		services = append(services, x.Service)
	}
	return services
}

// siblingsOf returns the services of the same domains as these, and these.
func (m *Machine) siblingsOf(services []string) []string {
	return slices.DeleteFunc(slices.Clone(m.services), func(sibling string) bool {
		return !slices.ContainsFunc(services, func(service string) bool {
			a := m.pathOf(service)
			b := m.pathOf(sibling)
			isSameDomain := a != nil && b != nil && a.Domain == b.Domain
			return service == sibling || isSameDomain
		})
	})
}

// changeTexts words what a quorum has seen change on the paths of these services' domains.
func (m *Machine) changeTexts(services []string) (texts []string) {
	for _, service := range m.siblingsOf(services) {
		for _, c := range m.verdicts[service].Changes() {
			texts = append(texts, m.describeChange(service, c))
		}
	}
	return texts
}

func (m *Machine) describeChange(service string, c vote.Change) string {
	path := cmp.Or(m.pathOf(service), &roster.Path{})
	leadsToMailbox := func(records string) bool {
		return slices.ContainsFunc(strings.Fields(records), func(word string) bool {
			return path.Owners(strings.TrimSuffix(word, ","))&path.OfKind(roster.Mailbox) != 0
		})
	}

	text := c.Describe(path.Domain)
	gateway := path.List(path.OfKind(roster.Gateway))
	mayBypass := gateway != nil && c.Kind == vote.ChangedMX
	if mayBypass && leadsToMailbox(c.New) && !leadsToMailbox(c.Old) {
		text += " Mail now goes past " + api.FormatParties(gateway) + "."
	}
	return text
}

// culpritGroup is the mail that has the same trouble at the same parties.
type culpritGroup struct {
	verb     string
	suspects []roster.Party
	paths    []*roster.Path
}

const delayedVerb = "is delayed"

// culpritTexts says where mail stops, a clause for each group of services: "Mail to example.com stops at
// Mimecast, or where Microsoft takes it over". It skips services without a path.
func (m *Machine) culpritTexts(scope []api.Scope) (clauses []string) {
	var groups []*culpritGroup
	for _, s := range scope {
		if len(s.Suspects) == 0 || m.pathOf(s.Service) == nil {
			continue
		}

		verb := "stops"
		if s.Level == api.LevelDegraded {
			verb = delayedVerb
		} else if s.Unreadable {
			verb = "cannot be read"
		}

		i := slices.IndexFunc(groups, func(g *culpritGroup) bool {
			return g.verb == verb && slices.Equal(g.suspects, s.Suspects)
		})
		if i < 0 {
			i = len(groups)
			groups = append(groups, &culpritGroup{verb: verb, suspects: s.Suspects})
		}
		groups[i].paths = append(groups[i].paths, m.pathOf(s.Service))
	}

	for _, g := range groups {
		if text := m.wideText(g); text != "" {
			clauses = slices.Insert(clauses, 0, text)
		} else {
			clauses = append(clauses, describeMail(g.paths)+" "+g.verb+" "+describePlace(g.suspects, g.paths))
		}
	}
	return api.Shorten(clauses, "And %d more")
}

var prepositions = []struct {
	direction roster.Direction
	word      string
}{{roster.Inbound, "to"}, {roster.Outbound, "from"}, {roster.Internal, "within"}}

// describeMail names the mail on some paths: "Mail to and from example.com".
func describeMail(paths []*roster.Path) string {
	var words, domains []string
	for _, p := range prepositions {
		for _, path := range paths {
			if path.Direction == p.direction {
				words = append(words, p.word)
				domains = append(domains, path.Domain)
			}
		}
	}

	const shown = 3
	domains = sortedSet(domains)
	if len(domains) > shown+1 {
		domains = append(domains[:shown], fmt.Sprint(len(domains)-shown, " more domains"))
	}
	return "Mail " + verdict.Names(slices.Compact(words)) + " " + verdict.Names(domains)
}

// describePlace names the suspects. Mail that the gateway holds looks like mail that the next hop does not take.
func describePlace(suspects []roster.Party, paths []*roster.Path) string {
	isHandover := len(suspects) == 2 && suspects[0].Kind == roster.Gateway && suspects[1].Kind == roster.Mailbox
	isAll := func(d roster.Direction) bool {
		return !slices.ContainsFunc(paths, func(p *roster.Path) bool { return p.Direction != d })
	}

	switch {
	case isHandover && isAll(roster.Inbound):
		return fmt.Sprintf("at %s, or where %s takes it over", suspects[0], suspects[1])
	case isHandover && isAll(roster.Outbound):
		return fmt.Sprintf("at %s, or where %s hands it over", suspects[0], suspects[1])
	}
	return "at " + api.FormatParties(suspects)
}

// routesClause names the routes that fail. If those are all that the services have, it counts the outside
// accounts instead.
func (m *Machine) routesClause(services, routes []string) string {
	all := 0
	outside := 0
	for _, service := range services {
		n := 0
		for _, r := range cmp.Or(m.pathOf(service), &roster.Path{}).Routes {
			if !r.Witness {
				n++
			}
		}
		all += n
		outside = max(outside, n)
	}

	isAll := len(routes) == all
	switch {
	case len(routes) == 0, !isAll && len(routes) > api.MaxListed, isAll && outside == 1:
		return ""
	case !isAll:
		return ", on " + plural(len(routes), "route ", "routes ") + verdict.Names(routes)
	case outside == 2:
		return ", with both outside accounts"
	}
	return ", with all outside accounts"
}

// contextText says what else is known about the domains of a scope: which of their mail works, and what has changed.
func (m *Machine) contextText(scope []api.Scope) (text string) {
	var hit, working []string
	isMXUnchanged := false
	for _, s := range scope {
		hit = append(hit, s.Service)
		isMXUnchanged = isMXUnchanged || m.verdicts[s.Service].IsMXUnchanged()
	}

	siblings := m.siblingsOf(hit)
	for _, p := range prepositions {
		ofDirection := slices.DeleteFunc(slices.Clone(siblings), func(s string) bool {
			return m.pathOf(s) == nil || m.pathOf(s).Direction != p.direction
		})
		isInDoubt := slices.ContainsFunc(ofDirection, func(s string) bool { return !m.worksSinceOnset(s) })
		if len(ofDirection) > 0 && !isInDoubt {
			working = append(working, string(p.direction))
		}
	}

	if len(working) > 0 {
		text = " " + capitalize(verdict.Names(working)) + " mail " + plural(len(working), "works.", "work.")
	}

	for _, change := range m.changeTexts(hit) {
		text += " " + change
	}
	if isMXUnchanged {
		text += " The MX records are unchanged."
	}
	return text
}

// worksSinceOnset reports whether mail of a service that was sent during the incident has arrived in a quorum.
func (m *Machine) worksSinceOnset(service string) bool {
	v := m.verdicts[service]
	arrived := countUp(v, func(arrived time.Time) bool { return arrived.After(m.s.Onset) })
	return v.N > 0 && arrived >= v.Q && m.findMember(service) == nil
}

// countUp returns how many regions vote up with a newest arrival that isRecent accepts.
func countUp(v verdict.Verdict, isRecent func(arrived time.Time) bool) (n int) {
	for _, b := range v.Ballots {
		if b.Fresh && b.Vote.Opinion == vote.Up && isRecent(b.Vote.Arrived) {
			n++
		}
	}
	return n
}

// refusalText gives a server's reply: "the server mx1.example.net replies 554 5.7.1 listed". It returns "" without one.
func refusalText(v vote.Vote) string {
	reply := cmp.Or(v.Reply, verdict.ReplyCode(v))
	if reply == "" {
		return ""
	}

	text := strings.TrimSpace("the server "+v.Remote) + " replies " + strings.TrimRight(reply, ".")
	if v.Reason == vote.BouncedBack && v.Code == 0 { // no server was asked, as when a name does not resolve
		text = "the bounce says " + strings.TrimRight(reply, ".")
	}
	if probes.CitesBlocklist(reply) {
		return "the sending side is on a blocklist: " + text
	}
	return text
}

// routeText words the trouble of some routes of a service, which a quorum sees.
func (m *Machine) routeText(v verdict.Verdict) string {
	seen := commonVote(v)
	what := "is not delivered, or late,"
	switch seen.Reason {
	case vote.Junked:
		what = "lands in the junk folder"
	case vote.Unreachable:
		what = "cannot be submitted"
	case vote.Unreadable:
		what = "cannot be read"
	case vote.Refused, vote.BouncedBack:
		what = "is refused"
	}

	routes := plural(len(seen.Routes), "route ", "routes ") + verdict.Names(seen.Routes)
	text := "Mail of " + v.Service + " " + what + " on " + routes
	if suspects := m.pathOf(v.Service).List(v.Suspects()); suspects != nil {
		names := api.FormatParties(suspects)
		if suspects[len(suspects)-1].Kind == roster.Outside { // each answers for its own route
			names = strings.Replace(names, " or ", " and ", 1)
		}
		text = "Trouble at " + names + ": mail" + strings.TrimPrefix(text, "Mail")
	}

	if reply := refusalText(seen); reply != "" {
		text += "; " + reply
	}
	return text + "."
}

func capitalize(s string) string { return strings.ToUpper(s[:1]) + s[1:] }
