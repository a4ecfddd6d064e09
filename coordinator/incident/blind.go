package incident

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/instant"
	"mailquorum/internal/wording"
)

// This file gives new trouble an alert of its own, while an earlier alert that the monitor cannot test is open. Those
// can stay open for days, so this is the only kind of which a provider can have several incidents at a time.
//
// For example, one domain's password expires on Monday, and another's on Tuesday. Each is an incident that wakes the
// domain's team, names its own password, and is resolved when its own mail arrives.

// listEpisodes returns the open episodes of a kind, and the newest even if it is closed. That one comes last.
func (s *state) listEpisodes(kind api.SubjectKind) []*episode {
	if kind == api.SubjectBlind {
		return append(slices.Clone(s.OlderBlind), s.Episodes[kind])
	}
	return []*episode{s.Episodes[kind]}
}

// findEpisode returns the open episode of a kind that is about a service, or nil.
func (m *Machine) findEpisode(kind api.SubjectKind, service string) *episode {
	for _, e := range m.s.listEpisodes(kind) {
		if e.has(m.situation, service) {
			return e
		}
	}
	return nil
}

// findOpenEpisode returns the episode of a kind that has a number, or nil if that is not open.
func (m *Machine) findOpenEpisode(kind api.SubjectKind, epoch uint64) *episode {
	for _, e := range m.s.listEpisodes(kind) {
		if e.isOpen() && e.Epoch == epoch {
			return e
		}
	}
	return nil
}

// has reports whether the episode is open, and is about a service. It no longer is once that has been well for
// troubleMemory, while the trouble of others has gone on.
func (e *episode) has(w *situation, service string) bool {
	since, isWell := e.WellSince[service]
	return slices.Contains(e.Services, service) && (!isWell || w.now.Sub(since) <= w.timing.Scale(troubleMemory))
}

// updateBlindEpisodes divides the services among the open "cannot test" incidents, and updates each. The services that
// belong to none may open the next.
func (m *Machine) updateBlindEpisodes(kind *episodeKind) (out []Transition) {
	open := slices.DeleteFunc(m.s.listEpisodes(kind.name), func(e *episode) bool { return !e.isOpen() })
	services := map[*episode][]string{}
	for _, service := range m.services {
		e := m.findEpisode(kind.name, service)
		if e == nil && open != nil && m.IsBlind(service) {
			e = m.chooseBlindEpisode(open, m.verdict(service))
		}
		services[e] = append(services[e], service)
	}

	for _, e := range open {
		out = append(out, e.update(m, kind, services[e])...)
		e.recordWell(m, kind)
	}
	m.s.OlderBlind = slices.DeleteFunc(m.s.OlderBlind, func(e *episode) bool { return !e.isOpen() })

	newest := m.s.Episodes[kind.name]
	next := newest
	if newest.isOpen() {
		next = &episode{Epoch: max(newest.Epoch, newest.Skipped)}
	}
	opening := next.update(m, kind, services[nil])
	if opening != nil && next != newest {
		next.Since, newest.Since = newest.Since, nil
		m.s.OlderBlind = append(m.s.OlderBlind, newest)
		m.s.Episodes[kind.name] = next
	}

	m.updateBlindSpots(opening != nil)
	return append(out, opening...)
}

// recordWell records since when each of the episode's services has been well.
func (e *episode) recordWell(m *Machine, kind *episodeKind) {
	for _, service := range e.Services {
		switch {
		case !e.has(m.situation, service):
		case !kind.condition(m, m.verdict(service)).isOver:
			delete(e.WellSince, service)
		case e.WellSince == nil:
			e.WellSince = map[string]time.Time{service: m.now}
		default:
			e.WellSince[service] = cmp.Or(e.WellSince[service], m.now)
		}
	}
}

// chooseBlindEpisode returns the open incident that a service joins, or nil if its trouble is new.
func (m *Machine) chooseBlindEpisode(open []*episode, v *verdict.Verdict) *episode {
	var watched *episode
	for _, e := range open {
		watchEnd := cmp.Or(e.Opened, e.Onset).Add(m.timing.Scale(attentionSpan))
		explains := func(service string) bool {
			return e.has(m.situation, service) && m.mayExplain(m.lastBlindSpot(service).Cause, v, watchEnd)
		}
		if slices.ContainsFunc(e.Services, explains) {
			return e
		}
		if !m.blindSince(v.Service).After(watchEnd) {
			watched = e
		}
	}
	return watched
}

// mayExplain reports whether a cause that people were told of may be why a service cannot be tested. The same cause
// does, unless it is only a bounce in the same words. Otherwise the service's mail must not have worked after a time,
// since domains wait long for their turn, and the causes must be related: one fault can look different in each
// direction, and a provider can refuse each domain's account in the same way.
func (m *Machine) mayExplain(told wording.BlindCause, v *verdict.Verdict, after time.Time) bool {
	var unknown wording.BlindCause
	cause := m.lastBlindSpot(v.Service).Cause
	if told == cause && told != unknown && told.Bounce == "" {
		return true
	}

	cause.Account = told.Account
	isUnknown := told == unknown || m.lastBlindSpot(v.Service).Cause == unknown
	isRelated := isUnknown || told == cause || m.dependsOn(*m.service(v.Service), told)
	return isRelated && !m.lastWorked(v).After(after)
}

// blindSince returns since when the monitor cannot test a service, or now if that is not recorded yet.
func (m *Machine) blindSince(service string) time.Time {
	return cmp.Or(m.s.Episodes[api.SubjectBlind].Since[service], m.now)
}

// lastWorked returns when the newest of a service's own canaries was sent that has arrived, before the monitor could no
// longer test it. A later one may show the repair, and says nothing about when the trouble began.
func (m *Machine) lastWorked(v *verdict.Verdict) (sent time.Time) {
	for _, b := range v.Ballots {
		if b.Vote.Arrived.Before(m.blindSince(v.Service)) {
			sent = instant.Max(sent, b.Vote.Arrived)
		}
	}
	return sent
}
