package incident

import (
	"cmp"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// This file tracks why the monitor cannot test a service, so that one cause wakes once, however many providers it hits.

// BlindSpot is a time in which one cause has kept the monitor from testing a service.
type BlindSpot struct {
	Service string             `json:"Service"`
	Cause   wording.BlindCause `json:"Cause"`
	Since   time.Time          `json:"Since"`           // when the cause joined the incident, or zero if that opened with it
	Until   time.Time          `json:"Until"`           // the last step at which it held
	Epoch   uint64             `json:"Epoch,omitempty"` // of the incident that its service has joined, or zero until then

	// ListBlindSpots fills these in.
	Alert     api.AlertID `json:"-"`
	IsCurrent bool        `json:"-"`
	Confirmed time.Time   `json:"-"` // when the incident began, or a test message last failed
	Worked    time.Time   `json:"-"` // when the last test message was sent that arrived before the trouble
}

// ListBlindSpots returns those of the provider's open "cannot test" incidents, and of the newest even if it has closed.
func (m *Machine) ListBlindSpots() (spots []BlindSpot) {
	subject := api.NewSubject(api.SubjectBlind, m.provider)
	for _, s := range m.s.BlindSpots {
		e := cmp.Or(m.findOpenEpisode(api.SubjectBlind, s.Epoch), m.s.Episodes[api.SubjectBlind])
		if !e.isOpen() {
			s.Until = instant.Min(s.Until, e.OverSince)
		}
		s.Alert = api.AlertID{Cluster: m.roster.Cluster, Subject: subject, Epoch: cmp.Or(s.Epoch, e.Epoch)}
		s.IsCurrent = s.Until.Equal(m.now) && e.has(m.situation, s.Service)
		s.Confirmed = e.Onset

		v := m.verdict(s.Service)
		s.Worked = m.lastWorked(v)
		hasArrived := func(b *verdict.Ballot) bool { return !b.Vote.Arrived.Before(v.Tested) }
		if v.ResultDue.IsZero() && v.Count(hasArrived) == 0 {
			s.Confirmed = instant.Max(s.Confirmed, v.Tested)
		}
		spots = append(spots, s)
	}
	return spots
}

// causePeriod is how often a cause is looked for anew. Reading the servers' replies costs too much for each step.
const causePeriod = 30 * time.Second

// updateBlindSpots records the present causes, after the incidents have been updated. If a new one has opened, it
// forgets the past causes, except those of the older incidents that are still open.
func (m *Machine) updateBlindSpots(hasOpened bool) {
	for _, service := range m.services {
		if !m.IsBlind(service) {
			continue
		}
		last := m.lastBlindSpot(service)
		cause := last.Cause
		if hasOpened || last.Until.Before(m.now.Truncate(m.timing.Scale(causePeriod))) {
			cause = cmp.Or(m.findBlindCause(m.verdict(service)), cause)
		}
		m.extendBlindSpot(service, cause)
	}

	if hasOpened {
		isOfOlder := func(s BlindSpot) bool {
			return slices.ContainsFunc(m.s.OlderBlind, func(e *episode) bool { return e.has(m.situation, s.Service) })
		}
		isPast := func(s BlindSpot) bool { return !s.Until.Equal(m.now) && !isOfOlder(s) }
		m.s.BlindSpots = slices.DeleteFunc(m.s.BlindSpots, isPast)
		for i, s := range m.s.BlindSpots {
			if !isOfOlder(s) {
				m.s.BlindSpots[i].Since = time.Time{}
			}
		}
	}

	for i, s := range m.s.BlindSpots {
		if e := m.findEpisode(api.SubjectBlind, s.Service); e != nil && (s.Epoch == 0 || s.Until.Equal(m.now)) {
			m.s.BlindSpots[i].Epoch = e.Epoch
		}
	}
}

// extendBlindSpot records that a cause holds now. One that was over for Timing.Blind, while this coordinator ran,
// begins anew: an alert from before does not tell of that.
func (m *Machine) extendBlindSpot(service string, cause wording.BlindCause) {
	isRecent := func(s BlindSpot) bool {
		return s.Cause == cause && m.now.Sub(instant.Max(s.Until, m.running)) <= m.timing.Blind
	}
	if !slices.ContainsFunc(m.s.BlindSpots, isRecent) {
		m.s.BlindSpots = slices.DeleteFunc(m.s.BlindSpots, func(s BlindSpot) bool { return s.Cause == cause })
	}

	since := m.now
	for i, s := range m.s.BlindSpots {
		switch {
		case s.Cause == cause && s.Service == service:
			m.s.BlindSpots[i].Until = m.now
			return
		case s.Cause == cause:
			since = s.Since
		}
	}
	m.s.BlindSpots = append(m.s.BlindSpots, BlindSpot{Service: service, Cause: cause, Since: since, Until: m.now})
}

// lastBlindSpot returns the newest of a service's present trouble, or the zero value. Its cause stands while the
// ballots show none, as they do after a repair or a reboot until the service's next turn.
func (m *Machine) lastBlindSpot(service string) (last BlindSpot) {
	newest := m.s.Episodes[api.SubjectBlind].Since[service]
	if e := m.findEpisode(api.SubjectBlind, service); e != nil {
		newest = e.Onset
	}

	for _, s := range m.s.BlindSpots {
		if s.Service == service && !s.Until.Before(newest) {
			last, newest = s, s.Until
		}
	}
	return last
}

// findBlindCause returns the cause that a verdict shows, or the zero value.
func (w *situation) findBlindCause(v *verdict.Verdict) wording.BlindCause {
	u := w.untestable([]*verdict.Verdict{v})
	isWorking := func(b *verdict.Ballot) bool { return b.Fresh && b.Vote.Opinion != vote.Abstain }
	failsOutside := func(b *verdict.Ballot) bool { return b.Vote.Reason == vote.OutsideFails }
	byRegions := func(a, b wording.AccountRefusal) int { return len(a.Regions) - len(b.Regions) }

	switch {
	case u.CannotReceive:
		return wording.BlindCause{IsPort25: true}
	case !v.IsMajority(isWorking):
		return wording.BlindCause{IsHosts: true}
	case u.FailingOutside != nil, u.Refusals == nil && v.Count(failsOutside) > 0:
		cause := wording.BlindCause{Provider: nameCrossed(w.service(v.Service).Path, roster.Outside)}
		if u.Refused != nil && u.Refused[0].Cause.Reason == vote.BouncedBack {
			return cause.WithBounce(u.Refused[0].Cause.Reply)
		}
		return cause
	case u.Refusals != nil:
		return slices.MaxFunc(u.Refusals, byRegions).Cause()
	case u.Obstacle != nil:
		return u.Obstacle.Cause()
	}
	return wording.BlindCause{}
}

// nameCrossed names the providers of a kind that a path's mail crosses, whatever their order in the file.
func nameCrossed(path *roster.Path, kind roster.ProviderKind) string {
	if path == nil {
		return ""
	}

	var names []string
	for _, p := range path.List(path.OfKind(kind) & path.Crossed()) {
		names = append(names, p.String())
	}
	return wording.And(sortedSet(names))
}

// dependsOn reports whether a cause keeps the monitor from testing a service. It goes by the configuration, because
// domains take turns, and many have not been tried yet when the alert is sent.
func (w *situation) dependsOn(s roster.Service, cause wording.BlindCause) bool {
	switch outside := nameCrossed(s.Path, roster.Outside); {
	case cause.Account != "":
		return !slices.ContainsFunc(s.Routes, func(r roster.Route) bool {
			ends := w.Contacts.Routes[r.Name]
			return ends.From != cause.Account && ends.To != cause.Account
		})
	case cause.Provider != "":
		return outside == cause.Provider
	case cause.IsPort25:
		return outside == "" && nameCrossed(s.Path, roster.Monitor) != ""
	}
	return cause.IsHosts
}

// countDependents counts the domains that depend on what has failed, besides those that an alert is about.
func (w *situation) countDependents(cause wording.BlindCause, hit []*verdict.Verdict) int {
	domains := map[string]bool{}
	for _, s := range w.roster.Services {
		if w.dependsOn(s, cause) {
			domains[w.flowOf(s.Name).Domain] = true
		}
	}
	for _, v := range hit {
		delete(domains, w.flowOf(v.Service).Domain)
	}
	return len(domains)
}

// describeBlindness returns the "cannot test" alert as it is sent. It leads with the cause that the fewest other
// domains share, since another alert may have told of the rest.
func (m *Machine) describeBlindness(kind *episodeKind, e *episode, s survey) (wording.Notification, vote.Table, bool) {
	var causes []wording.BlindCause
	dependents := map[wording.BlindCause]int{}
	for _, v := range s.hit {
		if cause := m.lastBlindSpot(v.Service).Cause; !slices.Contains(causes, cause) {
			causes = append(causes, cause)
			dependents[cause] = m.countDependents(cause, s.hit)
		}
	}
	slices.SortStableFunc(s.hit, func(a, b *verdict.Verdict) int {
		return dependents[m.lastBlindSpot(a.Service).Cause] - dependents[m.lastBlindSpot(b.Service).Cause]
	})

	text := m.episodeText(kind, e, s)
	for _, cause := range causes {
		text = text.WithDependents(cause, dependents[cause])
	}
	return text, m.episodeVotes(kind, s), true
}
