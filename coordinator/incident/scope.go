package incident

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
)

// member is a service that the newest epoch has hit.
type member struct {
	Service   string
	Level     api.Level     // outage, degraded, or "" once a quorum votes up
	Told      bool          // the alert names it
	Page      int           // the first page that named its outage, from 1; 0: none
	Due       bool          // its outage has lasted long enough to page
	SlowDue   bool          // its delays have lasted long enough for a ticket
	NewOutage time.Time     // the start of a due outage that the alert does not name yet
	Losing    bool          // lost mail has raised it to an outage
	Onset     time.Time     // when a quorum first saw trouble
	Blocked   time.Time     // the last moment at which its mail did not get through
	Delay     time.Duration // the longest that regions have reported
	Regions   map[string]regionState
	Suspects  []roster.Party

	candidate      []roster.Party // that the regions name now
	candidateSince time.Time
}

// regionState is the newest that a region has reported about a member.
type regionState struct {
	Hit    bool      // it has voted down, and not up since
	Down   time.Time // its last down vote; zero once that no longer keeps the incident open
	Routes []string
}

// worstLevel returns the level of the member that is hit worst, or "" if all work.
func (m *Machine) worstLevel() (level api.Level) {
	for _, member := range m.s.Members {
		if level == "" || member.Level == api.LevelOutage {
			level = member.Level
		}
	}
	return level
}

func (m *Machine) worstVerdict() verdict.Verdict {
	for _, member := range m.s.Members {
		if member.Level == m.worstLevel() && m.isWatched(member) {
			return m.verdicts[member.Service]
		}
	}
	return verdict.Verdict{}
}

func (m *Machine) isWatched(x *member) bool { return slices.Contains(m.services, x.Service) }

// findMember returns the service's part in the open incident, or nil.
func (m *Machine) findMember(service string) *member {
	i := slices.IndexFunc(m.s.Members, func(x *member) bool { return x.Service == service })
	if i >= 0 && m.IsOpen() {
		return m.s.Members[i]
	}
	return nil
}

// updateMembers lets each service with a quorum join, and updates all members.
func (m *Machine) updateMembers(now time.Time) {
	for _, service := range m.services {
		if v := m.verdicts[service]; v.CanOpenIncident() && m.findMember(service) == nil {
			m.addMember(v)
		}
	}

	for _, member := range m.s.Members {
		m.updateRegions(now, member)
		m.updateLevel(member)
		m.updateSuspects(now, member, m.newestFailure(member))
		member.Delay = max(member.Delay, m.verdicts[member.Service].Recent.Delay)
	}

	for _, member := range m.s.Members {
		m.updateDue(member)
	}
	m.updateWideOutages()
}

func (m *Machine) addMember(v verdict.Verdict) *member {
	x := &member{Service: v.Service, Onset: v.QuorumOnset()}
	m.s.Members = append(m.s.Members, x)
	if i, found := slices.BinarySearch(m.s.Services, v.Service); !found {
		m.s.Services = slices.Insert(m.s.Services, i, v.Service)
	}
	return x
}

// updateRegions records each region's vote. A region that falls silent
// or unsettled while down counts as down for Timing.Linger.
func (m *Machine) updateRegions(now time.Time, x *member) {
	if x.Regions == nil {
		x.Regions = map[string]regionState{}
	}

	for _, b := range m.verdicts[x.Service].Ballots {
		r := x.Regions[b.Region.Name]
		hasAnswered := b.Vote.Opinion != vote.Unsettled || b.Vote.Reason == vote.OwnAccount
		switch {
		case b.IsDown():
			r.Hit = true
			r.Down = now
			r.Routes = b.Vote.Routes
		case b.Fresh && hasAnswered, now.Sub(r.Down) > m.timing.Linger:
			r.Hit = r.Hit && b.Vote.Opinion != vote.Up
			r.Down = time.Time{}
		}
		x.Regions[b.Region.Name] = r
	}
}

// blockedUntil reports whether a member's mail does not get through, and until when
// that is known. Accepted mail has stalled if nothing arrived that was sent since
// the onset, or for much longer than the slowest mail took.
func (m *Machine) blockedUntil(x *member) (time.Time, bool) {
	v := m.verdicts[x.Service]
	patience := m.timing.stallAfter(v.Recent.Slowest)
	return v.BlockedUntil(later(x.Onset, v.At.Add(-patience)))
}

// newestFailure returns until when a quorum has seen a member's mail fail, at its present level.
func (m *Machine) newestFailure(x *member) time.Time {
	if x.Level == api.LevelOutage {
		return x.Blocked
	}
	return m.verdicts[x.Service].LastFailure()
}

// isDraining reports whether a member that was down delivers again, but late. New mail
// will show whether it has recovered or is degraded.
func (m *Machine) isDraining(x *member) bool {
	_, blocked := m.blockedUntil(x)
	_, delayed := m.verdicts[x.Service].DelayedUntil()
	isOnlyLate := delayed && !blocked
	return x.Level == api.LevelOutage && isOnlyLate && !m.isLosingMail(x)
}

// isLosingMail reports whether a member loses enough mail for an outage, or for one to last.
func (m *Machine) isLosingMail(x *member) bool {
	if x.Losing {
		return m.verdicts[x.Service].IsLosingMail(verdict.LastingLoss)
	}
	return m.verdicts[x.Service].IsLosingMail(verdict.OutageLoss)
}

// updateLevel decides between outage, degraded and working for one service.
func (m *Machine) updateLevel(x *member) {
	v := m.verdicts[x.Service]
	if x.Level == "" && m.s.Level == api.LevelOutage && v.CanOpenIncident() {
		x.Onset = v.QuorumOnset()     // a relapse
		if x.Onset.After(x.Blocked) { // else these votes are about the old mail
			x.Suspects = nil
		}
	}

	blockedUntil, blocked := m.blockedUntil(x)
	delayedUntil, delayed := v.DelayedUntil()
	switch {
	case blocked:
		m.markDown(x, blockedUntil, true)
	case m.isLosingMail(x):
		m.markDown(x, v.LastFailure(), !x.Losing) // loss pages once
		x.Losing = true
	case v.Up >= v.Q || !m.isWatched(x):
		m.endDowntime(x, "")
	case delayed && delayedUntil.After(x.Blocked.Add(m.timing.drainTime())): // new mail is delayed too
		m.endDowntime(x, api.LevelDegraded)
	case delayed: // only the backlog of an outage
	case v.CanOpenIncident():
		x.Level = cmp.Or(x.Level, api.LevelDegraded)
	}
}

// markDown records that a member's mail did not get through until then. After a pause of
// outageGap it is a new outage.
func (m *Machine) markDown(x *member, until time.Time, mayPage bool) {
	// Trouble that one region had long before the quorum is not downtime, and neither are earlier delays.
	v := m.verdicts[x.Service]
	from := later(x.Blocked, v.FirstFailure(v.QuorumOnset().Add(-m.timing.Interval)))
	if x.Level == api.LevelDegraded {
		from = later(from, v.At.Add(-m.timing.Deadline))
	}

	if from.Sub(x.Blocked) >= m.timing.outageGap() {
		m.endDowntime(x, "") // a quorum may never have voted up in the pause
		x.Due = x.Due && !mayPage
	}

	if x.Level != api.LevelOutage {
		m.s.Downtime = append(m.s.Downtime, api.Downtime{Service: x.Service, From: from.UTC()})
	}
	x.Level = api.LevelOutage
	x.Blocked = later(from, until)
}

// endDowntime gives a member a level below Outage.
func (m *Machine) endDowntime(x *member, level api.Level) {
	for i, d := range m.s.Downtime {
		if d.Service == x.Service && d.To.IsZero() {
			m.s.Downtime[i].To = x.Blocked.UTC()
		}
	}
	x.Level = level
	x.NewOutage = time.Time{}
}

// DownSince returns when the service's present downtime began, or zero if it is not down.
func (m *Machine) DownSince(service string) time.Time {
	if d := m.openDowntime(service); d != nil {
		return d.From
	}
	return time.Time{}
}

// lastDowntime returns when the last downtime ended, or zero.
func (m *Machine) lastDowntime() (end time.Time) {
	for _, d := range m.s.Downtime {
		end = later(end, d.To)
	}
	return end
}

// updateAlert raises or lowers the incident, or adds services to its alert.
func (m *Machine) updateAlert(now time.Time) []Notice {
	s := &m.s
	joined := slices.ContainsFunc(s.Members, func(x *member) bool {
		isUntold := x.Level != "" && !x.Told
		return isUntold || !x.NewOutage.IsZero()
	})
	gathered := hasLasted(&s.joinSince, now, joined, m.timing.joinWait())

	isLower := s.Level == api.LevelOutage && m.worstLevel() == api.LevelDegraded
	lower := hasLasted(&s.lowerSince, now, isLower, m.timing.backoff(s.Lowerings))

	isRenamed := m.worstLevel() != "" && m.findings() != s.ToldFindings
	renamed := hasLasted(&s.nameSince, now, isRenamed, m.timing.renameBackoff(s.Renamings))

	switch {
	case s.Level == api.LevelDegraded && m.worstLevel() == api.LevelOutage:
		s.Level = api.LevelOutage
		return []Notice{m.announceAlert(NoticeRaised, now, time.Time{})}
	case s.Alerted != s.Level && m.isDue():
		return []Notice{m.announceAlert(NoticeLasting, now, time.Time{})}
	case lower:
		s.Level = api.LevelDegraded
		s.Lowerings++
		return []Notice{m.announceAlert(NoticeLowered, now, time.Time{})}
	case gathered:
		return []Notice{m.announceAlert(NoticeJoined, now, time.Time{})}
	case renamed && !joined:
		s.Renamings++
		return []Notice{m.announceAlert(NoticeNamed, now, time.Time{})}
	}
	return nil
}

// announceAlert returns a notice that changes the alert, if the incident is due for one. A new outage
// wakes somebody, unless it began within Timing.Linger of the last one that did.
func (m *Machine) announceAlert(kind NoticeKind, now, happened time.Time) Notice {
	var waking []string
	paged := m.s.Paged
	for _, x := range m.s.Members {
		if x.NewOutage.Sub(paged) >= m.timing.Linger && !m.wasPagedAsInferred(x) {
			waking = append(waking, x.Service)
			m.s.Paged = later(m.s.Paged, x.NewOutage)
		}
		x.Told = x.Told || x.Level != ""
		x.NewOutage = time.Time{}
	}

	if waking != nil {
		m.s.Pages++
	}
	waking = m.assignPages(waking)

	m.s.ToldFindings = m.findings()
	m.s.nameSince = time.Time{}
	n := m.announce(kind, now, happened)
	n.Page = waking != nil
	n.Waking = waking
	n.Text += m.addedUpText(waking) + m.pendingText()

	// A ticket hears nothing of a short outage in between.
	endsShortOutage := kind == NoticeLowered && m.s.Alerted != ""
	isNews := m.isDue() && !endsShortOutage
	n.Early = !isNews && m.s.Alerted != api.LevelOutage
	if !n.Early {
		m.s.Alerted = m.s.Level
	}
	return n
}

// assignPages records which page names each outage first. A further page takes all that are not
// named yet, so assignPages returns waking with these.
func (m *Machine) assignPages(waking []string) []string {
	page := 1
	if waking != nil {
		page = m.s.Pages
	}

	for _, x := range m.s.Members {
		if x.Level != api.LevelOutage || !x.Due || x.Page > 0 {
			continue
		}
		x.Page = page
		if page > 1 && !slices.Contains(waking, x.Service) {
			waking = append(waking, x.Service)
		}
	}
	return waking
}

// servicesByPage returns the members that the first page has named, and those that a further one has.
func (m *Machine) servicesByPage() (first, further []string) {
	for _, x := range m.s.Members {
		switch {
		case x.Page == 1:
			first = append(first, x.Service)
		case x.Page > 1:
			further = append(further, x.Service)
		}
	}
	return first, further
}

// revisionAfter names the alert's content. Coordinators may see different services first,
// so only a join counts them.
func (m *Machine) revisionAfter(kind NoticeKind) string {
	revision := fmt.Sprintf("%s-%d", m.s.Level, m.s.Lowerings)
	switch kind {
	case NoticeNamed:
		revision += fmt.Sprintf("-%08x", crc32.ChecksumIEEE([]byte(m.s.ToldFindings)))
	case NoticeJoined:
		revision += fmt.Sprintf("-%d-%d-%d", len(m.s.Members), len(m.s.Downtime), len(m.pendingServices()))
	}
	return revision
}

// announceScope adds a line to the time line if the scope has differed from the
// last one for a while. An incident that keeps changing ends up with a line an hour.
func (m *Machine) announceScope(now time.Time) []Notice {
	s := &m.s
	worst := m.worstVerdict()
	isEvident := m.worstLevel() == s.Level && worst.Down > 0 && !worst.IsBlind()
	isSettled := isEvident && !slices.ContainsFunc(s.Members, m.isDraining)
	changed := isSettled && !reflect.DeepEqual(m.currentScope(), s.ToldScope)
	if !hasLasted(&s.scopeSince, now, changed, m.timing.backoff(s.ScopeLines)) {
		return nil
	}

	s.ScopeLines++
	return []Notice{m.announce(NoticeScope, now, time.Time{})}
}

func (m *Machine) currentScope() (out []api.Scope) {
	for _, x := range m.s.Members {
		if x.Level == "" {
			continue
		}

		s := api.Scope{
			Service:    x.Service,
			Level:      x.Level,
			Unreadable: m.verdicts[x.Service].IsOnlyUnreadable(),
			Suspects:   x.Suspects,
		}
		for name, r := range x.Regions {
			if r.Hit {
				s.Regions = append(s.Regions, name)
				s.Routes = append(s.Routes, r.Routes...)
			}
		}
		s.Regions = sortedSet(s.Regions)
		s.Routes = sortedSet(s.Routes)
		out = append(out, s)
	}
	return out
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// ServiceState returns how the open incident hits a service at the last Step, and a sentence about it.
// The state is api.Down, api.Degraded, api.Recovering, or "" if the service has no part in it. It
// tracks the mail sooner than the alert does.
func (m *Machine) ServiceState(service string) (api.State, string) {
	if state, text := m.inferredState(service); state != "" {
		return state, text
	}

	x := m.findMember(service)
	switch {
	case x == nil:
		return "", ""
	case x.Level == "":
		return api.Recovering, ""
	case x.Level == api.LevelDegraded || m.isDraining(x):
		return api.Degraded, m.findSymptom(x).String()
	}
	return api.Down, m.findSymptom(x).String()
}
