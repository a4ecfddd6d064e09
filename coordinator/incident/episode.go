package incident

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

// episode is an incident without a certificate: each coordinator sees it by itself.
// A provider has one of each kind, however many of its services it hits.
type episode struct {
	Epoch    uint64
	Onset    time.Time
	Services []string // that it has hit; empty while it is not open
	Notes    []string // that it has told: see condition
	hold

	since     map[string]time.Time // by service: since when the trouble lasts
	overSince time.Time            // since when all is well, also after the close
}

func (e *episode) isOpen() bool { return len(e.Services) > 0 }

func (e *episode) endedCount() uint64 {
	if e.isOpen() {
		return e.Epoch - 1
	}
	return e.Epoch
}

// maxSkip bounds the epochs that are taken from another coordinator, so that a liar cannot overflow them.
const maxSkip = 1 << 40

// skipTo adopts another coordinator's count.
func (e *episode) skipTo(ended uint64) {
	if !e.isOpen() && ended <= maxSkip {
		e.Epoch = max(e.Epoch, ended)
	}
}

// relapse records that trouble is back. Later than Timing.Reopen after the last, it is new trouble.
func (e *episode) relapse(at time.Time, t timing) {
	if lull := at.Sub(e.overSince); lull < t.Reopen {
		e.countRelapse(lull, t)
	} else {
		e.hold = hold{}
	}
	e.overSince = time.Time{}
}

// condition is one service's state with regard to an episode. If neither holds nor over is set, the
// state is unknown.
type condition struct {
	verdict     verdict.Verdict
	holds, over bool
	wait        time.Duration // how long it must hold
	notes       []string      // the episode is announced again for each new one
}

// SkipAlert keeps this machine from giving an episode the key of an alert that another coordinator has opened.
// It does so for delivery incidents only if the whole monitor has forgotten them: see Base.
func (m *Machine) SkipAlert(alert api.AlertID) {
	if alert.Subject == m.Subject() && m.s.Record.Opened == 0 && alert.Epoch <= maxSkip {
		m.s.Base = max(m.s.Base, alert.Epoch)
	}

	kinds := []api.SubjectKind{ // in the order of state.episodes
		api.SubjectBlind, api.SubjectRegional, api.SubjectAccount, api.SubjectRoute, api.SubjectChange,
	}
	if i := slices.Index(kinds, alert.Subject.Kind()); i >= 0 {
		m.s.episodes()[i].skipTo(alert.Epoch)
	}
}

func (m *Machine) updateEpisodes(now time.Time) []Notice {
	return slices.Concat(
		m.updateEpisode(now, &m.s.Regional, api.SubjectRegional, m.regionalCondition),
		m.updateEpisode(now, &m.s.Blind, api.SubjectBlind, m.blindCondition),
		m.updateEpisode(now, &m.s.Unconfirmed, api.SubjectUnconfirmed, m.unconfirmedCondition),
		m.updateEpisode(now, &m.s.Account, api.SubjectAccount, m.accountCondition),
		m.updateEpisode(now, &m.s.Route, api.SubjectRoute, m.routeCondition),
		m.updateEpisode(now, &m.s.Change, api.SubjectChange, m.changeCondition))
}

// regionalCondition holds while a minority votes down. A delivery incident ends it.
func (m *Machine) regionalCondition(service string) condition {
	v := m.verdicts[service]
	inferred, _ := m.inferredState(service) // one region may have tried a domain that the others have not
	isHit := m.findMember(service) != nil || inferred != ""
	return condition{
		verdict: v,
		holds:   v.State == verdict.Regional && !isHit,
		over:    v.State == verdict.Up || isHit,
		wait:    m.timing.Regional,
	}
}

// blindCondition holds while IsBlind does. It pages sooner if canaries keep failing in a quorum of
// regions, unless an outage has paged already.
func (m *Machine) blindCondition(service string) condition {
	v := m.verdicts[service].WithAccountTrouble(m.accounts[service])
	c := condition{verdict: v, holds: m.IsBlind(service), wait: m.timing.Blind}
	c.over = !c.holds

	isOutage := m.findMember(service) != nil && m.s.Level == api.LevelOutage
	isFailing := c.holds && !isOutage && v.Failing >= v.Q
	since := m.failingSince[service]
	keepsFailing := hasLasted(&since, v.At, isFailing, m.timing.blindWhileFailing())
	m.failingSince[service] = since

	switch {
	case keepsFailing:
		c.wait = 0
	case countReason(m.accounts[service], vote.OwnAccount) >= v.Q && m.timing.Blind > m.timing.Linger:
		c.wait = m.timing.blindWhileRefused() // a long interval has made Timing.Blind long, and has passed already
	}
	return c
}

// countReason returns how many regions give that reason in a fresh report.
func countReason(v verdict.Verdict, reason vote.Reason) (n int) {
	for _, b := range v.Ballots {
		if b.Fresh && b.Vote.Reason == reason {
			n++
		}
	}
	return n
}

// unconfirmedCondition holds while IsUnconfirmed does.
func (m *Machine) unconfirmedCondition(service string) condition {
	s, _ := m.roster.Service(service)
	holds := m.IsUnconfirmed(service)
	return condition{verdict: m.verdicts[service], holds: holds, over: !holds, wait: max(m.timing.Blind, s.For)}
}

// IsBlind reports whether a quorum of regions is heard, but could not declare an outage of the service,
// and no canary arrives. A monitor of one region is not blind while its own network fails: it would
// page just when that is back.
func (m *Machine) IsBlind(service string) bool {
	v := m.verdicts[service].WithAccountTrouble(m.accounts[service])
	isOffline := v.N == 1 && v.Ballots[0].Vote.Reason == vote.ControlFails
	if v.IsAlone() || isOffline {
		return false
	}

	cannotTell := v.IsBlind() && !m.HasStandingResult(v)
	cannotProve := v.CanOpenIncident() && !m.IsOpen()
	return cannotTell || cannotProve
}

// IsUnconfirmed reports whether no quorum of regions is heard, and the service fails in one whose
// controls pass. It is false while any canary arrives, and once the service has paged.
func (m *Machine) IsUnconfirmed(service string) bool {
	if x := m.findMember(service); x != nil && x.Page > 0 {
		return false
	}

	v := m.verdicts[service]
	fails := func(b verdict.Ballot) bool {
		return b.Fresh && b.Vote.Blocked > 0 && b.Vote.Reason != vote.ControlFails
	}
	return v.IsAlone() && slices.ContainsFunc(v.Ballots, fails) && !m.HasStandingResult(v)
}

// HasBlindAlert reports whether an open incident of level blind has hit the service.
func (m *Machine) HasBlindAlert(service string) bool {
	return slices.Contains(m.s.Blind.Services, service) || slices.Contains(m.s.Unconfirmed.Services, service)
}

// HasUnconfirmedAlert reports whether an incident of api.SubjectUnconfirmed is open.
func (m *Machine) HasUnconfirmedAlert() bool { return m.s.Unconfirmed.isOpen() }

// accountCondition holds while our account is refused in any region.
func (m *Machine) accountCondition(service string) condition {
	v := m.accounts[service]
	return condition{verdict: v, holds: v.Down > 0, over: v.Down == 0, wait: m.timing.Regional}
}

// routeCondition holds while a quorum sees routes fail that make no outage. It waits, because a fault
// that hits only some mail looks like that for a while.
func (m *Machine) routeCondition(service string) condition {
	v := m.routes[service]
	isSeen := v.Down >= v.Q
	return condition{verdict: v, holds: isSeen, over: !isSeen && !v.IsBlind(), wait: m.timing.Regional}
}

// changeCondition holds while a quorum tells of a recent change.
func (m *Machine) changeCondition(service string) condition {
	v := m.verdicts[service]
	notes := m.recentChanges(v)
	return condition{
		verdict: v,
		holds:   notes != nil,
		over:    notes == nil && !m.routes[service].IsBlind(),
		wait:    m.timing.CloseHold,
		notes:   notes,
	}
}

// recentChanges words the changes that are worth a ticket: those within Timing.Reopen, and an idle exchanger.
func (m *Machine) recentChanges(v verdict.Verdict) (texts []string) {
	for _, c := range v.Changes() {
		if v.At.Sub(c.At) < m.timing.Reopen || c.Kind == vote.IdleExchanger {
			texts = append(texts, m.describeChange(v.Service, c))
		}
	}
	return texts
}

func (m *Machine) listChanges(hit []verdict.Verdict) string {
	var texts []string
	for _, v := range hit {
		texts = append(texts, m.recentChanges(v)...)
	}
	return strings.Join(texts, " ")
}

// updateEpisode opens an episode when its condition has lasted for one service, adds
// later services, and closes it when all have been well for its hold.
func (m *Machine) updateEpisode(now time.Time, e *episode, kind api.SubjectKind, check func(string) condition) []Notice {
	if e.since == nil {
		e.since = map[string]time.Time{}
	}

	var hit []verdict.Verdict
	var notes []string
	var onset time.Time
	over := true
	for _, service := range m.services {
		c := check(service)
		known := slices.Contains(e.Services, service)
		if known && !c.over {
			over = false
		}

		if c.over {
			delete(e.since, service)
		} else if c.holds {
			hit = append(hit, c.verdict)
			notes = append(notes, c.notes...)
			e.since[service] = cmp.Or(e.since[service], now)

			hasNewNote := slices.ContainsFunc(c.notes, func(note string) bool { return !slices.Contains(e.Notes, note) })
			hasNews := !known || hasNewNote
			if hasNews && now.Sub(e.since[service]) >= c.wait {
				onset = e.since[service]
			}
		}
	}

	isBack := hit != nil && !e.overSince.IsZero()
	isDue := !onset.IsZero()
	if isBack && (e.isOpen() || isDue) {
		e.relapse(cmp.Or(onset, now), m.timing)
	}

	n := Notice{
		Kind:    NoticeJoined,
		Subject: api.NewSubject(kind, m.s.Record.Provider),
		State:   api.IncidentOpen,
		Class:   kind.Level(),
		At:      now,
	}
	switch {
	case isDue:
		if !e.isOpen() {
			first := hit[0].FirstFailure(onset.Add(-m.timing.Linger))
			isAboutFailures := n.Class != api.LevelBlind && kind != api.SubjectChange
			if isAboutFailures && first.Before(onset) {
				onset = first // failures come before votes
			}
			n.Kind = NoticeOpened
			e.Epoch++
			e.Onset = onset
		}

		for _, v := range hit {
			e.Services = sortedSet(append(e.Services, v.Service))
			n.Scope = append(n.Scope, api.Scope{
				Service:  v.Service,
				Level:    n.Class,
				Regions:  v.DownRegions(),
				Suspects: m.episodeSuspects(v),
			})
		}
		n.Services = slices.Clone(e.Services)
		n.Votes = hit[0].Table()
		e.Notes = sortedSet(append(e.Notes, notes...))
	case e.isOpen() && hasLasted(&e.overSince, now, over, e.duration(n.Class, m.timing)):
		n.Kind = NoticeClosed
		n.State = api.IncidentClosed
		n.Services = e.Services
		e.Services = nil
		e.Notes = nil
	default:
		return nil
	}

	n.Epoch = e.Epoch
	n.First = e.Epoch
	n.Alert = api.AlertID{Cluster: m.roster.Cluster, Subject: n.Subject, Epoch: e.Epoch}
	n.Onset = e.Onset.UTC()
	n.Page = n.Class == api.LevelBlind && n.Kind != NoticeJoined
	n.Revision = string(kind)
	if n.Kind == NoticeJoined {
		n.Revision += strconv.Itoa(len(n.Services) + len(e.Notes))
	}

	n.Text = m.episodeText(n, hit, onset)
	if kind == api.SubjectChange {
		n.Summary = strings.TrimSuffix(m.listChanges(hit), ".")
	}
	return []Notice{n}
}

// episodeSuspects returns the parties that a verdict on routes names. Other episodes name nobody.
func (m *Machine) episodeSuspects(v verdict.Verdict) []roster.Party {
	if v.Question != wire.Routes {
		return nil
	}
	return m.pathOf(v.Service).List(v.Suspects())
}
