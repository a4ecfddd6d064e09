package incident

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/api"
)

// An incident opens as soon as a quorum agrees. People are told only once canaries show that its
// trouble has lasted: see roster.Service.For and Slow.

// spell is a time in which a quorum's canaries were blocked, or slow.
type spell struct {
	End    time.Time
	Length time.Duration
}

// spells are the recent ones of a service, oldest first.
type spells []spell

// with returns the spells that still count at now, with one more. If it overlaps the newest, the two are one.
func (all spells) with(s spell, now time.Time, t timing) spells {
	all = slices.DeleteFunc(all, func(old spell) bool { return now.Sub(old.End) > t.addUpWindow() })
	if len(all) == 0 || s.End.Add(-s.Length).After(all[len(all)-1].End) {
		return append(all, s)
	}

	if newest := &all[len(all)-1]; s.Length > newest.Length {
		*newest = s
	}
	return all
}

// sum adds up the spells. A spell that is over went on a little after its last canary.
func (all spells) sum(t timing) (sum time.Duration) {
	for _, s := range all {
		sum += s.Length
	}
	return sum + time.Duration(max(0, len(all)-1))*t.spellTail()
}

// ledger is the trouble of a service that nobody was told of yet. It outlives epochs.
type ledger struct {
	Since         time.Time // earlier downtime was told of
	Blocked, Slow spells

	newest time.Duration // the newest blockage as the regions last gave it
}

func (m *Machine) ledgerOf(service string) *ledger {
	if m.s.Ledgers == nil {
		m.s.Ledgers = map[string]*ledger{}
	}
	if m.s.Ledgers[service] == nil {
		m.s.Ledgers[service] = &ledger{}
	}
	return m.s.Ledgers[service]
}

// clearLedgers forgets the trouble that the closing epoch has told of, so that the next blip is short again.
func (m *Machine) clearLedgers(now time.Time) {
	for _, x := range m.s.Members {
		if x.Page > 0 {
			*m.ledgerOf(x.Service) = ledger{Since: now}
		}
		if x.Due || x.SlowDue {
			m.ledgerOf(x.Service).Slow = nil
		}
	}
}

// updateDue finds out whether a member's trouble has lasted long enough to tell people.
func (m *Machine) updateDue(x *member) {
	switch {
	case x.Level == api.LevelOutage && !x.Due && m.hasOutageLasted(x):
		siblings := m.siblingsOf([]string{x.Service})
		for _, other := range m.s.Members { // a domain's services make one page
			if other.Level == api.LevelOutage && !other.Due && slices.Contains(siblings, other.Service) {
				other.Due = true
				other.NewOutage = m.openDowntime(other.Service).From
			}
		}
	case x.Level == api.LevelDegraded && !x.SlowDue && m.hasDelayLasted(x):
		x.SlowDue = true
		x.Told = false
	}
}

// hasOutageLasted books a member's blockage, and reports whether that is worth a page.
func (m *Machine) hasOutageLasted(x *member) bool {
	service, _ := m.roster.Service(x.Service)
	v := m.verdicts[x.Service]
	blocked := v.BlockedFor()
	if x.Page > 0 { // trouble that comes and goes pages once
		return blocked >= service.For
	}

	if x.Losing {
		blocked = max(blocked, x.Blocked.Sub(x.Onset))
	}

	// Votes linger, and then they repeat their last figure.
	l := m.ledgerOf(x.Service)
	if blocked != l.newest && blocked > 0 {
		l.Blocked = l.Blocked.with(spell{End: x.Blocked, Length: blocked}, v.At, m.timing)
	}
	l.newest = blocked

	addsUp := blocked > 0 && l.Blocked.sum(m.timing) >= service.For
	return addsUp || m.keepsFailing(x, l.Since, service.For)
}

// keepsFailing reports whether a member's recent downtime after since is that long, and spread over three
// times as much. Where only a part of the mail is refused, no blockage is long.
func (m *Machine) keepsFailing(x *member, since time.Time, length time.Duration) bool {
	var sum, spread time.Duration
	for _, d := range m.s.Downtime {
		from := later(d.From, since)
		to := cmp.Or(d.To, x.Blocked)
		if d.Service == x.Service && to.After(from) && x.Blocked.Sub(to) <= m.timing.addUpWindow() {
			sum += to.Sub(from)
			spread = max(spread, x.Blocked.Sub(from))
		}
	}
	return sum >= length && spread >= min(3*length, length+m.timing.Linger)
}

// hasDelayLasted books a member's delay, and reports whether that is worth a ticket.
func (m *Machine) hasDelayLasted(x *member) bool {
	service, _ := m.roster.Service(x.Service)
	if service.Slow == 0 {
		return true
	}

	v := m.verdicts[x.Service]
	until, isDelayed := v.DelayedUntil()
	delay := v.QuorumDelay()
	if !isDelayed || delay < service.Slow {
		return false
	}

	l := m.ledgerOf(x.Service)
	from := later(until.Add(-delay), later(x.Onset, x.Blocked))
	if last := len(l.Slow) - 1; last >= 0 && from.Sub(l.Slow[last].End) <= m.timing.resultLifetime() {
		from = l.Slow[last].End.Add(-l.Slow[last].Length)
	}
	l.Slow = l.Slow.with(spell{End: until, Length: max(0, until.Sub(from))}, v.At, m.timing)
	return l.Slow.sum(m.timing) >= m.timing.Linger
}

// isDue reports whether a member is at its level for long enough to tell people.
func (x *member) isDue() bool {
	switch x.Level {
	case api.LevelOutage:
		return x.Due
	case api.LevelDegraded:
		return x.SlowDue
	}
	return false
}

// isDue reports whether the incident is at its level for long enough to tell people.
func (m *Machine) isDue() bool {
	return slices.ContainsFunc(m.s.Members, func(x *member) bool { return x.Level == m.s.Level && x.isDue() })
}

// pendingServices returns the members whose trouble is too short so far.
func (m *Machine) pendingServices() (services []string) {
	for _, x := range m.s.Members {
		if x.Level != "" && !x.isDue() {
			services = append(services, x.Service)
		}
	}
	return services
}

// pendingText says what an outage that has not paged is waiting for.
func (m *Machine) pendingText() string {
	var waits []time.Duration
	for _, x := range m.s.Members {
		if service, _ := m.roster.Service(x.Service); x.Level == api.LevelOutage && !x.Due {
			waits = append(waits, service.For)
		}
	}

	if m.s.Pages > 0 || waits == nil {
		return ""
	}
	return " Nobody is paged unless it lasts " + api.FormatDuration(slices.Min(waits)) + "."
}

// firstBlockage returns when the interruptions began that have added up, perhaps in an earlier epoch.
func (m *Machine) firstBlockage() time.Time {
	first := m.s.Onset
	for _, x := range m.s.Members {
		if all := m.ledgerOf(x.Service).Blocked; len(all) > 1 && all[0].End.Before(first) {
			first = all[0].End.Add(-all[0].Length)
		}
	}
	return first
}

// addedUpText explains a page that no single interruption has earned.
func (m *Machine) addedUpText(services []string) string {
	for _, service := range services {
		if l := m.ledgerOf(service); len(l.Blocked) > 1 {
			window := api.FormatDuration(m.timing.addUpWindow())
			return fmt.Sprintf(" Mail was blocked %d times within %s.", len(l.Blocked), window)
		}
	}
	return ""
}
