package incident

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
)

// HasStandingResult reports whether a canary of the service has arrived lately in some region. For a
// domain that takes turns that stands until its next turn, and so does the wait for its first.
func (m *Machine) HasStandingResult(v verdict.Verdict) bool {
	if s, _ := m.roster.Service(v.Service); !s.TakesTurns() {
		return v.HasArrivals(m.timing.resultLifetime())
	}

	awaitsFirstTurn := countReason(v, vote.Starting) >= v.Q
	return awaitsFirstTurn || v.HasArrivals(m.roster.IntervalOf(v.Service)+m.timing.Interval)
}

// wideOutage is one that hits all domains that take turns at some parties, in one direction. The regions
// confirm it on a few: see docs/design/turns.md.
type wideOutage struct {
	suspects []roster.Party
	tried    []string // the members that show it
	inferred []string // the services that have not joined the incident
}

// minTried is how many domains must fail before the others are taken to.
const minTried = 2

// updateWideOutages finds the outages that hit all domains.
func (m *Machine) updateWideOutages() {
	m.wide = nil
	seen := map[string]bool{}
	for _, x := range m.s.Members {
		s, _ := m.roster.Service(x.Service)
		if x.Level != api.LevelOutage || x.Suspects == nil || !s.TakesTurns() {
			continue
		}

		key := fmt.Sprint(s.Path.Direction, x.Suspects)
		if seen[key] {
			continue
		}
		seen[key] = true

		if w := m.inferOutage(s.Path.Direction, x.Suspects); len(w.tried) >= minTried {
			m.wide = append(m.wide, w)
			m.s.WasWide = true
		}
	}
}

// inferOutage looks at the services that cross the suspects. A member counts as tried if no mail of
// any of them has arrived since it went down.
func (m *Machine) inferOutage(direction roster.Direction, suspects []roster.Party) wideOutage {
	var alike []string
	for _, s := range m.roster.Services {
		isAlike := s.Provider == m.s.Record.Provider && s.Path != nil && s.Path.Direction == direction
		if isAlike && s.TakesTurns() && len(s.Path.List(s.Path.SetOf(suspects...))) == len(suspects) {
			alike = append(alike, s.Name)
		}
	}

	w := wideOutage{suspects: suspects}
	arrived := m.newestArrival(alike)
	for _, service := range alike {
		switch x := m.findMember(service); {
		case x == nil || x.Level == "":
			w.inferred = append(w.inferred, service)
		case x.Level == api.LevelOutage && x.Onset.After(arrived) && slices.Equal(x.Suspects, suspects):
			w.tried = append(w.tried, service)
		}
	}
	return w
}

// newestArrival returns since when a quorum of regions has had no mail of these services arrive.
func (m *Machine) newestArrival(services []string) time.Time {
	byRegion := map[string]time.Time{}
	quorum := 0
	for _, service := range services {
		v := m.verdicts[service]
		quorum = v.Q
		for _, b := range v.Ballots {
			if b.Fresh {
				byRegion[b.Region.Name] = later(byRegion[b.Region.Name], b.Vote.Arrived)
			}
		}
	}

	times := slices.SortedFunc(maps.Values(byRegion), time.Time.Compare)
	if len(times) == 0 {
		return time.Time{}
	}
	return times[min(quorum, len(times))-1]
}

// wideOutages returns those of the open incident.
func (m *Machine) wideOutages() []wideOutage {
	if !m.IsOpen() {
		return nil
	}
	return m.wide
}

// inferredServices implements Notice.Inferred.
func (m *Machine) inferredServices() (inferred map[string][]string) {
	for _, w := range m.wideOutages() {
		if inferred == nil {
			inferred = map[string][]string{}
		}
		for _, service := range w.tried {
			inferred[service] = w.inferred
		}
	}
	return inferred
}

// wasPagedAsInferred reports whether a member only shows an outage of all domains that has paged already.
func (m *Machine) wasPagedAsInferred(x *member) bool {
	hasPaged := func(service string) bool { return m.findMember(service).Page > 0 }
	return x.Page == 0 && slices.ContainsFunc(m.wideOutages(), func(w wideOutage) bool {
		return slices.Contains(w.tried, x.Service) && slices.ContainsFunc(w.tried, hasPaged)
	})
}

// inferredState is ServiceState for a service that has no outage of its own.
func (m *Machine) inferredState(service string) (api.State, string) {
	for _, w := range m.wideOutages() {
		if slices.Contains(w.inferred, service) {
			return api.Down, fmt.Sprintf("inferred, because mail stops at %s for all %d domains tried",
				api.FormatParties(w.suspects), len(w.tried))
		}
	}
	return "", ""
}

// wideText words the outage of a group if it hits all domains: "Mimecast refuses mail for all 5 domains
// tried, of 100". It returns "" otherwise.
func (m *Machine) wideText(g *culpritGroup) string {
	var tried, all []string
	isRefused := len(g.suspects) == 1
	for _, w := range m.wideOutages() {
		if g.verb == delayedVerb || !slices.Equal(w.suspects, g.suspects) {
			continue
		}

		for _, service := range slices.Concat(w.tried, w.inferred) {
			all = append(all, m.pathOf(service).Domain)
		}
		reason := commonVote(m.verdicts[w.tried[0]]).Reason
		if reason != vote.Refused && reason != vote.BouncedBack {
			isRefused = false
		}
	}
	if all == nil {
		return ""
	}

	for _, path := range g.paths {
		tried = append(tried, path.Domain)
	}

	count := fmt.Sprintf(" for all %d domains tried, of %d", len(sortedSet(tried)), len(sortedSet(append(all, tried...))))
	if isRefused {
		return capitalize(g.suspects[0].String()) + " refuses mail" + count
	}
	return "Mail " + g.verb + " " + describePlace(g.suspects, g.paths) + count
}
