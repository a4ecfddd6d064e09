// Package terms keeps the configurations that were in force over time, and works out what depends on them: the
// incidents as people see them, and the SLA accounts of a month. It is pure, so all coordinators get the same figures.
package terms

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"mailquorum/coordinator/records/sla"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/roster"
)

// Configuration is the file of some time, as far as figures depend on it. The history keeps each as JSON,
// so that a minute is judged by the configuration of its time.
type Configuration struct {
	From    time.Time           `json:"From"` // when a coordinator first ran it
	Roster  *roster.Roster      `json:"Roster"`
	Rules   map[string]sla.Rule `json:"Rules"` // by provider
	Windows []Window            `json:"Windows"`
}

// Terms is a Configuration in the compact form in which it stays in memory. A Pool makes it. Its parts are shared,
// and must not be changed.
type Terms struct {
	From    time.Time
	Rules   map[string]sla.Rule
	Windows []Window

	roster *sharedRoster
}

// IsSame reports whether two terms differ at most in From.
func (t Terms) IsSame(other Terms) bool {
	return t.roster.hash == other.roster.hash &&
		bytes.Equal(encode(t.Rules), encode(other.Rules)) &&
		bytes.Equal(encode(t.Windows), encode(other.Windows))
}

// IntervalOf returns the time between a service's scheduled canaries, as roster.Roster.IntervalOf does.
func (t Terms) IntervalOf(service string) time.Duration {
	s, _ := t.roster.findService(service)
	return cmp.Or(s.Interval, t.roster.rest.IntervalOf())
}

// PathOf returns the path of a service, or nil for a single route and for a service that these terms lack.
func (t Terms) PathOf(service string) *roster.Path {
	s, _ := t.roster.findService(service)
	return s.Path
}

// Log is all terms, oldest first. The first also holds before its time. It must not be empty.
type Log []Terms

// NewLog sorts the terms by their time, in place.
func NewLog(all []Terms) Log {
	slices.SortFunc(all, func(a, b Terms) int { return a.From.Compare(b.From) })
	return all
}

// indexAt returns the index of the terms in force at t.
func (l Log) indexAt(t time.Time) int {
	i := len(l) - 1
	for i > 0 && l[i].From.After(t) {
		i--
	}
	return i
}

// At returns the terms in force at t.
func (l Log) At(t time.Time) Terms { return l[l.indexAt(t)] }

// RosterOf returns the roster under which an incident opened, with the services that it has hit since. If it is
// inferred for whole groups, those are all that were added while it lasted.
func (l Log) RosterOf(in api.Incident) *roster.Roster {
	first := l.indexAt(in.Opened)
	ro := l[first].roster.expand()
	isMissing := func(service string) bool { return ro.ServiceIndex(service) < 0 }
	for _, later := range l[first+1:] {
		mayBeInferred := in.DomainCount > 0 && (in.Closed.IsZero() || later.From.Before(in.Closed))
		if !mayBeInferred && !slices.ContainsFunc(in.Services, isMissing) {
			break
		}

		for _, s := range later.roster.services {
			if name := s.rest.Name; isMissing(name) && (mayBeInferred || slices.Contains(in.Services, name)) {
				ro.Services = append(ro.Services, s.expand())
			}
		}
	}
	return ro
}

// ListPeers returns the other services of a service's group, as roster.Roster.Groups has it.
func (t Terms) ListPeers(service string) (peers []string) {
	ro := t.roster.expand()
	own := ro.ServiceIndex(service)
	for _, group := range ro.Groups() {
		if at := slices.Index(group, own); at >= 0 {
			for _, i := range slices.Delete(group, at, at+1) {
				peers = append(peers, ro.Services[i].Name)
			}
		}
	}
	return peers
}

// FindMoves returns, for each service that has got another gateway or mailbox provider, when that last happened.
func (l Log) FindMoves() map[string]time.Time {
	moves := map[string]time.Time{}
	paths := map[string]*roster.Path{}
	for _, t := range l {
		for _, s := range t.roster.services {
			name, path := s.rest.Name, s.rest.Path
			old, isKnown := paths[name]
			if isKnown && old != path && !slices.Equal(old.MailProviders(), path.MailProviders()) {
				moves[name] = t.From
			}
			paths[name] = path
		}
	}
	return moves
}

// Between returns the terms that were in force in [from, to).
func (l Log) Between(from, to time.Time) Log {
	first := l.indexAt(from)
	return l[first : max(first, l.indexAt(to.Add(-time.Nanosecond)))+1]
}

// Services returns each service once, as the newest terms have it. Those that were removed come last.
func (l Log) Services() (all []roster.Service) {
	seen := map[string]bool{}
	for _, t := range slices.Backward(l) {
		for _, s := range t.roster.services {
			if !seen[s.rest.Name] {
				seen[s.rest.Name] = true
				all = append(all, s.expand())
			}
		}
	}
	return all
}

// ruleOf returns a provider's rule for the month that begins at a time. That is the rule at the month's end, unless a later
// one names this month or an earlier as its first. corrected is then when that was entered. If none promised anything until
// the month's end, it is the first that does: people enter a contract's terms when they first need a report.
func (l Log) ruleOf(provider string, begin time.Time) (_ sla.Rule, corrected time.Time) {
	month, end := begin.Format("2006-01"), l.indexAt(begin.AddDate(0, 1, 0))
	for i := len(l) - 1; i > end; i-- {
		rule := l[i].Rules[provider]
		if rule.Since == "" || rule.Since > month {
			continue
		}

		for i > end && bytes.Equal(encode(l[i-1].Rules[provider]), encode(rule)) {
			i--
		}
		if i > end {
			corrected = l[i].From
		}
		return rule, corrected
	}

	earlier := slices.Clone(l[:end+1])
	slices.Reverse(earlier)
	for _, other := range slices.Concat(earlier, l[end+1:]) {
		if rule := other.Rules[provider]; rule.Since <= month && (rule.Promise > 0 || rule.Since != "") {
			return rule, corrected
		}
	}
	if rule, ok := l[end].Rules[provider]; ok && rule.Since <= month {
		return rule, corrected
	}
	return sla.PlainRule(), corrected
}

// countQuorum returns how many regions make a quorum for a service.
func (t Terms) countQuorum(service string) int {
	s, _ := t.roster.findService(service)
	ro := t.roster.rest
	ro.Services = []roster.Service{s}
	return quorum.For(&ro, service).Size()
}

// listWatches returns how a service was monitored under each of the terms.
func (l Log) listWatches(service string) (all []watch) {
	for _, t := range l {
		s, exists := t.roster.findService(service)
		all = append(all, watch{t.From, s, exists})
	}
	return all
}

// watch is how a service was monitored from some time on.
type watch struct {
	from    time.Time
	service roster.Service
	exists  bool
}
