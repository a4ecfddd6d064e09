package incident

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
)

// Machine is one coordinator's view of one provider. It gives each notice once. It
// is not safe for concurrent use.
//
// The provider's delivery incident has three states. Each arrow is labelled with its cause and its notice:
//
//	    │ a quorum votes down: opened
//	    ▼
//	┌──────┐  all its services work: recovering  ┌────────────┐  the hold is over: closed  ┌────────┐
//	│      │────────────────────────────────────▶│            │───────────────────────────▶│        │
//	│ open │                                     │ recovering │                            │ closed │
//	│      │◀────────────────────────────────────│            │                            │        │
//	└──────┘      one fails again: reopened      └────────────┘                            └────────┘
//	    ▲                                                                                      │
//	    └──────────────────────────────────────────────────────────────────────────────────────┘
//	      a quorum votes down, in a new epoch: opened, or returned if the same trouble is back soon
//
// It also closes at once, from either state, if another coordinator proves the close or if the roster
// drops its services. Recovering and reopened are announced only for an outage, and not after
// announcedRelapses. The notices lasting, joined, named, raised, lowered and scope leave the state as it is.
type Machine struct {
	Zone *time.Location // of the times in its texts; default UTC

	roster   *roster.Roster
	timing   timing
	services []string
	s        state

	verdicts, accounts, routes map[string]verdict.Verdict // of the last Step, by service
	failingSince               map[string]time.Time       // see blindCondition
	wide                       []wideOutage               // of the last Step
	unproven                   error
	orphan                     *Machine // holds an open incident whose record Restore has dropped
}

// state survives a restart in its exported fields. The others are timers.
type state struct {
	Record verdict.Record
	Base   uint64 // see Machine.Base

	// The newest incident, over all its epochs.
	First     uint64
	Began     time.Time
	Recovered time.Time
	ReadOnly  bool // it began with mailboxes that could not be read, while sending worked
	Services  []string
	Downtime  []api.Downtime
	hold
	epochState

	Ledgers map[string]*ledger   // by service
	Alone   map[string]loneVotes // by service

	Regional, Blind, Unconfirmed, Account, Route, Change episode
}

// epochState is the newest epoch as this coordinator has announced it.
type epochState struct {
	Epoch     uint64
	Repeats   int               // how often it was announced again after a close without proof
	State     api.IncidentState // "" before the first incident
	Level     api.Level
	Alerted   api.Level // of the last notification; "" if nobody was told
	Lowerings int
	Pages     int
	WasWide   bool // it has had a wideOutage
	Onset     time.Time
	Paged     time.Time // the start of the last outage that woke somebody
	Back      time.Time // the newest recovery
	Closed    time.Time
	Members   []*member

	ToldScope      []api.Scope // of the last notice
	ToldFindings   string      // of the last notice that changed the alert
	Renamings      int
	ToldRecovering bool
	ScopeLines     int

	holdSince, proofSince, lowerSince, joinSince, nameSince, scopeSince time.Time

	backlog      uint32 // the fewest absent canaries since the recovery
	backlogSince time.Time
}

// NewMachine returns the machine of a provider that has had no incident. If the roster no longer has
// the provider, Restore and Step close its open incidents.
func NewMachine(ro *roster.Roster, provider string) *Machine {
	return &Machine{
		Zone:         time.UTC,
		roster:       ro,
		timing:       timingOf(ro),
		services:     ro.ServicesOf(provider),
		s:            state{Record: verdict.Record{Provider: provider}},
		verdicts:     map[string]verdict.Verdict{},
		accounts:     map[string]verdict.Verdict{},
		routes:       map[string]verdict.Verdict{},
		failingSince: map[string]time.Time{},
	}
}

// Subject returns the subject of the provider's delivery incidents.
func (m *Machine) Subject() api.Subject {
	return api.NewSubject(api.SubjectDelivery, m.s.Record.Provider)
}

// IsOpen reports whether a delivery incident is open or recovering.
func (m *Machine) IsOpen() bool {
	return m.s.State == api.IncidentOpen || m.s.State == api.IncidentRecovering
}

// Verdicts returns the tallies of a service at the last Step: on its delivery, and
// on our accounts. They are zero before the first.
func (m *Machine) Verdicts(service string) (delivery, account verdict.Verdict) {
	return m.verdicts[service], m.accounts[service]
}

// Unproven returns why the last Step could not open or close the incident although
// a quorum agreed, or nil.
func (m *Machine) Unproven() error { return m.unproven }

var errUnproven = errors.New("no certificate yet: the regions that agree have not heard each other lately, or their reports are too large")

// Step counts the votes on the provider's services and returns the new notices, in order.
func (m *Machine) Step(now time.Time, ballots verdict.Source) (out []Notice) {
	if m.orphan != nil {
		out = append(out, m.orphan.announceClose(now, time.Time{}))
		m.orphan = nil
	}

	m.unproven = nil
	for _, service := range m.services {
		m.countVotes(now, service, ballots)
	}

	if m.IsOpen() && m.isAbandoned() {
		out = append(out, m.announceClose(now, time.Time{}))
	}
	if !m.IsOpen() {
		out = append(out, m.openIncident(now)...)
	} else {
		m.updateMembers(now)
		out = slices.Concat(out, m.updateRecovery(now), m.updateAlert(now), m.announceScope(now))
	}
	if m.s.Record.Open() && m.s.State != api.IncidentOpen {
		out = append(out, m.closeIncident(now)...)
	}

	return append(out, m.updateEpisodes(now)...)
}

// isAbandoned reports whether a new roster has ended the voting on the open incident.
func (m *Machine) isAbandoned() bool {
	return !slices.ContainsFunc(m.s.Members, m.isWatched)
}

// openIncident opens an epoch with the first service that has a certificate.
func (m *Machine) openIncident(now time.Time) []Notice {
	for _, service := range m.services {
		v := m.verdicts[service]
		if !v.CanOpenIncident() {
			continue
		}

		r := m.s.Record
		if !r.Open() { // else it was closed without proof, and is announced again
			cert, ok := v.Certificate(vote.Down)
			if !ok {
				m.unproven = errUnproven
				continue
			}

			v.At = cert.ReportTime() // our own clock may be wrong
			r = verdict.Record{
				Provider: r.Provider,
				Service:  service,
				Opened:   r.Closed + 1,
				Closed:   r.Closed,
				Down:     cert,
				Onset:    m.findOnset(v).Unix(),
			}
			m.unproven = r.Verify(m.roster)
			if m.unproven != nil {
				continue
			}
		}

		m.s.Record = r
		kind := m.beginEpoch(now, v, m.findOnset(v))
		m.updateMembers(now)
		return []Notice{m.announceOpening(kind, now, time.Time{})}
	}
	return nil
}

// findOnset returns the first failure behind a quorum, unless the last epoch covers it.
func (m *Machine) findOnset(v verdict.Verdict) time.Time {
	return v.FirstFailure(later(m.s.Back, v.At.Add(-verdict.MaxOnsetAge(m.timing.Timing))))
}

// beginEpoch starts the record's newest epoch, which v has opened. Trouble of the
// same kind and service within Timing.Reopen of a close continues that incident.
// The record's opener has the last word, since this coordinator may have missed a close.
func (m *Machine) beginEpoch(at time.Time, v verdict.Verdict, onset time.Time) NoticeKind {
	s := &m.s
	r := &m.s.Record
	isSoon := s.Epoch > 0 && at.Sub(s.Closed) < m.timing.Reopen
	isAlike := v.IsOnlyUnreadable() == s.ReadOnly && slices.Contains(s.Services, v.Service)
	recordContinues := r.First != 0 && r.First == s.First
	troubleContinues := r.First <= s.Epoch && isSoon && isAlike

	kind := NoticeReturned
	next := epochState{Epoch: r.Opened, State: api.IncidentOpen, Onset: onset.Truncate(time.Second).UTC()}
	switch {
	case r.Opened == s.Epoch:
		next.Repeats = s.Repeats + 1
	case recordContinues || troubleContinues:
		m.countRelapse(at)
	default:
		kind = NoticeOpened
		s.First = r.Opened
		if r.First > s.Epoch {
			s.First = r.First
		}
		s.Began = next.Onset
		s.Recovered = time.Time{}
		s.ReadOnly = v.IsOnlyUnreadable()
		s.Services = nil
		s.Downtime = nil
		s.hold = hold{}
	}

	s.epochState = next
	r.First = s.First
	m.wide = nil
	return kind
}

func (m *Machine) countRelapse(at time.Time) {
	m.s.countRelapse(at.Sub(cmp.Or(m.s.Back, m.s.Closed)), m.timing)
}

func (m *Machine) announceOpening(kind NoticeKind, now, happened time.Time) Notice {
	m.s.Level = cmp.Or(m.worstLevel(), api.LevelDegraded)
	m.s.Record.Outage = m.s.Level == api.LevelOutage
	return m.announceAlert(kind, now, happened)
}

// announcedRelapses is how many relapses get lines in the time line. After them
// an incident is known to be intermittent.
const announcedRelapses = 2

// updateRecovery moves the incident between open and recovering. Delays come and
// go, so only an outage announces that.
func (m *Machine) updateRecovery(now time.Time) []Notice {
	s := &m.s
	switch works := m.worstLevel() == ""; {
	case works && s.State == api.IncidentOpen:
		s.State = api.IncidentRecovering
		s.Back = now
		s.backlogSince = time.Time{}
		if s.Level != api.LevelOutage {
			return nil
		}

		s.Recovered = cmp.Or(s.Recovered, m.lastDowntime())
		s.ToldRecovering = s.Relapses < announcedRelapses
		if s.ToldRecovering {
			return []Notice{m.announce(NoticeRecovering, now, time.Time{})}
		}
	case !works && s.State == api.IncidentRecovering:
		s.State = api.IncidentOpen
		s.holdSince = time.Time{}
		m.countRelapse(now)
		if s.ToldRecovering {
			s.ToldRecovering = false
			return []Notice{m.announce(NoticeReopened, now, time.Time{})}
		}
	}
	return nil
}

// holdDuration returns how long all services must stay up before the close.
func (m *Machine) holdDuration() time.Duration { return m.s.duration(m.s.Level, m.timing) }

// closeIncident closes the epoch after the hold, once the incident's mail is in.
func (m *Machine) closeIncident(now time.Time) []Notice {
	s := &m.s
	r := s.Record
	m.updateBacklog(now)

	service := r.ClosingService(m.roster)
	isUp := service != "" && m.closeBlocker(now) == ""
	hasHeld := hasLasted(&s.holdSince, now, isUp, m.holdDuration())
	over := hasHeld && !now.Before(m.backlogDeadline())
	overdue := hasLasted(&s.proofSince, now, over, m.timing.Linger)
	if !over {
		return nil
	}

	cert, ok := m.verdicts[service].CertificateAfter(m.roster, vote.Up, r.Down)
	r.Closed = r.Opened
	r.Up = cert
	r.Downtime = m.exportDowntime()
	m.unproven = errUnproven
	if ok {
		m.unproven = r.Verify(m.roster)
	}
	if m.unproven == nil {
		s.Record = r
	}

	// Without a proof the epoch stays open. The alert ends anyway, or the next
	// outage would wake nobody.
	mayEnd := m.unproven == nil || overdue
	if m.IsOpen() && mayEnd {
		return []Notice{m.announceClose(now, time.Time{})}
	}
	return nil
}

// closeBlocker names the votes that the hold waits for, or returns "". A region on
// probation does not count.
func (m *Machine) closeBlocker(now time.Time) string {
	for _, member := range m.s.Members {
		v := m.verdicts[member.Service]
		var down []string
		for _, b := range v.Ballots {
			if m.IsOpen() && !b.Probation && !member.Regions[b.Region.Name].Down.IsZero() {
				down = append(down, b.Region.Name)
			}
		}

		if v.Up < v.Q {
			return fmt.Sprintf("%d regions to vote up on %s (now %d)", v.Q, v.Service, v.Up)
		}
		if len(down) > max(0, v.N-v.Q-1) && now.Before(m.patienceEnd()) {
			return verdict.Names(down) + " to vote up on " + v.Service
		}
	}
	return ""
}

// updateBacklog tracks the incident's absent canaries. Their number can only fall: mail sent after the
// recovery does not count.
func (m *Machine) updateBacklog(now time.Time) {
	absent := uint32(0)
	for _, member := range m.s.Members {
		absent += m.verdicts[member.Service].Count.Lost + m.verdicts[member.Service].Recent.Backlog
	}

	hasChangedBeforeHold := m.s.holdSince.IsZero() && absent != m.s.backlog
	if hasChangedBeforeHold || m.s.backlogSince.IsZero() || absent < m.s.backlog {
		m.s.backlog = absent
		m.s.backlogSince = now
	}
}

// backlogDeadline returns when the absent canaries are given up; zero if there are none.
func (m *Machine) backlogDeadline() time.Time {
	if m.s.backlog == 0 {
		return time.Time{}
	}

	givenUp := m.s.backlogSince.Add(m.timing.backlogPatience())
	return slices.MinFunc([]time.Time{givenUp, m.patienceEnd()}, time.Time.Compare)
}

// patienceEnd returns when a minority's votes and backlog stop keeping the incident open.
func (m *Machine) patienceEnd() time.Time { return m.s.Back.Add(m.timing.minorityPatience()) }

func (m *Machine) announceClose(now, happened time.Time) Notice {
	for _, member := range m.s.Members {
		m.endDowntime(member, "")
	}
	m.clearLedgers(cmp.Or(happened, now))

	if m.s.Level == api.LevelOutage {
		m.s.Recovered = cmp.Or(m.s.Recovered, m.lastDowntime())
	}
	m.s.Recovered = cmp.Or(m.s.Recovered, m.s.Back)

	m.s.State = api.IncidentClosed
	m.s.Closed = cmp.Or(happened, now)
	return m.announce(NoticeClosed, now, happened)
}

// Current returns the newest delivery incident as a notice without kind, time and text.
func (m *Machine) Current() Notice {
	s := &m.s
	n := Notice{
		Subject:      m.Subject(),
		Epoch:        s.Base + s.Epoch,
		First:        s.Base + s.First,
		State:        s.State,
		Class:        s.Level,
		Pages:        s.Pages,
		Intermittent: s.Relapses > 0,
		Services:     slices.Clone(s.Services),
		Scope:        m.currentScope(),
		Pending:      m.pendingServices(),
		Inferred:     m.inferredServices(),
		Downtime:     slices.Clone(s.Downtime),
		Onset:        s.Onset,
		Recovered:    s.Recovered,
	}
	n.OnFirstPage, n.OnFurtherPages = m.servicesByPage()
	n.Summary, _ = m.describeScope(n.Scope)
	n.Alert = api.AlertID{Cluster: m.roster.Cluster, Subject: n.Subject, Epoch: n.Epoch, Repeat: s.Repeats}
	return n
}

// announce returns a notice, and remembers it as announced.
func (m *Machine) announce(kind NoticeKind, now, happened time.Time) Notice {
	n := m.Current()
	n.Kind = kind
	n.At = now
	n.Happened = happened
	n.Page = kind == NoticeClosed && n.Pages > 0
	n.Early = m.s.Alerted == ""
	if v := m.worstVerdict(); v.N > 0 {
		n.Votes = v.Table()
	}

	n.Text = m.noticeText(n)
	n.Revision = m.revisionAfter(kind)

	m.s.ToldScope = n.Scope
	m.s.scopeSince = time.Time{}
	return n
}

// hasLasted reports whether a condition has held for d. since is its timer.
func hasLasted(since *time.Time, now time.Time, holds bool, d time.Duration) bool {
	if !holds {
		*since = time.Time{}
		return false
	}
	*since = cmp.Or(*since, now)
	return now.Sub(*since) >= d
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
